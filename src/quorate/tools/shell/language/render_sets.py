"""The parts that all objects have, as text: sets of names and values, rules and dates. `Rendering` says how they are written."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

import msgspec

from .ids import is_made
from .kinds import Element
from .lexer import quoted, word

_KEYWORDS = {"instance_attributes": "params", "meta_attributes": "meta", "utilization": "utilization"}
_HIDDEN = '"******"'
_CODES = {"keyword": "36", "id": "1", "name": "34", "value": "32", "score": "35", "right": "33"}


class Style(msgspec.Struct, frozen=True, kw_only=True):
    """How a listing is dressed: plain, in colours, keywords in capitals."""

    color: bool = False
    uppercase: bool = False

    def dress(self, part: str, text: str) -> str:
        """A text in the style of its part. `part`: keyword, id, name, value, score or right."""
        if self.uppercase and part == "keyword":
            text = text.upper()
        return f"\x1b[{_CODES[part]}m{text}\x1b[0m" if self.color and text else text


PLAIN = Style()


def style_for(display: str) -> Style:
    return Style(color="color" in display, uppercase="uppercase" in display)


class Rendering(msgspec.Struct, frozen=True, kw_only=True):
    """How objects are written as text. `hidden`: whether the value of an attribute is obscured. `referenced`: ids that something refers to.
    `nodes`: names of the nodes, so that a topology that is the same for all can be shown once."""

    hidden: Callable[[str], bool] = lambda name: False
    referenced: Collection[str] = ()
    nodes: Sequence[str] = ()
    style: Style = msgspec.field(default=PLAIN)
    checked: bool = True  # parse again and compare; off where the text is only looked at


def attribute_set(element: Element, how: Rendering, *, params: str = "params") -> str:
    """`params a=1 b=2`, with id, score and rules where they matter. `params`: the word for instance attributes."""
    keyword = _KEYWORDS.get(str(element.tag), str(element.tag))
    words = [how.style.dress("keyword", params if keyword == "params" else keyword)]
    if element.get("id-ref") is not None:
        return " ".join([*words, f"$id-ref={element.get('id-ref')}"])
    if element.get("id") in how.referenced:
        words.append(f"$id={element.get('id')}")
    if element.get("score") is not None:
        words.append(how.style.dress("score", f"{score_text(element.get('score') or '')}:"))
    words += [rule(child, how) for child in element.iterchildren("rule")]
    words += [nvpair(child, how) for child in element.iterchildren("nvpair")]
    return " ".join(words)


def nvpair(element: Element, how: Rendering) -> str:
    if element.get("id-ref") is not None:
        name = element.get("name")
        return f"@{element.get('id-ref')}" + (f":{name}" if name else "")
    name, value = element.get("name") or "", element.get("value")
    if value is None:
        return how.style.dress("name", word(name))
    is_named = element.get("id") in how.referenced and not is_made(element, how.referenced)
    own = f"${element.get('id')}:" if is_named else ""
    return own + pair_text(name, value, how)


def pair_text(name: str, value: str, how: Rendering) -> str:
    shown = _HIDDEN if how.hidden(name) else quoted(value)
    return f"{how.style.dress('name', word(name))}={how.style.dress('value', shown)}"


def score_text(score: str) -> str:
    """`inf` for INFINITY."""
    return score.replace("INFINITY", "inf")


def rule(element: Element, how: Rendering) -> str:
    words = [how.style.dress("keyword", "rule")]
    if element.get("id-ref") is not None:
        return " ".join([*words, f"$id-ref={element.get('id-ref')}"])
    if element.get("id") in how.referenced:
        words.append(f"$id={element.get('id')}")
    if element.get("role") is not None:
        words.append(f"$role={element.get('role')}")
    score = element.get("score")
    if element.get("score-attribute") is not None:
        words.append(f"{element.get('score-attribute')}:")
    elif score is not None and score != "INFINITY":
        words.append(how.style.dress("score", f"{score_text(score)}:"))
    joiner = f" {element.get('boolean-op', 'and')} "
    parts = [_expression(child) for child in element.iterchildren("expression", "date_expression")]
    return " ".join([*words, joiner.join(parts)])


def _expression(element: Element) -> str:
    if element.tag == "date_expression":
        return _date(element)
    operation, attribute = element.get("operation") or "", word(element.get("attribute") or "")
    if operation in ("defined", "not_defined"):
        return f"{operation} {attribute}"
    kind = element.get("type")
    compared = operation if kind in (None, "string") else f"{kind}:{operation}"
    return f"{attribute} {compared} {quoted(element.get('value') or '')}"


def _date(element: Element) -> str:
    operation = element.get("operation") or ""
    if operation in ("lt", "gt"):
        return f"date {operation} {quoted(element.get('end' if operation == 'lt' else 'start') or '')}"
    words = ["date", "spec" if operation == "date_spec" else "in"]
    pairs = [(n, element.get(n)) for n in ("start", "end")]
    for child in element.iterchildren("duration", "date_spec"):
        pairs += [(str(n), str(v)) for n, v in child.attrib.items() if n != "id"]
    return " ".join([*words, *(f"{n}={quoted(v)}" for n, v in pairs if v is not None)])
