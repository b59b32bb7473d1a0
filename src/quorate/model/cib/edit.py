"""Change a CIB in place, with a record of the change that can be undone or turned into a patch set.

The cost of an `Edit` depends on the size of the change, not of the document. As in Pacemaker, the patch set lists the
removals first (in order, with the paths that they had at the time), and then the other changes in document order. When
it is applied, creations and moves come last, by position.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection
from functools import partial

from lxml import etree

from quorate.model.reports import Diagnostic, ExitCode, Location
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from .document import (
    CONFIGURATION_SECTIONS,
    REFERENCE_ATTRIBUTES,
    Cib,
    CibError,
    CibVersion,
    Element,
    attributes_of,
    is_comment,
)

TOO_MANY_ATTRIBUTES_CODE = "cib-crowded"


def element_path(element: Element) -> str:
    """Return an element's path for patch sets. Each step uses the ID, or else the id-ref, or else the position among
    siblings with that tag.
    """
    steps = []
    current: Element | None = element
    while current is not None:
        parent = current.getparent()
        if is_comment(current):
            steps.append("comment")
        elif (id := current.get("id")) is not None and parent is not None:
            steps.append(f"{current.tag}[@id={xpath_literal(id)}]")
        elif (reference := current.get("id-ref")) is not None:
            steps.append(f"{current.tag}[@id-ref={xpath_literal(reference)}]")
        else:
            steps.append(current.tag + _position_predicate(current, parent))
        current = parent
    return "/" + "/".join(reversed(steps))


def xpath_literal(text: str) -> str:
    """Return an XPath string literal. A text with both kinds of quotes cannot be written as one, but IDs contain
    neither.
    """
    return f"'{text}'" if "'" not in text else f'"{text}"'


def _position_predicate(element: Element, parent: Element | None) -> str:
    if parent is None:
        return ""
    same_tag = [sibling for sibling in parent.iterchildren(element.tag)]
    if len(same_tag) < 2:
        return ""
    return f"[{next(position for position, sibling in enumerate(same_tag, 1) if sibling is element)}]"


class Edit:
    """One change of a CIB. Make the modifications, and then call `patch` or `undo`. Do not reuse it after `undo`."""

    __slots__ = (
        "cib",
        "modified",
        "inserted",
        "moved",
        "removed",
        "former_parents",
        "changed_parents",
        "reordered_attributes",
        "_undo_actions",
        "_in_configuration_cache",
        "_attributes_max",
        "_changed_sections",
    )

    def __init__(self, cib: Cib, *, attributes_max: int | None = None) -> None:
        """Begin a change of `cib`.

        Adding an attribute to an element that already has `attributes_max` attributes raises CibError. The limit exists
        because lxml is slow with thousands of attributes. None means no limit.
        """
        self.cib = cib
        self._attributes_max = attributes_max
        self.modified: dict[Element, list[tuple[str, str]]] = {}  # The attributes that each element had before.
        # The new elements. This and the next dictionary are ordered sets.
        self.inserted: dict[Element, None] = {}
        self.moved: dict[Element, None] = {}
        # The path, the position (for a comment), and the removed element.
        self.removed: list[tuple[str, int | None, Element]] = []
        self.former_parents: dict[Element, Element] = {}  # The former parent of each removed element.
        self.changed_parents: dict[Element, None] = {}  # The elements whose children changed.
        # Attributes to list in the patch set although only their position changed.
        self.reordered_attributes: dict[Element, list[str]] = {}
        self._undo_actions: list[Callable[[], None]] = []
        self._in_configuration_cache: dict[Element, bool] = {}
        self._changed_sections: dict[str | None, None] = {}  # An ordered set, in which None stands for any section.

    def set(self, element: Element, name: str, value: str | None) -> None:
        """Set an attribute, or remove it if `value` is None. Nothing is recorded if it already has that value."""
        current_value = element.get(name)
        if current_value == value:
            return
        if current_value is None and self._attributes_max is not None and len(element.attrib) >= self._attributes_max:
            raise CibError(too_many_attributes_diagnostic(element, self._attributes_max))
        self._save_attributes(element)
        is_indexed = self._in_configuration(element)
        self._count_change(is_indexed, element)
        if is_indexed and name in _INDEXED_ATTRIBUTES:
            self.cib.unindex_subtree(element)
        if value is None:
            del element.attrib[name]
        else:
            element.set(name, value)
        if is_indexed and name in _INDEXED_ATTRIBUTES:
            self.cib.index_subtree(element)

    def set_ordered_attributes(
        self, element: Element, attributes: list[tuple[str, str]], always_listed: list[str]
    ) -> None:
        """Give an element these attributes in this order. The patch set also lists those in `always_listed`, even if
        their value is unchanged.
        """
        self._save_attributes(element)
        is_indexed = self._in_configuration(element)
        self._count_change(is_indexed, element)
        if is_indexed:
            self.cib.unindex_subtree(element)
        element.attrib.clear()
        for name, value in attributes:
            element.set(name, value)
        if is_indexed:
            self.cib.index_subtree(element)
        self.reordered_attributes[element] = always_listed

    def insert(self, parent: Element, position: int | None, element: Element) -> None:
        """Insert a detached element under `parent`. It is appended if `position` is None or beyond the last child."""
        self.insert_before(
            parent, parent[position] if position is not None and position < len(parent) else None, element
        )

    def insert_before(self, parent: Element, before: Element | None, element: Element) -> None:
        """Insert a detached element under `parent`, before one of its children or at the end.

        Unlike `insert`, this does not count children, so it is fast for many insertions among many siblings.
        """
        is_indexed = self._in_configuration(parent) or self._is_configuration(parent, element)
        self._count_change(is_indexed, parent)
        _attach(parent, before, element)
        self.inserted[element] = None
        self.changed_parents[parent] = None
        if is_indexed:
            self.cib.index_subtree(element)

        def undo() -> None:
            if is_indexed:
                self.cib.unindex_subtree(element)
            parent.remove(element)

        self._undo_actions.append(undo)

    def remove(self, element: Element) -> None:
        parent = element.getparent()
        if parent is None:
            # `LocalizedError` is a ValueError with a localized message, which `say` builds from its code.
            raise LocalizedError(say("configuration.root-stays"))  # The root element cannot be removed.
        is_indexed = self._in_configuration(parent) or self._is_configuration(parent, element)
        self._count_change(is_indexed, parent)
        next_sibling = element.getnext()
        position = parent.index(element) if is_comment(element) else None
        if element in self.inserted:
            del self.inserted[element]
        elif not self.is_new(parent):
            self.removed.append((element_path(element), position, element))
            self.former_parents[element] = parent
        self.moved.pop(element, None)
        if is_indexed:
            self.cib.unindex_subtree(element)
        parent.remove(element)
        self.changed_parents[parent] = None

        def undo() -> None:
            _attach(parent, next_sibling, element)
            if is_indexed:
                self.cib.index_subtree(element)

        self._undo_actions.append(undo)

    def move(self, element: Element, before: Element | None, *, always_record: bool = False) -> None:
        """Move an element among its siblings: before one of them, or to the end. With `always_record`, record a move
        even if it is already there.
        """
        parent = element.getparent()
        if parent is None:
            raise LocalizedError(say("configuration.root-rests"))  # The root element cannot be moved.
        next_sibling = element.getnext()
        if not always_record and (before is element or before is next_sibling):
            return
        self._count_change(self._in_configuration(parent), parent)
        parent.remove(element)
        _attach(parent, before, element)
        if element not in self.inserted:
            self.moved[element] = None
        self.changed_parents[parent] = None

        def undo() -> None:
            parent.remove(element)
            _attach(parent, next_sibling, element)

        self._undo_actions.append(undo)

    def undo(self) -> None:
        """Undo all modifications in reverse order, and update the index."""
        for action in reversed(self._undo_actions):
            action()
        for section in self._changed_sections:
            self.cib.note_configuration_change(section)
        self._undo_actions.clear()

    @property
    def configuration_changed(self) -> bool:
        """Return whether the configuration section differs from before."""
        if any(path.startswith("/cib/configuration") for path, _, _ in self.removed):
            return True
        if any(
            self._in_configuration(element) and self._is_attached(element)
            for group in (self.inserted, self.moved)
            for element in group
        ):
            return True
        return any(
            self._in_configuration(element) and self._is_attached(element) and attributes_of(element) != old_attributes
            for element, old_attributes in self.modified.items()
        )

    @property
    def schema_changed(self) -> bool:
        root = self.cib.root
        before = dict(self.modified.get(root, ()))
        return bool(before) and any(before.get(name) != root.get(name) for name in ("validate-with", "crm_feature_set"))

    def must_be_persisted(self, source: CibVersion) -> bool:
        """Return whether the change must be written to disk, because it affects the configuration, its schema or its
        epochs.
        """
        current_version = self.cib.version
        epochs_changed = (current_version.admin_epoch, current_version.epoch) != (source.admin_epoch, source.epoch)
        return epochs_changed or self.configuration_changed or self.schema_changed

    @property
    def has_changes(self) -> bool:
        if self.removed or any(
            self._is_attached(element) for group in (self.inserted, self.moved) for element in group
        ):
            return True
        return any(
            self._is_attached(element) and attributes_of(element) != old_attributes
            for element, old_attributes in self.modified.items()
        )

    def patch(self, source: CibVersion) -> bytes:
        """Return the version 2 patch set from the document of version `source` to the current document."""
        diff = new_patchset(source, self.cib.version)
        for path, position, _ in self.removed:
            change = etree.SubElement(diff, "change", operation="delete", path=path)
            if position is not None:
                change.set("position", str(position))
        positions = _DocumentPositions()
        changes: list[tuple[tuple[float, ...], Callable[[], None]]] = []
        for element, old_attributes in self.modified.items():
            if self._is_attached(element) and not self.is_new(element):
                changes.append(
                    (
                        positions.sort_key(element),
                        partial(
                            _append_attribute_change,
                            diff,
                            element,
                            old_attributes,
                            self.reordered_attributes.get(element, ()),
                        ),
                    )
                )
        for operation, group in (("create", self.inserted), ("move", self.moved)):
            for element in group:
                parent = element.getparent()
                if parent is None or not self._is_attached(parent) or self.is_new(parent):
                    continue
                sort_key = positions.sort_key(element)
                # A move is listed after the changes inside the moved element.
                key_suffix = (math.inf,) if operation == "move" else ()
                changes.append(
                    (
                        (*sort_key, *key_suffix),
                        partial(_append_create_or_move, diff, operation, element, parent, int(sort_key[-1])),
                    )
                )
        for _, append_change in sorted(changes, key=lambda change: change[0]):
            append_change()
        text: bytes = etree.tostring(diff, encoding="utf-8", xml_declaration=False)
        return text

    def is_new(self, element: Element) -> bool:
        """Return whether this edit created the element or one of its ancestors."""
        current: Element | None = element
        while current is not None:
            if current in self.inserted:
                return True
            current = current.getparent()
        return False

    def _save_attributes(self, element: Element) -> None:
        if element in self.modified:
            return
        old_attributes = attributes_of(element)
        self.modified[element] = old_attributes
        is_indexed = self._in_configuration(element)

        def undo() -> None:
            if is_indexed:
                self.cib.unindex_subtree(element)
            element.attrib.clear()
            for name, value in old_attributes:
                element.set(name, value)
            if is_indexed:
                self.cib.index_subtree(element)

        self._undo_actions.append(undo)

    def _in_configuration(self, element: Element) -> bool:
        """Return whether an element is in the configuration section. The first call must come while it is attached; the
        answer is cached.
        """
        cached = self._in_configuration_cache.get(element)
        if cached is not None:
            return cached
        is_inside = False
        current: Element | None = element
        while current is not None:
            if current.tag == "configuration":
                parent = current.getparent()
                is_inside = parent is not None and parent is self.cib.root
                break
            current = current.getparent()
        self._in_configuration_cache[element] = is_inside
        return is_inside

    def _is_configuration(self, parent: Element, element: Element) -> bool:
        """Return whether the element is the configuration section itself, which a patch may remove and replace."""
        if element.tag != "configuration" or parent is not self.cib.root:
            return False
        self._in_configuration_cache[element] = True
        return True

    def _count_change(self, is_in_configuration: bool, element: Element) -> None:
        """Count a change of the attributes or children of `element`."""
        if is_in_configuration:
            section = self._section_of(element)
            self._changed_sections[section] = None
            self.cib.note_configuration_change(section)

    def _section_of(self, element: Element) -> str | None:
        """Return the section of the configuration that contains the element, or None if it is in none."""
        while (parent := element.getparent()) is not None:
            if parent.tag == "configuration" and parent.getparent() is self.cib.root:
                return element.tag if element.tag in CONFIGURATION_SECTIONS else None
            element = parent
        return None

    def _is_attached(self, element: Element) -> bool:
        return self.cib.contains(element)


_INDEXED_ATTRIBUTES = frozenset({"id", *REFERENCE_ATTRIBUTES})


def _attach(parent: Element, before: Element | None, element: Element) -> None:
    if before is None:
        parent.append(element)
    else:
        before.addprevious(element)


def too_many_attributes_diagnostic(element: Element, limit: int) -> Diagnostic:
    message, location = (
        say("configuration.crowded", most=limit),
        Location(element=str(element.tag), id=element.get("id")),
    )
    return Diagnostic(
        code=TOO_MANY_ATTRIBUTES_CODE,
        problem=message,
        location=location,
        remedy=say("configuration.leave-out"),
        exit_code=ExitCode.DATAERR,
    )


class _DocumentPositions:
    """Computes sort keys in document order. The key of an element is its position at each level."""

    def __init__(self) -> None:
        self._keys: dict[Element, tuple[float, ...]] = {}

    def sort_key(self, element: Element) -> tuple[float, ...]:
        key = self._keys.get(element)
        if key is None:
            parent, previous_sibling = element.getparent(), element.getprevious()
            if parent is None:
                key = ()
            # Reuse the previous sibling's key, to avoid counting all earlier siblings.
            elif previous_sibling is not None and previous_sibling in self._keys:
                key = (*self._keys[previous_sibling][:-1], self._keys[previous_sibling][-1] + 1)
            else:
                key = (*self.sort_key(parent), parent.index(element))
            self._keys[element] = key
        return key


def new_patchset(source: CibVersion, target: CibVersion) -> Element:
    diff = etree.Element("diff", format="2")
    versions = etree.SubElement(diff, "version")
    for name, version in (("source", source), ("target", target)):
        element = etree.SubElement(versions, name)
        for part in ("admin_epoch", "epoch", "num_updates"):
            element.set(part, str(getattr(version, part)))
    return diff


def _append_attribute_change(
    diff: Element, element: Element, old_attributes: list[tuple[str, str]], always_listed: Collection[str]
) -> None:
    """Add the changes of an element's attributes to a patch set. The names in `always_listed` are included even if
    their value is unchanged.
    """
    old = dict(old_attributes)
    new = dict(attributes_of(element))
    if old == new and not always_listed:
        return
    change = etree.SubElement(diff, "change", operation="modify", path=element_path(element))
    listing = etree.SubElement(change, "change-list")
    for name, value in new.items():
        if old.get(name) != value or name in always_listed:
            etree.SubElement(listing, "change-attr", name=name, operation="set", value=value)
    for name in old:
        if name not in new:
            etree.SubElement(listing, "change-attr", name=name, operation="unset")
    result = etree.SubElement(etree.SubElement(change, "change-result"), element.tag)
    for name, value in new.items():
        result.set(name, value)


def _append_create_or_move(diff: Element, operation: str, element: Element, parent: Element, position: int) -> None:
    path = element_path(parent) if operation == "create" else element_path(element)
    change = etree.SubElement(diff, "change", operation=operation, path=path, position=str(position))
    if operation == "create":
        copied = etree.fromstring(etree.tostring(element), _plain_parser) if not is_comment(element) else None
        change.append(copied if copied is not None else etree.Comment(element.text or ""))


_plain_parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True)
