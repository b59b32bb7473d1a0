"""The kinds of objects that a configuration is made of: keyword, element, section, and their order in a listing."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree

Element = etree._Element
TOPOLOGY_ID = "fencing_topology"
CONTAINERS = ("group", "clone", "master", "bundle")
CLONES = ("clone", "master")
RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle")
CONSTRAINT_TAGS = ("rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket")


class ObjectKind(msgspec.Struct, frozen=True, kw_only=True):
    """`keyword` begins the line, `tag` is the element, `section` its parent. `rank`: place in a listing."""

    keyword: str
    tag: str
    section: str
    rank: int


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
BY_KEYWORD = {kind.keyword: kind for kind in KINDS}
_BY_TAG = {kind.tag: kind for kind in KINDS if kind.tag != "meta_attributes"}


class Object(msgspec.Struct, frozen=True, kw_only=True):
    """One object of the configuration. The id of a node is its name, that of the topology a fixed word."""

    kind: ObjectKind
    id: str
    element: Element

    @property
    def keyword(self) -> str:
        return self.kind.keyword


def kind_of(element: Element) -> ObjectKind | None:
    """The kind of object that an element is. None for an element that is no object of its own."""
    parent = element.getparent()
    if element.tag == "meta_attributes":
        return BY_KEYWORD.get(str(parent.tag)) if parent is not None else None
    return _BY_TAG.get(str(element.tag))


def object_of(element: Element) -> Object | None:
    kind = kind_of(element)
    if kind is None:
        return None
    return Object(kind=kind, id=id_of(element), element=element)


def id_of(element: Element) -> str:
    if element.tag == "fencing-topology":
        return TOPOLOGY_ID
    if element.tag == "node":
        return element.get("uname") or element.get("id") or ""
    return element.get("id") or ""


def objects(configuration: Element) -> Iterator[Object]:
    """All objects in document order, containers before what is in them."""
    for section in configuration.iterchildren(etree.Element):
        if section.tag == "fencing-topology":
            found = object_of(section)
            if found is not None and len(section):
                yield found
        elif section.tag == "resources":
            for element in section.iter("primitive", "template", "group", "clone", "master", "bundle"):
                found = object_of(element)
                if found is not None:
                    yield found
        else:
            for element in section.iterchildren(etree.Element):
                found = object_of(element)
                if found is not None and found.kind.section == section.tag:
                    yield found


def listed(found: Iterator[Object] | list[Object]) -> list[Object]:
    """The objects in the order of `show`: by kind, then id."""
    return sorted(found, key=lambda each: (each.kind.rank, each.element.get("id", "") if each.keyword == "node" else each.id))


def members(container: Element) -> list[Element]:
    """The resources directly in a group, clone or bundle."""
    return [child for child in container if child.tag in RESOURCE_TAGS]
