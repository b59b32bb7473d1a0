"""A document without what a user may not read: that is taken out, and put back when the view ends.

Only elements of which the access lists speak, and those above them, are looked at one by one. Below all others everything has one right,
and stays or goes as a whole. Nothing is copied: a copy of a large document takes longer than everything else that an answer needs.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Protocol

from lxml import etree

from .document import Element, attributes_of


class Access(enum.IntEnum):
    """What is allowed; the order decides when several permissions name one element."""

    NOTHING = 0
    READ = 1
    WRITE = 2
    DENY = 3


READABLE = (Access.READ, Access.WRITE)


class Laid(Protocol):
    """What the lists say of single elements, and of their attributes."""

    elements: dict[Element, Access]
    attributes: dict[Element, dict[str, Access]]


@contextmanager
def reduced(root: Element, laid: Laid) -> Iterator[Element | None]:
    """What may be read of the document, without comments; None: nothing. The document lacks the rest, or all, as long as it lasts."""
    plan = _Plan(laid)
    if not plan.look(root, Access.NOTHING):
        yield None
        return
    aside = _Aside()
    try:
        top = aside.carry_out(root, plan.steps)
        known = {each: set(each) for each in (top, *top.iterchildren("configuration"))}
        try:
            yield top
        finally:  # `Cib` makes a section that it misses
            for parent, children in known.items():
                for made in [child for child in parent if child not in children]:
                    parent.remove(made)
    finally:
        aside.put_back()


class _Plan:
    """The elements that go, each with None, and those that keep only some attributes, with their names."""

    __slots__ = ("_inner", "_laid", "steps")

    def __init__(self, laid: Laid) -> None:
        self._laid = laid
        self._inner = _ways_down((*laid.elements, *laid.attributes))
        self.steps: list[tuple[Element, list[str] | None]] = []

    def look(self, element: Element, above: Access) -> bool:
        """Whether anything of it may be read. `above`: the right to its parent."""
        right = self._laid.elements.get(element, above)
        own = self._laid.attributes.get(element)
        is_readable = is_shown = right in READABLE
        begin = len(self.steps)
        if own is not None or not is_readable:
            words = own or {}
            names = [name for name, _ in attributes_of(element) if words.get(name, right) in READABLE]
            is_shown = is_shown or bool(names)
            if len(names) < len(element.attrib):
                self.steps.append((element, names))
        for child in self._inner.get(element, ()) if is_readable else element.iterchildren(etree.Element):
            if child in self._inner and self.look(child, right):
                is_shown = True
            else:
                self.steps.append((child, None))
        if not is_shown:
            del self.steps[begin:]  # it goes as a whole
        return is_shown


def _ways_down(elements: Iterable[Element]) -> dict[Element, list[Element]]:
    """The elements and those above them, each with its children among them."""
    inner: dict[Element, list[Element]] = {}
    for element in elements:
        child: Element | None = None
        current: Element | None = element
        while current is not None:
            is_known = current in inner
            children = inner.setdefault(current, [])
            if child is not None:
                children.append(child)
            if is_known:
                break
            child, current = current, current.getparent()
    return inner


class _Aside:
    """What was taken out, in that order; put back in the opposite one, every element and attribute is where it was."""

    __slots__ = ("_out",)

    def __init__(self) -> None:
        self._out: list[tuple[Element, Element | None, Element | None, list[tuple[str, str]]]] = []

    def carry_out(self, root: Element, steps: list[tuple[Element, list[str] | None]]) -> Element:
        """The element that holds what is left. Most of a document is its status, which takes long to move: where it goes, the others do."""
        status, top = next(root.iterchildren("status"), None), root
        for element, names in steps:
            if names is not None:
                self.strip(element, names)
            elif element is status:
                top = etree.Element(root.tag)
            else:
                self.take_out(element)
        if top is not root:
            top.attrib.update(attributes_of(root))
            for child in [each for each in root if each is not status]:
                self.take_out(child)
                top.append(child)
        for comment in list(top.iter(etree.Comment)):
            self.take_out(comment)
        return top

    def take_out(self, element: Element) -> None:
        parent = element.getparent()
        assert parent is not None
        self._out.append((element, parent, element.getnext(), []))
        parent.remove(element)

    def strip(self, element: Element, names: list[str]) -> None:
        """Reduce an element to the attributes of these names, and the id."""
        attributes = attributes_of(element)
        self._out.append((element, None, None, attributes))
        element.attrib.clear()
        element.attrib.update([(name, value) for name, value in attributes if name in names or name == "id"])

    def put_back(self) -> None:
        while self._out:
            element, parent, following, attributes = self._out.pop()
            if parent is None:
                element.attrib.clear()
                element.attrib.update(attributes)
            elif following is None:
                parent.append(element)
            else:
                following.addprevious(element)
