"""Where elements stand for a patch set: what its paths name, and which siblings have changed their places.

A patch set may have thousands of changes, each with a path from the top. XPath would go through all siblings for each of them. So the
children of an element that many paths lead through are sorted by tag and id once, and looked up after that. What is found is what XPath
finds: the first match in the order of the document. Paths of any other form are left to XPath.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import TypeVar

import msgspec
from lxml import etree

from quorate.model.patterns import lazy_pattern

from .document import Element, is_comment
from .searches import LENGTH_MAX

FEW = 8  # paths for which it is not worth while to sort anything
_NAME = r"[A-Za-z_][\w.-]*"
_TEST = rf"\[@({_NAME})=('[^']*'|\"[^\"]*\")\]"
_STEP = lazy_pattern(rf"/({_NAME})((?:{_TEST})*)", re.ASCII)
_TESTS = lazy_pattern(_TEST, re.ASCII)
_SORTED_BY = ("id", "id-ref")

Key = tuple[str, str, str]  # tag, one of _SORTED_BY, its value; ("primitive", "", "") has all of the tag


class _Step(msgspec.Struct):
    tag: str
    tests: list[tuple[str, str]]

    @property
    def key(self) -> Key:
        return next(((self.tag, name, value) for name, value in self.tests if name in _SORTED_BY), (self.tag, "", ""))


class Finder:
    """Finds elements by their paths in one document, while it is changed: `leaves` and `renamed` are told of it. Elements that join are not
    found by it."""

    __slots__ = ("_asked", "_children", "_root")

    def __init__(self, root: Element) -> None:
        self._root = root
        self._asked = 0
        self._children: dict[Element, dict[Key, dict[Element, None]]] = {}

    def find(self, path: str, position: int | None = None) -> Element | None:
        """The element that a path names, or None. A comment is named by its `position` in the parent."""
        if path.endswith("/comment"):
            parent = self.find(path[: -len("/comment")])
            if parent is None or position is None or position >= len(parent):
                return None
            found = parent[position]
            return found if is_comment(found) else None
        self._asked += 1
        steps = _steps(path) if self._asked > FEW else None
        if steps is None:
            return _by_xpath(self._root, path)
        top = steps[0]
        return next(self._matches(self._root, steps, 1), None) if self._root.tag == top.tag and _has(self._root, top) else None

    def _matches(self, parent: Element, steps: list[_Step], at: int) -> Iterator[Element]:
        if at == len(steps):
            yield parent
            return
        step = steps[at]
        for child in self._sorted(parent).get(step.key, ()):
            if _has(child, step):
                yield from self._matches(child, steps, at + 1)

    def _sorted(self, parent: Element) -> dict[Key, dict[Element, None]]:
        known = self._children.get(parent)
        if known is None:
            known = self._children[parent] = {}
            for child in parent.iterchildren(etree.Element):
                for key in keys_of(child):
                    known.setdefault(key, {})[child] = None
        return known

    def leaves(self, element: Element) -> None:
        """Forget an element. Call it before the element is taken out."""
        parent = element.getparent()
        if parent is not None and (known := self._children.get(parent)) is not None and not is_comment(element):
            for key in keys_of(element):
                known[key].pop(element, None)

    def renamed(self, element: Element, before: list[Key]) -> None:
        """Note that an element's attributes have changed. `before`: its keys until then."""
        parent, keys = element.getparent(), keys_of(element)
        if keys == before or parent is None or (known := self._children.get(parent)) is None:
            return
        for key in before[1:]:
            known[key].pop(element, None)
        if any(known.get(key) for key in keys[1:]):  # who comes first says the document
            del self._children[parent]
            return
        for key in keys[1:]:
            known[key] = {element: None}


def keys_of(element: Element) -> list[Key]:
    """The keys under which an element is found. The first is that of all elements with its tag."""
    tag = str(element.tag)
    return [(tag, "", ""), *((tag, name, value) for name in _SORTED_BY if (value := element.get(name)) is not None)]


def is_looked_up(path: str) -> bool:
    """Whether it can be found without a search through all siblings."""
    return _steps(path.removesuffix("/comment")) is not None


def _has(element: Element, step: _Step) -> bool:
    return all(element.get(name) == value for name, value in step.tests)


def _steps(path: str) -> list[_Step] | None:
    """The steps of a path; None if it is not a path of names and ids."""
    if len(path) > LENGTH_MAX:
        return None
    steps: list[_Step] = []
    at = 0
    while at < len(path):
        if (step := _STEP.match(path, at)) is None:
            return None
        steps.append(_Step(step[1], [(name, value[1:-1]) for name, value in _TESTS.findall(step[2])]))
        at = step.end()
    return steps or None


def _by_xpath(root: Element, path: str) -> Element | None:
    try:
        matches = root.xpath(path)
    except etree.XPathError:
        return None
    if not isinstance(matches, list) or not matches or not isinstance(matches[0], etree._Element):
        return None
    return matches[0]


# ---- siblings that have moved ----------------------------------------------------------------------------------------
# Which of some siblings changed their places, as Pacemaker's patch sets count it.

T = TypeVar("T", bound=Hashable)


def displaced(asked: Iterable[T], before: Sequence[T], after: Sequence[T]) -> list[T]:
    """The siblings `asked` for whose place differs, one after the other. Of one that moved to the front its old place no longer counts for
    the others, of one that moved to the back its new one."""
    if before == after:
        return []
    left_old, left_new = list(before), list(after)
    found = []
    for each in asked:
        old, new = left_old.index(each), left_new.index(each)
        if old == new:
            continue
        found.append(each)
        (left_old if old > new else left_new).pop(max(old, new))
    return found


def displaced_attributes(before: list[tuple[str, str]], after: list[tuple[str, str]]) -> list[str]:
    """Names of attributes that kept their value, but stand elsewhere."""
    kept = dict(after)
    return displaced([name for name, value in before if kept.get(name) == value], [n for n, _ in before], [n for n, _ in after])
