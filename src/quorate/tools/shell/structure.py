"""Find, delete, rename and regroup configuration objects, and keep containers, constraints and tags consistent.

An object is a CIB element that one statement of the crm language defines. A container is a group, clone or bundle.

The functions change a `<configuration>` element in place. They return notes that tell the user about side effects
("modified location:l from a to g", "hanging order:o deleted").

When a container is deleted, its constraints pass to its members (`inheritance`). When another object is deleted, so
are the constraints that refer to it and, for a template, the primitives that use it.

Adding objects is done in `insertion`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from lxml import etree

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib.imported import NOTIFIER_AGENT, NOTIFY_AGENT
from quorate.model.cib.resolved import resolve_resource
from quorate.model.sentences import say

from .inheritance import (
    REFERENCE_ATTRIBUTES,
    drop_leaver_copies,
    format_constraint,
    keep_pattern_locations,
    pass_to_leaver,
    pass_to_members,
    replace_references,
)
from .inheritance import constraints as constraints
from .inheritance import refers_to as refers_to
from .language import kinds
from .language.kinds import (
    CLONE_TAGS,
    CONTAINER_TAGS,
    RESOURCE_TAGS,
    ConfigObject,
    Element,
    ObjectKind,
    members,
    object_of,
    objects,
)
from .language.lexer import LanguageError
from .language.lexer import did_you_mean as did_you_mean

_ADDRESS_AGENTS = (ADDRESS_AGENT, "ocf:heartbeat:IPaddr2")
# Defining an object of these kinds again adds to the existing object instead of being an error.
MERGED_KEYWORDS = ("node", "property", "rsc_defaults", "op_defaults")


def find_object(configuration: Element, name: str) -> ConfigObject | None:
    """Return the object with the id `name`, or None.

    A node matches by its name or its id. A resource takes precedence over a node of the same name.
    """
    node = None
    for obj in objects(configuration):
        if obj.keyword == "node":
            if name in (obj.id, obj.element.get("id")):
                node = node or obj
        elif obj.id == name:
            return obj
    return node


def format_suggestion(configuration: Element, name: str, tags: Iterable[str] = ()) -> str:
    """Return `; did you mean x?` for a misspelled id, or "". `tags` limits the candidates to those element types."""
    allowed_tags = tuple(tags)
    candidates = [obj.id for obj in objects(configuration) if not allowed_tags or obj.element.tag in allowed_tags]
    return did_you_mean(name, candidates)


def require_object(configuration: Element, name: str, tags: Iterable[str] = ()) -> ConfigObject:
    """Return the object with the id `name`. Raises LanguageError if there is none."""
    obj = find_object(configuration, name)
    if obj is None:
        raise LanguageError(f"there is no object {name}{format_suggestion(configuration, name, tags)}")
    return obj


def ensure_section(configuration: Element, name: str) -> Element:
    """Return the named section of the configuration, creating it if it is missing."""
    element = configuration.find(name)
    return element if element is not None else etree.SubElement(configuration, name)


def check_id(kind: ObjectKind, name: str) -> None:
    if kind.keyword in ("node", "acl_target", "fencing_topology"):
        return
    first_char = name[:1]
    if not (first_char.isalpha() or first_char == "_") or not all(c.isalnum() or c in "_.-" for c in name):
        raise LanguageError(say("checks.bad-id", name=name), remedy=say("checks.id-characters"))


def detach(element: Element) -> Element:
    """Remove `element` from its parent, if it has one, and return it."""
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)
    return element


def require_valid_member(
    configuration: Element, container: Element, member: ConfigObject | None, name: str, container_id: str
) -> ConfigObject:
    """Return `member`, the result of looking up `name`, if it can join the container.

    Raises LanguageError otherwise.
    """
    allowed_tags = ("primitive",) if container.tag in ("group", "bundle") else ("primitive", "group")
    if member is None:
        raise LanguageError(
            say(
                "checks.no-member",
                owner=container_id,
                name=name,
                hint=format_suggestion(configuration, name, RESOURCE_TAGS),
            )
        )
    if member.element.tag not in allowed_tags:
        raise LanguageError(
            say(
                "checks.wrong-member",
                owner=container_id,
                name=name,
                kind=member.keyword,
                container=str(container.tag),
                kinds=allowed_tags,
            )
        )
    parent = member.element.getparent()
    current_container = object_of(parent) if parent is not None and parent.tag in CONTAINER_TAGS else None
    if current_container is not None and current_container.id != container_id:
        raise LanguageError(
            say(
                "checks.member-taken",
                owner=container_id,
                name=name,
                kind=current_container.keyword,
                other=current_container.id,
            ),
            remedy=say("checks.remove-member", other=current_container.id),
        )
    return member


def rename_references(candidates: Iterable[Element], old_id: str, new_id: str) -> list[str]:
    """Rename a resource in the given constraints, and return notes."""
    notes = []
    for constraint in candidates:
        if refers_to(constraint, old_id):
            replace_references(constraint, old_id, new_id)
            notes.append(f"modified {format_constraint(constraint)} from {old_id} to {new_id}")
    return notes


def deduplicate_references(constraint: Element, name: str) -> None:
    """Keep one reference to `name` in each set of a constraint, after a group has replaced several of its members."""
    for resource_set in constraint.findall("resource_set"):
        references = [reference for reference in resource_set.iter("resource_ref") if reference.get("id") == name]
        for reference in references[:-1]:
            _drop_reference(reference)
        if references[1:]:
            _simplify_set_constraint(constraint)


def _drop_reference(reference: Element) -> None:
    """Remove a reference from its resource set. A set with one resource left loses `sequential`, and an empty set is
    removed.
    """
    resource_set = reference.getparent()
    assert resource_set is not None
    resource_set.remove(reference)
    remaining = resource_set.findall("resource_ref")
    if len(remaining) == 1 and not _stands_for_several(remaining[0]):
        resource_set.attrib.pop("sequential", "")
    if not remaining:
        constraint = resource_set.getparent()
        if constraint is not None:
            constraint.remove(resource_set)


def _stands_for_several(reference: Element) -> bool:
    """Return whether a reference in a resource set names a tag or a template."""
    path = "ancestor::configuration/*[self::tags or self::resources]/*[self::tag or self::template][@id=$id]"
    return bool(reference.xpath(path, id=reference.get("id", "")))


def _has_too_few_resources(constraint: Element) -> bool:
    """Return True if a set constraint has no resource left, or is a colocation or order with only one."""
    if any(constraint.get(attribute) is not None for attribute in (*REFERENCE_ATTRIBUTES, "rsc-pattern")):
        return False
    references = list(constraint.iter("resource_ref"))
    if len(references) == 1 and constraint.tag in ("rsc_colocation", "rsc_order"):
        return not _stands_for_several(references[0])
    return not references


def _simplify_set_constraint(constraint: Element) -> None:
    """Rewrite a colocation or order whose sets hold only two resources as a constraint without sets.

    Within one colocation set, the later resource is placed with the earlier one. The plain form lists the dependent
    resource first, so the two are swapped.
    """
    attribute_names = {"rsc_colocation": ("rsc", "with-rsc", "role"), "rsc_order": ("first", "then", "action")}.get(
        str(constraint.tag)
    )
    sets = constraint.findall("resource_set")
    references = list(constraint.iter("resource_ref"))
    if (
        attribute_names is None
        or len(references) != 2
        or any({*resource_set.attrib} - {"id", attribute_names[2]} for resource_set in sets)
        or any(map(_stands_for_several, references))
    ):
        return
    if len(sets) == 1 and constraint.tag == "rsc_colocation":
        references.reverse()
    for attribute, reference in zip(attribute_names[:2], references, strict=True):
        parent_set = reference.getparent()
        constraint.set(attribute, reference.get("id") or "")
        role = parent_set.get(attribute_names[2]) if parent_set is not None else None
        if role is not None:
            constraint.set(f"{attribute}-{attribute_names[2]}", role)
    if constraint.get("first-action", "start") != "start" and "then-action" not in constraint.attrib:
        constraint.set("then-action", "start")  # It would default to the first action, unlike that of a set.
    for resource_set in sets:
        constraint.remove(resource_set)


def rename(configuration: Element, old_id: str, new_id: str) -> list[str]:
    """Give an object a new id, update the references to it, and return notes.

    ACL permissions that refer to the object are not updated, and can block the change.
    """
    obj = require_object(configuration, old_id)
    if obj.keyword == "node":
        raise LanguageError(f"{old_id} is a node; nodes cannot be renamed here")
    if find_object(configuration, new_id) is not None or new_id in kinds.ids_in_use(configuration):
        raise LanguageError(f"the id {new_id} is in use already")
    check_id(obj.kind, new_id)
    obj.element.set("id", new_id)
    _rename_derived_ids(configuration, obj.element, old_id, new_id)
    notes = rename_references(constraints(configuration), old_id, new_id)
    _rename_move_constraints(configuration, old_id, new_id)
    if obj.element.tag in RESOURCE_TAGS and obj.element.getparent() is configuration.find("resources"):
        notes += keep_pattern_locations(configuration, old_id, new_id)
    for pair in configuration.iterfind("resources//primitive/instance_attributes/nvpair[@name='member']"):
        primitive = next(pair.iterancestors("primitive"))
        if pair.get("value") == old_id and _agent_of(primitive) == NOTIFIER_AGENT:
            pair.set("value", new_id)
            notes.append(f"modified primitive:{primitive.get('id')} from {old_id} to {new_id}")
    for reference in configuration.iterfind("tags/tag/obj_ref"):
        if reference.get("id") == old_id:
            reference.set("id", new_id)
    for element in configuration.iterfind("resources//primitive"):
        if obj.element.tag == "template" and element.get("template") == old_id:
            element.set("template", new_id)
    for level in configuration.iterfind("fencing-topology/fencing-level"):
        devices = (level.get("devices") or "").split(",")
        if old_id in devices:
            level.set("devices", ",".join(new_id if device == old_id else device for device in devices))
            notes.append(f"modified fencing_topology from {old_id} to {new_id}")
    return notes


def _agent_of(primitive: Element) -> str:
    return str(resolve_resource(primitive).agent)


def _rename_derived_ids(configuration: Element, element: Element, old_id: str, new_id: str) -> None:
    """Rename derived ids, such as `old-monitor-10s`, so that they are free if a new object gets the old name."""
    used_ids = kinds.ids_in_use(configuration)
    new_ids: dict[str, str] = {}
    for descendant in _own_descendants(element):
        descendant_id = descendant.get("id") or ""
        if descendant_id.startswith(f"{old_id}-"):
            new_ids[descendant_id] = kinds.unique_id(f"{new_id}{descendant_id[len(old_id) :]}", used_ids)
            descendant.set("id", new_ids[descendant_id])
            used_ids.add(new_ids[descendant_id])
    for reference in configuration.iter(etree.Element) if new_ids else ():
        for attribute in ("id-ref", "reference"):
            if (id := reference.get(attribute)) in new_ids:
                reference.set(attribute, new_ids[id])


def _own_descendants(element: Element) -> Iterator[Element]:
    """Yield the descendants of `element` that belong to it, leaving out member resources and references to other
    objects.
    """
    for child in element.iterchildren(etree.Element):
        if child.tag not in RESOURCE_TAGS and child.tag not in kinds.REFERENCE_TAGS:
            yield child
            yield from _own_descendants(child)


def _rename_move_constraints(configuration: Element, old_id: str, new_id: str) -> None:
    """Rename the `cli-prefer-` and `cli-ban-` constraints of a renamed resource.

    `crm resource move`, `ban` and `clear` find these constraints by ids that are derived from the resource's id.
    """
    used_ids = kinds.ids_in_use(configuration)
    for constraint in constraints(configuration):
        id = constraint.get("id") or ""
        ban_prefix, prefer_id = f"cli-ban-{old_id}-on-", f"cli-prefer-{old_id}"
        if constraint.get("rsc") != new_id or not (id == prefer_id or id.startswith(ban_prefix)):
            continue
        for element in constraint.iter(etree.Element):
            element_id = element.get("id") or ""
            if element_id.startswith(ban_prefix):
                element_id = f"cli-ban-{new_id}-on-{element_id[len(ban_prefix) :]}"
            elif element_id.startswith("cli-prefer-") and element_id.endswith(f"-{old_id}"):
                element_id = f"{element_id[: -len(old_id)]}{new_id}"
            if element_id and element_id not in used_ids:
                element.set("id", element_id)


def delete(configuration: Element, names: Iterable[str], *, restated_ids: Collection[str] = ()) -> list[str]:
    """Delete the named objects and everything that depends on them, and return notes.

    `restated_ids` are the constraints that the caller defines again, so that no member of a container needs a copy.
    Raises LanguageError for an unknown name, in which case nothing is changed.
    """
    selected_objects = [require_object(configuration, name) for name in dict.fromkeys(names)]
    selected_ids = {*(obj.id for obj in selected_objects), *restated_ids}
    notes: list[str] = []
    for obj in selected_objects:
        if obj.element.getparent() is not None and _is_in_configuration(configuration, obj.element):
            notes += _remove_object(configuration, obj, selected_ids)
    return notes


def _is_in_configuration(configuration: Element, element: Element) -> bool:
    return any(parent is configuration for parent in element.iterancestors())


def _remove_object(configuration: Element, obj: ConfigObject, selected_ids: set[str]) -> list[str]:
    """Remove one object and whatever cannot exist without it, and return notes."""
    element = obj.element
    notes: list[str] = []
    parent = element.getparent()
    if parent is not None and parent.tag in CLONE_TAGS:  # A clone cannot exist without its resource.
        notes += _dissolve_container(configuration, parent, selected_ids)
    if element.tag in CONTAINER_TAGS:
        notes += _dissolve_container(configuration, element, selected_ids, keep_container=True)
    parent = element.getparent()
    assert parent is not None
    parent.remove(element)
    if element.tag in RESOURCE_TAGS:
        notes += _remove_dangling_references(configuration, obj.id)
        if parent.tag in ("group", "bundle") and not members(parent):
            dependent = object_of(parent)
            if dependent is not None:
                notes += _remove_object(configuration, dependent, selected_ids)
    elif element.tag == "template":
        for primitive in list(configuration.iterfind("resources//primitive")):
            if primitive.get("template") == obj.id:
                dependent = object_of(primitive)
                if dependent is not None:
                    notes.append(f"hanging primitive:{dependent.id} deleted")
                    notes += _remove_object(configuration, dependent, selected_ids)
        notes += _remove_dangling_references(configuration, obj.id)
    elif obj.keyword != "node":
        notes += _remove_from_tags(configuration, obj.id)
    return notes


def _dissolve_container(
    configuration: Element, container: Element, selected_ids: set[str], *, keep_container: bool = False
) -> list[str]:
    """Turn the members of a container into top-level resources, remove the container, and return notes.

    With `keep_container`, the empty container is left for the caller to remove.
    """
    member_elements = members(container)
    name = container.get("id") or ""
    notes = pass_to_members(configuration, container, selected_ids)
    if member_elements:
        _rename_move_constraints(configuration, name, member_elements[0].get("id") or "")
    resources_section = ensure_section(configuration, "resources")
    for member in member_elements:
        resources_section.append(detach(member))
    if not keep_container:
        detach(container)
        notes += _remove_dangling_references(configuration, name)
    return notes


def _remove_dangling_references(configuration: Element, name: str) -> list[str]:
    """Remove the deleted resource `name` from tags and constraints, and return notes.

    A constraint is deleted if it names the resource directly or has too few resources left. Otherwise it is only
    updated.
    """
    notes = _remove_from_tags(configuration, name)
    for constraint in list(constraints(configuration)):
        if not refers_to(constraint, name):
            continue
        for reference in list(constraint.iter("resource_ref")):
            if reference.get("id") == name:
                _drop_reference(reference)
        if any(constraint.get(attribute) == name for attribute in REFERENCE_ATTRIBUTES) or _has_too_few_resources(
            constraint
        ):
            detach(constraint)
            notes.append(f"hanging {format_constraint(constraint)} deleted")
            notes += _remove_from_tags(configuration, constraint.get("id") or "")
        else:
            _simplify_set_constraint(constraint)
            notes.append(f"constraint {format_constraint(constraint)} updated")
    return notes


def _remove_from_tags(configuration: Element, name: str) -> list[str]:
    """Remove `name` from all tags, delete the tags that are then empty, and return notes."""
    notes = []
    for tag in list(configuration.iterfind("tags/tag")):
        for reference in tag.findall("obj_ref"):
            if reference.get("id") == name:
                tag.remove(reference)
        if tag.find("obj_ref") is None and tag.getparent() is not None:
            detach(tag)
            notes.append(f"hanging tag:{tag.get('id')} deleted")
            notes += _remove_dangling_references(configuration, tag.get("id") or "")
    return notes


def erase(configuration: Element) -> None:
    """Remove everything except the nodes. The empty sections stay, but the fencing topology is removed."""
    for section_element in list(configuration):
        if section_element.tag == "fencing-topology":
            configuration.remove(section_element)
        elif section_element.tag != "nodes":
            for child in list(section_element):
                section_element.remove(child)


def erase_nodes(configuration: Element) -> None:
    """Remove all nodes, and nothing else."""
    for child in list(ensure_section(configuration, "nodes")):
        ensure_section(configuration, "nodes").remove(child)


def require_group(configuration: Element, name: str) -> Element:
    obj = find_object(configuration, name)
    if obj is None:
        raise LanguageError(f"there is no group {name}{format_suggestion(configuration, name, ('group',))}")
    if obj.element.tag != "group":
        raise LanguageError(say("checks.no-group", name=name, kind=obj.keyword))
    return obj.element


def add_group_member(
    configuration: Element, group_id: str, member: str, *, before: str | None, after: str | None
) -> list[str]:
    """Add a primitive to a group, by default at its end, and return notes."""
    group = require_group(configuration, group_id)
    members_by_id = {member_element.get("id") or "": member_element for member_element in members(group)}
    if member in members_by_id:
        raise LanguageError(f"{member} is in {group_id} already")
    neighbor = before or after
    if neighbor is not None and neighbor not in members_by_id:
        members_text = ", ".join(members_by_id)
        raise LanguageError(
            f"{neighbor} is not in {group_id}, whose members are {members_text}{did_you_mean(neighbor, members_by_id)}"
        )
    resource = next(
        (
            candidate
            for candidate in objects(configuration)
            if candidate.id == member and candidate.element.tag in RESOURCE_TAGS
        ),
        None,
    )
    obj = require_valid_member(configuration, group, resource, member, group_id)
    top = [group, *group.iterancestors(*CLONE_TAGS)][-1]
    notes = drop_leaver_copies(configuration, member)
    notes += keep_pattern_locations(configuration, member, top.get("id") or "", heir=member)
    last_member = next(reversed(members_by_id.values()), None)
    if (
        neighbor is None
        and last_member is not None
        and _agent_of(last_member) == NOTIFY_AGENT
        and _agent_of(obj.element) in _ADDRESS_AGENTS
    ):
        before = last_member.get("id")
        notes.append(f"{member} goes before {before}, so that the notify scripts find all addresses")
    element = detach(obj.element)
    if before is not None:
        members_by_id[before].addprevious(element)
    elif after is not None:
        members_by_id[after].addnext(element)
    elif members_by_id:
        list(members_by_id.values())[-1].addnext(element)
    else:
        group.append(element)
    return notes


def remove_group_member(configuration: Element, group_id: str, member: str) -> list[str]:
    """Make a member of a group a top-level resource, and return notes."""
    group = require_group(configuration, group_id)
    member_elements = members(group)
    element = next((candidate for candidate in member_elements if candidate.get("id") == member), None)
    if element is None:
        names = [member_element.get("id") or "" for member_element in member_elements]
        raise LanguageError(
            f"{member} is not in {group_id}, whose members are {', '.join(names)}{did_you_mean(member, names)}"
        )
    if len(member_elements) == 1:
        raise LanguageError(
            f"{member} is the only member of {group_id}", remedy=f"delete the group: `delete {group_id}`"
        )
    ensure_section(configuration, "resources").append(detach(element))
    return pass_to_leaver(configuration, group, member)
