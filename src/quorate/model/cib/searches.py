"""Searches by XPath, and changes by what a search has found.

Decided here: which searches a manager does itself (`is_quick`), and how a change names what was found: by ids, so that every node
changes the same elements without a search. All other searches run where nobody waits for them: in the process of who asks.

A quick search is a path of names with tests for attributes, such as `//node_state[@uname='n1']//nvpair[@name='x']`. Each part that begins
with `//` is evaluated for itself, so that the time grows with the document; libxml2 would compare all that it finds with each other.
"""

from __future__ import annotations

import re
from itertools import islice
from typing import cast

import msgspec
from lxml import etree

from quorate.model.patterns import lazy_pattern

from .document import Element, is_comment
from .edit import element_path, quoted

LENGTH_MAX = 4_096
TESTS_MAX = 16
PARTS_MAX = 4
_NAME = r"[A-Za-z_][\w.-]*(?![\w.-])"  # all of it: @vendor is not @vend and "or"
_STEP = lazy_pattern(rf"(//?)({_NAME}|\*)", re.ASCII)
_VALUE = r"""(?:'[^']*'|"[^"]*")\s*"""
_NEXT = r"(and\b|or\b|\])"
TESTS = lazy_pattern(rf"\s*@{_NAME}\s*(?:=\s*{_VALUE})?{_NEXT}", re.ASCII)
_CONDITION = rf"(?:@{_NAME}\s*(?:!?=\s*{_VALUE})?|(?:contains|starts-with)\(\s*@{_NAME}\s*,\s*{_VALUE}\)\s*)"
TESTS_OF_LISTS = lazy_pattern(rf"\s*(?:{_CONDITION}|not\(\s*{_CONDITION}\)\s*){_NEXT}", re.ASCII)  # of `acl`
_PLACE = lazy_pattern(r"\[\s*\d{1,6}\s*\]", re.ASCII)
_ATTRIBUTE = lazy_pattern(rf"/@({_NAME})", re.ASCII)
_TESTED = lazy_pattern(rf"@({_NAME})", re.ASCII)


class _Part(msgspec.Struct):
    """The part of a search from one // to the next. `below`: how many steps lead down from its first element to what it finds."""

    path: str
    below: int = 0


def is_quick(search: str, tests: re.Pattern[str] = TESTS) -> bool:
    """Whether a search is of the kind that `quick` can answer. `tests`: what may stand in brackets. A change can name what it has found by
    the values of TESTS only."""
    return _parts(search, tests) is not None


def quick(root: Element, search: str, tests: re.Pattern[str] = TESTS) -> list[Element] | None:
    """What a quick search finds, in the order of the document; None for any other, and where libxml2 refuses it (it has bounds of its own).
    An attribute stands for its element."""
    parts = _parts(search, tests)
    if parts is None:
        return None
    found: list[Element] = []
    for number, part in enumerate(parts):
        try:
            here = cast("list[Element]", etree.XPath(part.path, smart_strings=False)(root))
        except etree.XPathError:
            return None
        if number:
            above = set(found)
            here = [each for each in here if not above.isdisjoint(islice(each.iterancestors(), part.below, None))]
        found = here
    return found


def _parts(search: str, tests: re.Pattern[str] = TESTS) -> list[_Part] | None:
    """The parts of a quick search; None if the search is not quick."""
    if len(search) > LENGTH_MAX or len(_TESTED.findall(search)) > TESTS_MAX:
        return None
    parts: list[_Part] = []
    at = 0
    while at < len(search):
        if parts and (attribute := _ATTRIBUTE.fullmatch(search, at)) is not None:
            parts[-1].path += f"[@{attribute[1]}]"
            break
        step = _STEP.match(search, at)
        if step is None:
            return None
        end = _end_of_tests(search, step.end(), tests, is_child=step[1] == "/")
        if end is None:
            return None
        if step[1] == "//":
            parts.append(_Part(f"/descendant::{search[step.start(2) : end]}"))
        elif parts:
            parts[-1].path += search[at:end]
            parts[-1].below += 1
        else:
            parts.append(_Part(search[at:end]))
        at = end
    return parts if 0 < len(parts) <= PARTS_MAX else None


def _end_of_tests(search: str, at: int, tests: re.Pattern[str], *, is_child: bool) -> int | None:
    """The position behind the brackets at `at`; None if they are not allowed. A number counts below one parent, so that it has no place
    behind //."""
    while search.startswith("[", at):
        if is_child and (place := _PLACE.match(search, at)) is not None:
            at = place.end()
            continue
        at += 1
        while (test := tests.match(search, at)) is not None and test[1] != "]":
            at = test.end()
        if test is None:
            return None
        at = test.end()
    return at


def is_path(text: str) -> bool:
    """Whether it leads down step by step from the top, as those of patch sets do."""
    parts = _parts(text)
    return parts is not None and len(parts) == 1 and not text.startswith("//")


def tested(search: str) -> list[str]:
    """The attributes that a search asks for."""
    return list(dict.fromkeys(_TESTED.findall(search)))


# ---- changes of what was found ----------------------------------------------------------------------------------------------

_OF_THE_FIRST = ("create", "modify", "replace", "delete")
_VALUES_MAX = 8
_VALUE_LENGTH_MAX = 200


def chosen(kind: str, found: list[Element]) -> list[Element]:
    """What of it an operation of that kind changes."""
    if not kind.startswith("delete"):
        found = [each for each in found if not is_comment(each)]
    return found[:1] if kind in _OF_THE_FIRST else found


def path_to(elements: list[Element], search: str) -> str | None:
    """The path that stands for a search which has found one element; None where that takes a patch set (`deletions`)."""
    return _path(elements[0], search) if len(elements) == 1 and not is_comment(elements[0]) else None


def deletions(elements: list[Element], search: str) -> bytes:
    """A patch set that takes the elements away, whatever the version. The last ones go first, so that the places of the others hold."""
    diff = etree.Element("diff", format="2")
    for element in reversed(elements):
        change = etree.SubElement(diff, "change", operation="delete", path=_path(element, search))
        if is_comment(element) and (parent := element.getparent()) is not None:
            change.set("position", str(parent.index(element)))
    text: bytes = etree.tostring(diff)
    return text


def _path(element: Element, search: str) -> str:
    """The path of an element by ids, with the values that the search has asked for: where another change was faster, nothing is there any
    more."""
    if is_comment(element):
        return element_path(element)
    values = [(name, element.get(name)) for name in tested(search)[:_VALUES_MAX] if name != "id"]
    tests = [
        f"[@{name}={quoted(value)}]"
        for name, value in values
        if value is not None and len(value) <= _VALUE_LENGTH_MAX and not ("'" in value and '"' in value)
    ]
    return element_path(element) + "".join(tests)
