"""Parse the constraint statements (location, colocation, order and rsc_ticket) and their resource sets into CIB
elements.

`( a b )` is a set whose members need not wait for each other. `[ a b ]` is a set of which any one member is enough.
Consecutive resources outside brackets form one set as long as they have the same role or action.

Source: crm(8), "Syntax: Resource sets".
"""

from __future__ import annotations

import re
from collections.abc import Sequence

import msgspec
from lxml import etree

from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import boolean

from .kinds import Element
from .lexer import TokenCursor
from .resources import parse_id_into
from .sets import ParseContext, parse_rule, parse_score_attribute, split_pair

ROLES = ("Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave")
ACTIONS = ("start", "stop", "promote", "demote")
ORDER_KINDS = ("Mandatory", "Optional", "Serialize")
LOSS_POLICIES = ("stop", "demote", "fence", "freeze")
_SCORE_TOKEN = lazy_pattern(r"[^\s:]+:")
_RESOURCE_PATTERN = lazy_pattern(r"/(.+)/", re.DOTALL)
_BRACKETS = lazy_pattern(r"[()\[\]]|[^()\[\]]+")
_SET_ATTRIBUTES = ("sequential", "require-all")


class _ResourceSet(msgspec.Struct):
    """A resource set while it is being parsed."""

    bracket: str = ""  # the opening bracket, or "" for a set without brackets
    attributes: dict[str, str] = msgspec.field(default_factory=dict)
    members: list[tuple[str, str]] = msgspec.field(default_factory=list)  # (resource id, role or action)


def _normalize_boolean(text: str) -> str | None:
    value = boolean(text)
    return None if value is None else str(value).lower()


def _split_suffix(cursor: TokenCursor, text: str, allowed: Sequence[str], expected: str) -> tuple[str, str]:
    """Split `rsc:role` or `rsc:action`, and return the suffix in its canonical spelling ("" if there is none).

    `expected` describes the suffix in error messages.
    """
    name, colon, suffix = text.partition(":")
    if not colon:
        return name, ""
    canonical = next((choice for choice in allowed if choice.lower() == suffix.lower()), None)
    if canonical is None:
        raise cursor.error(f"{suffix!r} is not {expected}", near=text, remedy=f"one of {', '.join(allowed)}")
    return name, canonical


def _split_brackets(tokens: list[str]) -> list[str]:
    """Return the tokens with each bracket that touches a name split off as a token of its own."""
    return [part for text in tokens for part in _BRACKETS.findall(text) or [text]]


def _parse_sets(cursor: TokenCursor, tokens: list[str], attribute: str, allowed: Sequence[str]) -> list[Element]:
    """Parse resource sets from the tokens between `{` and `}`, or after the score. `attribute` is "role" or "action"."""
    resource_sets: list[_ResourceSet] = []
    current_set: _ResourceSet | None = None
    open_bracket = ""
    for text in tokens:
        if text in ("(", "["):
            if open_bracket:
                raise cursor.error("resource sets cannot be nested", near=text)
            open_bracket, current_set = text, None
        elif text in (")", "]"):
            if {"(": ")", "[": "]"}.get(open_bracket) != text:
                raise cursor.error("there is no opening bracket for this", near=text)
            if current_set is None:
                raise cursor.error("a resource set is empty", near=text)
            open_bracket, current_set = "", None
        elif (pair := split_pair(text)) is not None:
            if current_set is None or pair[0] not in _SET_ATTRIBUTES or _normalize_boolean(pair[1]) is None:
                raise cursor.error(
                    "is not an attribute of a resource set",
                    near=text,
                    remedy="sequential=true|false or require-all=true|false",
                )
            current_set.attributes[pair[0]] = _normalize_boolean(pair[1]) or ""
        else:  # a resource
            expected = "an action" if attribute == "action" else "a role"
            member = _split_suffix(cursor, text, allowed, expected)
            if current_set is None or current_set.members[0][1] != member[1]:
                current_set = _ResourceSet(bracket=open_bracket)
                resource_sets.append(current_set)
            current_set.members.append(member)
    if open_bracket:
        raise cursor.error("a bracket is not closed", near=tokens[-1] if tokens else None)
    if not resource_sets:
        raise cursor.error("a resource set is empty")
    return [_set_element(resource_set, attribute) for resource_set in resource_sets]


def _set_element(resource_set: _ResourceSet, attribute: str) -> Element:
    element = etree.Element("resource_set")
    values = {"require-all": "false"} if resource_set.bracket == "[" else {}
    if resource_set.bracket:
        values["sequential"] = "false"
    values |= resource_set.attributes
    for name, value in values.items():
        if value == "false":
            element.set(name, value)
    role = resource_set.members[0][1]
    if role:
        element.set(attribute, role)
    for id, _ in resource_set.members:
        etree.SubElement(element, "resource_ref", id=id)
    return element


def _is_plain_resource_list(tokens: list[str], count: int) -> bool:
    """Return whether the tokens are exactly `count` resources, without set syntax."""
    return len(tokens) == count and not any(token in ("(", ")", "[", "]") or split_pair(token) for token in tokens)


def parse_location(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID RESOURCE|/PATTERN/|{ SET } [role=...] SCORE: NODE | rule ...")
    element = etree.Element("rsc_location")
    parse_id_into(element, cursor)
    _parse_location_target(cursor, element)
    while (text := cursor.peek()) is not None:
        pair = split_pair(text.removeprefix("$"))
        if pair is None or pair[0] not in ("role", "resource-discovery"):
            break
        cursor.take("an attribute")
        element.set(*pair)
    if cursor.take_keyword("rule"):
        element.append(parse_rule(cursor, context))
        while cursor.take_keyword("rule"):
            element.append(parse_rule(cursor, context))
    else:
        score = cursor.take_if(lambda word: _SCORE_TOKEN.fullmatch(word) is not None)
        if score is None:
            raise cursor.error("expected SCORE: NODE or rule ...", near=cursor.peek())
        kind, value = parse_score_attribute(score[:-1])
        if kind != "score":
            raise cursor.error(
                "is not a score", near=score, remedy="a number, inf or -inf; in a rule also an attribute"
            )
        element.set("score", value)
        element.set("node", cursor.take("the node"))
    cursor.expect_end()
    return element


def _parse_location_target(cursor: TokenCursor, element: Element) -> None:
    """Parse what a location constraint applies to: resource sets, a /pattern/ or a single resource."""
    tokens = cursor.take_braced()
    if tokens is not None:
        element.extend(_parse_sets(cursor, _split_brackets(tokens), "role", ROLES))
        return
    text = cursor.take("a resource")
    pattern = _RESOURCE_PATTERN.fullmatch(text)
    if pattern:
        element.set("rsc-pattern", pattern[1])
    else:
        if any(char.isspace() or char in "{}()[]/" for char in text):
            raise cursor.error("expected a resource", near=text)
        element.set("rsc", text)


def parse_colocation(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID SCORE: RESOURCE[:ROLE] WITH-RESOURCE[:ROLE] | SETS [node-attribute=...]")
    element = etree.Element("rsc_colocation")
    parse_id_into(element, cursor)
    score = cursor.take_if(lambda word: _SCORE_TOKEN.fullmatch(word) is not None and word[-1] == ":")
    if score is None:
        raise cursor.error("expected SCORE:", near=cursor.peek(), remedy="write inf: for always, -inf: for never")
    kind, value = parse_score_attribute(score[:-1])
    if kind != "score":
        raise cursor.error("is not a score", near=score, remedy="a number, inf or -inf")
    element.set(kind, value)
    tokens = _split_brackets(cursor.take_rest())
    _take_trailing_attributes(cursor, tokens, element, {"node-attribute": None, "influence": ("true", "false")})
    if _is_plain_resource_list(tokens, 2):
        for text, attribute in zip(tokens, ("rsc", "with-rsc"), strict=True):
            name, role = _split_suffix(cursor, text, ROLES, "a role")
            element.set(attribute, name)
            if role:
                element.set(f"{attribute}-role", role)
        return element
    if not tokens:
        raise cursor.error("expected two resources, or sets of them")
    if "node-attribute" in element.attrib:
        raise cursor.error(
            "node-attribute cannot be used with resource sets", remedy="write a constraint for each pair"
        )
    element.extend(_parse_sets(cursor, tokens, "role", ROLES))
    return element


def parse_order(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(
        2, "ID [Mandatory:|Optional:|Serialize:] FIRST[:ACTION] THEN[:ACTION] | SETS [symmetrical=...]"
    )
    element = etree.Element("rsc_order")
    parse_id_into(element, cursor)
    kind = cursor.take_if(lambda word: word.endswith(":") and word not in (":",))
    if kind is not None:
        element.set("kind", _order_kind(cursor, kind[:-1]))
    tokens = _split_brackets(cursor.take_rest())
    _take_trailing_attributes(cursor, tokens, element, {"symmetrical": ("true", "false")})
    if _is_plain_resource_list(tokens, 2):
        for text, attribute in zip(tokens, ("first", "then"), strict=True):
            name, action = _split_suffix(cursor, text, ACTIONS, "an action")
            element.set(attribute, name)
            if action:
                element.set(f"{attribute}-action", action)
        return element
    if not tokens:
        raise cursor.error("expected two resources, or sets of them")
    element.extend(_parse_sets(cursor, tokens, "action", ACTIONS))
    return element


def _order_kind(cursor: TokenCursor, text: str) -> str:
    """Return the ordering kind that `text` names. A legacy score of 0 means Optional, and any other score means
    Mandatory.
    """
    for kind in ORDER_KINDS:
        if kind.lower() == text.lower():
            return kind
    attribute, value = parse_score_attribute(text)
    if attribute != "score":
        raise cursor.error("is not an ordering kind", near=f"{text}:", remedy=f"one of {', '.join(ORDER_KINDS)}")
    return "Optional" if value.strip("+-") == "0" else "Mandatory"


def parse_ticket(cursor: TokenCursor, context: ParseContext) -> Element:
    cursor.require_tokens(2, "ID TICKET: RESOURCE[:ROLE] [...] [loss-policy=stop|demote|fence|freeze]")
    element = etree.Element("rsc_ticket")
    parse_id_into(element, cursor)
    name = cursor.take("a ticket")
    if not name.endswith(":") or len(name) < 2:
        raise cursor.error("expected the name of a ticket and a colon", near=name)
    element.set("ticket", name[:-1])
    tokens = _split_brackets(cursor.take_rest())
    _take_trailing_attributes(cursor, tokens, element, {"loss-policy": LOSS_POLICIES})
    if not tokens:
        raise cursor.error("expected a resource, or sets of them")
    if _is_plain_resource_list(tokens, 1):
        rsc, role = _split_suffix(cursor, tokens[0], ROLES, "a role")
        element.set("rsc", rsc)
        if role:
            element.set("rsc-role", role)
        return element
    element.extend(_parse_sets(cursor, tokens, "role", ROLES))
    return element


def _take_trailing_attributes(
    cursor: TokenCursor, tokens: list[str], element: Element, allowed: dict[str, Sequence[str] | None]
) -> None:
    """Move the constraint's own attributes from the end of `tokens` to `element`.

    `allowed` maps each attribute name to its possible values, or to None if any value is allowed.
    """
    while tokens and (pair := split_pair(tokens[-1])) is not None and pair[0] in allowed:
        values = allowed[pair[0]]
        value = pair[1]
        if values is not None:
            canonical = _normalize_boolean(value) if tuple(values) == ("true", "false") else value.lower()
            if canonical not in values:
                raise cursor.error("is not a possible value", near=tokens[-1], remedy=f"one of {', '.join(values)}")
            value = canonical or value
        element.set(pair[0], value)
        tokens.pop()
