"""Taking objects out of a configuration, renaming and regrouping them: what happens to containers, constraints, tags.

Works on a `<configuration>` element in place. Every function gives the notes of what else it changed ("modified
location:l from a to g", "hanging order:o deleted"), for people to read. Decided here as crmsh does it: the constraints of
a container that is dissolved pass to its first member; constraints and templates' users go with what they refer to.
How objects are put in is decided in `putting`.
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
MERGED = ("node", "property", "rsc_defaults", "op_defaults")  # a further line adds to what is there


def find(configuration: Element, name: str) -> Object | None:
    """The object of that id (a node by its name or id). A resource goes before a node of the same name."""
    node = None
    for found in objects(configuration):
        if found.keyword == "node":
            if name in (found.id, found.element.get("id")):
                node = node or found
        elif found.id == name:
            return found
    return node


def suggestion(configuration: Element, name: str, tags: Iterable[str] = ()) -> str:
    """`; did you mean x?`, or nothing."""
    wanted = tuple(tags)
    known = [each.id for each in objects(configuration) if not wanted or each.element.tag in wanted]
    return did_you_mean(name, known)


def require(configuration: Element, name: str, tags: Iterable[str] = ()) -> Object:
    found = find(configuration, name)
    if found is None:
        raise LanguageError(f"there is no object {name}{suggestion(configuration, name, tags)}")
    return found


def section(configuration: Element, name: str) -> Element:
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
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)
    return element


def member_for(configuration: Element, container: Element, member: Object | None, name: str, into: str) -> Object:
    """The resource that was found under a name, if it can join the container. LanguageError."""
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
    """Rename a resource in these constraints; with `sets` also in resource sets."""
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
    """A resource that stands for several members is named once, in the last of its places; a constraint of it with
    itself says nothing and goes."""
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
    """Out of its set; a set of one needs no order, an empty one goes."""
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
    """A colocation or order of one resource, any constraint of none."""
    if any(constraint.get(a) is not None for a in (*_REFERENCES, "rsc-pattern")):
        return False
    left = len(list(constraint.iter("resource_ref")))
    return left == 0 or (left == 1 and constraint.tag in ("rsc_colocation", "rsc_order"))


def _simplify(constraint: Element) -> None:
    """Sets of which two resources are left are written without sets. In a colocation set the later one follows the
    earlier one, so that they change places."""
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
    """A new id for an object, in everything that names it. Access rights that name it stand in the way."""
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
    """The ids that were made of the old one: whoever gets that name next needs them for itself."""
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
    """What is below an element and has no name of its own."""
    for child in element.iterchildren(etree.Element):
        if child.tag not in RESOURCE_TAGS and child.tag not in kinds.REFERENCES:
            yield child
            yield from _parts(child)


def _rename_moves(configuration: Element, old: str, new: str) -> None:
    """`crm resource move`, `ban` and `clear` find their constraints by ids made of the resource's."""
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
    """All of them, with what cannot be without them. LanguageError for an unknown one; nothing is changed then."""
    chosen = [require(configuration, name) for name in dict.fromkeys(names)]
    notes: list[str] = []
    for found in chosen:
        if found.element.getparent() is not None and _is_below(configuration, found.element):
            notes += _remove(configuration, found, {each.id for each in chosen})
    return notes


def _is_below(configuration: Element, element: Element) -> bool:
    return any(parent is configuration for parent in element.iterancestors())


def _remove(configuration: Element, found: Object, chosen: set[str]) -> list[str]:
    element = found.element
    notes: list[str] = []
    parent = element.getparent()
    if parent is not None and parent.tag in CLONES:  # a clone is nothing without what it clones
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
    """Members stand alone; the first one gets the container's constraints, resource sets lose it. `keep`: the empty
    container stays for the caller to remove."""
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
    """Constraints without the resource that is gone, or without anything left: deleted, else only mended."""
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
    """Everything but the nodes; sections stay, the topology goes."""
    for part in list(configuration):
        if part.tag == "fencing-topology":
            configuration.remove(part)
        elif part.tag != "nodes":
            for child in list(part):
                part.remove(child)


def erase_nodes(configuration: Element) -> None:
    """The nodes, and nothing else."""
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
