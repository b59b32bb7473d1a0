"""Render attribute sets, rules, date expressions and constraints in the crm configuration language.

`Rendering` holds the output options. The constraint formatters return the rest of the first line and a list of
continuation lines, as `render` expects.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

import msgspec

from quorate.model.masked_urls import mask_urls
from quorate.model.values import is_true

from .kinds import Element, is_made
from .lexer import quoted, word

_KEYWORDS = {"instance_attributes": "params", "meta_attributes": "meta", "utilization": "utilization"}
_HIDDEN = '"******"'
_CODES = {"keyword": "36", "id": "1", "name": "34", "value": "32", "score": "35", "right": "33"}


class Style(msgspec.Struct, frozen=True, kw_only=True):
    """The highlighting of a listing: plain, in colour, or with keywords in upper case."""

    color: bool = False
    uppercase: bool = False

    def dress(self, part: str, text: str) -> str:
        """Return `text` styled as the given syntax `part`: keyword, id, name, value, score or right (an ACL
        permission).
        """
        if self.uppercase and part == "keyword":
            text = text.upper()
        return f"\x1b[{_CODES[part]}m{text}\x1b[0m" if self.color and text else text


PLAIN = Style()


def style_for(display: str) -> Style:
    return Style(color="color" in display, uppercase="uppercase" in display)


class Rendering(msgspec.Struct, frozen=True, kw_only=True):
    """Options for rendering objects as text."""

    hidden: Callable[[str], bool] = lambda name: False  # attribute name -> whether its value is masked
    referenced: Collection[str] = ()  # ids that something refers to
    # node names, so that a fencing topology that is the same for all nodes is shown once
    nodes: Sequence[str] = ()
    style: Style = msgspec.field(default=PLAIN)
    checked: bool = True  # parse the output again and compare; off if the text is only displayed
    masks_urls: bool = False  # whether secrets inside URLs are masked

    def shown(self, value: str) -> str:
        """Return the display form of a value whose name does not mark it as a secret."""
        return mask_urls(value) if self.masks_urls else value


def attribute_set(element: Element, how: Rendering, *, params: str = "params") -> str:
    """Format an attribute set as in `params a=1 b=2`, with its id, score and rules where needed.

    `params` is the keyword to use for instance attributes.
    """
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
    shown = _HIDDEN if how.hidden(name) else quoted(how.shown(value))
    return f"{how.style.dress('name', word(name))}={how.style.dress('value', shown)}"


def score_text(score: str) -> str:
    """Return the score with INFINITY shortened to `inf`."""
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


def _name(text: str | None, how: Rendering) -> str:
    return how.style.dress("id", word(text or ""))


def location(element: Element, how: Rendering) -> tuple[str, list[str]]:
    words = [_name(element.get("id"), how)]
    sets = element.findall("resource_set")
    if element.get("rsc") is not None:
        words.append(_name(element.get("rsc"), how))
    elif sets:
        words += ["{", *(_sets(sets, "role", how)), "}"]
    else:
        words.append(f"/{element.get('rsc-pattern')}/")
    for attribute in ("role", "resource-discovery"):
        if element.get(attribute) is not None:
            words.append(f"{attribute}={quoted(element.get(attribute) or '')}")
    rules = [rule(each, how) for each in element.iterchildren("rule")]
    if not rules:
        words += [_score(element, how), word(element.get("node") or "")]
    return " ".join(words), rules


def _score(element: Element, how: Rendering) -> str:
    return how.style.dress("score", f"{score_text(element.get('score') or '')}:")


def _sets(sets: list[Element], attribute: str, how: Rendering) -> list[str]:
    """Return the tokens for a constraint's resource sets.

    Adjacent plain sets would be parsed as one, so such a set is written in parentheses: `( a b sequential=true )`.
    """
    words: list[str] = []
    before: str | None = None
    for place, each in enumerate(sets):
        role = each.get(attribute)
        following = sets[place + 1] if place + 1 < len(sets) else None
        beside = following is not None and _is_plain(following) and following.get(attribute) == role
        inner = [_name(m.get("id"), how) + (f":{role}" if role else "") for m in each.iterchildren("resource_ref")]
        sequential, all_needed = is_true(each.get("sequential"), True), is_true(each.get("require-all"), True)
        if not all_needed:
            words += ["[", *inner, *(["sequential=true"] if sequential else []), "]"]
        elif not sequential:
            words += ["(", *inner, ")"]
        elif beside or before == f"plain {role}":
            words += ["(", *inner, "sequential=true", ")"]
        else:
            words += inner
        before = f"plain {role}" if all_needed and sequential and not (words and words[-1] == ")") else None
    return words


def _is_plain(each: Element) -> bool:
    """Return whether a set has the default `sequential` and `require-all`, and so needs no brackets."""
    return is_true(each.get("sequential"), True) and is_true(each.get("require-all"), True)


def _pair(element: Element, first: str, second: str, suffix: str, how: Rendering) -> list[str]:
    words = []
    for attribute in (first, second):
        role = element.get(f"{attribute}-{suffix}")
        words.append(_name(element.get(attribute), how) + (f":{role}" if role else ""))
    return words


def _trailing(element: Element, *names: str) -> list[str]:
    return [f"{name}={quoted(element.get(name) or '')}" for name in names if element.get(name) is not None]


def colocation(element: Element, how: Rendering) -> tuple[str, list[str]]:
    sets = element.findall("resource_set")
    middle = _sets(sets, "role", how) if sets else _pair(element, "rsc", "with-rsc", "role", how)
    words = [_name(element.get("id"), how), _score(element, how), *middle]
    return " ".join([*words, *_trailing(element, "node-attribute", "influence")]), []


def order(element: Element, how: Rendering) -> tuple[str, list[str]]:
    sets = element.findall("resource_set")
    kind = element.get("kind")
    if kind is None and element.get("score") is not None:
        kind = "Optional" if (element.get("score") or "").strip("+-") == "0" else "Mandatory"
    middle = _sets(sets, "action", how) if sets else _pair(element, "first", "then", "action", how)
    words = [_name(element.get("id"), how), *([how.style.dress("score", f"{kind}:")] if kind else []), *middle]
    return " ".join([*words, *_trailing(element, "symmetrical")]), []


def ticket(element: Element, how: Rendering) -> tuple[str, list[str]]:
    sets = element.findall("resource_set")
    if sets:
        middle = _sets(sets, "role", how)
    else:
        role = element.get("rsc-role")
        middle = [_name(element.get("rsc"), how) + (f":{role}" if role else "")]
    words = [_name(element.get("id"), how), f"{element.get('ticket')}:", *middle]
    return " ".join([*words, *_trailing(element, "loss-policy")]), []
