"""Parse attribute sets (params, meta, utilization and properties), with their scores and rules, into CIB elements.

The grammar is `attr_list :: [$id=<id>] [<score>:] [rule ...] <name>=<value> ... | $id-ref=<id>`. A bare name is a pair
without a value. `$id:name=value` gives the pair an id, and `@id` or `@id:name` refers to such a pair.

Source: crm(8), "Syntax: Attribute list", "Syntax: Rule expressions".
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

import msgspec
from lxml import etree

from quorate.model.text.patterns import lazy_pattern

from .kinds import Element
from .lexer import LanguageError, TokenCursor

_SOURCED_VALUE = lazy_pattern(r"(literal|param|meta)\{(.+)\}")
_PAIR = lazy_pattern(r"([^=@$][^=]*)=(.*)", re.DOTALL)
_PAIR_WITH_ID = lazy_pattern(r"\$([^:=]+)(?::([^=]+))?=(.*)", re.DOTALL)
_REFERENCE = lazy_pattern(r"\$id-ref=(.*)")
_ID = lazy_pattern(r"\$id=(.*)")
_SCORE = lazy_pattern(r"([^\s:][^:]*):")
_NUMBER = lazy_pattern(r"[+-]?\d+")
_INFINITE = lazy_pattern(r"([+-]?)(?:inf|infinity|INF|INFINITY)")
_OPERATION = lazy_pattern(r"(?:(string|integer|number|version):)?(lt|gt|lte|gte|eq|ne)", re.IGNORECASE)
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
_DATE_OPERATIONS = {
    "in": "in_range",
    "in_range": "in_range",
    "spec": "date_spec",
    "date_spec": "date_spec",
    "lt": "lt",
    "gt": "gt",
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


def parse_score_attribute(text: str) -> tuple[str, str]:
    """Return the XML attribute name and value for a score, which is a number, INFINITY, or the name of a node
    attribute.
    """
    if _NUMBER.fullmatch(text):
        return "score", text
    match = _INFINITE.fullmatch(text)
    if match:
        return "score", f"{match[1]}INFINITY"
    named_score = {"mandatory": "INFINITY", "advisory": "0"}.get(text.lower())
    return ("score", named_score) if named_score is not None else ("score-attribute", text)


def split_pair(text: str) -> tuple[str, str] | None:
    """Split `name=value` into (name, value), or return None if the text is not a pair."""
    match = _PAIR.fullmatch(text)
    return (match[1], match[2]) if match else None


def parse_attribute_set(
    cursor: TokenCursor, tag: str, context: ParseContext, stop_keywords: Sequence[str] = ()
) -> Element:
    """Parse an attribute set, up to the first of `stop_keywords` or the first token that cannot belong to the set."""
    element = etree.Element(tag)
    _parse_ids(cursor, element, tag, context)
    if element.get("id-ref") is not None:
        return element
    score = cursor.take_if(
        lambda token: _SCORE.fullmatch(token) is not None and token[:-1].lower() not in stop_keywords
    )
    if score is not None:
        score_attribute, value = parse_score_attribute(score[:-1])
        if score_attribute != "score":
            raise cursor.error("a score is a number or inf", near=score)
        element.set("score", value)
    while cursor.take_keyword("rule"):
        element.append(parse_rule(cursor, context))
    parse_pairs(cursor, element, stop_keywords)
    return element


def _parse_ids(cursor: TokenCursor, element: Element, tag: str, context: ParseContext) -> None:
    id_token = cursor.take_if(lambda token: _ID.fullmatch(token) is not None)
    if id_token is not None:
        element.set("id", id_token[4:])
    reference = cursor.take_if(lambda token: _REFERENCE.fullmatch(token) is not None)
    if reference is not None:
        element.set("id-ref", resolve_set_id(reference[8:], tag, context))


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


def parse_pairs(cursor: TokenCursor, element: Element, stop_keywords: Sequence[str] = ()) -> int:
    """Parse name-value pairs, append them to `element`, and return their number.

    A bare name is a pair without a value.
    """
    count = 0
    while True:
        text = cursor.peek()
        if text is None or text.lower().removesuffix(":") in stop_keywords or text == "rule":
            return count
        pair_element = parse_pair(text, cursor)
        if pair_element is None:
            return count
        cursor.take("a pair")
        element.append(pair_element)
        count += 1


def parse_pair(text: str, cursor: TokenCursor) -> Element | None:
    """Return the nvpair element for one token, or None if the token belongs to the syntax that follows."""
    if text.startswith("@"):
        reference, _, name = text[1:].partition(":")
        element = etree.Element("nvpair")
        element.set("id-ref", reference)
        if name:
            element.set("name", name)
        return element
    if text.startswith("$"):
        id_match = _PAIR_WITH_ID.fullmatch(text)
        if id_match is None or id_match[1] in ("id", "id-ref"):
            raise cursor.error(
                "an id comes first in its list", near=text, remedy="for the id of one pair say $ID:NAME=VALUE"
            )
        element = nvpair(id_match[2] or id_match[1], id_match[3])
        element.set("id", id_match[1])
        return element
    name_value = split_pair(text)
    if name_value is not None:
        return nvpair(*name_value)
    if text in ("{", "}", "(", ")", "[", "]") or text.endswith(":"):
        return None
    return nvpair(text, None)


def nvpair(name: str, value: str | None) -> Element:
    element = etree.Element("nvpair")
    try:
        element.set("name", name)
        if value is not None:
            element.set("value", value)
    except ValueError:
        raise LanguageError("control characters cannot be stored", near=name) from None
    return element


def parse_rule(cursor: TokenCursor, context: ParseContext) -> Element:
    """Parse what follows the keyword `rule`: ids, role, score and expressions."""
    element = etree.Element("rule")
    _parse_ids(cursor, element, "rule", context)
    if element.get("id-ref") is not None:
        return element
    role = cursor.take_if(lambda token: token.startswith(("$role=", "role=")))
    if role is not None:
        element.set("role", role.partition("=")[2])
    score = cursor.take_if(lambda token: _SCORE.fullmatch(token) is not None)
    score_attribute, value = parse_score_attribute(score[:-1]) if score is not None else ("score", "INFINITY")
    element.set(score_attribute, value)
    boolean_op: str | None = None
    while True:
        element.append(_parse_expression(cursor))
        operator = cursor.take_keyword("and", "or")
        if operator is None:
            break
        if boolean_op is not None and boolean_op != operator:
            raise cursor.error(
                f"'and' and 'or' cannot be mixed in one rule ({boolean_op}, then {operator})", remedy="use two rules"
            )
        boolean_op = operator
    if boolean_op == "or":
        element.set("boolean-op", "or")
    return element


def _parse_expression(cursor: TokenCursor) -> Element:
    if cursor.take_keyword("date"):
        return _parse_date_expression(cursor)
    unary_operator = cursor.take_keyword("defined", "not_defined")
    element = etree.Element("expression")
    if unary_operator is not None:
        element.set("operation", unary_operator)
        element.set("attribute", _take_attribute_name(cursor))
        return element
    attribute = _take_attribute_name(cursor)
    if attribute == "rsc_type" and "=" in (cursor.peek() or ""):
        raise cursor.error("this syntax for resource expressions is not supported", near=cursor.peek())
    operation = cursor.take("a comparison (lt, gt, lte, gte, eq, ne)")
    match = _OPERATION.fullmatch(operation)
    if match is None:
        raise cursor.error("expected a comparison: [string|integer|number|version:]lt|gt|lte|gte|eq|ne", near=operation)
    element.set("operation", match[2].lower())
    element.set("attribute", attribute)
    if match[1]:
        element.set("type", match[1].lower())
    value = cursor.take("the value to compare with")
    sourced = _SOURCED_VALUE.fullmatch(value)
    element.attrib.update({"value": sourced[2], "value-source": sourced[1]} if sourced else {"value": value})
    return element


def _take_attribute_name(cursor: TokenCursor) -> str:
    text = cursor.take("the name of a node attribute")
    if not re.fullmatch(r"[\w#$-][^=()\[\]{}\s]*", text):
        raise cursor.error("expected the name of a node attribute", near=text)
    return text


def _parse_date_expression(cursor: TokenCursor) -> Element:
    operation = cursor.take("a date expression (in, gt, lt, spec)")
    canonical_operation = _DATE_OPERATIONS.get(operation.lower())
    if canonical_operation is None:
        raise cursor.error("expected in, gt, lt or spec after date", near=operation)
    element = etree.Element("date_expression", operation=canonical_operation)
    if canonical_operation == "date_spec":
        spec = etree.SubElement(element, "date_spec")
        if not _parse_date_pairs(cursor, {**dict.fromkeys(DATE_PARTS, spec)}):
            raise cursor.error("expected parts of a date, such as hours=9-16", near=cursor.peek())
    elif canonical_operation == "in_range":
        duration = etree.Element("duration")
        element_by_name = {"start": element, "end": element, **dict.fromkeys(DATE_PARTS, duration)}
        if _parse_date_pairs(cursor, element_by_name) < 2:
            raise cursor.error("in needs start=... and end=... or the parts of a duration", near=cursor.peek())
        if len(duration.attrib):
            element.append(duration)
    else:
        text = cursor.take("a date")
        name_value = split_pair(text)
        element.set(
            "end" if canonical_operation == "lt" else "start",
            name_value[1] if name_value and name_value[0] in ("start", "end") else text,
        )
    return element


def _parse_date_pairs(cursor: TokenCursor, element_by_name: dict[str, Element]) -> int:
    """Parse pairs while their names are in `element_by_name`, set each on its element, and return their number."""
    count = 0
    while (text := cursor.peek()) is not None:
        name_value = split_pair(text)
        if name_value is None or name_value[0] not in element_by_name:
            break
        cursor.take("a pair")
        element_by_name[name_value[0]].set(*name_value)
        count += 1
    return count
