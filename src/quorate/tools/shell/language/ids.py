"""Ids of the elements that nobody names: made of their parent's, unique in the document.

The names are crmsh's, so that a configuration looks the same whichever shell wrote it: `d-instance_attributes`,
`d-instance_attributes-fake`, `d-monitor-10s`, `loc-rule-expression`, and `-0`, `-1`, ... where one is taken.
"""

from __future__ import annotations

from collections.abc import Container

from lxml import etree

from quorate.model.patterns import lazy_pattern

from .kinds import KINDS, RESOURCE_TAGS, Element

WITHOUT_ID = frozenset({
    "operations", "docker", "podman", "rkt", "network", "storage", "select", "select_nodes", "select_fencing",
    "select_resources", "select_attributes", "lifetime",
})  # fmt: skip
SECTIONS = frozenset(kind.section for kind in KINDS)
REFERENCES = frozenset({"resource_ref", "obj_ref", "role", "role_ref"})
_FORBIDDEN = lazy_pattern(r"[^\w.-]")


def taken_ids(root: Element) -> set[str]:
    """Ids in use below `root`; those of elements that only refer to others do not count."""
    return {
        element.get("id", "")
        for element in root.iter(etree.Element)
        if element.get("id") is not None and element.tag not in REFERENCES
    }


class Taken:
    """Ids that are not free: those of a document, as its index has them, and those that were given since."""

    __slots__ = ("_given", "_known")

    def __init__(self, known: Container[str], *given: str) -> None:
        self._known = known
        self._given = set(given)

    def __contains__(self, id: object) -> bool:
        return id in self._given or id in self._known

    def add(self, id: str) -> None:
        self._given.add(id)


def unique(base: str, taken: Container[str]) -> str:
    """An id that is not taken: `base`, or `base` with the first number that makes it new."""
    if base not in taken:
        return base
    number = 0
    while f"{base}-{number}" in taken:
        number += 1
    return f"{base}-{number}"


def assign(element: Element, taken: set[str] | Taken) -> None:
    """Give an id to everything below `element` that needs one and has none; `taken` grows."""
    prefix = element.get("uname") if element.tag == "node" else element.get("id")
    if element.tag == "fencing-topology":
        prefix = "fencing"
    _assign_children(element, prefix or str(element.tag), taken)


def is_made(element: Element, shown: Container[str]) -> bool:
    """Whether `assign` gives `element` its id again, from a text that shows the ids of objects and those in `shown`."""
    parent = element.getparent()
    while parent is not None and parent.tag in WITHOUT_ID:
        parent = parent.getparent()
    if parent is None or parent.tag in SECTIONS or element.tag in RESOURCE_TAGS:
        return True  # an object: its id is always shown
    prefix = parent.get("uname") or parent.get("id") or ""
    if element.get("id") != _FORBIDDEN.sub("_", _base(element, prefix, 0)):
        return False
    return parent.get("id") in shown or is_made(parent, shown)


def _assign_children(parent: Element, prefix: str, taken: set[str] | Taken) -> None:
    counts: dict[str, int] = {}
    for child in parent.iterchildren(etree.Element):
        tag = str(child.tag)
        number = counts.get(tag, 0)
        counts[tag] = number + 1
        if tag in REFERENCES:
            continue
        own = child.get("id")
        if own is None and child.get("id-ref") is None and tag not in WITHOUT_ID:
            own = unique(_FORBIDDEN.sub("_", _base(child, prefix, number)), taken)
            child.set("id", own)
        if own is not None:
            taken.add(own)
        _assign_children(child, own or prefix, taken)


def _base(child: Element, prefix: str, number: int) -> str:
    match child.tag:
        case "nvpair":
            return f"{prefix}-{child.get('name', 'nvpair')}"
        case "op":
            return f"{prefix}-{child.get('name')}-{child.get('interval', '0')}"
        case "expression" | "date_expression" | "rsc_expression" | "op_expression":
            return f"{prefix}-expression"
        case "resource_set" | "acl_permission" | "attribute":
            return f"{prefix}-{number}"
        case "recipient":
            return f"{prefix}-recipient-{number + 1}"
        case "fencing-level":
            return prefix
        case _:
            return f"{prefix}-{child.tag}"
