# Derived from crmsh (parse.py): normalize_score, _INFINITY_SPELLINGS.
# Copyright 2008-2011 Dejan Muhamedagic, 2013-2016 Kristoffer Gronlund, GPL-2.0-or-later.
# Changed in 2026-2027. See NOTICE.
"""Parse attribute sets (params, meta, utilization and properties), with their scores and rules, into CIB elements.

The grammar is `attr_list :: [$id=<id>] [<score>:] [rule ...] <name>=<value> ... | $id-ref=<id>`. A bare name is a pair
without a value. `$id:name=value` gives the pair an id, and `@id` or `@id:name` refers to such a pair.

Source: crm(8), "Syntax: Attribute list", "Syntax: Rule expressions".
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import msgspec
from lxml import etree

from quorate.model.text.patterns import lazy_pattern

from .kinds import Element
from .lexer import LanguageError, TokenCursor

DATE_PARTS = (
    "hours",
    "monthdays",
    "weekdays",
    "yearsdays",
    "yeardays",
    "months",
    "weeks",
    "years",
    "weekyears",
    "moon",
    "minutes",
    "seconds",
)
_COMPARISONS = ("lt", "gt", "lte", "gte", "eq", "ne")
_VALUE_TYPES = ("string", "integer", "number", "version")
_NAMED_SCORES = {"mandatory": "INFINITY", "advisory": "0"}
_INFINITY_SPELLINGS = ("inf", "infinity", "INF", "INFINITY")
_SCORE_WORD = lazy_pattern(r"[^\s:][^:]*:")
_NODE_ATTRIBUTE = lazy_pattern(r"[\w#$-][^\s=()\[\]{}]*")
_VALUE_WITH_SOURCE = lazy_pattern(r"(literal|param|meta)\{(.+)\}")


class _DateForm(NamedTuple):
    """One alternative of `date_expr` in crm(8)."""

    operation: str
    bounds: tuple[str, ...]  # The dates that it takes.
    parts_tag: str | None = None  # The child that gets the `DATE_PARTS`. Without one, the only bound needs no name.
    fields_min: int = 1
    complaint: str = ""  # The error if it has fewer fields.


_DATE_RANGE = _DateForm(
    "in_range", ("start", "end"), "duration", 2, "in needs start=... and end=... or the parts of a duration"
)
_DATE_SPEC = _DateForm("date_spec", (), "date_spec", 1, "expected parts of a date, such as hours=9-16")
_DATE_FORMS = {
    "lt": _DateForm("lt", ("end",)),
    "gt": _DateForm("gt", ("start",)),
    "in": _DATE_RANGE,
    "in_range": _DATE_RANGE,
    "spec": _DATE_SPEC,
    "date_spec": _DATE_SPEC,
}


class ParseContext(msgspec.Struct, frozen=True, kw_only=True):
    """What the parsers need to know about the configuration that they parse for."""

    find_element: Callable[[str], Element | None] = msgspec.field(
        name="find"
    )  # id -> element, or None if there is none
    resolve_agent: Callable[[str], tuple[str, str | None, str]] = msgspec.field(
        name="agent"
    )  # agent name as typed -> (class, provider, type)
    has_legacy_acls: bool = msgspec.field(
        default=False, name="old_acls"
    )  # whether the schema has the legacy ACL syntax


def resolve_set_id(name: str, tag: str, context: ParseContext) -> str:
    """Return the id of the set that `name` refers to. `name` is the id of either the set itself or an object that
    contains one.
    """
    element = context.find_element(name)
    if element is not None and element.tag != tag:
        attribute_set = element.find(tag)
        if attribute_set is not None and attribute_set.get("id"):
            return str(attribute_set.get("id"))
    return name


def nvpair(name: str, value: str | None) -> Element:
    element = etree.Element("nvpair")
    try:
        element.set("name", name)
        if value is not None:
            element.set("value", value)
    except ValueError:
        raise LanguageError("control characters cannot be stored", near=name) from None
    return element


def split_pair(text: str) -> tuple[str, str] | None:
    """Return the name and value of a plain `name=value`, or None for any other word."""
    name, equals, value = text.partition("=")
    return (name, value) if name and equals and name[0] not in "@$" else None


def parse_pair(text: str, cursor: TokenCursor) -> Element | None:
    """Return the nvpair that a word stands for, or None if it is punctuation or a score. Nothing is consumed."""
    if text.startswith("@"):
        id, _, name = text[1:].partition(":")
        return etree.Element("nvpair", {"id-ref": id} | ({"name": name} if name else {}))
    if text.startswith("$"):
        label, equals, value = text[1:].partition("=")
        id, colon, name = label.partition(":")
        if not equals or (colon and not name) or id in ("", "id", "id-ref"):
            raise cursor.error("expected $ID[:NAME]=VALUE", near=text, remedy="an id comes first in its list")
        pair = nvpair(name or id, value)
        pair.set("id", id)
        return pair
    if name_value := split_pair(text):
        return nvpair(*name_value)
    return None if text in ("(", ")", "[", "]", "{", "}") or text.endswith(":") else nvpair(text, None)


def normalize_score(text: str) -> str | None:
    """Return a score as the CIB spells it, or None if the text is no score."""
    sign = text[:1] if text.startswith(("+", "-")) else ""
    magnitude = text.removeprefix(sign)
    if magnitude in _INFINITY_SPELLINGS:
        return f"{sign}INFINITY"
    return text if magnitude.isdecimal() else _NAMED_SCORES.get(text.lower())


def take_score(cursor: TokenCursor, usage: str = "SCORE:") -> str:
    """Consume `SCORE:`, and return the score as the CIB spells it."""
    word = cursor.take(usage)
    if not word.endswith(":"):
        raise cursor.error(f"expected {usage}", near=word, remedy="write inf: for always, -inf: for never")
    if (score := normalize_score(word[:-1])) is None:
        raise cursor.error("is not a score", near=word, remedy="a number, inf or -inf")
    return score


def take_option(cursor: TokenCursor, element: Element, *names: str) -> bool:
    """Consume `NAME=VALUE` as an XML attribute (without a `$`) if it has one of the names. Return whether it had."""
    name, equals, value = (cursor.peek() or "").partition("=")
    if not equals or name not in names:
        return False
    cursor.take(name)
    element.set(name.removeprefix("$"), value)
    return True


def _begin_element(cursor: TokenCursor, tag: str, context: ParseContext) -> Element:
    """Return an empty set or rule with the `$id` and `$id-ref` that come next."""
    element = etree.Element(tag)
    take_option(cursor, element, "$id")
    if take_option(cursor, element, "$id-ref"):
        element.set("id-ref", resolve_set_id(element.get("id-ref", ""), tag, context))
    return element


def parse_attribute_set(
    cursor: TokenCursor, tag: str, context: ParseContext, stop_keywords: Sequence[str] = ()
) -> Element:
    """Parse a set, which may be empty. It ends before a stop keyword, or before a word that cannot belong to it."""
    element = _begin_element(cursor, tag, context)
    if "id-ref" not in element.attrib:
        word = cursor.peek() or ""
        if _SCORE_WORD.fullmatch(word) and "=" not in word and not cursor.is_at(*stop_keywords):
            element.set("score", take_score(cursor))
        element.extend(take_rules(cursor, context))
        element.extend(_take_pairs(cursor, stop_keywords))
    return element


def _take_pairs(cursor: TokenCursor, stop_keywords: Sequence[str]) -> Iterator[Element]:
    while (word := cursor.peek()) is not None and word != "rule" and not cursor.is_at(*stop_keywords):
        if (pair := parse_pair(word, cursor)) is None:
            return
        cursor.take("a pair")
        yield pair


def take_rules(cursor: TokenCursor, context: ParseContext) -> list[Element]:
    """Consume and return the rules that come next, if any."""
    rules = []
    while cursor.take_keyword("rule"):
        rules.append(parse_rule(cursor, context))
    return rules


def parse_rule(cursor: TokenCursor, context: ParseContext) -> Element:
    """Parse what follows the keyword `rule`: `[$id=ID] [role=ROLE] [SCORE:] CONDITION [and|or CONDITION ...]`."""
    rule = _begin_element(cursor, "rule", context)
    if "id-ref" in rule.attrib:
        return rule
    take_option(cursor, rule, "role", "$role")
    label = (cursor.take_if(lambda word: bool(_SCORE_WORD.fullmatch(word))) or "inf:")[:-1]
    score = normalize_score(label)
    rule.set("score" if score else "score-attribute", score or label)
    rule.append(_parse_condition(cursor))
    if cursor.is_at("or"):
        rule.set("boolean-op", "or")
    while cursor.take_keyword(rule.get("boolean-op", "and")):
        rule.append(_parse_condition(cursor))
    if cursor.is_at("and", "or"):
        raise cursor.error(
            "'and' and 'or' cannot be mixed in one rule", near=cursor.peek(), remedy="write several rules"
        )
    return rule


def _parse_condition(cursor: TokenCursor) -> Element:
    if cursor.take_keyword("date"):
        return _parse_date_condition(cursor)
    test = cursor.take_keyword("defined", "not_defined")
    attribute = cursor.take("a node attribute")
    if not _NODE_ATTRIBUTE.fullmatch(attribute):
        raise cursor.error("expected the name of a node attribute", near=attribute)
    if test:
        return etree.Element("expression", operation=test, attribute=attribute)
    operator = cursor.take("a comparison")
    if attribute == "rsc_type" and "=" in operator:
        raise cursor.error("resource expressions are not supported", near=attribute, remedy="write the object as XML")
    value_type, colon, operation = operator.lower().rpartition(":")
    if operation not in _COMPARISONS or (colon and value_type not in _VALUE_TYPES):
        remedy = f"write [{'|'.join(_VALUE_TYPES)}:]{'|'.join(_COMPARISONS)}"
        raise cursor.error("expected a comparison", near=operator, remedy=remedy)
    attributes = {"operation": operation, "attribute": attribute} | ({"type": value_type} if colon else {})
    attributes["value"] = cursor.take("a value")
    if match := _VALUE_WITH_SOURCE.fullmatch(attributes["value"]):
        attributes |= {"value": match[2], "value-source": match[1]}
    return etree.Element("expression", attributes)


def _parse_date_condition(cursor: TokenCursor) -> Element:
    """Parse what follows the keyword `date`, in one of the `_DATE_FORMS`."""
    form = _DATE_FORMS.get(cursor.take_keyword(*_DATE_FORMS) or "")
    if form is None:
        raise cursor.error("expected lt, gt, in or spec after 'date'", near=cursor.peek())
    element = etree.Element("date_expression", operation=form.operation)
    if form.parts_tag is None:
        [bound] = form.bounds
        element.set(bound, cursor.take("a date").removeprefix("start=").removeprefix("end="))
    elif _take_date_fields(cursor, element, form.parts_tag, *form.bounds) < form.fields_min:
        raise cursor.error(form.complaint, near=cursor.peek())
    return element


def _take_date_fields(cursor: TokenCursor, element: Element, tag: str, *bounds: str) -> int:
    """Consume and count pairs. The `bounds` go on the element, and the `DATE_PARTS` on a new child with this tag."""
    child, count = etree.Element(tag), 0
    while take_option(cursor, element, *bounds) or take_option(cursor, child, *DATE_PARTS):
        count += 1
    if child.attrib:
        element.append(child)
    return count
