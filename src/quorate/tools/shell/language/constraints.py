# Derived from crmsh (parse.py): parse_location.
# Copyright 2008-2011 Dejan Muhamedagic, 2013-2016 Kristoffer Gronlund, GPL-2.0-or-later.
# Changed in 2026-2027. See NOTICE.
"""Parse the constraint statements (location, colocation, order and rsc_ticket) and their resource sets into CIB
elements.

`( a b )` is a set whose members need not wait for each other. `[ a b ]` is a set of which any one member is enough.
Consecutive resources outside brackets form one set as long as they have the same role or action.

Source: crm(8), "Syntax: Resource sets".
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from lxml import etree

from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import boolean

from .kinds import Element
from .lexer import TokenCursor
from .resources import parse_id_into
from .sets import ParseContext, normalize_score, split_pair, take_option, take_rules, take_score

ROLES = ("Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave")
ACTIONS = ("start", "stop", "promote", "demote")
ORDER_KINDS = ("Mandatory", "Optional", "Serialize")
LOSS_POLICIES = ("stop", "demote", "fence", "freeze")
_SET_ATTRIBUTES = ("sequential", "require-all")
_SUFFIXES = {"role": (ROLES, "a role"), "action": (ACTIONS, "an action")}
_BRACKET_OPTIONS = {"()": ("sequential",), "[]": ("require-all", "sequential")}  # These options become false.
_BRACKET = lazy_pattern(r"[()\[\]]")
_SET_TOKEN = lazy_pattern(r"[()\[\]]|[^()\[\]]+")
_LOCATED_RESOURCES = {"rsc": lazy_pattern(r"([^\s()\[\]{}/]*)"), "rsc-pattern": lazy_pattern(r"(?s)/(.+)/")}


def parse_location(cursor: TokenCursor, context: ParseContext) -> Element:
    """Parse `ID RESOURCES [OPTION ...] PREFERENCE`. The preference is either `SCORE: NODE` or rules."""
    element = _begin_constraint(cursor, "rsc_location", "ID RESOURCE SCORE: NODE | ID RESOURCE rule ...")
    if (words := cursor.take_braced()) is not None:
        element.extend(_parse_sets(cursor, words, "role"))
    else:
        element.set(*_take_located_resource(cursor))
    while take_option(cursor, element, "role", "$role", "resource-discovery", "$resource-discovery"):
        pass
    if rules := take_rules(cursor, context):
        element.extend(rules)
    else:
        element.attrib.update({"score": take_score(cursor, "SCORE: NODE or rule ..."), "node": cursor.take("a node")})
    cursor.expect_end()
    return element


def _take_located_resource(cursor: TokenCursor) -> tuple[str, str]:
    """Consume a resource or a `/PATTERN/`, and return the name and value of its XML attribute."""
    word = cursor.take("a resource")
    for attribute, syntax in _LOCATED_RESOURCES.items():
        if match := syntax.fullmatch(word):
            return attribute, match[1]
    raise cursor.error("expected a resource, /PATTERN/ or { RESOURCE ... }", near=word)


def parse_colocation(cursor: TokenCursor, context: ParseContext) -> Element:
    element = _begin_constraint(cursor, "rsc_colocation", "ID SCORE: RESOURCE WITH-RESOURCE ...")
    element.set("score", take_score(cursor))
    _parse_resources(cursor, element, ("rsc", "with-rsc"), "role", options=("node-attribute", "influence"))
    if len(element) and "node-attribute" in element.attrib:
        raise cursor.error(
            "node-attribute cannot be used with resource sets", remedy="write a constraint for each pair"
        )
    return element


def parse_order(cursor: TokenCursor, context: ParseContext) -> Element:
    element = _begin_constraint(cursor, "rsc_order", "ID [KIND:] FIRST THEN ...")
    if label := cursor.take_if(lambda word: word.endswith(":")):
        kind = label[:-1].capitalize()
        if score := normalize_score(label[:-1]):
            kind = "Optional" if score.lstrip("+-") == "0" else "Mandatory"
        if kind not in ORDER_KINDS:
            raise cursor.error("is not an ordering kind", near=label, remedy=f"one of {', '.join(ORDER_KINDS)}")
        element.set("kind", kind)
    _parse_resources(cursor, element, ("first", "then"), "action", options=("symmetrical",))
    return element


def parse_ticket(cursor: TokenCursor, context: ParseContext) -> Element:
    element = _begin_constraint(cursor, "rsc_ticket", "ID TICKET: RESOURCE ... [loss-policy=POLICY]")
    ticket = cursor.take("a ticket")
    if ticket == ":" or not ticket.endswith(":"):
        raise cursor.error("expected the ticket's name, followed by a colon", near=ticket)
    element.set("ticket", ticket[:-1])
    _parse_resources(cursor, element, ("rsc",), "role", options=("loss-policy",))
    return element


def _begin_constraint(cursor: TokenCursor, tag: str, usage: str) -> Element:
    cursor.require_tokens(2, usage)
    element = etree.Element(tag)
    parse_id_into(element, cursor)
    return element


def _parse_resources(
    cursor: TokenCursor, element: Element, short_form: Sequence[str], suffix_name: str, options: Sequence[str]
) -> None:
    """Parse the rest of a constraint: its resources, which may each have a role or an action, and then its options.

    The resources go into the attributes that `short_form` names if they fit, and otherwise into sets.
    """
    words = cursor.take_rest()
    while words and words[-1].startswith(tuple(f"{name}=" for name in options)):
        element.set(*_parse_option(cursor, words.pop()))
    if len(words) != len(short_form) or any(_BRACKET.search(word) or split_pair(word) for word in words):
        element.extend(_parse_sets(cursor, words, suffix_name))
        return
    for attribute, word in zip(short_form, words, strict=True):
        resource, suffix = _split_suffix(cursor, word, *_SUFFIXES[suffix_name])
        element.set(attribute, resource)
        if suffix:
            element.set(f"{attribute}-{suffix_name}", suffix)


def _parse_option(cursor: TokenCursor, word: str) -> tuple[str, str]:
    """Return the name and the normalized value of an option of a constraint or of a set."""
    name, _, value = word.partition("=")
    if name == "node-attribute":
        return name, value
    choices = LOSS_POLICIES if name == "loss-policy" else ("true", "false")
    value = (value if name == "loss-policy" else str(boolean(value))).lower()
    if value not in choices:
        raise cursor.error("is not a possible value", near=word, remedy=f"one of {', '.join(choices)}")
    return name, value


def _parse_sets(cursor: TokenCursor, words: Sequence[str], suffix_name: str) -> list[Element]:
    """Cut the words at the brackets, and return the sets of all parts. Every second part is inside brackets."""
    parts: list[list[str]] = [[]]
    brackets = ""
    for token in (token for word in words for token in _SET_TOKEN.findall(word) or [word]):
        if _BRACKET.match(token):
            brackets += token
            parts.append([])
        else:
            parts[-1].append(token)
    sets: list[Element] = []
    for index, part in enumerate(parts):
        enclosure = brackets[index - 1 : index + 1] if index % 2 else ""
        if enclosure.startswith((")", "]")):
            raise cursor.error("there is no opening bracket for this", near=enclosure[0])
        if enclosure and enclosure not in _BRACKET_OPTIONS:
            raise cursor.error("a bracket is not closed", near=enclosure[0], remedy="resource sets cannot be nested")
        if enclosure and not part:
            raise cursor.error("a resource set is empty", near=enclosure)
        sets += _parse_runs(cursor, part, suffix_name, _BRACKET_OPTIONS.get(enclosure, ()))
    if not sets:
        raise cursor.error("expected at least one resource")
    return sets


def _parse_runs(
    cursor: TokenCursor, words: list[str], suffix_name: str, false_options: Sequence[str]
) -> Iterator[Element]:
    """Yield a set for each run of resources with the same suffix. An option belongs to the run before it."""
    runs: list[tuple[str, dict[str, str], list[str]]] = []  # Each has a suffix, options and resources.
    for word in words:
        if split_pair(word) is None:
            resource, suffix = _split_suffix(cursor, word, *_SUFFIXES[suffix_name])
            if not runs or runs[-1][0] != suffix:
                options, resources = dict.fromkeys(false_options, "false"), list[str]()
                runs.append((suffix, options, resources))
            resources.append(resource)
        elif runs and word.partition("=")[0] in _SET_ATTRIBUTES:
            options.update([_parse_option(cursor, word)])
        else:
            raise cursor.error("expected a resource, or sequential= or require-all= after one", near=word)
    for suffix, options, resources in runs:
        element = etree.Element("resource_set", {name: value for name, value in options.items() if value == "false"})
        if suffix:
            element.set(suffix_name, suffix)
        element.extend(etree.Element("resource_ref", id=resource) for resource in resources)
        yield element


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
