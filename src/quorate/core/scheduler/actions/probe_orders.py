# Derived in part from Pacemaker: lib/pacemaker/pcmk_sched_probes.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Orders actions after probes, so that nothing is stopped or restarted because of a state that is not known yet.

Some orderings only apply to a CIB that quorate manages (`is_quorate_cib`). A CIB that Pacemaker wrote gets Pacemaker's
orderings.
"""

from __future__ import annotations

from collections.abc import Iterator

from ..facts.activity import is_refreshed_on
from ..facts.nodes import is_quorate_cib
from ..placement.instances import find_compatible_instance
from ..working_set import Action, Resource, WorkingSet
from ..working_set.actions import find_actions, op_key, order_actions
from ..working_set.parts import is_interleaved, primitives_below
from ..working_set.terms import (
    CLONE,
    FIRST_IMPLIES_THEN,
    GROUP,
    IF_FIRST_UNMIGRATABLE,
    IF_ON_SAME_NODE,
    IF_ON_SAME_NODE_OR_TARGET,
    IF_REQUIRED_ON_SAME_NODE,
    OPTIONAL,
    ORDERED,
    PRIMITIVE,
    PSEUDO,
)

_UNDOING_TASK = {"start": "stop", "promote": "demote"}


def order_probes(ws: WorkingSet) -> None:
    for rsc in ws.resources:
        _order_probes_before_restarts(ws, rsc)
    _order_probes_like_stops(ws)
    # "doubted" lists the resources that may be running although their history was cleared
    if is_quorate_cib(ws) and "doubted" in ws.stage_cache:
        _order_refresh_probes(ws)


def _order_refresh_probes(ws: WorkingSet) -> None:
    """Order the probe of a refreshed resource before the stops of its dependents, even if the probe has already begun.

    A refresh clears the history, so the resource's state is unknown although it may be running.
    """
    probes = [
        action
        for action in ws.actions
        if action.key.endswith("_monitor_0")
        and action.node is not None
        and action.rsc is not None
        and not action.flags & OPTIONAL
        and is_refreshed_on(ws, action.rsc, action.node)
    ]
    if not probes:
        return
    # The dependents of each resource, by its index. The flag is true if the dependent relies on the resource from any
    # node, and false if only on the same node.
    dependents: dict[int, list[tuple[Resource, bool]]] = {}
    for colocation in ws.colocations:
        if colocation.score > 0:
            dependents.setdefault(colocation.primary.index, []).append((colocation.dependent, False))
    for ordering in ws.orderings:
        first, then, key = ordering.first_rsc, ordering.then_rsc, ordering.then_key
        if (
            first is not None
            and then is not None
            and then.top is not first.top
            and key
            and key.endswith(("_start_0", "_promote_0"))
        ):
            depends_on_any_node = first.top.kind is not CLONE
            dependents.setdefault(first.index, []).append((then, depends_on_any_node))
    for probe_action in probes:
        assert probe_action.rsc is not None
        for rsc, depends_on_any_node in _all_dependents(dependents, probe_action.rsc):
            node = None if depends_on_any_node else probe_action.node
            _order_before_stops(ws, probe_action, find_actions(rsc, op_key(rsc.id, "stop"), node))


def _all_dependents(
    dependents: dict[int, list[tuple[Resource, bool]]], rsc: Resource
) -> Iterator[tuple[Resource, bool]]:
    """Yield the primitives that depend on `rsc`, directly or transitively, and the other members of their groups, each
    once.
    """
    visited_indexes: set[int] = set()
    visited_groups: set[tuple[int, bool]] = set()
    stack = [rsc]
    while stack:
        ancestor: Resource | None = stack.pop()
        while ancestor is not None and ancestor.index not in visited_indexes:
            visited_indexes.add(ancestor.index)
            for dependent, depends_on_any_node in dependents.get(ancestor.index, ()):
                group = (
                    dependent.parent if dependent.parent is not None and dependent.parent.kind is GROUP else dependent
                )
                if (group.index, depends_on_any_node) in visited_groups:
                    continue
                visited_groups.add((group.index, depends_on_any_node))
                for primitive in primitives_below(group):
                    if primitive is not rsc:
                        yield primitive, depends_on_any_node
                        stack.append(primitive)
            ancestor = ancestor.parent


def _order_before_stops(ws: WorkingSet, probe_action: Action, stops: list[Action]) -> None:
    """Order a probe before the given stops, except those that it has to wait for.

    If the connection to a remote node is restarted, a probe there waits for the new connection. The old connection ends
    only after the stops, so putting the probe before them would deadlock. For a CIB from Pacemaker the ordering is
    kept, as Pacemaker does.
    """
    if is_quorate_cib(ws):
        prerequisite_ids = _actions_before_reconnect(probe_action)
        stops = [
            action for stop in stops for action in (stop, *_demotions_before(stop)) if action.id not in prerequisite_ids
        ]
    for stop in stops:
        order_actions(probe_action, stop, ORDERED)


def _demotions_before(stop: Action) -> list[Action]:
    """Return the demotions that precede a stop on the same node.

    They must wait for the probe too. Otherwise the instance would be demoted at once, only to be promoted again when
    the probe finds nothing wrong.
    """
    if stop.rsc is None or stop.task != "stop" or not stop.rsc.top.promotable:
        return []
    return [
        demote
        for demote in find_actions(stop.rsc, op_key(stop.rsc.id, "demote"), stop.node)
        if not demote.flags & PSEUDO
    ]


def _actions_before_reconnect(probe_action: Action) -> set[int]:
    """Return the ids of the actions that must complete before the connection to the probe's node is restarted. The set
    is empty if that connection is not stopped.
    """
    connection = probe_action.node.remote_resource if probe_action.node is not None else None
    link_resources = [
        link_resource
        for link_resource in (connection, connection.container if connection is not None else None)
        if link_resource is not None
    ]
    stack = [
        stop
        for link_resource in link_resources
        for stop in find_actions(link_resource, op_key(link_resource.id, "stop"))
        if not stop.flags & OPTIONAL
    ]
    visited_ids: set[int] = set()
    while stack:
        action = stack.pop()
        if action.id not in visited_ids:
            visited_ids.add(action.id)
            stack += [relation.action for relation in action.before]
    return visited_ids


def _order_probes_like_stops(ws: WorkingSet) -> None:
    """For each ordering "stop A, then X", also order the probes of A before X, because a probe may find that A must be
    stopped.
    """
    for ordering in ws.orderings:
        if not ordering.flags or ordering.first_rsc is None or ordering.first_rsc is ordering.then_rsc:
            continue
        if ordering.first is not None:
            if ordering.first.task != "stop":
                continue
        elif ordering.first_key is None or not ordering.first_key.endswith("_stop_0"):
            continue
        if ordering.then_rsc is not None and ordering.first_rsc.container is ordering.then_rsc:
            if ordering.then is not None:
                if ordering.then.task == "stop":
                    continue
            elif ordering.then_key is not None and ordering.then_key.endswith("_stop_0"):
                continue
        probes = find_actions(ordering.first_rsc, op_key(ordering.first_rsc.id, "monitor"))
        if ordering.constraint and ordering.first_rsc.children and "doubted" in ws.stage_cache and is_quorate_cib(ws):
            probes = _list_refresh_probes(ws, ordering.first_rsc)
        if ws.have_remote_nodes and is_quorate_cib(ws):
            probes = [probe for probe in probes if not _awaits_bundle_node(probe)]
        if not probes:
            continue
        if ordering.then is not None:
            then_actions = [ordering.then]
        elif ordering.then_rsc is not None and ordering.then_key is not None:
            then_actions = find_actions(ordering.then_rsc, ordering.then_key)
        else:
            continue
        flags = ORDERED
        if ordering.flags & IF_REQUIRED_ON_SAME_NODE:
            flags = IF_REQUIRED_ON_SAME_NODE
        elif ordering.flags & IF_ON_SAME_NODE_OR_TARGET:
            flags = IF_ON_SAME_NODE_OR_TARGET
        elif ordering.flags & IF_ON_SAME_NODE:
            flags |= IF_ON_SAME_NODE
        if ordering.flags & IF_FIRST_UNMIGRATABLE:
            flags |= IF_FIRST_UNMIGRATABLE
        for probe_action in probes:
            for then in then_actions:
                if _can_precede(probe_action, then):
                    order_actions(probe_action, then, flags)


def _list_refresh_probes(ws: WorkingSet, collective: Resource) -> list[Action]:
    """Return the probes of the members that may still run, except those that wait for a connection or for unfencing."""
    return [
        probe
        for rsc in primitives_below(collective)
        for probe in find_actions(rsc, op_key(rsc.id, "monitor"))
        if probe.node is not None and is_refreshed_on(ws, rsc, probe.node)
        if all(relation.action.optional for relation in probe.before)
    ]


def _awaits_bundle_node(probe_action: Action) -> bool:
    """Return whether the probe waits for its bundle's node to come up. A stop that waited for it could deadlock."""
    node = probe_action.node
    connection = node.remote_resource if node is not None and node.is_bundle_node else None
    container = connection.container if connection is not None else None
    parts = filter(None, (connection, container))
    return any(not start.optional for part in parts for start in part.actions_by_task.get("start", ()))


def _can_precede(probe_action: Action, then: Action) -> bool:
    """Return whether a probe may be ordered before `then`.

    It may not precede the unfencing of its own node, nor the shutdown of another node.
    """
    is_same_node = probe_action.node is then.node
    if then.task == "stonith":
        return not is_same_node or then.meta.get("stonith_action") != "on"
    return then.task != "do_shutdown" or is_same_node


def _order_probes_before_restarts(ws: WorkingSet, rsc: Resource) -> None:
    """Order a resource's probes before the stops of everything that its start would restart."""
    if rsc.children:
        for child in rsc.children:
            _order_probes_before_restarts(ws, child)
        return
    if rsc.kind is not PRIMITIVE:
        return
    # A cache, because the probes on all nodes lead to the same stops.
    stops_by_starts: dict[tuple[int, ...], list[Action]] = {}
    promotions = _promote_actions(ws, rsc)
    for probe_action in find_actions(rsc, op_key(rsc.id, "monitor")):
        starts = [relation.action for relation in probe_action.after] + promotions
        key = tuple([start.id for start in starts])
        stops = stops_by_starts.get(key)
        if stops is None:
            visited_ids: set[int] = set()
            stops = stops_by_starts[key] = [
                stop for start in starts for stop in _implied_stops(ws, rsc, start, visited_ids)
            ]
        if stops:
            _order_before_stops(ws, probe_action, stops)


def _promote_actions(ws: WorkingSet, rsc: Resource) -> list[Action]:
    """Return the promote actions of the resource and its parents. A probe may find the resource promoted already, which
    makes them unnecessary.

    Pacemaker does not do this for promotions, so under Pacemaker a refresh of a promoted database restarts its clients.
    To match that, the list is empty for a CIB from Pacemaker.
    """
    if not rsc.top.promotable or not is_quorate_cib(ws):
        return []
    promotions: list[Action] = []
    ancestor: Resource | None = rsc
    while ancestor is not None:
        promotions += find_actions(ancestor, op_key(ancestor.id, "promote"))
        ancestor = ancestor.parent
    return promotions


def _implied_stops(ws: WorkingSet, probed_rsc: Resource, start: Action, visited_ids: set[int]) -> list[Action]:
    """Return the stops and demotions that a required `start` would imply. They must wait for the probe."""
    stops: list[Action] = []
    stack = [start]
    while stack:
        action = stack.pop()
        if action.id in visited_ids:
            continue
        visited_ids.add(action.id)
        rsc = action.rsc
        interleave = False
        compatible_instance: Resource | None = None
        if rsc is not None:
            undoing_task = _UNDOING_TASK.get(action.task)
            if undoing_task is not None and rsc.kind is PRIMITIVE and rsc is not probed_rsc:
                stops += [stop for stop in find_actions(rsc, op_key(rsc.id, undoing_task)) if not stop.flags & PSEUDO]
            if rsc.kind is CLONE:
                interleave = is_interleaved(rsc)
                if interleave:
                    compatible_instance = find_compatible_instance(ws, probed_rsc, rsc, False)
        for relation in list(action.after):
            if not relation.flags & FIRST_IMPLIES_THEN:
                next_rsc = relation.action.rsc
                if (
                    rsc is None
                    or rsc.kind is PRIMITIVE
                    or probed_rsc.parent is rsc
                    or next_rsc is None
                    or next_rsc.kind > GROUP
                    or next_rsc.parent is not rsc
                ):
                    continue
                if (
                    rsc.kind > GROUP
                    and interleave
                    and (compatible_instance is None or compatible_instance is not next_rsc)
                ):
                    continue
            stack.append(relation.action)
    return stops
