"""Keeps a service from being started or promoted while its state on another node is in doubt.

A resource is in doubt on a node if every call of its agent there has failed since boot. The operating system may have
started an instance on that node, and the cluster cannot see it. Each "doubt" below is one such case, an
`UnseenResource` from `facts/unseen`.

If a transition would start or promote the service elsewhere, it is recomputed with a "hold", a temporary ban on that
operation. At first the hold allows only the service's current node. If the new transition still contains a start, for
example to recover from a failure, the hold is extended to all nodes. Meanwhile the cluster resolves the doubt: it stops
the resource on the node in doubt, or fences that node if the stop has failed. Holds do not carry over to the next
transition.

The node in doubt is also fenced if the agent keeps failing, or if the node wants to leave the cluster, because leaving
would erase the record of the doubt. An instance that runs elsewhere is never stopped because of a doubt. Source:
docs/decisions/0260-what-a-node-left-holds.md.

Holds also delay a switchover while a node joins, and block the resources beneath a blocked service (decision 0951).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.graph import ActionKind, Graph
from quorate.model.sentences import say

from ..facts.activity import ban_from_node, hard_error_scope
from ..facts.failcounts import strip_instance_number
from ..facts.fencing import can_fence, fence_node
from ..facts.nodes import is_quorate_cib
from ..facts.operations import operation_settings
from ..facts.unseen import REPROBES_BEFORE_FENCING, UnseenResource, active_nodes_of, unseen_resources_of
from ..working_set import Node, OnFail, QuorumPolicy, Resource, Role, WorkingSet
from ..working_set.exclusive import has_instance_limit, is_exclusive
from ..working_set.parts import primitives_below
from ..working_set.terms import HoldLevel

IN_DOUBT_BAN_REASON = "in-doubt-elsewhere"
# After this many repeated probes, a node is fenced even if that costs quorum. The time since `REPROBES_BEFORE_FENCING`
# lets another node in doubt, which was fenced then, come back.
REPROBES_MAX = 8
# Maps an operation to the kind of hold that blocks it.
_HOLD_KIND_BY_OPERATION = {"start": "start", "migrate_to": "start", "promote": "promote"}
HoldsByOperation = Mapping[tuple[str, str], HoldLevel]  # The key is (resource ID, "start", "promote" or "stop").


def tightened_holds(ws: WorkingSet, graph: Graph) -> HoldsByOperation:
    """Return the current holds, each one level tighter if the graph still starts or promotes a resource that is in
    doubt.
    """
    doubts = list(_doubts(ws))
    new_holds = dict(ws.holds)
    for action in (action for synapse in graph.synapses for action in synapse.actions) if doubts else ():
        hold_kind = _HOLD_KIND_BY_OPERATION.get(action.operation)
        if hold_kind is None or action.kind is not ActionKind.RESOURCE or action.in_flight_key:
            continue
        for rsc in (
            doubt.rsc for doubt in doubts if _conflicts_with_doubt(ws, doubt.rsc, hold_kind, action.resource or "")
        ):
            new_holds[rsc.id, hold_kind] = HoldLevel(
                min(ws.holds.get((rsc.id, hold_kind), HoldLevel.NONE) + 1, HoldLevel.BLOCKED_EVERYWHERE)
            )
    for clone in ws.resources:
        if clone.promotable and is_quorate_cib(ws) and _is_promotion_premature(clone):
            new_holds[clone.id, "promote"] = HoldLevel.CURRENT_NODE_ONLY
    for stop in ws.withheld_stops:  # Nothing may count on a move or restart that cannot happen.
        if stop.rsc is not None and not stop.optional:
            new_holds[stop.rsc.id, "stop"] = HoldLevel.BLOCKED_EVERYWHERE
    return new_holds


def _is_promotion_premature(clone: Resource) -> bool:
    """Return whether a clone that has a promoted instance is to get another, while a joining node cannot be probed.

    The new promotion is blocked. Without a hold, the old instance would still be demoted, or its dependents moved.
    """
    parts = list(primitives_below(clone))
    monitors = (action for part in parts for action in part.actions_by_task.get("monitor", ()))
    return (
        any(part.role is Role.PROMOTED for part in parts)
        and any(part.next_role is Role.PROMOTED and (part.failed or part.role < Role.PROMOTED) for part in parts)
        and any(action.node is not None and action.node.pending and action.key.endswith("_0") for action in monitors)
    )


def apply_holds_and_fence(ws: WorkingSet) -> None:
    """Apply the holds, and fence the nodes whose doubt must be resolved now.

    Call this before resources are assigned.
    """
    for name, hold_kind in ws.holds:
        if hold_kind == "stop":
            rsc = ws.resource_by_id[name]
            rsc.serves_while_blocked |= not rsc.blocked
            rsc.mark_blocked()
    doubts = list(_doubts(ws))
    for doubt in doubts:
        _hold_starts(ws, doubt.rsc)
        if _may_fence(ws, doubt) and _must_fence(ws, doubt, doubts):
            fence_node(ws, doubt.node, say("reasons.resource-failed", resource=doubt.rsc.id))


def is_promotion_held(ws: WorkingSet, clone: Resource, *, is_promoted: bool) -> bool:
    """Return whether a hold keeps an instance of this clone from being chosen for promotion."""
    holds = (
        hold
        for (name, hold_kind), hold in ws.holds.items()
        if hold_kind == "promote" and ws.resource_by_id[name].top is clone
    )
    return max(holds, default=HoldLevel.NONE) >= (
        HoldLevel.BLOCKED_EVERYWHERE if is_promoted else HoldLevel.CURRENT_NODE_ONLY
    )


def has_unstoppable_resource_in_doubt(ws: WorkingSet, node: Node) -> bool:
    """Return whether the node has failed to stop a service that may be running on it. Such a node may not leave the
    cluster.
    """
    return any(
        doubt.node is node and doubt.was_managed and doubt.cannot_stop and not node.maintenance for doubt in _doubts(ws)
    )


def _doubts(ws: WorkingSet) -> Iterator[UnseenResource]:
    """Yield the doubts about services that a second instance could harm.

    Lost nodes are skipped, because they are fenced before any start anyway.
    """
    for unseen in unseen_resources_of(ws):
        rsc = unseen.rsc
        if unseen.is_active_elsewhere and unseen.node.online and is_exclusive(ws, rsc):
            if (
                operation_settings(ws, rsc, unseen.node, "stop", 0).on_fail is not OnFail.IGNORE
                or not unseen.cannot_stop
            ):
                yield unseen


def _conflicts_with_doubt(ws: WorkingSet, rsc: Resource, hold_kind: str, instance_name: str) -> bool:
    """Return whether a start or a promotion of the instance with this name conflicts with a doubt about `rsc`."""
    has_same_base_name = strip_instance_number(instance_name) == strip_instance_number(rsc.id)
    if hold_kind == "promote":
        return has_same_base_name
    return has_instance_limit(ws, rsc) and (instance_name == rsc.id if rsc.unique else has_same_base_name)


def _hold_starts(ws: WorkingSet, rsc: Resource) -> None:
    """Ban the resource from the nodes that its start hold excludes.

    An instance of an anonymous clone may always restart in place, because that adds no instance.
    """
    hold = ws.holds.get((rsc.id, "start"), HoldLevel.NONE)
    if hold is HoldLevel.NONE:
        return
    allowed_nodes = list(active_nodes_of(rsc)) if hold is HoldLevel.CURRENT_NODE_ONLY or not rsc.unique else []
    for node in ws.nodes:
        if node not in allowed_nodes:
            ban_from_node(ws, hard_error_scope(rsc), node, IN_DOUBT_BAN_REASON)


def _may_fence(ws: WorkingSet, doubt: UnseenResource) -> bool:
    node = doubt.node
    on_fail = operation_settings(ws, doubt.rsc, node, "stop", 0).on_fail
    is_fencing_configured = (
        on_fail is OnFail.FENCE or on_fail is OnFail.RESTART_CONTAINER and node.is_guest
    )  # Restarting its container is how a guest node is fenced.
    return (
        is_fencing_configured
        and doubt.cannot_stop
        and doubt.was_managed
        and not node.maintenance
        and can_fence(ws, node)
    )


def _must_fence(ws: WorkingSet, doubt: UnseenResource, doubts: list[UnseenResource]) -> bool:
    """Return whether the doubt must be resolved by fencing now.

    If fencing would cost the cluster its quorum, all services would stop until the node has rebooted. In that case a
    node whose agent keeps failing is fenced if the cluster can spare it alone, or if the service is on hold and no other
    node is in doubt. Otherwise it is fenced after `REPROBES_MAX` probes.
    """
    if doubt.node.shutdown:
        return True
    node_indexes = {
        other_doubt.node.index
        for other_doubt in doubts
        if strip_instance_number(other_doubt.rsc.id) == strip_instance_number(doubt.rsc.id)
    }
    is_held = any((doubt.rsc.id, hold_kind) in ws.holds for hold_kind in ("start", "promote"))
    is_persistent = doubt.reprobe_count >= REPROBES_BEFORE_FENCING and not doubt.has_pending_operation
    if is_held and _keeps_quorum(ws, node_indexes):
        return True
    may_run_twice = len(node_indexes) > 1 or bool(list(active_nodes_of(doubt.rsc)))
    if not is_persistent or not (is_held or may_run_twice):
        return False
    return (
        _keeps_quorum(ws, {doubt.node.index})
        or (is_held and len(node_indexes) == 1)
        or doubt.reprobe_count >= REPROBES_MAX
    )


def _keeps_quorum(ws: WorkingSet, fenced_indexes: set[int]) -> bool:
    """Return whether the cluster can continue after fencing the nodes with these indexes. A two-node cluster can
    continue with one node.
    """
    members = [node for node in ws.nodes if not node.is_remote_or_guest]
    if not any(node.index in fenced_indexes for node in members):
        return True
    survivor_count = sum(node.online and not node.unclean and node.index not in fenced_indexes for node in members)
    return (
        2 * survivor_count > len(members)
        or survivor_count > 0
        and (len(members) == 2 or ws.quorum_policy is QuorumPolicy.IGNORE)
    )
