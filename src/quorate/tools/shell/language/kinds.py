"""The objects that make up a configuration in the crm shell: their kinds, their order in a listing, and their ids.

An object is a CIB element that one statement of the language defines, such as a node, a primitive or a constraint. The
second half of the module generates ids for the elements inside objects.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

import msgspec
from lxml import etree

from quorate.model.text.patterns import lazy_pattern

Element = etree._Element
TOPOLOGY_ID = "fencing_topology"
CONTAINER_TAGS = ("group", "clone", "master", "bundle")
CLONE_TAGS = ("clone", "master")
RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle")
CONSTRAINT_TAGS = ("rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket")


class ObjectKind(msgspec.Struct, frozen=True, kw_only=True):
    """A kind of configuration object."""

    keyword: str  # the first word of its statement
    tag: str  # the tag of its CIB element
    section: str  # the CIB section that holds the element
    rank: int  # sort position in a listing


KINDS = tuple(
    ObjectKind(keyword=keyword, tag=tag, section=section, rank=rank)
    for keyword, tag, section, rank in (
        ("node", "node", "nodes", 0),
        ("rsc_template", "template", "resources", 1),
        ("primitive", "primitive", "resources", 2),
        ("bundle", "bundle", "resources", 3),
        ("group", "group", "resources", 4),
        ("ms", "master", "resources", 5),
        ("clone", "clone", "resources", 6),
        ("tag", "tag", "tags", 7),
        ("location", "rsc_location", "constraints", 8),
        ("colocation", "rsc_colocation", "constraints", 8),
        ("order", "rsc_order", "constraints", 8),
        ("rsc_ticket", "rsc_ticket", "constraints", 9),
        ("fencing_topology", "fencing-topology", "configuration", 9),
        ("property", "cluster_property_set", "crm_config", 10),
        ("rsc_defaults", "meta_attributes", "rsc_defaults", 11),
        ("op_defaults", "meta_attributes", "op_defaults", 12),
        ("role", "acl_role", "acls", 13),
        ("user", "acl_user", "acls", 14),
        ("acl_target", "acl_target", "acls", 14),
        ("acl_group", "acl_group", "acls", 14),
        ("alert", "alert", "alerts", 15),
    )
)
KIND_BY_KEYWORD = {kind.keyword: kind for kind in KINDS}
_KIND_BY_TAG = {kind.tag: kind for kind in KINDS if kind.tag != "meta_attributes"}


class ConfigObject(msgspec.Struct, frozen=True, kw_only=True):
    """One object of the configuration. A node's id is its name, and the fencing topology's id is `TOPOLOGY_ID`."""

    kind: ObjectKind
    id: str
    element: Element

    @property
    def keyword(self) -> str:
        return self.kind.keyword


def kind_of(element: Element) -> ObjectKind | None:
    """Return the kind of object that an element is, or None if the element is not an object by itself."""
    parent = element.getparent()
    if element.tag == "meta_attributes":
        return KIND_BY_KEYWORD.get(str(parent.tag)) if parent is not None else None
    return _KIND_BY_TAG.get(str(element.tag))


def object_of(element: Element) -> ConfigObject | None:
    kind = kind_of(element)
    if kind is None:
        return None
    return ConfigObject(kind=kind, id=id_of(element), element=element)


def id_of(element: Element) -> str:
    if element.tag == "fencing-topology":
        return TOPOLOGY_ID
    if element.tag == "node":
        return element.get("uname") or element.get("id") or ""
    return element.get("id") or ""


def objects(configuration: Element) -> Iterator[ConfigObject]:
    """Yield all objects in document order, each container before its members."""
    for section in configuration.iterchildren(etree.Element):
        if section.tag == "fencing-topology":
            obj = object_of(section)
            if obj is not None and len(section):
                yield obj
        elif section.tag == "resources":
            for element in section.iter("primitive", "template", "group", "clone", "master", "bundle"):
                obj = object_of(element)
                if obj is not None:
                    yield obj
        else:
            for element in section.iterchildren(etree.Element):
                obj = object_of(element)
                if obj is not None and obj.kind.section == section.tag:
                    yield obj


def sort_for_listing(unsorted_objects: Iterator[ConfigObject] | list[ConfigObject]) -> list[ConfigObject]:
    """Return the objects in the order of `show`: by kind, then by id."""
    return sorted(
        unsorted_objects,
        key=lambda obj: (obj.kind.rank, obj.element.get("id", "") if obj.keyword == "node" else obj.id),
    )


def members(container: Element) -> list[Element]:
    """Return the direct members of a group, clone or bundle."""
    return [child for child in container if child.tag in RESOURCE_TAGS]


# Generated ids. An element that the user did not name gets an id that is derived from its parent's and is unique in the
# document. The scheme is crmsh's, so that a configuration looks the same whichever shell wrote it:
# `d-instance_attributes`, `d-instance_attributes-fake`, `d-monitor-10s`, `loc-rule-expression`, with `-0`, `-1`, ...
# appended if the id is in use.


TAGS_WITHOUT_ID = frozenset(
    {
        "operations",
        "docker",
        "podman",
        "rkt",
        "network",
        "storage",
        "select",
        "select_nodes",
        "select_fencing",
        "select_resources",
        "select_attributes",
        "lifetime",
    }
)
SECTIONS = frozenset(kind.section for kind in KINDS)
REFERENCE_TAGS = frozenset({"resource_ref", "obj_ref", "role", "role_ref"})
_INVALID_ID_CHARACTER = lazy_pattern(r"[^\w.-]")


def ids_in_use(root: Element) -> set[str]:
    """Return the ids in use under `root`, ignoring elements that only refer to other elements."""
    return {
        element.get("id", "")
        for element in root.iter(etree.Element)
        if element.get("id") is not None and element.tag not in REFERENCE_TAGS
    }


class UsedIds:
    """The ids that are in use: those in a document's index, plus those assigned since."""

    __slots__ = ("_assigned_ids", "_document_ids")

    def __init__(self, document_ids: Container[str], *assigned_ids: str) -> None:
        self._document_ids = document_ids
        self._assigned_ids = set(assigned_ids)

    def __contains__(self, id: object) -> bool:
        return id in self._assigned_ids or id in self._document_ids

    def add(self, id: str) -> None:
        self._assigned_ids.add(id)


def unique_id(base: str, used_ids: Container[str]) -> str:
    """Return `base` if it is free, or else `base` with the lowest numeric suffix that makes it unique."""
    if base not in used_ids:
        return base
    number = 0
    while f"{base}-{number}" in used_ids:
        number += 1
    return f"{base}-{number}"


def assign_ids(element: Element, used_ids: set[str] | UsedIds) -> None:
    """Give an id to each element under `element` that needs one and has none. The ids are added to `used_ids`."""
    prefix = element.get("uname") if element.tag == "node" else element.get("id")
    if element.tag == "fencing-topology":
        prefix = "fencing"
    _assign_child_ids(element, prefix or str(element.tag), used_ids)


def has_generated_id(element: Element, shown_ids: Container[str]) -> bool:
    """Return whether the element's id can be left out of rendered text, because parsing would generate it again.

    A generated id is derived from the parent's id. So the parent's id must also be shown in the text, or be generated
    in turn. The text shows the ids of objects and those in `shown_ids`.
    """
    parent = element.getparent()
    while parent is not None and parent.tag in TAGS_WITHOUT_ID:
        parent = parent.getparent()
    if parent is None or parent.tag in SECTIONS or element.tag in RESOURCE_TAGS:
        return True  # an object, whose id is always shown
    prefix = parent.get("uname") or parent.get("id") or ""
    if element.get("id") != _INVALID_ID_CHARACTER.sub("_", _base_id(element, prefix, 0)):
        return False
    return parent.get("id") in shown_ids or has_generated_id(parent, shown_ids)


def _assign_child_ids(parent: Element, prefix: str, used_ids: set[str] | UsedIds) -> None:
    counts: dict[str, int] = {}
    for child in parent.iterchildren(etree.Element):
        tag = str(child.tag)
        number = counts.get(tag, 0)
        counts[tag] = number + 1
        if tag in REFERENCE_TAGS:
            continue
        child_id = child.get("id")
        if child_id is None and child.get("id-ref") is None and tag not in TAGS_WITHOUT_ID:
            child_id = unique_id(_INVALID_ID_CHARACTER.sub("_", _base_id(child, prefix, number)), used_ids)
            child.set("id", child_id)
        if child_id is not None:
            used_ids.add(child_id)
        _assign_child_ids(child, child_id or prefix, used_ids)


def _base_id(child: Element, prefix: str, number: int) -> str:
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
