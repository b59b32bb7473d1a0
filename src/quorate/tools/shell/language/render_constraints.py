"""location, colocation, order and rsc_ticket as text."""

from __future__ import annotations

from quorate.model.values import is_true

from .kinds import Element
from .lexer import quoted, word
from .render_sets import Rendering, rule, score_text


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
    """The words of resource sets. Plain sets side by side would read as one: such a one stands in brackets, `( a b sequential=true )`."""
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
