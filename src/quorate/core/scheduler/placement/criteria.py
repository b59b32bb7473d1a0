"""What speaks for and against each node before resources are placed: locations, stickiness, shutdown locks, failures and the like."""

from __future__ import annotations

from quorate.model.sentences import say
from quorate.model.values import INFINITY, add_scores

from ..constraints.new_actions import new_action
from ..facts.activity import adjust
from ..facts.failcounts import Count, fail_count, fail_name, fail_table, strip_instance
from ..facts.fencing import can_fence, fence_node
from ..facts.nodes import is_ours
from ..facts.operations import operation_settings
from ..facts.unseen import PATIENCE, Unseen, all_unseen
from ..working_set import (
    Action,
    Discovery,
    Location,
    Node,
    OnFail,
    QuorumPolicy,
    Resource,
    ResourceVariant,
    Role,
    WorkingSet,
)
from ..working_set.actions import op_key
from ..working_set.parts import is_colocated, replicas_of
from ..working_set.reasons import Cause, Reason
from ..working_set.terms import ON_DC, RUNNABLE
from .colocations import node_available


def apply_locations(ws: WorkingSet) -> None:
    for location in ws.locations:
        _apply_location(location.rsc, location, location.scores)


def _apply_location(rsc: Resource, location: Location, scores: dict[int, int]) -> None:
    """Applies to the resource itself and to what it contains, as its variant wants it."""
    _apply_here(rsc, location, scores)
    if rsc.kind is ResourceVariant.GROUP:
        # the first member's scores stand for the later ones' when they follow it
        later = {index: 0 for index in scores} if is_colocated(rsc) else scores
        for position, member in enumerate(rsc.children):
            _apply_location(member, location, later if position else scores)
    elif rsc.kind is ResourceVariant.CLONE:
        for child in rsc.children:
            _apply_location(child, location, scores)
    elif rsc.kind is ResourceVariant.BUNDLE:
        _apply_location_to_bundle(rsc, location, scores)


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
    if rsc.kind is not ResourceVariant.PRIMITIVE or not rsc.managed or rsc.stickiness < 1 or len(rsc.running_on) != 1:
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


def _apply_location_to_bundle(bundle: Resource, location: Location, scores: dict[int, int]) -> None:
    for replica in replicas_of(bundle):
        _apply_location(replica.container, location, scores)
        if replica.ip is not None:
            _apply_location(replica.ip, location, scores)
    child = bundle.bundle.child if bundle.bundle is not None else None
    if child is not None and location.role in (Role.PROMOTED, Role.UNPROMOTED):
        _apply_location(child, location, scores)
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
        _clear_history(ws, rsc, node)
    if not ws.shutdown_lock:
        return
    for rsc in ws.resources:
        _lock(ws, rsc)


def _clear_history(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """The lock stands in the resource's history on the node."""
    action = new_action(ws, rsc, op_key(rsc.id, "lrm_delete"), "lrm_delete", node, False)
    action.flags |= ON_DC | RUNNABLE


def _lock(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.kind is ResourceVariant.GROUP:
        for member in rsc.children:
            _lock(ws, member)
        return
    if rsc.kind is not ResourceVariant.PRIMITIVE or rsc.is_fencing_device or rsc.is_remote_connection:
        return
    if rsc.lock_node is not None:
        if rsc.running_on:
            _clear_history(ws, rsc, rsc.lock_node)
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


# Failures that keep a resource from a node.
# A failed start keeps a resource from its node until somebody cleans up. That is wrong for what waits for something outside the cluster,
# which is as a rule not there yet after a power cut: a lock service, a power switch, an interface, a shelf of disks. Fencing devices and
# the agents that come along are therefore tried again after `RETRY_MS`, unless the configuration has a failure-timeout for them.

RETRY_MS = 30_000
OWN_PROVIDER, OWN_OTHERS = (
    "quorate",
    (("heartbeat", "makeRAID"),),
)  # agents that come along under a name that users know


def _is_own(rsc: Resource) -> bool:
    is_ours = rsc.agent_provider == OWN_PROVIDER or (rsc.agent_provider, rsc.agent_type) in OWN_OTHERS
    return rsc.agent_class == "ocf" and is_ours


def _retry_at(ws: WorkingSet, rsc: Resource, node: Node) -> int:
    """The time (wall seconds) at which a start that failed on `node` is tried again without anybody's word; 0: never. What else has failed
    there is forgotten with it, but nothing is while a stop has failed too."""
    if not _is_own(rsc) and not (rsc.is_fencing_device and is_ours(ws)):
        return 0  # in another manager's configuration its own rules hold
    if "failure-timeout" in rsc.meta or any(op.xml.get("on-fail") == "block" for op in rsc.configured):
        return 0
    name = fail_name(rsc)
    failed = {
        operation
        for candidate, entries in fail_table(ws).of(node)[0].items()
        if candidate == name or (not rsc.unique and strip_instance(candidate) == name)
        for operation, _ in entries
    }
    if "start_0" not in failed or "stop_0" in failed:
        return 0
    return fail_count(ws, node, rsc, Count.DEFAULT).last_failure + RETRY_MS // 1000


def threshold_reached(ws: WorkingSet, rsc: Resource, node: Node) -> Resource | None:
    """The resource (outermost for anonymous clones) that failed too often on `node` to run there, or None: also where its failed
    start is forgotten by this very transition."""
    if rsc.migration_threshold == 0 or rsc.failure_ignored:
        return None
    retry_at = _retry_at(ws, rsc, node)
    if retry_at and ws.now >= retry_at:
        clear_fail_count(ws, rsc, node, "it is tried again")
        return None
    ws.recheck(retry_at or None)
    count = fail_count(ws, node, rsc).count
    if count > 0 and count >= rsc.migration_threshold:
        return rsc if rsc.unique else rsc.top
    return None


def clear_fail_count(ws: WorkingSet, rsc: Resource, node: Node, reason: str) -> Action:
    key = op_key(rsc.id, "clear_failcount")
    action = new_action(ws, rsc, key, "clear_failcount", node, False)
    action.meta["op_no_wait"] = "true"
    if action.reason is None:
        action.reason = reason
    return action


def apply_fail_limits(ws: WorkingSet) -> None:
    """Nodes where a resource failed too often are forbidden to it."""
    counted: list[Node] = [node for node in ws.nodes if any(name.startswith("fail-count-") for name in node.attributes)]
    if not counted:
        return
    for rsc in ws.all_resources:
        if rsc.children or rsc.kind is not ResourceVariant.PRIMITIVE:
            continue
        forgotten = [action.node for action in rsc.action_by_key.get(f"{rsc.id}_clear_failcount_0", ())]
        for node in counted:
            if node in forgotten:
                continue  # what is about to be cleared drives nothing away
            subject = threshold_reached(ws, rsc, node)
            if subject is not None:
                adjust(subject, node, -INFINITY)
                subject.reasons.append(Reason(Cause.FAIL_COUNT, rsc.id, node.index, -INFINITY))


# What may run on one node alone, because its agent only fails there since the boot and it cannot be stopped (`facts/unseen`).
# As a rule a daemon or a mount is not there yet, so the agent is given time. It runs nowhere meanwhile. If the agent goes on failing, and
# another node could serve with the resource, its node is fenced, as after any failed stop. For one resource that is never more than one
# node.


def give_up_waiting(ws: WorkingSet) -> None:
    """Fence a node whose agent goes on failing for a resource that could run elsewhere. This comes when it is known where resources may
    run, and before they are placed."""
    for unseen in all_unseen(ws):
        rsc, node = unseen.rsc, unseen.node
        if (
            unseen.is_served
            or not unseen.managed
            or unseen.is_under_way
            or unseen.times_asked < PATIENCE
            or not node.online
        ):
            continue
        if rsc.running_on != [node]:
            continue  # it would take more than one node; another one may answer soon
        is_wanted = rsc.target_role is not Role.STOPPED and all(each.ticket.granted for each in rsc.tickets)
        demand = operation_settings(ws, rsc, node, "stop", 0).on_fail
        if is_wanted and demand is OnFail.FENCE and can_fence(ws, node) and _has_another_place(ws, unseen):
            fence_node(ws, node, say("reasons.resource-failed", resource=rsc.id))
            rsc.managed, rsc.blocked = True, False  # its end there is that of the node


def _has_another_place(ws: WorkingSet, unseen: Unseen) -> bool:
    """Where the agent has answered that it does not run: elsewhere it would count as running, too."""
    rsc = unseen.rsc
    others = [node for node in ws.nodes if node is not unseen.node and node.index in rsc.known_on]
    return any(node_available(node, rsc.allowed.get(node.index, -1)) for node in others)
