"""Parameters, meta attributes and utilization of resources in the configuration: set and delete (crm_resource's meaning).

A meta attribute of a group, clone or bundle counts for what is inside unless that has one of its own. So it is changed there, too:
what was asked for is what the cluster then does. Source: crm_resource of Pacemaker 2.1.5 on CIB_file. Deviations: members of a
cloned group are changed, too; a value that comes from a template or from a set used by several is overridden; deleting deletes all.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import WorkingSet
from quorate.core.scheduler.facts.activity import what_frees, who_left_with
from quorate.core.scheduler.working_set.parts import primitives_below
from quorate.model.cib import parse_fragment
from quorate.model.cib.nvpairs import pairs_in
from quorate.model.harmless import one_line

from ..backends import Backend
from ..failure import CommandFailed, Exit
from .resources import INSTANCE, META, RESOURCE_TAGS, element_of, find

CLONES = ("clone", "master")
FOR_ALL_INSIDE = ("target-role", "is-managed", "maintenance")


class ParameterChange(msgspec.Struct, frozen=True, kw_only=True):
    """What was done: the owner, ids (`set_id` of a new set, or of the one that was asked for), the value before. `note`: which
    other values there were, why another resource than the one asked for was changed. `tag`: of the owner; `kind`, `holder`: the set
    that the value is in."""

    owner: str
    id: str
    set_id: str | None
    name: str
    value: str | None
    former: str | None = None
    note: str = ""
    tag: str = ""
    kind: str = INSTANCE
    holder: str = ""


def set_parameter(
    backend: Backend,
    resource: str,
    name: str,
    value: str,
    *,
    kind: str = INSTANCE,
    set_id: str | None = None,
    pair_id: str | None = None,
    force: bool = False,
    recursive: bool = False,
) -> list[ParameterChange]:
    """Set a parameter or a meta attribute of a resource. `force`, or a certain set or pair: of this resource alone. Nothing is changed when
    CommandFailed is raised."""
    names = [resource, *(_colocated(backend, resource) if recursive else ())]
    is_alone = force or set_id is not None or pair_id is not None
    changes = []
    for number, each in enumerate(names):
        element = element_of(backend, each)
        targets = [(element, "")] if is_alone else _targets(element, name, kind, "update")
        ids = (None, None) if number else (set_id, pair_id)
        updates = [
            _update(target, name, value, kind, *ids, note)
            for target, note in _with_others(targets, name, kind, is_alone)
        ]
        for update, _ in updates:
            backend.change("modify", section="resources", xml=etree.tostring(update))
        changes += [change for _, change in updates]
    return changes


def delete_parameter(
    backend: Backend,
    resource: str,
    name: str,
    *,
    kind: str = INSTANCE,
    set_id: str | None = None,
    pair_id: str | None = None,
    force: bool = False,
) -> list[ParameterChange]:
    """Delete a parameter or a meta attribute of a resource, and return the changes. Empty when there was nothing to delete. `force`: of
    this resource alone."""
    element = element_of(backend, resource)
    targets = [(element, "")] if force else _targets(element, name, kind, "delete")
    changes = []
    for target, note in _with_others(targets, name, kind, force or set_id is not None or pair_id is not None):
        found = pairs_in(target, name, kind, set_id, pair_id)
        _refuse_several(found, name)
        changes += [
            ParameterChange(
                owner=str(target.get("id")),
                id=str(pair.get("id")),
                set_id=set_id,
                name=name,
                value=None,
                former=pair.get("value"),
                note=note,
            )
            for pair in found
        ]
    for change in changes:
        backend.change("delete", section="resources", xml=etree.tostring(etree.Element("nvpair", id=change.id)))
    return changes


def set_for_a_while(backend: Backend, resource: str, name: str, value: str) -> list[ParameterChange]:
    """Set a meta attribute where it has another value; `put_back` undoes it. Empty, and nothing changed, when all of `resource` has
    this value already."""
    targets = _targets(element_of(backend, resource), name, META, "update")
    updates = [_update(target, name, value, META, None, None, note) for target, note in targets]
    if updates[-1][1].former == value:
        return []
    chosen = [(update, change) for update, change in updates if change.former != value]
    for update, _ in chosen:
        backend.change("modify", section="resources", xml=etree.tostring(update))
    return [change for _, change in chosen]


def put_back(backend: Backend, changes: list[ParameterChange], kind: str) -> None:
    """Undo what was set."""
    for change in changes:
        if change.former is None:
            delete_parameter(backend, change.owner, change.name, kind=kind, pair_id=change.id, force=True)
        else:
            set_parameter(backend, change.owner, change.name, change.former, kind=kind, pair_id=change.id, force=True)


def require_heeded(ws: WorkingSet, resource: str, name: str, value: str) -> None:
    """CommandFailed when something inside `resource` still goes by another value of a meta attribute that was just set."""
    rsc = find(ws, resource)
    if name not in FOR_ALL_INSIDE or rsc is None:  # a template runs nowhere
        return
    others = sorted(
        {
            each.id.partition(":")[0]
            for each in primitives_below(rsc)
            if each.meta.get(name, "").lower() != value.lower()
        }
    )
    if others:
        raise CommandFailed(
            Exit.ERROR,
            f"{name}={value} is set, but {', '.join(others)} still goes by another value: one in a set with a rule or with a higher "
            f"score. `crm configure show {others[0]}` shows it",
        )


def left_alone(ws: WorkingSet, resource: str, role: str) -> str:
    """Why a target-role that was just set changes nothing for the present, "" if it does: what is inside is not managed, or blocked."""
    rsc = find(ws, resource)
    idle = (
        [each for each in primitives_below(rsc) if not each.managed and bool(each.running_on) == (role == "Stopped")]
        if rsc
        else []
    )
    names = ", ".join(sorted({each.id for each in idle}))
    if not names:
        return ""
    if holder := next((node for each in idle if each.blocked and (node := who_left_with(ws, each))), None):
        return f"nothing changes for {names}: {what_frees(holder)}"
    if any(each.blocked for each in idle):
        return f"nothing changes for {names}: blocked by a failure until `crm resource cleanup {resource}`"
    return f"nothing changes for {names} before it is managed again (maintenance, is-managed)"


def _targets(element: etree._Element, name: str, kind: str, verb: str) -> list[tuple[etree._Element, str]]:
    """Whose attribute is to be changed so that it counts for the whole of `element`, inner ones first, each with a note."""
    if kind != META:
        return [(element, "")]
    note = ""
    parent = element.getparent()
    if parent is not None and parent.tag in CLONES and not _has(element, name):
        note = f"Performing {verb} of '{name}' on '{parent.get('id')}', the parent of '{element.get('id')}'"
        element = parent
    inner = [each for each in _inside(element) if _has(each, name)]
    child = element.find("primitive") if element.tag in CLONES else None
    if child is not None and verb == "update" and inner:  # it alone counts
        told = f"A value for '{name}' already exists in child '{child.get('id')}', performing update on that instead of"
        return [(child, f"{told} '{element.get('id')}'")]
    return [*((each, "") for each in inner), (element, note)]


def _with_others(
    targets: list[tuple[etree._Element, str]], name: str, kind: str, is_alone: bool
) -> list[tuple[etree._Element, str]]:
    """The first note also lists the values, where a clone and what is inside both have one: they were easily taken for one."""
    element, note = targets[0]
    whole = next((each for each in (element, *element.iterancestors(*CLONES)) if each.tag in CLONES), None)
    if kind != META or is_alone or whole is None:
        return targets
    found = [pair for each in (*_inside(whole), whole) for pair in pairs_in(each, name, kind, None, None)]
    if len(found) < 2:
        return targets
    return [(element, _listed(found, name) + (f"\n{note}" if note else "")), *targets[1:]]


def _inside(element: etree._Element) -> Iterator[etree._Element]:
    for child in element.iterchildren(*RESOURCE_TAGS):
        yield from _inside(child)
        yield child


def _has(element: etree._Element, name: str) -> bool:
    """Whether it has a meta attribute of its own: written there, in a set that it refers to, or in its template."""
    root = element.getroottree().getroot()
    for holder in element.iterchildren(META):
        reference = holder.get("id-ref")
        found = (
            holder
            if reference is None
            else next((each for each in root.iter(META) if each.get("id") == reference), holder)
        )
        if any(pair.get("name") == name for pair in found.iterchildren("nvpair")):
            return True
    template = element.get("template")
    return template is not None and any(
        _has(each, name) for each in root.iter("template") if each.get("id") == template
    )


def _colocated(backend: Backend, name: str) -> list[str]:
    """Resources that go with `name`, directly or through others, nearest first."""
    data = backend.query(section="constraints", pretty=False)
    root = parse_fragment(data or b"<constraints/>")
    found: list[str] = []
    waiting = [name]
    while waiting:
        current = waiting.pop(0)
        for constraint in root.iterfind("rsc_colocation"):
            dependent = constraint.get("rsc")
            score = constraint.get("score", "INFINITY")
            if (
                constraint.get("with-rsc") == current
                and dependent
                and dependent not in (name, *found)
                and (not score.startswith("-"))
            ):
                found.append(dependent)
                waiting.append(dependent)
    return found


def _update(
    element: etree._Element, name: str, value: str, kind: str, set_id: str | None, pair_id: str | None, note: str
) -> tuple[etree._Element, ParameterChange]:
    """The change as an element to merge into the configuration, and for people."""
    found = pairs_in(element, name, kind, set_id, pair_id)
    _refuse_several(found, name)
    owner = str(element.get("id"))
    update = etree.Element(element.tag, id=owner)
    if found:
        holder_id, id = _set_of(found[0]), str(found[0].get("id"))
    else:
        holder_id = set_id or f"{owner}-{kind}"
        id = pair_id or f"{holder_id}-{name}"
    pair = etree.SubElement(etree.SubElement(update, kind, id=holder_id), "nvpair", id=id)
    pair.set("name", name)
    pair.set("value", value)
    former = found[0].get("value") if found else None
    return update, ParameterChange(
        owner=owner,
        id=id,
        set_id=None if found else holder_id,
        name=name,
        value=value,
        former=former,
        note=note,
        tag=str(element.tag),
        kind=kind,
        holder=holder_id,
    )


def _set_of(pair: etree._Element) -> str:
    holder = pair.getparent()
    return "" if holder is None else str(holder.get("id"))


def _refuse_several(found: list[etree._Element], name: str) -> None:
    if len(found) < 2:
        return
    raise CommandFailed(
        Exit.MULTIPLE, "Several attributes match; choose one with --nvpair or --set-name", output=_listed(found, name)
    )


def _listed(pairs: list[etree._Element], name: str) -> str:
    lines = [f"Multiple attributes match name={name}"]
    lines += [f"  Value: {pair.get('value')} \t(id={pair.get('id')})" for pair in pairs]
    return "\n".join(map(one_line, lines)) + "\n"
