"""Evaluates XPath searches on the CIB at bounded cost, and turns their results into changes that need no search.

An arbitrary XPath can take very long, and must not stall the manager. The manager therefore evaluates only *quick*
searches, whose time is linear in the size of the document. A *test* is a condition in an XPath predicate, such as
`@name='x'`.
"""

from __future__ import annotations

import re
from itertools import islice
from typing import cast

import msgspec
from lxml import etree

from quorate.model.text.patterns import lazy_pattern

from .document import Element, is_comment
from .edit import element_path, xpath_literal

# A quick search is a path of names with attribute tests, such as `//node_state[@uname='n1']//nvpair[@name='x']`. Each
# segment that begins with `//` is evaluated separately, which keeps the time linear; libxml2 would compare all matches
# with each other.
#
# All other searches run in the client's process, where they delay nobody else. A change then names the matches by their
# IDs, so that every node changes the same elements without searching.


XPATH_LENGTH_MAX = 4_096
TESTS_MAX = 16
SEGMENTS_MAX = 4
# Matches only a whole name, so that @vendor is not read as @vend and "or".
_WHOLE_NAME = r"[A-Za-z_][\w.-]*(?![\w.-])"
_SEARCH_STEP = lazy_pattern(rf"(//?)({_WHOLE_NAME}|\*)", re.ASCII)
_VALUE = r"""(?:'[^']*'|"[^"]*")\s*"""
_TEST_TERMINATOR = r"(and\b|or\b|\])"
SIMPLE_TEST_PATTERN = lazy_pattern(rf"\s*@{_WHOLE_NAME}\s*(?:=\s*{_VALUE})?{_TEST_TERMINATOR}", re.ASCII)
_CONDITION = (
    rf"(?:@{_WHOLE_NAME}\s*(?:!?=\s*{_VALUE})?|(?:contains|starts-with)\(\s*@{_WHOLE_NAME}\s*,\s*{_VALUE}\)\s*)"
)
# The tests that `acl` allows.
ACL_TEST_PATTERN = lazy_pattern(rf"\s*(?:{_CONDITION}|not\(\s*{_CONDITION}\)\s*){_TEST_TERMINATOR}", re.ASCII)
_POSITION = lazy_pattern(r"\[\s*\d{1,6}\s*\]", re.ASCII)
_ATTRIBUTE = lazy_pattern(rf"/@({_WHOLE_NAME})", re.ASCII)
_TESTED_ATTRIBUTE = lazy_pattern(rf"@({_WHOLE_NAME})", re.ASCII)


class _Segment(msgspec.Struct):
    """The part of a search from one // to the next."""

    path: str
    depth: int = 0  # The number of steps from its first element down to its matches.


def is_quick_search(search: str, test_pattern: re.Pattern[str] = SIMPLE_TEST_PATTERN) -> bool:
    """Return whether `quick_search` can evaluate a search.

    `test_pattern` matches the tests that are allowed in brackets. A search for a change must use the default,
    `SIMPLE_TEST_PATTERN`, because a change can identify its matches only by such attribute values.
    """
    return _parse_segments(search, test_pattern) is not None


def quick_search(
    root: Element, search: str, test_pattern: re.Pattern[str] = SIMPLE_TEST_PATTERN
) -> list[Element] | None:
    """Return the matches of a quick search in document order. An attribute stands for its element.

    Return None if the search is not quick, or if it exceeds a limit of libxml2.
    """
    segments = _parse_segments(search, test_pattern)
    if segments is None:
        return None
    matches: list[Element] = []
    for number, segment in enumerate(segments):
        try:
            segment_matches = cast("list[Element]", etree.XPath(segment.path, smart_strings=False)(root))
        except etree.XPathError:
            return None
        if number:
            outer_matches = set(matches)
            segment_matches = [
                element
                for element in segment_matches
                if not outer_matches.isdisjoint(islice(element.iterancestors(), segment.depth, None))
            ]
        matches = segment_matches
    return matches


def _parse_segments(search: str, test_pattern: re.Pattern[str] = SIMPLE_TEST_PATTERN) -> list[_Segment] | None:
    """Return the parts of a quick search, or None if the search is not quick."""
    if len(search) > XPATH_LENGTH_MAX or len(_TESTED_ATTRIBUTE.findall(search)) > TESTS_MAX:
        return None
    segments: list[_Segment] = []
    offset = 0
    while offset < len(search):
        if segments and (attribute := _ATTRIBUTE.fullmatch(search, offset)) is not None:
            segments[-1].path += f"[@{attribute[1]}]"
            break
        step = _SEARCH_STEP.match(search, offset)
        if step is None:
            return None
        end = _end_of_tests(search, step.end(), test_pattern, is_child=step[1] == "/")
        if end is None:
            return None
        if step[1] == "//":
            segments.append(_Segment(f"/descendant::{search[step.start(2) : end]}"))
        elif segments:
            segments[-1].path += search[offset:end]
            segments[-1].depth += 1
        else:
            segments.append(_Segment(search[offset:end]))
        offset = end
    return segments if 0 < len(segments) <= SEGMENTS_MAX else None


def _end_of_tests(search: str, offset: int, test_pattern: re.Pattern[str], *, is_child: bool) -> int | None:
    """Return the offset after the brackets at `offset`, or None if they are not allowed.

    A position such as `[2]` counts within one parent, so it is allowed after `/` (`is_child`) but not after `//`.
    """
    while search.startswith("[", offset):
        if is_child and (position := _POSITION.match(search, offset)) is not None:
            offset = position.end()
            continue
        offset += 1
        while (test := test_pattern.match(search, offset)) is not None and test[1] != "]":
            offset = test.end()
        if test is None:
            return None
        offset = test.end()
    return offset


def is_absolute_path(text: str) -> bool:
    """Return whether the text is a path that descends step by step from the root, like those of patch sets."""
    segments = _parse_segments(text)
    return segments is not None and len(segments) == 1 and not text.startswith("//")


def tested_attributes(search: str) -> list[str]:
    """Return the names of the attributes that a search tests."""
    return list(dict.fromkeys(_TESTED_ATTRIBUTE.findall(search)))


_FIRST_MATCH_KINDS = ("create", "modify", "replace", "delete")
_VALUES_MAX = 8
_VALUE_LENGTH_MAX = 200


def affected_matches(kind: str, matches: list[Element]) -> list[Element]:
    """Return those matches of a search that an operation of this kind changes."""
    if not kind.startswith("delete"):
        matches = [element for element in matches if not is_comment(element)]
    return matches[:1] if kind in _FIRST_MATCH_KINDS else matches


def single_match_path(elements: list[Element], search: str) -> str | None:
    """Return a path by IDs that can be sent instead of a search that matched exactly one element.

    Otherwise return None; the caller then needs a patch set (`deletion_patch`).
    """
    return _guarded_path(elements[0], search) if len(elements) == 1 and not is_comment(elements[0]) else None


def deletion_patch(elements: list[Element], search: str) -> bytes:
    """Return a patch set that deletes the elements from any version. The last are deleted first, so that the other
    positions stay valid.
    """
    diff = etree.Element("diff", format="2")
    for element in reversed(elements):
        change = etree.SubElement(diff, "change", operation="delete", path=_guarded_path(element, search))
        if is_comment(element) and (parent := element.getparent()) is not None:
            change.set("position", str(parent.index(element)))
    text: bytes = etree.tostring(diff)
    return text


def _guarded_path(element: Element, search: str) -> str:
    """Return an element's path by IDs, with the attribute values that the search tested.

    If another change modifies those attributes first, the path matches nothing.
    """
    if is_comment(element):
        return element_path(element)
    values = [(name, element.get(name)) for name in tested_attributes(search)[:_VALUES_MAX] if name != "id"]
    tests = [
        f"[@{name}={xpath_literal(value)}]"
        for name, value in values
        if value is not None and len(value) <= _VALUE_LENGTH_MAX and not ("'" in value and '"' in value)
    ]
    return element_path(element) + "".join(tests)
