"""What speaks for and against each node before resources are placed: locations, stickiness, shutdown locks and the like."""

from __future__ import annotations

from quorate.model.values import INFINITY, add_scores

from ..constraints.new_actions import new_action
from ..facts.activity import adjust
from ..facts.connections import is_ours
from ..working_set import Discovery, Kind, Location, Node, QuorumPolicy, Resource, Role, WorkingSet
from ..working_set.actions import op_key
from ..working_set.flags import ON_DC, RUNNABLE
from ..working_set.parts import is_colocated, replicas_of
from ..working_set.reasons import Cause, Reason


def apply_locations(ws: WorkingSet) -> None:
    for location in ws.locations:
        apply_location(location.rsc, location, location.scores)


def apply_location(rsc: Resource, location: Location, scores: dict[int, int]) -> None:
    """Applies to the resource itself and to what it contains, as its variant wants it."""
    _apply_here(rsc, location, scores)
    if rsc.kind is Kind.GROUP:
        # the first member's scores stand for the later ones' when they follow it
        later = {index: 0 for index in scores} if is_colocated(rsc) else scores
        for position, member in enumerate(rsc.children):
            apply_location(member, location, later if position else scores)
    elif rsc.kind is Kind.CLONE:
        for child in rsc.children:
            apply_location(child, location, scores)
    elif rsc.kind is Kind.BUNDLE:
        apply_location_to_bundle(rsc, location, scores)


def _apply_here(rsc: Resource, location: Location, scores: dict[int, int]) -> None:
    if location.role > Role.STARTED and location.role is not rsc.next_role:
        return
    if location.role is Role.STOPPED and rsc.next_role is not Role.STOPPED:
        return
    allowed = rsc.allowed
    for index, score in scores.items():
        present = allowed.get(index)
        allowed[index] = score if present is None else add_scores(present, score)
        if location.discovery is not Discovery.ALWAYS and (
            rsc.discovery.get(index, Discovery.ALWAYS) < location.discovery
        ):
            rsc.discovery[index] = location.discovery
            if location.discovery is Discovery.EXCLUSIVE:
                rsc.exclusive_discovery = True
        if score:
            rsc.reasons.append(Reason(Cause.LOCATION, location.id, index, score))


def apply_stickiness(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.children:
        for child in rsc.children:
            apply_stickiness(ws, child)
        return
    if rsc.kind is not Kind.PRIMITIVE or not rsc.managed or rsc.stickiness < 1 or len(rsc.running_on) != 1:
        return
    node = rsc.running_on[0]
    if not ws.symmetric and node.index not in rsc.allowed:
        return
    adjust(rsc, node, rsc.stickiness)
    rsc.reasons.append(Reason(Cause.STICKINESS, None, node.index, rsc.stickiness))


def apply_exclusive_discovery(ws: WorkingSet, rsc: Resource) -> None:
    """Apply resource-discovery=exclusive: only the nodes of such constraints are left."""
    if not (rsc.exclusive_discovery or rsc.top.exclusive_discovery):
        return
    for child in rsc.children:
        apply_exclusive_discovery(ws, child)
    for index in rsc.allowed:
        if rsc.discovery.get(index, Discovery.ALWAYS) is not Discovery.EXCLUSIVE:
            rsc.allowed[index] = -INFINITY


def apply_location_to_bundle(bundle: Resource, location: Location, scores: dict[int, int]) -> None:
    for replica in replicas_of(bundle):
        apply_location(replica.container, location, scores)
        if replica.ip is not None:
            apply_location(replica.ip, location, scores)
    child = bundle.bundle.child if bundle.bundle is not None else None
    if child is not None and location.role in (Role.PROMOTED, Role.UNPROMOTED):
        apply_location(child, location, scores)
        child.locations.insert(0, location)


def apply_bans(ws: WorkingSet) -> None:
    for name, node in ws.vain:
        clone, place = ws.resource_by_id[name], ws.node_by_name[node]
        adjust(clone, place, -INFINITY)
        clone.reasons.append(Reason(Cause.ORDERING, "waits-for-ever", place.index, -INFINITY))


def keep_off_remotes(ws: WorkingSet) -> None:
    """Keep running resources from moving to remote nodes while the cluster is frozen. With the policy freeze a side without quorum goes on
    with what it has. What it moved to a remote node would live there after it was fenced, and the other side would start it a second
    time."""
    if ws.has_quorum or ws.quorum_policy is not QuorumPolicy.FREEZE or not is_ours(ws):
        return
    remotes = [node for node in ws.nodes if node.is_remote]
    for rsc in ws.all_resources:
        for node in remotes:
            if rsc.running_on and node not in rsc.running_on and node.index in rsc.allowed:
                rsc.allowed[node.index] = -INFINITY
                rsc.reasons.append(Reason(Cause.OPTION, "no-quorum-policy", node.index, -INFINITY))


def apply_shutdown_locks(ws: WorkingSet) -> None:
    """What ran on a node that was shut down cleanly waits for that node."""
    for rsc, node in ws.extra.get("expired_locks", ()):
        clear_history(ws, rsc, node)
    if not ws.shutdown_lock:
        return
    for rsc in ws.resources:
        _lock(ws, rsc)


def clear_history(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """The lock stands in the resource's history on the node."""
    action = new_action(ws, rsc, op_key(rsc.id, "lrm_delete"), "lrm_delete", node, False)
    action.flags |= ON_DC | RUNNABLE


def _lock(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.kind is Kind.GROUP:
        for member in rsc.children:
            _lock(ws, member)
        return
    if rsc.kind is not Kind.PRIMITIVE or rsc.is_fencing_device or rsc.is_remote_connection:
        return
    if rsc.lock_node is not None:
        if rsc.running_on:
            clear_history(ws, rsc, rsc.lock_node)
            rsc.lock_node = None
            rsc.lock_time = 0
    elif len(rsc.running_on) == 1 and rsc.running_on[0].shutdown:
        node = rsc.running_on[0]
        if not node.unclean:
            rsc.lock_node = node
            rsc.lock_time = node.shutdown_time
    if rsc.lock_node is None:
        return
    if ws.shutdown_lock_ms > 0:
        ws.recheck(rsc.lock_time + ws.shutdown_lock_ms // 1000 + 1)  # `note_shutdown_lock` finds it expired then
    for index in rsc.allowed:
        if index != rsc.lock_node.index:
            rsc.allowed[index] = -INFINITY
    rsc.reasons.append(Reason(Cause.SHUTDOWN_LOCK, None, rsc.lock_node.index, -INFINITY))
