"""Resolve the element paths of a CIB patch set quickly, and find the siblings that a patch set lists as moved.

A patch set may have thousands of changes, each with a path from the root, and XPath would scan all siblings for each
one. So the children of an element that many paths pass through are indexed once by tag and ID. The result is the same
as with XPath: the first match in document order. Paths that consist of more than names and attribute tests are left to
XPath.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import TypeVar

import msgspec
from lxml import etree

from quorate.model.cib.paths import XPATH_LENGTH_MAX
from quorate.model.text.patterns import lazy_pattern

from .document import Element, is_comment

INDEX_THRESHOLD = 8  # For up to this many paths, an index is not worth building.
_NAME = r"[A-Za-z_][\w.-]*"
_PREDICATE = rf"\[@({_NAME})=('[^']*'|\"[^\"]*\")\]"
_STEP_PATTERN = lazy_pattern(rf"/({_NAME})((?:{_PREDICATE})*)", re.ASCII)
_PREDICATE_PATTERN = lazy_pattern(_PREDICATE, re.ASCII)
_INDEXED_ATTRIBUTES = ("id", "id-ref")

# (tag, one of _INDEXED_ATTRIBUTES, its value). A key like ("primitive", "", "") covers all elements with the tag.
IndexKey = tuple[str, str, str]


class _Step(msgspec.Struct):
    """One step of a path: a tag, and the (attribute, value) pairs that must match."""

    tag: str
    predicates: list[tuple[str, str]]

    @property
    def key(self) -> IndexKey:
        return next(
            ((self.tag, name, value) for name, value in self.predicates if name in _INDEXED_ATTRIBUTES),
            (self.tag, "", ""),
        )


class PathFinder:
    """Finds elements by path in a document that is being changed.

    Report changes with `on_remove` and `on_attributes_changed`. Newly inserted elements are not found.
    """

    __slots__ = ("_lookup_count", "_children", "_root")

    def __init__(self, root: Element) -> None:
        self._root = root
        self._lookup_count = 0
        self._children: dict[Element, dict[IndexKey, dict[Element, None]]] = {}

    def find(self, path: str, position: int | None = None) -> Element | None:
        """Return the element that a path names, or None. A comment is identified by its `position` in the parent."""
        if path.endswith("/comment"):
            parent = self.find(path[: -len("/comment")])
            if parent is None or position is None or position >= len(parent):
                return None
            child = parent[position]
            return child if is_comment(child) else None
        self._lookup_count += 1
        steps = _parse_steps(path) if self._lookup_count > INDEX_THRESHOLD else None
        if steps is None:
            return _find_by_xpath(self._root, path)
        top = steps[0]
        return (
            next(self._matches(self._root, steps, 1), None)
            if self._root.tag == top.tag and _matches_predicates(self._root, top)
            else None
        )

    def _matches(self, parent: Element, steps: list[_Step], depth: int) -> Iterator[Element]:
        if depth == len(steps):
            yield parent
            return
        step = steps[depth]
        for child in self._child_index(parent).get(step.key, ()):
            if _matches_predicates(child, step):
                yield from self._matches(child, steps, depth + 1)

    def _child_index(self, parent: Element) -> dict[IndexKey, dict[Element, None]]:
        index = self._children.get(parent)
        if index is None:
            index = self._children[parent] = {}
            for child in parent.iterchildren(etree.Element):
                for key in index_keys(child):
                    index.setdefault(key, {})[child] = None
        return index

    def on_remove(self, element: Element) -> None:
        """Forget an element. Call this before the element is removed."""
        parent = element.getparent()
        if parent is not None and (index := self._children.get(parent)) is not None and not is_comment(element):
            for key in index_keys(element):
                index[key].pop(element, None)

    def on_attributes_changed(self, element: Element, old_keys: list[IndexKey]) -> None:
        """Update the index after an element's attributes have changed. `old_keys` holds its previous keys."""
        parent, keys = element.getparent(), index_keys(element)
        if keys == old_keys or parent is None or (index := self._children.get(parent)) is None:
            return
        for key in old_keys[1:]:
            index[key].pop(element, None)
        # If a sibling has the same key, the two must be listed in document order. So drop the index and let it be
        # rebuilt.
        if any(index.get(key) for key in keys[1:]):
            del self._children[parent]
            return
        for key in keys[1:]:
            index[key] = {element: None}


def index_keys(element: Element) -> list[IndexKey]:
    """Return the index keys of an element. The first is the key of all elements with its tag."""
    tag = str(element.tag)
    return [
        (tag, "", ""),
        *((tag, name, value) for name in _INDEXED_ATTRIBUTES if (value := element.get(name)) is not None),
    ]


def is_indexable(path: str) -> bool:
    """Return whether a path can be resolved without scanning all siblings."""
    return _parse_steps(path.removesuffix("/comment")) is not None


def _matches_predicates(element: Element, step: _Step) -> bool:
    return all(element.get(name) == value for name, value in step.predicates)


def _parse_steps(path: str) -> list[_Step] | None:
    """Return the steps of a path, or None if it is not a path of names and IDs."""
    if len(path) > XPATH_LENGTH_MAX:
        return None
    steps: list[_Step] = []
    offset = 0
    while offset < len(path):
        if (step := _STEP_PATTERN.match(path, offset)) is None:
            return None
        steps.append(_Step(step[1], [(name, value[1:-1]) for name, value in _PREDICATE_PATTERN.findall(step[2])]))
        offset = step.end()
    return steps or None


def _find_by_xpath(root: Element, path: str) -> Element | None:
    try:
        matches = root.xpath(path)
    except etree.XPathError:
        return None
    if not isinstance(matches, list) or not matches or not isinstance(matches[0], etree._Element):
        return None
    return matches[0]


# The rest of this module finds the siblings that have changed position, as Pacemaker's patch sets count them.

T = TypeVar("T", bound=Hashable)


def displaced_siblings(candidates: Iterable[T], before: Sequence[T], after: Sequence[T]) -> list[T]:
    """Return the `candidates` that a patch set must list as moved, given the sibling order `before` and `after`.

    One move shifts the siblings in between, and those must not be listed too. So each sibling that is found to have
    moved is removed from the list in which it has the later position, before the next one is compared.
    """
    if before == after:
        return []
    remaining_before, remaining_after = list(before), list(after)
    moved = []
    for sibling in candidates:
        old_position, new_position = remaining_before.index(sibling), remaining_after.index(sibling)
        if old_position == new_position:
            continue
        moved.append(sibling)
        (remaining_before if old_position > new_position else remaining_after).pop(max(old_position, new_position))
    return moved


def displaced_attributes(before: list[tuple[str, str]], after: list[tuple[str, str]]) -> list[str]:
    """Return the names of the attributes that kept their value but changed position."""
    new_values = dict(after)
    return displaced_siblings(
        [name for name, value in before if new_values.get(name) == value], [n for n, _ in before], [n for n, _ in after]
    )
