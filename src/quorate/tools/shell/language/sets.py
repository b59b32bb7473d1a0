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

from quorate.model.patterns import lazy_pattern

from .kinds import Element
from .lexer import LanguageError, Words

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


class Context(msgspec.Struct, frozen=True, kw_only=True):
    """What the parsers need to know about the configuration that they parse for."""

    find: Callable[[str], Element | None]  # id -> element, or None if there is none
    agent: Callable[[str], tuple[str, str | None, str]]  # agent name as typed -> (class, provider, type)
    old_acls: bool = False  # whether the schema has the legacy ACL syntax


def score_value(text: str) -> tuple[str, str]:
    """Return the XML attribute name and value for a score, which is a number, INFINITY, or the name of a node
    attribute.
    """
    if _NUMBER.fullmatch(text):
        return "score", text
    match = _INFINITE.fullmatch(text)
    if match:
        return "score", f"{match[1]}INFINITY"
    word = {"mandatory": "INFINITY", "advisory": "0"}.get(text.lower())
    return ("score", word) if word is not None else ("score-attribute", text)


def pair_of(text: str) -> tuple[str, str] | None:
    """Split `name=value` into (name, value), or return None if the text is not a pair."""
    match = _PAIR.fullmatch(text)
    return (match[1], match[2]) if match else None


def attribute_set(words: Words, tag: str, context: Context, stop: Sequence[str] = ()) -> Element:
    """Parse an attribute set, up to the first keyword in `stop` or the first token that cannot belong to the set."""
    element = etree.Element(tag)
    _ids(words, element, tag, context)
    if element.get("id-ref") is not None:
        return element
    score = words.take_if(lambda w: _SCORE.fullmatch(w) is not None and w[:-1].lower() not in stop)
    if score is not None:
        kind, value = score_value(score[:-1])
        if kind != "score":
            raise words.error("a score is a number or inf", near=score)
        element.set("score", value)
    while words.keyword("rule"):
        element.append(rule(words, context))
    pairs(words, element, stop)
    return element


def _ids(words: Words, element: Element, tag: str, context: Context) -> None:
    own = words.take_if(lambda w: _ID.fullmatch(w) is not None)
    if own is not None:
        element.set("id", own[4:])
    reference = words.take_if(lambda w: _REFERENCE.fullmatch(w) is not None)
    if reference is not None:
        element.set("id-ref", resolve(reference[8:], tag, context))


def resolve(name: str, tag: str, context: Context) -> str:
    """Return the id of the set that `name` refers to. `name` is the id of either the set itself or an object that
    contains one.
    """
    found = context.find(name)
    if found is not None and found.tag != tag:
        inner = found.find(tag)
        if inner is not None and inner.get("id"):
            return str(inner.get("id"))
    return name


def pairs(words: Words, element: Element, stop: Sequence[str] = ()) -> int:
    """Parse name-value pairs, append them to `element`, and return their number. A bare name is a pair without a value."""
    count = 0
    while True:
        text = words.peek()
        if text is None or text.lower().removesuffix(":") in stop or text == "rule":
            return count
        made = pair(text, words)
        if made is None:
            return count
        words.take("a pair")
        element.append(made)
        count += 1


def pair(text: str, words: Words) -> Element | None:
    """Return the nvpair element for one token, or None if the token belongs to the syntax that follows."""
    if text.startswith("@"):
        reference, _, name = text[1:].partition(":")
        element = etree.Element("nvpair")
        element.set("id-ref", reference)
        if name:
            element.set("name", name)
        return element
    if text.startswith("$"):
        named = _PAIR_WITH_ID.fullmatch(text)
        if named is None or named[1] in ("id", "id-ref"):
            raise words.error(
                "an id comes first in its list", near=text, remedy="for the id of one pair say $ID:NAME=VALUE"
            )
        element = nvpair(named[2] or named[1], named[3])
        element.set("id", named[1])
        return element
    found = pair_of(text)
    if found is not None:
        return nvpair(*found)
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


def rule(words: Words, context: Context) -> Element:
    """Parse what follows the keyword `rule`: ids, role, score and expressions."""
    element = etree.Element("rule")
    _ids(words, element, "rule", context)
    if element.get("id-ref") is not None:
        return element
    role = words.take_if(lambda w: w.startswith(("$role=", "role=")))
    if role is not None:
        element.set("role", role.partition("=")[2])
    score = words.take_if(lambda w: _SCORE.fullmatch(w) is not None)
    kind, value = score_value(score[:-1]) if score is not None else ("score", "INFINITY")
    element.set(kind, value)
    joined: str | None = None
    while True:
        element.append(_expression(words))
        word = words.keyword("and", "or")
        if word is None:
            break
        if joined is not None and joined != word:
            raise words.error(f"and and or cannot be mixed in one rule ({joined}, then {word})", remedy="use two rules")
        joined = word
    if joined == "or":
        element.set("boolean-op", "or")
    return element


def _expression(words: Words) -> Element:
    if words.keyword("date"):
        return _date(words)
    unary = words.keyword("defined", "not_defined")
    element = etree.Element("expression")
    if unary is not None:
        element.set("operation", unary)
        element.set("attribute", _identifier(words))
        return element
    attribute = _identifier(words)
    if attribute == "rsc_type" and "=" in (words.peek() or ""):
        raise words.error("resource expressions are not written like this", near=words.peek())
    operation = words.take("a comparison (lt, gt, lte, gte, eq, ne)")
    match = _OPERATION.fullmatch(operation)
    if match is None:
        raise words.error("expected a comparison: [string|integer|number|version:]lt|gt|lte|gte|eq|ne", near=operation)
    element.set("operation", match[2].lower())
    element.set("attribute", attribute)
    if match[1]:
        element.set("type", match[1].lower())
    element.set("value", words.take("the value to compare with"))
    return element


def _identifier(words: Words) -> str:
    text = words.take("the name of a node attribute")
    if not re.fullmatch(r"[\w#$-][^=()\[\]{}\s]*", text):
        raise words.error("expected the name of a node attribute", near=text)
    return text


def _date(words: Words) -> Element:
    operation = words.take("a date expression (in, gt, lt, spec)")
    name = _DATE_OPERATIONS.get(operation.lower())
    if name is None:
        raise words.error("expected in, gt, lt or spec behind date", near=operation)
    element = etree.Element("date_expression", operation=name)
    if name == "date_spec":
        spec = etree.SubElement(element, "date_spec")
        if not _date_pairs(words, {**dict.fromkeys(DATE_PARTS, spec)}):
            raise words.error("expected parts of a date, such as hours=9-16", near=words.peek())
    elif name == "in_range":
        duration = etree.Element("duration")
        where = {"start": element, "end": element, **dict.fromkeys(DATE_PARTS, duration)}
        if _date_pairs(words, where) < 2:
            raise words.error("in needs start=... and end=... or the parts of a duration", near=words.peek())
        if len(duration.attrib):
            element.append(duration)
    else:
        text = words.take("a date")
        found = pair_of(text)
        element.set("end" if name == "lt" else "start", found[1] if found and found[0] in ("start", "end") else text)
    return element


def _date_pairs(words: Words, where: dict[str, Element]) -> int:
    """Parse pairs while their names are in `element_by_name`, set each on its element, and return their number."""
    count = 0
    while (text := words.peek()) is not None:
        found = pair_of(text)
        if found is None or found[0] not in where:
            break
        words.take("a pair")
        where[found[0]].set(*found)
        count += 1
    return count
