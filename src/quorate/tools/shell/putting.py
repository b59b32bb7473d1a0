"""Insert objects into a configuration, replace them, or merge them with existing ones.

A script may have many thousands of lines, so the time per line must not grow with the size of the configuration. Ids
and references are therefore looked up in the CIB's indexes (`Cib.ids`, `Cib.references`), which this module keeps up to
date.

As in `structure`, functions return notes for the user about anything else that they changed. As in crmsh, a resource
that joins a new group or clone passes its constraints on to that container.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.node_names import same

from .language import kinds
from .language.kinds import (
    CONSTRAINT_TAGS,
    CONTAINERS,
    RESOURCE_TAGS,
    TOPOLOGY_ID,
    Element,
    Object,
    ObjectKind,
    members,
    object_of,
    objects,
)
from .language.lexer import LanguageError
from .language.resources import MEMBER
from .structure import MERGED, check_id, detached, member_for, name_once, refers_to, rename_references, section

# The ids of these objects are user and group names, which form a separate namespace.
_APART = ("acl_target", "user", "acl_group")
_RESOURCES = (*RESOURCE_TAGS, "template")


def named(cib: Cib, name: str) -> list[Object]:
    """Return the objects with the id `name` in document order, excluding nodes."""
    if name == TOPOLOGY_ID:  # The topology's name is not the id of its element, so it is not in the index.
        return [each for each in objects(cib.configuration) if each.keyword != "node" and each.id == name]
    found = [each for element in cib.ids().get(name, ()) if (each := _object_at(cib, element)) is not None]
    if len(found) > 1:
        alike = {each.element for each in found}
        found = [each for each in objects(cib.configuration) if each.element in alike]
    return found


def _object_at(cib: Cib, element: Element) -> Object | None:
    """Return the object that `element` represents, as `objects` would yield it.

    Return None for a node, or if the element is not where objects of its kind belong.
    """
    found = object_of(element)
    if found is None or found.keyword == "node":
        return None
    configuration = cib.configuration
    top, holder = element, element.getparent()
    while holder is not None and holder.getparent() is not configuration:
        top, holder = holder, holder.getparent()
    if holder is None:
        return None
    stands = (
        element.tag in _RESOURCES if holder.tag == "resources" else top is element and found.kind.section == holder.tag
    )
    return found if stands else None


def name_for(kind: ObjectKind, element: Element) -> str:
    """Return the name by which the shell knows an object: a node's `uname`, a fixed word for the topology, or else the
    id.
    """
    if kind.keyword == "fencing_topology":
        return TOPOLOGY_ID
    return (element.get("uname") if kind.keyword == "node" else None) or element.get("id") or ""


def existing(cib: Cib, kind: ObjectKind, element: Element) -> Object | None:
    """Return the existing object that `element` refers to or collides with, or None.

    Nodes, ACL users and groups, and all other objects form three separate namespaces.
    """
    name = name_for(kind, element)
    if kind.keyword == "node":
        return _node(cib, name, element.get("id") or "")
    return next((each for each in named(cib, name) if (each.keyword in _APART) == (kind.keyword in _APART)), None)


def _node(cib: Cib, name: str, id: str) -> Object | None:
    """Find a node by its name, or else by its id.

    A saved configuration may contain the node ids of another cluster. Raises LanguageError if the name and the id
    belong to different nodes.
    """
    nodes = [each for node in cib.configuration.iterfind("nodes/node") if (each := object_of(node)) is not None]
    by_name = next((each for each in nodes if same(each.id, name)), None)
    by_id = next((each for each in nodes if each.element.get("id") == id), None)
    if by_name is not None and by_id is not None and by_name is not by_id:
        raise LanguageError(
            f"the node {name} has the id {by_name.element.get('id')} here, and {id} is {by_id.id}",
            remedy=f"name the node without an id: node {name} ...",
        )
    return by_name or by_id


def other_name(old: Object, element: Element) -> list[str]:
    """Return a note if `element` matched the node `old` by its id but gives it a different name."""
    given = element.get("uname")
    if old.keyword != "node" or not given or same(given, old.id):
        return []
    return [f"there is no node {given}: {element.get('id')} is {old.id}, which was changed"]


def insert(cib: Cib, kind: ObjectKind, element: Element) -> tuple[Object, list[str]]:
    """Add a new object, or merge it into an existing node, property set or defaults set. Return the object and notes.

    If this raises LanguageError, nothing has been changed.
    """
    name = name_for(kind, element)
    old = existing(cib, kind, element)
    if old is not None:
        if kind.keyword not in MERGED or old.kind != kind:
            change = (
                f"add to it with `modgroup {name} add MEMBER`"
                if old.keyword == "group"
                else f"change it with `edit {name}`"
            )
            raise LanguageError(
                f"there is a {old.keyword} with the id {name} already", remedy=f"choose another id, or {change}"
            )
        merge(cib, old.element, element)
        return old, other_name(old, element)
    check_id(kind, name)
    notes = _take_members(cib, element, name, renames=True)
    kinds.assign(element, kinds.Taken(cib.ids(), name))
    _place(cib, kind, element)
    found = object_of(element)
    assert found is not None
    return found, notes


def _place(cib: Cib, kind: ObjectKind, element: Element) -> None:
    configuration = cib.configuration
    if kind.keyword == "fencing_topology":
        old = configuration.find("fencing-topology")
        if old is not None:
            cib.unindex_subtree(old)
            configuration.remove(old)
        configuration.append(element)
    else:
        section(configuration, kind.section).append(element)
    cib.index_subtree(element)


def replace(cib: Cib, old: Object, element: Element, kind: ObjectKind) -> Object:
    """Replace `old` with `element`, and return the new object.

    Members that are no longer listed become top-level resources, and newly listed ones join the container.
    """
    if kind != old.kind:
        raise LanguageError(
            f"{old.id} is a {old.keyword} and cannot become a {kind.keyword}", remedy=f"delete {old.id} first"
        )
    resources = cib.configuration.find("resources")
    before = members(old.element) if old.element.tag in CONTAINERS else []
    _take_members(cib, element, old.id, renames=False)
    kept = set(members(element))
    for member in before:
        if member not in kept and resources is not None:
            resources.append(detached(member))
    parent = old.element.getparent()
    assert parent is not None
    if old.keyword == "node":
        element.set("id", old.element.get("id") or old.id)
        element.set("uname", old.id)  # A line can change a node's attributes, but not its identity.
    known = {each.text for each in element.iterchildren(etree.Comment)}
    for comment in old.element.iterchildren(etree.Comment):
        if comment.text not in known:
            known.add(comment.text)
            element.insert(0, etree.Comment(comment.text))
    cib.unindex_subtree(old.element)
    parent.replace(old.element, element)
    cib.index_subtree(element)
    kinds.assign(element, kinds.Taken(cib.ids()))
    cib.index_subtree(element)  # Index again to include the ids that were just assigned.
    found = object_of(element)
    assert found is not None
    return found


def merge(cib: Cib, old: Element, new: Element) -> None:
    """Merge `new` into `old`: set its name-value pairs, and add the sets and rules that `old` lacks. Nothing is
    removed.
    """
    for name, value in new.attrib.items():
        if name not in ("id", "uname", "type"):
            old.set(name, value)
    if old.tag in ("cluster_property_set", "meta_attributes"):
        _merge_pairs(old, new)
    else:
        for child in new.iterchildren(etree.Element):
            target = old.find(str(child.tag))
            if target is None or child.get("id") not in (None, target.get("id")) or child.get("id-ref") is not None:
                old.append(child)
            else:
                _merge_pairs(target, child)
    kinds.assign(old, kinds.Taken(cib.ids()))
    cib.index_subtree(old)


def _merge_pairs(old: Element, new: Element) -> None:
    known: dict[str | None, Element] = {}
    for pair in old.iterchildren("nvpair"):
        known.setdefault(pair.get("name"), pair)
    for child in list(new):
        if child.tag == "nvpair" and (name := child.get("name")) is not None:
            if (target := known.get(name)) is not None:
                if child.get("value") is not None:
                    target.set("value", child.get("value") or "")
                continue
            known[name] = child
        old.append(child)


def _take_members(cib: Cib, element: Element, name: str, *, renames: bool) -> list[str]:
    """Replace the parser's member placeholders in `element` with the resources themselves, and return notes.

    With `renames`, the members' constraints are changed to refer to the container `name`.
    """
    marks = [child for child in element if child.tag == MEMBER]
    found = [_member(cib, element, mark.get("id") or "", name) for mark in marks]
    notes: list[str] = []
    for mark, member in zip(marks, found, strict=True):
        if renames:
            for constraint in _referring(cib, member.id):
                notes += rename_references([constraint], member.id, name)
        cib.unindex_subtree(member.element)
        element.replace(mark, detached(member.element))
    for constraint in _referring(cib, name) if renames else ():
        name_once(constraint, name)
    return notes


def _member(cib: Cib, container: Element, name: str, into: str) -> Object:
    found = next((each for each in named(cib, name) if each.element.tag in RESOURCE_TAGS), None)
    return member_for(cib.configuration, container, found, name, into)


def _referring(cib: Cib, name: str) -> Iterator[Element]:
    """Yield the constraints that refer to the resource `name`, in document order.

    The caller may change or remove each constraint when it is yielded, because it is reindexed afterwards.
    """
    home = cib.configuration.find("constraints")
    if home is None:
        return
    tops = {top for each in cib.references().get(name, ()) if (top := _child_of(home, each)) is not None}
    found = [each for each in tops if each.tag in CONSTRAINT_TAGS and refers_to(each, name)]
    for constraint in sorted(found, key=home.index) if len(found) > 1 else found:
        cib.unindex_subtree(constraint)
        yield constraint
        if constraint.getparent() is not None:
            cib.index_subtree(constraint)


def _child_of(home: Element, element: Element) -> Element | None:
    """Return the child of `ancestor` that is or contains `element`, or None."""
    current, above = element, element.getparent()
    while above is not None and above is not home:
        current, above = above, above.getparent()
    return current if above is home else None
