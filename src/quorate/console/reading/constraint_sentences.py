"""Says in one sentence what a constraint means.

A constraint gets a sentence only if that covers each of its attributes and children. Any other is shown as text.
Source: Pacemaker Explained, "Resource Constraints".
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.values import INFINITY, parse_score
from quorate.model.words import in_words
from quorate.tools.shell.language.kinds import Element

from ..values import Text

_ACTIONS = ("start", "stop", "promote", "demote")
_COMPARISONS = ("eq", "ne", "lt", "lte", "gt", "gte")


class _NotCovered(Exception):
    """No sentence says all that the constraint means."""


def describe_constraint(element: Element, resource_ids: Collection[str]) -> Text | None:
    """Return the sentence for an element whose secrets are masked, or None if there is none."""
    describers = {
        "rsc_location": _describe_location,
        "rsc_colocation": _describe_colocation,
        "rsc_order": _describe_order,
        "rsc_ticket": _describe_ticket,
    }
    if element.tag not in describers:
        return None
    try:
        message = describers[element.tag](element, resource_ids)
    except _NotCovered:
        return None
    return Text(text=in_words(message), code=message.code, localized_text=message)


def _describe_location(element: Element, resource_ids: Collection[str]) -> Sentence:
    place: LocalizedText
    match _children(element):
        case []:
            _allow_only(element, "rsc", "role", "node", "score")
            source, place = element, _required(element, "node")
        case [rule] if rule.tag == "rule":
            _allow_only(element, "rsc")
            source, place = rule, _describe_nodes(rule)
        case _:
            raise _NotCovered
    subject = _describe_subject(element.get("rsc"), source.get("role"), resource_ids)
    strength, score = _read_score(source)
    return say(f"constraints.location-{strength}", subject=subject, place=place, score=score)


def _describe_nodes(rule: Element) -> Sentence:
    _allow_only(rule, "role", "score", "boolean-op")
    conditions = tuple(map(_describe_condition, _children(rule)))
    operator = rule.get("boolean-op", "and")
    if not conditions or operator not in ("and", "or"):
        raise _NotCovered
    return say("constraints.node-with-any" if operator == "or" else "constraints.node-with-all", conditions=conditions)


def _describe_condition(expression: Element) -> Sentence:
    _allow_only(expression, "attribute", "operation", "value", "type")
    if expression.tag != "expression" or expression.get("type", "number") not in ("number", "integer"):
        raise _NotCovered
    attribute, operation = _required(expression, "attribute"), _required(expression, "operation")
    if operation in ("defined", "not_defined"):
        return say(f"constraints.is-{operation.replace('_', '-')}", attribute=attribute)
    if operation not in _COMPARISONS:
        raise _NotCovered
    return say(f"constraints.is-{operation}", attribute=attribute, value=_required(expression, "value"))


def _describe_colocation(element: Element, resource_ids: Collection[str]) -> Sentence:
    _allow_only(element, "rsc", "rsc-role", "with-rsc", "with-rsc-role", "score")
    if _children(element):
        raise _NotCovered
    subject = _describe_subject(element.get("rsc"), element.get("rsc-role"), resource_ids)
    other = _describe_subject(element.get("with-rsc"), element.get("with-rsc-role"), resource_ids)
    strength, score = _read_score(element)
    return say(f"constraints.colocation-{strength}", subject=subject, other=other, score=score)


def _describe_order(element: Element, resource_ids: Collection[str]) -> Sentence:
    kind, symmetrical = _read_order_kind(element), element.get("symmetrical", "true")
    if symmetrical not in ("true", "false"):
        raise _NotCovered
    reverse = say("constraints.and-reverse") if symmetrical == "true" else ""
    if _children(element):
        _allow_only(element, "kind", "score", "symmetrical")
        if kind != "mandatory":
            raise _NotCovered
        return say("constraints.order-chain", names=_read_chain(element, resource_ids), reverse=reverse)
    _allow_only(element, "kind", "score", "symmetrical", "first", "then", "first-action", "then-action")
    first_action = element.get("first-action", "start")
    then_action = element.get("then-action", first_action)
    # The reverse of a stop or a demotion is not a stop.
    if not {first_action, then_action} <= set(("start", "promote") if reverse else _ACTIONS):
        raise _NotCovered
    return say(
        f"constraints.order-{kind}",
        first=_describe_subject(element.get("first"), None, resource_ids),
        then=_describe_subject(element.get("then"), None, resource_ids),
        first_action=say(f"constraints.action-{first_action}"),
        then_action=say(f"constraints.action-{then_action}"),
        reverse=reverse,
    )


def _read_order_kind(element: Element) -> str:
    match element.get("kind"), parse_score(element.get("score"), INFINITY):
        case ("Mandatory" | "Optional") as kind, _:
            return kind.lower()
        case None, score if score in (0, INFINITY):
            return "mandatory" if score else "optional"
        case _:
            raise _NotCovered


def _read_chain(element: Element, resource_ids: Collection[str]) -> tuple[str, ...]:
    """Return the members of an order's only set, if that has no options."""
    resource_set, *others = _children(element)
    _allow_only(resource_set)
    names = tuple(member.get("id", "") for member in _children(resource_set))
    if (
        others
        or resource_set.tag != "resource_set"
        or len(names) < 2
        or any(name not in resource_ids for name in names)
    ):
        raise _NotCovered
    return names


def _describe_ticket(element: Element, resource_ids: Collection[str]) -> Sentence:
    _allow_only(element, "rsc", "ticket", "loss-policy")
    if _children(element) or element.get("loss-policy", "stop") != "stop":
        raise _NotCovered
    subject = _describe_subject(element.get("rsc"), None, resource_ids)
    return say("constraints.ticket", subject=subject, ticket=_required(element, "ticket"))


def _describe_subject(name: str | None, role: str | None, resource_ids: Collection[str]) -> LocalizedText:
    """Name a resource in a role. A tag or a template stands for several resources, so it is not covered."""
    if name is None or name not in resource_ids or role not in (None, "Started", "Promoted", "Master"):
        raise _NotCovered
    return name if role in (None, "Started") else say("constraints.promoted", name=name)


def _read_score(element: Element) -> tuple[str, int]:
    """Return the end of the message code for the element's score, and the score."""
    score = parse_score(element.get("score"))
    if not score:
        raise _NotCovered
    return {INFINITY: "always", -INFINITY: "never"}.get(score, "prefers" if score > 0 else "avoids"), score


def _children(element: Element) -> list[Element]:
    return list(element.iterchildren(etree.Element))


def _required(element: Element, name: str) -> str:
    if not (value := element.get(name)):
        raise _NotCovered
    return value


def _allow_only(element: Element, *names: str) -> None:
    if set(element.keys()) - {"id", *names}:
        raise _NotCovered
