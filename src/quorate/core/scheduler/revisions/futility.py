"""Detects futile placements: clone instances that can never start on their node and so disturb other resources.

An instance waits forever if it is ordered after something that may not run, such as another clone that is banned from
the node. Pacemaker then restarts, in every transition, the resources that are ordered after the clone. It also places
the resources that are colocated with the clone next to the stuck instance.

quorate instead runs the scheduler a second time with the clone banned from such nodes, provided that the clone is
active somewhere.
"""

from __future__ import annotations

from quorate.model.graph import ActionKind, Graph
from quorate.model.values import INFINITY

from ..constraints.colocations import with_this_colocations
from ..facts.nodes import is_quorate_cib
from ..working_set import Action, Node, Resource, ResourceVariant, WorkingSet
from ..working_set.parts import instances_of, is_active_now
from ..working_set.terms import CLONE, OPTIONAL, RUNNABLE

CloneBans = tuple[tuple[str, str], ...]  # (clone ID, node name) pairs


def futile_placements(ws: WorkingSet, graph: Graph) -> CloneBans:
    """Return the (clone, node) pairs to ban in a second pass, or none if the stuck instances harm no other resource.

    An instance that waits for quorum, for fencing or for its own recovery is not stuck, because that wait can end.
    """
    if unsupported_bans := _ban_unsupported(ws):
        return unsupported_bans
    if not ws.has_quorum or ws.fence_actions:
        return ()
    bans: list[tuple[str, str]] = []
    harms_dependent = False
    for rsc in ws.all_resources:
        if (
            rsc.kind is not ResourceVariant.CLONE
            or rsc.clone is None
            or not _has_required_start(rsc)
            or not is_active_now(rsc)
        ):
            continue
        starts = list(_required_starts(rsc))
        if not starts or any(action.flags & RUNNABLE or _is_recovery(action) for action in starts):
            continue
        nodes = [action.node for action in starts if action.node is not None]
        bans += sorted({(rsc.id, node.name) for node in nodes})
        harms_dependent = harms_dependent or any(
            colocation.score >= INFINITY and _is_assigned_to(ws, colocation.dependent, nodes)
            for colocation in with_this_colocations(rsc)
        )
    return tuple(bans) if harms_dependent or (bans and count_restarts(graph)) else ()


def _is_assigned_to(ws: WorkingSet, rsc: Resource, nodes: list[Node]) -> bool:
    members = rsc.children if rsc.kind is ResourceVariant.GROUP and is_quorate_cib(ws) else [rsc]
    return any(member.assigned_node in nodes for member in members)


def _ban_unsupported(ws: WorkingSet) -> CloneBans:
    """Return bans for the instances that lack their interleaved counterpart, if placement has relied on one of them.

    It has if something is colocated with the clone, if an instance is to be promoted, or if another node is left over.
    A provider with few instances is banned too, so that it does not move to the node that has become emptier.
    """
    places = [place for place in ws.unsupported_instances if place[0].top_with_bundle.kind is CLONE]
    if not is_quorate_cib(ws) or not any(
        clone.promotable or _has_spare_node(ws, clone) or with_this_colocations(clone) for clone, _, _ in places
    ):
        return ()
    bans = {(clone.id, node.name) for clone, _, node in places}
    bans.update((provider.id, node.name) for _, provider, node in places if _has_spare_node(ws, provider))
    return tuple(sorted(bans - set(ws.futile_bans)))


def _has_spare_node(ws: WorkingSet, collective: Resource) -> bool:
    return len(instances_of(collective)) < len(ws.nodes)


def count_restarts(graph: Graph) -> int:
    """Return the number of resources that the graph stops and starts again on the same node."""
    stops: set[tuple[str | None, str | None]] = set()
    starts: set[tuple[str | None, str | None]] = set()
    for synapse in graph.synapses:
        for action in synapse.actions:
            if action.kind is ActionKind.RESOURCE and action.operation in ("stop", "start"):
                (stops if action.operation == "stop" else starts).add(
                    (action.resource_long_id or action.resource, action.node)
                )
    return len(stops & starts)


def _has_required_start(clone: Resource) -> bool:
    return any(action.task == "start" and not action.flags & OPTIONAL for action in clone.actions)


def _is_recovery(start: Action) -> bool:
    """Return whether the start is a restart in place, or belongs to a blocked or unmanaged resource."""
    return start.rsc is not None and (start.node in start.rsc.running_on or start.rsc.blocked or not start.rsc.managed)


def _required_starts(rsc: Resource) -> list[Action]:
    """Return the non-optional start actions of all primitives in the resource."""
    if rsc.children:
        return [action for child in rsc.children for action in _required_starts(child)]
    return [action for action in rsc.actions if action.task == "start" and not action.flags & OPTIONAL]
