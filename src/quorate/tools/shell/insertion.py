"""Insert objects into a configuration, replace them, or merge them with existing ones.

An object is a CIB element that one statement of the crm language defines, such as a primitive or a constraint. A
container is a group, clone or bundle.

A script may have many thousands of lines, so the time per line must not grow with the size of the configuration. Ids
and references are therefore looked up in the CIB's indexes (`Cib.ids`, `Cib.references`), which this module keeps up to
date.

Functions return notes, which tell the user about side effects. For example, a resource that joins a new group or clone
passes its constraints on to that container, as in crmsh.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.node_names import is_same_name

from .inheritance import find_unmovable, refuse_contradiction
from .language import kinds
from .language.kinds import (
    CONSTRAINT_TAGS,
    CONTAINER_TAGS,
    RESOURCE_TAGS,
    TOPOLOGY_ID,
    ConfigObject,
    Element,
    ObjectKind,
    members,
    object_of,
    objects,
)
from .language.lexer import LanguageError
from .language.resources import MEMBER_PLACEHOLDER_TAG
from .structure import (
    MERGED_KEYWORDS,
    check_id,
    deduplicate_references,
    detach,
    ensure_section,
    refers_to,
    rename_references,
    require_valid_member,
)

# The ids of these objects are user and group names, which form a separate namespace.
_ACL_SUBJECT_KEYWORDS = ("acl_target", "user", "acl_group")
_RESOURCE_AND_TEMPLATE_TAGS = (*RESOURCE_TAGS, "template")


def objects_with_id(cib: Cib, name: str) -> list[ConfigObject]:
    """Return the objects with the id `name` in document order, excluding nodes."""
    if name == TOPOLOGY_ID:  # The topology's name is not the id of its element, so it is not in the index.
        return [obj for obj in objects(cib.configuration) if obj.keyword != "node" and obj.id == name]
    matches = [obj for element in cib.ids().get(name, ()) if (obj := _object_at(cib, element)) is not None]
    if len(matches) > 1:
        elements = {obj.element for obj in matches}
        matches = [obj for obj in objects(cib.configuration) if obj.element in elements]
    return matches


def _object_at(cib: Cib, element: Element) -> ConfigObject | None:
    """Return the object that `element` represents, as `objects` would yield it.

    Return None for a node, or if the element is not where objects of its kind belong.
    """
    obj = object_of(element)
    if obj is None or obj.keyword == "node":
        return None
    configuration = cib.configuration
    top_element, ancestor = element, element.getparent()
    while ancestor is not None and ancestor.getparent() is not configuration:
        top_element, ancestor = ancestor, ancestor.getparent()
    if ancestor is None:
        return None
    is_in_own_section = (
        element.tag in _RESOURCE_AND_TEMPLATE_TAGS
        if ancestor.tag == "resources"
        else top_element is element and obj.kind.section == ancestor.tag
    )
    return obj if is_in_own_section else None


def object_name(kind: ObjectKind, element: Element) -> str:
    """Return the name by which the shell knows an object: a node's `uname`, a fixed word for the topology, or else the
    id.
    """
    if kind.keyword == "fencing_topology":
        return TOPOLOGY_ID
    return (element.get("uname") if kind.keyword == "node" else None) or element.get("id") or ""


def find_existing(cib: Cib, kind: ObjectKind, element: Element) -> ConfigObject | None:
    """Return the existing object that `element` refers to or collides with, or None.

    Nodes, ACL users and groups, and all other objects form three separate namespaces.
    """
    name = object_name(kind, element)
    if kind.keyword == "node":
        return _find_node(cib, name, element.get("id") or "")
    return next(
        (
            obj
            for obj in objects_with_id(cib, name)
            if (obj.keyword in _ACL_SUBJECT_KEYWORDS) == (kind.keyword in _ACL_SUBJECT_KEYWORDS)
        ),
        None,
    )


def _find_node(cib: Cib, name: str, id: str) -> ConfigObject | None:
    """Find a node by its name, or else by its id.

    A saved configuration may contain the node ids of another cluster. Raises LanguageError if the name and the id
    belong to different nodes.
    """
    nodes = [obj for node in cib.configuration.iterfind("nodes/node") if (obj := object_of(node)) is not None]
    by_name = next((obj for obj in nodes if is_same_name(obj.id, name)), None)
    by_id = next((obj for obj in nodes if obj.element.get("id") == id), None)
    if by_name is not None and by_id is not None and by_name is not by_id:
        raise LanguageError(
            f"the node {name} has the id {by_name.element.get('id')} here, and {id} is {by_id.id}",
            remedy=f"name the node without an id: node {name} ...",
        )
    return by_name or by_id


def name_mismatch_notes(existing: ConfigObject, element: Element) -> list[str]:
    """Return a note if `element` matched the node `existing` by its id but gives it a different name."""
    uname = element.get("uname")
    if existing.keyword != "node" or not uname or is_same_name(uname, existing.id):
        return []
    return [f"there is no node {uname}: {element.get('id')} is {existing.id}, which was changed"]


def insert(cib: Cib, kind: ObjectKind, element: Element) -> tuple[ConfigObject, list[str]]:
    """Add a new object, or merge it into an existing node, property set or defaults set. Return the object and notes.

    If this raises LanguageError, nothing has been changed.
    """
    name = object_name(kind, element)
    existing = find_existing(cib, kind, element)
    if existing is not None:
        if kind.keyword not in MERGED_KEYWORDS or existing.kind != kind:
            alternative = (
                f"add to it with `modgroup {name} add MEMBER`"
                if existing.keyword == "group"
                else f"change it with `edit {name}`"
            )
            raise LanguageError(
                f"there is a {existing.keyword} with the id {name} already",
                remedy=f"choose another id, or {alternative}",
            )
        merge(cib, existing.element, element)
        return existing, name_mismatch_notes(existing, element)
    check_id(kind, name)
    notes = _adopt_members(cib, element, name, redirect_constraints=True)
    kinds.assign_ids(element, kinds.UsedIds(cib.ids(), name))
    _attach(cib, kind, element)
    obj = object_of(element)
    assert obj is not None
    return obj, notes


def _attach(cib: Cib, kind: ObjectKind, element: Element) -> None:
    configuration = cib.configuration
    if kind.keyword == "fencing_topology":
        old_topology = configuration.find("fencing-topology")
        if old_topology is not None:
            cib.unindex_subtree(old_topology)
            configuration.remove(old_topology)
        configuration.append(element)
    else:
        ensure_section(configuration, kind.section).append(element)
    cib.index_subtree(element)


def replace(cib: Cib, old_object: ConfigObject, element: Element, kind: ObjectKind) -> ConfigObject:
    """Replace `old_object` with `element`, and return the new object.

    Members that are no longer listed become top-level resources, and newly listed ones join the container.
    """
    if kind != old_object.kind:
        raise LanguageError(
            f"{old_object.id} is a {old_object.keyword} and cannot become a {kind.keyword}",
            remedy=f"delete {old_object.id} first",
        )
    resources = cib.configuration.find("resources")
    old_members = members(old_object.element) if old_object.element.tag in CONTAINER_TAGS else []
    _adopt_members(cib, element, old_object.id, redirect_constraints=False)
    new_members = set(members(element))
    for member in old_members:
        if member not in new_members and resources is not None:
            resources.append(detach(member))
    parent = old_object.element.getparent()
    assert parent is not None
    if old_object.keyword == "node":
        element.set("id", old_object.element.get("id") or old_object.id)
        element.set("uname", old_object.id)  # A line can change a node's attributes, but not its identity.
    comment_texts = {new_comment.text for new_comment in element.iterchildren(etree.Comment)}
    for comment in old_object.element.iterchildren(etree.Comment):
        if comment.text not in comment_texts:
            comment_texts.add(comment.text)
            element.insert(0, etree.Comment(comment.text))
    cib.unindex_subtree(old_object.element)
    parent.replace(old_object.element, element)
    cib.index_subtree(element)
    kinds.assign_ids(element, kinds.UsedIds(cib.ids()))
    cib.index_subtree(element)  # Index again to include the ids that were just assigned.
    obj = object_of(element)
    assert obj is not None
    return obj


def merge(cib: Cib, existing_element: Element, new_element: Element) -> None:
    """Merge `new_element` into `existing_element`: set its name-value pairs, and add the sets and rules that
    `existing_element` lacks. Nothing is removed.
    """
    for name, value in new_element.attrib.items():
        if name not in ("id", "uname", "type"):
            existing_element.set(name, value)
    if existing_element.tag in ("cluster_property_set", "meta_attributes"):
        _merge_pairs(existing_element, new_element)
    else:
        for child in new_element.iterchildren(etree.Element):
            target = existing_element.find(str(child.tag))
            if target is None or child.get("id") not in (None, target.get("id")) or child.get("id-ref") is not None:
                existing_element.append(child)
            else:
                _merge_pairs(target, child)
    kinds.assign_ids(existing_element, kinds.UsedIds(cib.ids()))
    cib.index_subtree(existing_element)


def _merge_pairs(existing_set: Element, new_set: Element) -> None:
    pairs_by_name: dict[str | None, Element] = {}
    for pair in existing_set.iterchildren("nvpair"):
        pairs_by_name.setdefault(pair.get("name"), pair)
    for child in list(new_set):
        if child.tag == "nvpair" and (name := child.get("name")) is not None:
            if (target := pairs_by_name.get(name)) is not None:
                if child.get("value") is not None:
                    target.set("value", child.get("value") or "")
                continue
            pairs_by_name[name] = child
        existing_set.append(child)


def _adopt_members(cib: Cib, element: Element, container_id: str, *, redirect_constraints: bool) -> list[str]:
    """Replace the parser's member placeholders in `element` with the resources themselves, and return notes.

    With `redirect_constraints`, the members' constraints are changed to refer to the container `container_id`.
    """
    placeholders = [child for child in element if child.tag == MEMBER_PLACEHOLDER_TAG]
    resources = [
        _require_member(cib, element, placeholder.get("id") or "", container_id) for placeholder in placeholders
    ]
    member_ids = [member.id for member in resources]
    is_new_group = redirect_constraints and element.tag == "group"
    candidates = [found for name in member_ids if is_new_group for found in _referring_constraints(cib, name)]
    unmovable = find_unmovable(candidates, member_ids)
    for constraint in dict.fromkeys(candidates):
        refuse_contradiction(constraint, element, member_ids)
    notes: list[str] = []
    for placeholder, member in zip(placeholders, resources, strict=True):
        if redirect_constraints:
            for constraint in _referring_constraints(cib, member.id):
                if constraint not in unmovable:
                    notes += rename_references([constraint], member.id, container_id)
        cib.unindex_subtree(member.element)
        element.replace(placeholder, detach(member.element))
    for constraint in _referring_constraints(cib, container_id) if redirect_constraints else ():
        deduplicate_references(constraint, container_id)
    return notes


def _require_member(cib: Cib, container: Element, member_id: str, container_id: str) -> ConfigObject:
    resource = next((obj for obj in objects_with_id(cib, member_id) if obj.element.tag in RESOURCE_TAGS), None)
    return require_valid_member(cib.configuration, container, resource, member_id, container_id)


def _referring_constraints(cib: Cib, name: str) -> Iterator[Element]:
    """Yield the constraints that refer to the resource `name`, in document order.

    The caller may change or remove each constraint when it is yielded, because it is reindexed afterwards.
    """
    constraints_section = cib.configuration.find("constraints")
    if constraints_section is None:
        return
    candidates = {
        constraint_element
        for referrer in cib.references().get(name, ())
        if (constraint_element := _child_of(constraints_section, referrer)) is not None
    }
    matches = [candidate for candidate in candidates if candidate.tag in CONSTRAINT_TAGS and refers_to(candidate, name)]
    for constraint in sorted(matches, key=constraints_section.index) if len(matches) > 1 else matches:
        cib.unindex_subtree(constraint)
        yield constraint
        if constraint.getparent() is not None:
            cib.index_subtree(constraint)


def _child_of(ancestor: Element, element: Element) -> Element | None:
    """Return the child of `ancestor` that is or contains `element`, or None."""
    current, parent = element, element.getparent()
    while parent is not None and parent is not ancestor:
        current, parent = parent, parent.getparent()
    return current if parent is ancestor else None
