"""Sets and deletes the parameters, meta attributes and utilization of resources, with the semantics of crm_resource.

The members of a group, clone or bundle inherit its meta attributes unless they set their own value. Such values are
therefore changed too, so that the cluster does what the user asked for.

Source: crm_resource of Pacemaker 2.1.5 on CIB_file. Deviations: members of a cloned group are changed too; a value that
comes from a template or from a shared attribute set is overridden; a deletion deletes all values.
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
# The meta attributes for which `require_effective` checks every member.
FOR_ALL_INSIDE = ("target-role", "is-managed", "maintenance")


class ParameterChange(msgspec.Struct, frozen=True, kw_only=True):
    """One attribute (nvpair) that was set or deleted."""

    owner: str  # The id of the resource that was changed.
    id: str  # The id of the nvpair.
    set_id: str | None  # The id of the set, if the pair is new or the caller named a set.
    name: str
    value: str | None
    former: str | None = None  # The previous value.
    note: str = ""  # For the user: which other values exist, or why a different resource was changed.
    tag: str = ""  # The XML tag of the owner.
    kind: str = INSTANCE  # The XML tag of the attribute set that holds the value.
    holder: str = ""  # The id of that attribute set.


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
    """Set a parameter or a meta attribute of a resource, and return the changes.

    With `force`, `set_id` or `pair_id`, only this resource is changed, not its parent or members. With `recursive`, the
    resources that are colocated with it are changed too. Nothing is changed when CommandFailed is raised.
    """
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
    """Delete a parameter or a meta attribute of a resource, and return the changes (none if there was nothing to
    delete).

    With `force`, only this resource is changed, not its parent or members.
    """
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
    """Set a meta attribute wherever it has a different value, and return the changes for `revert_changes`.

    Nothing is changed, and the list is empty, if all of `resource` already has this value.
    """
    targets = _targets(element_of(backend, resource), name, META, "update")
    updates = [_update(target, name, value, META, None, None, note) for target, note in targets]
    if updates[-1][1].former == value:
        return []
    chosen = [(update, change) for update, change in updates if change.former != value]
    for update, _ in chosen:
        backend.change("modify", section="resources", xml=etree.tostring(update))
    return [change for _, change in chosen]


def put_back(backend: Backend, changes: list[ParameterChange], kind: str) -> None:
    """Restore the values that `changes` replaced, and delete the attributes that they added."""
    for change in changes:
        if change.former is None:
            delete_parameter(backend, change.owner, change.name, kind=kind, pair_id=change.id, force=True)
        else:
            set_parameter(backend, change.owner, change.name, change.former, kind=kind, pair_id=change.id, force=True)


def require_heeded(ws: WorkingSet, resource: str, name: str, value: str) -> None:
    """Raise CommandFailed if a primitive in `resource` still uses another value of a meta attribute that was just set."""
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
    """Explain why a target-role that was just set has no effect for now: primitives in `resource` are unmanaged or
    blocked.

    Return "" if it does take effect.
    """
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
    """Return the elements whose attribute must change so that the value applies to all of `element`.

    Inner elements come first. Each comes with a note for the user.
    """
    if kind != META:
        return [(element, "")]
    note = ""
    parent = element.getparent()
    if parent is not None and parent.tag in CLONES and not _has(element, name):
        note = f"Performing {verb} of '{name}' on '{parent.get('id')}', the parent of '{element.get('id')}'"
        element = parent
    inner = [each for each in _inside(element) if _has(each, name)]
    child = element.find("primitive") if element.tag in CLONES else None
    if child is not None and verb == "update" and inner:  # only the child's value has an effect
        told = f"A value for '{name}' already exists in child '{child.get('id')}', performing update on that instead of"
        return [(child, f"{told} '{element.get('id')}'")]
    return [*((each, "") for each in inner), (element, note)]


def _with_others(
    targets: list[tuple[etree._Element, str]], name: str, kind: str, is_alone: bool
) -> list[tuple[etree._Element, str]]:
    """Return `targets`, with a list of all values added to the first note if a clone and its members have several.

    Users easily mistake these values for a single one.
    """
    element, note = targets[0]
    whole = next((each for each in (element, *element.iterancestors(*CLONES)) if each.tag in CLONES), None)
    if kind != META or is_alone or whole is None:
        return targets
    found = [pair for each in (*_inside(whole), whole) for pair in pairs_in(each, name, kind, None, None)]
    if len(found) < 2:
        return targets
    return [(element, _listed(found, name) + (f"\n{note}" if note else "")), *targets[1:]]


def _inside(element: etree._Element) -> Iterator[etree._Element]:
    """Yield all resource elements nested in `element`, children before their parents."""
    for child in element.iterchildren(*RESOURCE_TAGS):
        yield from _inside(child)
        yield child


def _has(element: etree._Element, name: str) -> bool:
    """Return whether the element sets this meta attribute itself: directly, in a set that it refers to, or in its
    template.
    """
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
    """Return the resources that are colocated with `name`, directly or transitively, nearest first."""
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
    """Return the XML to merge into the configuration, and a description of the change for the user."""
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
