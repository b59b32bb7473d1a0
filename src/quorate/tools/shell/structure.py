"""Find, delete, rename and regroup configuration objects, and keep containers, constraints and tags consistent.

The functions change a `<configuration>` element in place. They return notes for the user about anything else that they
changed ("modified location:l from a to g", "hanging order:o deleted").

As in crmsh, the constraints of a dissolved container pass to its first member, and constraints and the users of a
template are deleted with the object that they refer to. Adding objects is done in `putting`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from lxml import etree

from .language import kinds
from .language.kinds import (
    CLONES,
    CONSTRAINT_TAGS,
    CONTAINERS,
    RESOURCE_TAGS,
    Element,
    Object,
    ObjectKind,
    kind_of,
    members,
    object_of,
    objects,
)
from .language.lexer import LanguageError
from .language.lexer import did_you_mean as did_you_mean

_REFERENCES = ("rsc", "with-rsc", "first", "then")
# For these kinds of object, a further line is merged into the existing object.
MERGED = ("node", "property", "rsc_defaults", "op_defaults")


def find(configuration: Element, name: str) -> Object | None:
    """Return the object with the id `name`, or None.

    A node matches by its name or its id. A resource takes precedence over a node of the same name.
    """
    node = None
    for found in objects(configuration):
        if found.keyword == "node":
            if name in (found.id, found.element.get("id")):
                node = node or found
        elif found.id == name:
            return found
    return node


def suggestion(configuration: Element, name: str, tags: Iterable[str] = ()) -> str:
    """Return `; did you mean x?` for a misspelled id, or "". `tags` limits the candidates to those element types."""
    wanted = tuple(tags)
    known = [each.id for each in objects(configuration) if not wanted or each.element.tag in wanted]
    return did_you_mean(name, known)


def require(configuration: Element, name: str, tags: Iterable[str] = ()) -> Object:
    found = find(configuration, name)
    if found is None:
        raise LanguageError(f"there is no object {name}{suggestion(configuration, name, tags)}")
    return found


def section(configuration: Element, name: str) -> Element:
    """Return the named section of the configuration, creating it if it is missing."""
    found = configuration.find(name)
    return found if found is not None else etree.SubElement(configuration, name)


def check_id(kind: ObjectKind, name: str) -> None:
    if kind.keyword in ("node", "acl_target", "fencing_topology"):
        return
    first = name[:1]
    if not (first.isalpha() or first == "_") or not all(c.isalnum() or c in "_.-" for c in name):
        raise LanguageError(
            f"{name!r} cannot be an id", remedy="begin with a letter or _, go on with letters, digits, . _ -"
        )


def detached(element: Element) -> Element:
    """Remove `element` from its parent, if it has one, and return it."""
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)
    return element


def member_for(configuration: Element, container: Element, member: Object | None, name: str, into: str) -> Object:
    """Return `member`, the result of looking up `name`, if it can join the container. Raises LanguageError otherwise."""
    allowed = ("primitive",) if container.tag in ("group", "bundle") else ("primitive", "group")
    if member is None:
        raise LanguageError(f"{into}: there is no resource {name}{suggestion(configuration, name, RESOURCE_TAGS)}")
    if member.element.tag not in allowed:
        raise LanguageError(f"{into}: {name} is a {member.keyword}; a {container.tag} takes {' or '.join(allowed)}")
    parent = member.element.getparent()
    holder = object_of(parent) if parent is not None and parent.tag in CONTAINERS else None
    if holder is not None and holder.id != into:
        raise LanguageError(
            f"{into}: {name} is in the {holder.keyword} {holder.id} already",
            remedy=f"take it out there first, or name {holder.id} here",
        )
    return member


def constraints(configuration: Element) -> Iterator[Element]:
    found = configuration.find("constraints")
    if found is not None:
        yield from found.iterchildren(*CONSTRAINT_TAGS)


def refers_to(constraint: Element, name: str) -> bool:
    return any(constraint.get(a) == name for a in _REFERENCES) or any(
        ref.get("id") == name for ref in constraint.iter("resource_ref")
    )


def rename_references(named: Iterable[Element], old: str, new: str, *, sets: bool = True) -> list[str]:
    """Rename a resource in the given constraints, and return notes. With `sets`, also rename it in resource sets."""
    notes = []
    for constraint in named:
        found = False
        for attribute in _REFERENCES:
            if constraint.get(attribute) == old:
                constraint.set(attribute, new)
                found = True
        for reference in constraint.iter("resource_ref") if sets else ():
            if reference.get("id") == old:
                reference.set("id", new)
                found = True
        if found:
            notes.append(f"modified {_label(constraint)} from {old} to {new}")
    return notes


def _label(constraint: Element) -> str:
    kind = kind_of(constraint)
    return f"{kind.keyword if kind else constraint.tag}:{constraint.get('id')}"


def name_once(constraint: Element, name: str) -> None:
    """Keep only the last reference to `name` in a constraint, after a container has replaced several of its members.

    A constraint that now relates the resource only to itself is removed.
    """
    references = [each for each in constraint.iter("resource_ref") if each.get("id") == name]
    for reference in references[:-1]:
        _drop_reference(reference)
    simple = [constraint.get(attribute) for attribute in _REFERENCES if constraint.get(attribute) is not None]
    home = constraint.getparent()
    if home is not None and ((len(simple) == 2 and simple[0] == simple[1]) or _is_pointless(constraint)):
        home.remove(constraint)
    elif references[1:]:
        _simplify(constraint)


def _drop_reference(reference: Element) -> None:
    """Remove a reference from its resource set. A set with one resource left loses `sequential`, and an empty set is
    removed.
    """
    holder = reference.getparent()
    assert holder is not None
    holder.remove(reference)
    if len(holder) == 1 and "sequential" in holder.attrib:
        del holder.attrib["sequential"]
    if not len(holder):
        home = holder.getparent()
        if home is not None:
            home.remove(holder)


def _is_pointless(constraint: Element) -> bool:
    """Return True if a set constraint has no resource left, or is a colocation or order with only one."""
    if any(constraint.get(a) is not None for a in (*_REFERENCES, "rsc-pattern")):
        return False
    left = len(list(constraint.iter("resource_ref")))
    return left == 0 or (left == 1 and constraint.tag in ("rsc_colocation", "rsc_order"))


def _simplify(constraint: Element) -> None:
    """Rewrite a colocation or order whose sets hold only two resources as a constraint without sets.

    In a colocation set the later resource follows the earlier one, so the two are swapped.
    """
    names = {"rsc_colocation": ("rsc", "with-rsc", "role"), "rsc_order": ("first", "then", "action")}.get(
        str(constraint.tag)
    )
    sets = constraint.findall("resource_set")
    references = list(constraint.iter("resource_ref"))
    if (
        names is None
        or len(references) != 2
        or any(each.get(a) for each in sets for a in ("sequential", "require-all"))
    ):
        return
    if len(sets) == 1 and constraint.tag == "rsc_colocation":
        references.reverse()
    for attribute, reference in zip(names[:2], references, strict=True):
        holder = reference.getparent()
        constraint.set(attribute, reference.get("id") or "")
        role = holder.get(names[2]) if holder is not None else None
        if role is not None:
            constraint.set(f"{attribute}-{names[2]}", role)
    for each in sets:
        constraint.remove(each)


def rename(configuration: Element, old: str, new: str) -> list[str]:
    """Give an object a new id, update the references to it, and return notes.

    ACL permissions that refer to the object are not updated, and can block the change.
    """
    found = require(configuration, old)
    if found.keyword == "node":
        raise LanguageError(f"{old} is a node; nodes cannot be renamed here")
    if find(configuration, new) is not None or new in kinds.taken_ids(configuration):
        raise LanguageError(f"the id {new} is in use already")
    check_id(found.kind, new)
    found.element.set("id", new)
    _rename_parts(configuration, found.element, old, new)
    notes = rename_references(constraints(configuration), old, new)
    _rename_moves(configuration, old, new)
    for reference in configuration.iterfind("tags/tag/obj_ref"):
        if reference.get("id") == old:
            reference.set("id", new)
    for element in configuration.iterfind("resources//primitive"):
        if found.element.tag == "template" and element.get("template") == old:
            element.set("template", new)
    for level in configuration.iterfind("fencing-topology/fencing-level"):
        devices = (level.get("devices") or "").split(",")
        if old in devices:
            level.set("devices", ",".join(new if each == old else each for each in devices))
            notes.append(f"modified fencing_topology from {old} to {new}")
    return notes


def _rename_parts(configuration: Element, element: Element, old: str, new: str) -> None:
    """Rename the child ids that were derived from the old id, so that a later object with that name can use them."""
    taken = kinds.taken_ids(configuration)
    changed: dict[str, str] = {}
    for part in _parts(element):
        own = part.get("id") or ""
        if own.startswith(f"{old}-"):
            changed[own] = kinds.unique(f"{new}{own[len(old) :]}", taken)
            part.set("id", changed[own])
            taken.add(changed[own])
    for reference in configuration.iter(etree.Element) if changed else ():
        for attribute in ("id-ref", "reference"):
            if (id := reference.get(attribute)) in changed:
                reference.set(attribute, changed[id])


def _parts(element: Element) -> Iterator[Element]:
    """Yield the descendants of `element` that belong to it, leaving out member resources and references to other
    objects.
    """
    for child in element.iterchildren(etree.Element):
        if child.tag not in RESOURCE_TAGS and child.tag not in kinds.REFERENCES:
            yield child
            yield from _parts(child)


def _rename_moves(configuration: Element, old: str, new: str) -> None:
    """Rename the `cli-prefer-` and `cli-ban-` constraints of a renamed resource.

    `crm resource move`, `ban` and `clear` find these constraints by ids that are derived from the resource's id.
    """
    taken = kinds.taken_ids(configuration)
    for constraint in constraints(configuration):
        id = constraint.get("id") or ""
        ban, prefer = f"cli-ban-{old}-on-", f"cli-prefer-{old}"
        if constraint.get("rsc") != new or not (id == prefer or id.startswith(ban)):
            continue
        for each in constraint.iter(etree.Element):
            own = each.get("id") or ""
            if own.startswith(ban):
                own = f"cli-ban-{new}-on-{own[len(ban) :]}"
            elif own.startswith("cli-prefer-") and own.endswith(f"-{old}"):
                own = f"{own[: -len(old)]}{new}"
            if own and own not in taken:
                each.set("id", own)


def delete(configuration: Element, names: Iterable[str]) -> list[str]:
    """Delete the named objects and everything that depends on them, and return notes.

    Raises LanguageError for an unknown name, in which case nothing is changed.
    """
    chosen = [require(configuration, name) for name in dict.fromkeys(names)]
    notes: list[str] = []
    for found in chosen:
        if found.element.getparent() is not None and _is_below(configuration, found.element):
            notes += _remove(configuration, found, {each.id for each in chosen})
    return notes


def _is_below(configuration: Element, element: Element) -> bool:
    return any(parent is configuration for parent in element.iterancestors())


def _remove(configuration: Element, found: Object, chosen: set[str]) -> list[str]:
    """Remove one object and whatever cannot exist without it, and return notes."""
    element = found.element
    notes: list[str] = []
    parent = element.getparent()
    if parent is not None and parent.tag in CLONES:  # A clone cannot exist without its resource.
        notes += _dissolve(configuration, parent)
    if element.tag in CONTAINERS:
        notes += _dissolve(configuration, element, keep=True)
    parent = element.getparent()
    assert parent is not None
    parent.remove(element)
    if element.tag in RESOURCE_TAGS:
        notes += _hanging(configuration, found.id)
        if parent.tag in ("group", "bundle") and not members(parent):
            holder = object_of(parent)
            if holder is not None:
                notes += _remove(configuration, holder, chosen)
    elif element.tag == "template":
        for user in list(configuration.iterfind("resources//primitive")):
            if user.get("template") == found.id:
                holder = object_of(user)
                if holder is not None:
                    notes.append(f"hanging primitive:{holder.id} deleted")
                    notes += _remove(configuration, holder, chosen)
        notes += _hanging(configuration, found.id)
    elif found.keyword != "node":
        notes += _untag(configuration, found.id)
    return notes


def _dissolve(configuration: Element, container: Element, *, keep: bool = False) -> list[str]:
    """Turn the members of a container into top-level resources, remove the container, and return notes.

    The first member inherits the container's constraints, while resource sets just lose the container. With `keep`, the
    empty container is left for the caller to remove.
    """
    inside = members(container)
    name = container.get("id") or ""
    notes: list[str] = []
    if inside:
        notes += rename_references(constraints(configuration), name, inside[0].get("id") or "", sets=False)
    home = section(configuration, "resources")
    for member in inside:
        home.append(detached(member))
    if not keep:
        detached(container)
        notes += _hanging(configuration, name)
    return notes


def _hanging(configuration: Element, name: str) -> list[str]:
    """Remove the deleted resource `name` from tags and constraints, and return notes.

    A constraint is deleted if it names the resource directly or has too few resources left. Otherwise it is only
    updated.
    """
    notes = _untag(configuration, name)
    for constraint in list(constraints(configuration)):
        if not refers_to(constraint, name):
            continue
        for reference in list(constraint.iter("resource_ref")):
            if reference.get("id") == name:
                _drop_reference(reference)
        if any(constraint.get(attribute) == name for attribute in _REFERENCES) or _is_pointless(constraint):
            detached(constraint)
            notes.append(f"hanging {_label(constraint)} deleted")
            notes += _untag(configuration, constraint.get("id") or "")
        else:
            _simplify(constraint)
            notes.append(f"constraint {_label(constraint)} updated")
    return notes


def _untag(configuration: Element, name: str) -> list[str]:
    """Remove `name` from all tags, delete the tags that are then empty, and return notes."""
    notes = []
    for tag in list(configuration.iterfind("tags/tag")):
        for reference in tag.findall("obj_ref"):
            if reference.get("id") == name:
                tag.remove(reference)
        if not len(tag):
            home = tag.getparent()
            if home is not None:
                home.remove(tag)
            notes.append(f"hanging tag:{tag.get('id')} deleted")
    return notes


def erase(configuration: Element) -> None:
    """Remove everything except the nodes. The empty sections stay, but the fencing topology is removed."""
    for part in list(configuration):
        if part.tag == "fencing-topology":
            configuration.remove(part)
        elif part.tag != "nodes":
            for child in list(part):
                part.remove(child)


def erase_nodes(configuration: Element) -> None:
    """Remove all nodes, and nothing else."""
    for child in list(section(configuration, "nodes")):
        section(configuration, "nodes").remove(child)


def group_of(configuration: Element, name: str) -> Element:
    found = find(configuration, name)
    if found is None:
        raise LanguageError(f"there is no group {name}{suggestion(configuration, name, ('group',))}")
    if found.element.tag != "group":
        raise LanguageError(f"{name} is a {found.keyword}, not a group")
    return found.element


def group_add(configuration: Element, name: str, member: str, *, before: str | None, after: str | None) -> None:
    group = group_of(configuration, name)
    present = {each.get("id") or "": each for each in members(group)}
    if member in present:
        raise LanguageError(f"{member} is in {name} already")
    beside = before or after
    if beside is not None and beside not in present:
        members_text = ", ".join(present)
        raise LanguageError(
            f"{beside} is not in {name}, whose members are {members_text}{did_you_mean(beside, present)}"
        )
    resource = next(
        (each for each in objects(configuration) if each.id == member and each.element.tag in RESOURCE_TAGS), None
    )
    found = member_for(configuration, group, resource, member, name)
    element = detached(found.element)
    if before is not None:
        present[before].addprevious(element)
    elif after is not None:
        present[after].addnext(element)
    elif present:
        list(present.values())[-1].addnext(element)
    else:
        group.append(element)


def group_remove(configuration: Element, name: str, member: str) -> None:
    group = group_of(configuration, name)
    inside = members(group)
    found = next((each for each in inside if each.get("id") == member), None)
    if found is None:
        names = [each.get("id") or "" for each in inside]
        raise LanguageError(
            f"{member} is not in {name}, whose members are {', '.join(names)}{did_you_mean(member, names)}"
        )
    if len(inside) == 1:
        raise LanguageError(f"{member} is the only member of {name}", remedy=f"delete the group: `delete {name}`")
    section(configuration, "resources").append(detached(found))
