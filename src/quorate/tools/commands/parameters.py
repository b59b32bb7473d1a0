# Derived from Pacemaker (crm_resource_runtime.c): _elements_to_change.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Sets and deletes the parameters, meta attributes and utilization of resources, with the semantics of crm_resource.

The members of a group, clone or bundle inherit its meta attributes unless they set their own value. When such an
attribute is changed, the members' own values are changed too, so that the cluster does what the user asked for.

The behaviour matches crm_resource of Pacemaker 2.1.5 on a CIB file, with three differences:

- The members of a cloned group are changed too.
- A value that comes from a template or from a shared attribute set is overridden.
- A deletion also deletes the members' own values.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster.queries import primitives_below
from quorate.core.scheduler.outcome import departed_node_running, format_departed_node_advice
from quorate.model.cib import Operation, parse_fragment
from quorate.model.cib.nvpairs import pairs_in
from quorate.model.cib.resolved import resolve_resource
from quorate.model.text.escaping import escape_one_line

from ..backends import Backend
from ..failure import CommandFailed, Exit
from .resources import INSTANCE, META, RESOURCE_TAGS, lookup_resource, resource_element

CLONE_TAGS = ("clone", "master")
# The meta attributes for which `require_meta_in_effect` checks every member.
CHECKED_META_ATTRIBUTES = ("target-role", "is-managed", "maintenance")
ChangeCheck = Callable[[list[Operation]], None]  # It is called before a change, and refuses it with CommandFailed.


class ParameterChange(msgspec.Struct, frozen=True, kw_only=True):
    """One attribute (nvpair) that was set or deleted."""

    resource_id: str  # The resource that was changed.
    pair_id: str
    set_id: str | None  # The id of the set, if the pair is new or the caller named a set.
    name: str
    value: str | None
    old_value: str | None = None
    note: str = ""  # For the user: which other values exist, or why a different resource was changed.
    resource_tag: str = ""  # The XML tag of that resource.
    set_tag: str = INSTANCE  # The XML tag of the attribute set that holds the value.
    containing_set_id: str = ""  # The id of that attribute set.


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
    check: ChangeCheck | None = None,
) -> list[ParameterChange]:
    """Set a parameter or a meta attribute of a resource, and return the changes.

    With `force`, `set_id` or `pair_id`, only this resource is changed, not its parent or members. With `recursive`, the
    resources that are colocated with it are changed too. Nothing is changed when CommandFailed is raised.
    """
    names = [resource, *(_colocated_resources(backend, resource) if recursive else ())]
    only_this_resource = force or set_id is not None or pair_id is not None
    changes = []
    for index, resource_name in enumerate(names):
        element = resource_element(backend, resource_name)
        targets = [(element, "")] if only_this_resource else _elements_to_change(element, name, kind, "update")
        ids = (None, None) if index else (set_id, pair_id)
        updates = [
            _build_update(target, name, value, kind, *ids, note)
            for target, note in _add_duplicates_note(targets, name, kind, only_this_resource)
        ]
        if check is not None:
            check([Operation(kind="modify", section="resources", xml=etree.tostring(update)) for update, _ in updates])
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
    check: ChangeCheck | None = None,
) -> list[ParameterChange]:
    """Delete a parameter or a meta attribute of a resource, and return the changes (none if there was nothing to
    delete).

    With `force`, only this resource is changed, not its parent or members.
    """
    element = resource_element(backend, resource)
    targets = [(element, "")] if force else _elements_to_change(element, name, kind, "delete")
    changes = []
    for target, note in _add_duplicates_note(targets, name, kind, force or set_id is not None or pair_id is not None):
        pairs = pairs_in(target, name, kind, set_id, pair_id)
        _refuse_multiple_matches(pairs, name)
        changes += [
            ParameterChange(
                resource_id=str(target.get("id")),
                pair_id=str(pair.get("id")),
                set_id=set_id,
                name=name,
                value=None,
                old_value=pair.get("value"),
                note=note,
            )
            for pair in pairs
        ]
    deletions = [etree.tostring(etree.Element("nvpair", id=change.pair_id)) for change in changes]
    if check is not None and deletions:
        check([Operation(kind="delete", section="resources", xml=xml) for xml in deletions])
    for xml in deletions:
        backend.change("delete", section="resources", xml=xml)
    return changes


def set_meta_temporarily(backend: Backend, resource: str, name: str, value: str) -> list[ParameterChange]:
    """Set a meta attribute wherever it has a different value, and return the changes for `revert_changes`.

    Nothing is changed, and the list is empty, if all of `resource` already has this value.
    """
    targets = _elements_to_change(resource_element(backend, resource), name, META, "update")
    updates = [_build_update(target, name, value, META, None, None, note) for target, note in targets]
    if updates[-1][1].old_value == value:
        return []
    needed_updates = [(update, change) for update, change in updates if change.old_value != value]
    for update, _ in needed_updates:
        backend.change("modify", section="resources", xml=etree.tostring(update))
    return [change for _, change in needed_updates]


def revert_changes(backend: Backend, changes: list[ParameterChange], kind: str) -> None:
    """Restore the values that `changes` replaced, and delete the attributes that they added."""
    for change in changes:
        if change.old_value is None:
            delete_parameter(backend, change.resource_id, change.name, kind=kind, pair_id=change.pair_id, force=True)
        else:
            set_parameter(
                backend,
                change.resource_id,
                change.name,
                change.old_value,
                kind=kind,
                pair_id=change.pair_id,
                force=True,
            )


def require_meta_in_effect(cluster: Cluster, resource: str, name: str, value: str) -> None:
    """Raise CommandFailed if a primitive in `resource` still uses another value of a meta attribute that was just set."""
    rsc = lookup_resource(cluster, resource)
    if name not in CHECKED_META_ATTRIBUTES or rsc is None:  # a template runs nowhere
        return
    overriding_ids = sorted(
        {
            primitive.id.partition(":")[0]
            for primitive in primitives_below(rsc)
            if primitive.meta.get(name, "").lower() != value.lower()
        }
    )
    if overriding_ids:
        raise CommandFailed(
            Exit.ERROR,
            f"{name}={value} is set, but {', '.join(overriding_ids)} still uses another value: one in a set with a rule or with a higher "
            f"score. `crm configure show {overriding_ids[0]}` shows it",
        )


def format_no_effect_reason(cluster: Cluster, resource: str, role: str) -> str:
    """Explain why a target-role that was just set has no effect yet, or return "" if it has one.

    It has no effect on primitives that are unmanaged or blocked.
    """
    rsc = lookup_resource(cluster, resource)
    unmanaged_primitives = (
        [
            primitive
            for primitive in primitives_below(rsc)
            if not primitive.managed and bool(primitive.running_on) == (role == "Stopped")
        ]
        if rsc
        else []
    )
    names = ", ".join(sorted({primitive.id for primitive in unmanaged_primitives}))
    if not names:
        return ""
    if blocking_node := next(
        (
            node
            for primitive in unmanaged_primitives
            if primitive.blocked and (node := departed_node_running(primitive))
        ),
        None,
    ):
        return f"nothing changes for {names}: {format_departed_node_advice(blocking_node)}"
    if any(primitive.blocked for primitive in unmanaged_primitives):
        return f"nothing changes for {names}: blocked by a failure until `crm resource cleanup {resource}`"
    return f"nothing changes for {names} before it is managed again (maintenance, is-managed)"


def _elements_to_change(element: etree._Element, name: str, kind: str, verb: str) -> list[tuple[etree._Element, str]]:
    """Return the elements that an "update" or a "delete" must change to take effect in the whole resource.

    Inner elements come first. Each has a note for the user, which is empty unless it replaces the named resource.
    """
    if kind != META:
        return [(element, "")]
    id, parent, note = element.get("id"), element.getparent(), ""
    if parent is not None and parent.tag in CLONE_TAGS and not _has_own_meta(element, name):
        element, note = parent, f"'{id}' inherits '{name}' from its clone, so the change goes to '{parent.get('id')}'"
    overriding = [member for member in _descendants(element) if _has_own_meta(member, name)]
    if verb == "update" and element.tag in CLONE_TAGS and overriding == [element.find("primitive")]:
        child = overriding[0].get("id")
        return [(overriding[0], f"'{child}' overrides '{name}' of its clone '{id}', so the change goes to '{child}'")]
    return [*((member, "") for member in overriding), (element, note)]


def _add_duplicates_note(
    targets: list[tuple[etree._Element, str]], name: str, set_tag: str, only_this_resource: bool
) -> list[tuple[etree._Element, str]]:
    """Return `targets`, with a note added if both a clone and its members define the attribute.

    The note lists all those values, because users easily overlook that there is more than one.
    """
    element, note = targets[0]
    clone = next(
        (candidate for candidate in (element, *element.iterancestors(*CLONE_TAGS)) if candidate.tag in CLONE_TAGS), None
    )
    if set_tag != META or only_this_resource or clone is None:
        return targets
    pairs = [pair for owner in (*_descendants(clone), clone) for pair in pairs_in(owner, name, set_tag, None, None)]
    if len(pairs) < 2:
        return targets
    return [(element, _format_matches(pairs, name) + (f"\n{note}" if note else "")), *targets[1:]]


def _descendants(element: etree._Element) -> Iterator[etree._Element]:
    """Yield all resource elements nested in `element`, children before their parents."""
    for child in element.iterchildren(*RESOURCE_TAGS):
        yield from _descendants(child)
        yield child


def _has_own_meta(element: etree._Element, name: str) -> bool:
    """Return whether the element sets this meta attribute itself: directly, in a set that it refers to, or in its
    template.
    """
    return name in resolve_resource(element).own_sets(META).names()


def _colocated_resources(backend: Backend, name: str) -> list[str]:
    """Return the resources that are colocated with `name`, directly or transitively, nearest first."""
    data = backend.query(section="constraints", pretty=False)
    root = parse_fragment(data or b"<constraints/>")
    dependents: list[str] = []
    queue = [name]
    while queue:
        current = queue.pop(0)
        for constraint in root.iterfind("rsc_colocation"):
            dependent = constraint.get("rsc")
            score = constraint.get("score", "INFINITY")
            if (
                constraint.get("with-rsc") == current
                and dependent
                and dependent not in (name, *dependents)
                and (not score.startswith("-"))
            ):
                dependents.append(dependent)
                queue.append(dependent)
    return dependents


def _build_update(
    element: etree._Element, name: str, value: str, set_tag: str, set_id: str | None, pair_id: str | None, note: str
) -> tuple[etree._Element, ParameterChange]:
    """Return the XML to merge into the configuration, and a description of the change for the user."""
    pairs = pairs_in(element, name, set_tag, set_id, pair_id)
    _refuse_multiple_matches(pairs, name)
    resource_id = str(element.get("id"))
    update = etree.Element(element.tag, id=resource_id)
    if pairs:
        containing_set_id, id = _set_id_of(pairs[0]), str(pairs[0].get("id"))
    else:
        containing_set_id = set_id or f"{resource_id}-{set_tag}"
        id = pair_id or f"{containing_set_id}-{name}"
    pair = etree.SubElement(etree.SubElement(update, set_tag, id=containing_set_id), "nvpair", id=id)
    pair.set("name", name)
    pair.set("value", value)
    old_value = pairs[0].get("value") if pairs else None
    return update, ParameterChange(
        resource_id=resource_id,
        pair_id=id,
        set_id=None if pairs else containing_set_id,
        name=name,
        value=value,
        old_value=old_value,
        note=note,
        resource_tag=str(element.tag),
        set_tag=set_tag,
        containing_set_id=containing_set_id,
    )


def _set_id_of(pair: etree._Element) -> str:
    attribute_set = pair.getparent()
    return "" if attribute_set is None else str(attribute_set.get("id"))


def _refuse_multiple_matches(pairs: list[etree._Element], name: str) -> None:
    if len(pairs) < 2:
        return
    raise CommandFailed(
        Exit.MULTIPLE,
        "Several attributes match; choose one with --nvpair or --set-name",
        output=_format_matches(pairs, name),
    )


def _format_matches(pairs: list[etree._Element], name: str) -> str:
    lines = [f"Multiple attributes match name={name}"]
    lines += [f"  Value: {pair.get('value')} \t(id={pair.get('id')})" for pair in pairs]
    return "\n".join(map(escape_one_line, lines)) + "\n"
