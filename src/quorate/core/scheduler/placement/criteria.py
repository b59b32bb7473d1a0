# Derived in part from Pacemaker: lib/pacemaker/pcmk_scheduler.c, pcmk_sched_resource.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Scores and bans nodes for each resource before the resources are assigned.

The criteria include location constraints, stickiness, exclusive discovery, shutdown locks and fail counts. `pipeline`
calls them in order.
"""

from __future__ import annotations

from quorate.model.sentences import say
from quorate.model.values import INFINITY, add_scores

from ..constraints.new_actions import new_action
from ..facts.activity import add_node_score
from ..facts.failcounts import FailCountFlags, fail_count, fail_count_cache, fail_count_name, strip_instance_number
from ..facts.fencing import can_fence, fence_node
from ..facts.nodes import is_quorate_cib
from ..facts.operations import operation_settings
from ..facts.unseen import REPROBES_BEFORE_FENCING, UnseenResource, unseen_resources_of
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
from .colocations import is_node_available


def apply_locations(ws: WorkingSet) -> None:
    for location in ws.locations:
        _apply_location(location.rsc, location, location.scores)


def _apply_location(rsc: Resource, location: Location, scores: dict[int, int]) -> None:
    """Add the constraint's node scores to `rsc`. Its variant decides whether its children get them too."""
    _apply_to_resource(rsc, location, scores)
    if rsc.kind is ResourceVariant.GROUP:
        # In a colocated group only the first member gets the scores, because the others follow it.
        later_scores = {index: 0 for index in scores} if is_colocated(rsc) else scores
        for position, member in enumerate(rsc.children):
            _apply_location(member, location, later_scores if position else scores)
    elif rsc.kind is ResourceVariant.CLONE:
        for child in rsc.children:
            _apply_location(child, location, scores)
    elif rsc.kind is ResourceVariant.BUNDLE:
        _apply_location_to_bundle(rsc, location, scores)


def _apply_to_resource(rsc: Resource, location: Location, scores: dict[int, int]) -> None:
    if location.role > Role.STARTED and location.role is not rsc.next_role:
        return
    if location.role is Role.STOPPED and rsc.next_role is not Role.STOPPED:
        return
    allowed = rsc.allowed_node_scores
    for index, score in scores.items():
        old_score = allowed.get(index)
        allowed[index] = score if old_score is None else add_scores(old_score, score)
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
    if not ws.symmetric and node.index not in rsc.allowed_node_scores:
        return
    add_node_score(rsc, node, rsc.stickiness)
    rsc.reasons.append(Reason(Cause.STICKINESS, None, node.index, rsc.stickiness))


def apply_exclusive_discovery(ws: WorkingSet, rsc: Resource) -> None:
    """Apply resource-discovery=exclusive: ban every node that no exclusive location constraint names."""
    if not (rsc.exclusive_discovery or rsc.top.exclusive_discovery):
        return
    for child in rsc.children:
        apply_exclusive_discovery(ws, child)
    for index in rsc.allowed_node_scores:
        if rsc.discovery.get(index, Discovery.ALWAYS) is not Discovery.EXCLUSIVE:
            rsc.allowed_node_scores[index] = -INFINITY


def _apply_location_to_bundle(bundle: Resource, location: Location, scores: dict[int, int]) -> None:
    for replica in replicas_of(bundle):
        _apply_location(replica.container, location, scores)
        if replica.ip is not None:
            _apply_location(replica.ip, location, scores)
    child = bundle.bundle.child if bundle.bundle is not None else None
    if child is not None and location.role in (Role.PROMOTED, Role.UNPROMOTED):
        _apply_location(child, location, scores)
        child.locations.insert(0, location)


def apply_futile_clone_bans(ws: WorkingSet) -> None:
    """Ban clones from the nodes on which an earlier pass found that they could never start (`graph/futility`)."""
    for name, node_name in ws.futile_bans:
        clone, banned_node = ws.resource_by_id[name], ws.node_by_name[node_name]
        add_node_score(clone, banned_node, -INFINITY)
        clone.reasons.append(Reason(Cause.ORDERING, "waits-for-ever", banned_node.index, -INFINITY))


def ban_remotes_while_frozen(ws: WorkingSet) -> None:
    """Keep running resources from moving to remote nodes while the cluster is frozen.

    With `no-quorum-policy=freeze`, a partition without quorum keeps running its resources. A resource that it moved to
    a remote node would survive the fencing of the partition, and the other partition would start a second instance.
    """
    if ws.has_quorum or ws.quorum_policy is not QuorumPolicy.FREEZE or not is_quorate_cib(ws):
        return
    remotes = [node for node in ws.nodes if node.is_remote]
    for rsc in ws.all_resources:
        for node in remotes:
            if rsc.running_on and node not in rsc.running_on and node.index in rsc.allowed_node_scores:
                rsc.allowed_node_scores[node.index] = -INFINITY
                rsc.reasons.append(Reason(Cause.OPTION, "no-quorum-policy", node.index, -INFINITY))


def apply_shutdown_locks(ws: WorkingSet) -> None:
    """Lock the resources of a cleanly shut down node to that node, and clear expired locks."""
    for rsc, node in ws.stage_cache.get("expired_locks", ()):
        _clear_history(ws, rsc, node)
    if not ws.shutdown_lock:
        return
    for rsc in ws.resources:
        _apply_shutdown_lock(ws, rsc)


def _clear_history(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """Schedule the deletion of the resource's history on the node, which is where the shutdown lock is stored."""
    action = new_action(ws, rsc, op_key(rsc.id, "lrm_delete"), "lrm_delete", node, False)
    action.flags |= ON_DC | RUNNABLE


def _apply_shutdown_lock(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.kind is ResourceVariant.GROUP:
        for member in rsc.children:
            _apply_shutdown_lock(ws, member)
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
        # Run the scheduler again just after the lock expires.
        ws.request_recheck(rsc.lock_time + ws.shutdown_lock_ms // 1000 + 1)
    for index in rsc.allowed_node_scores:
        if index != rsc.lock_node.index:
            rsc.allowed_node_scores[index] = -INFINITY
    rsc.reasons.append(Reason(Cause.SHUTDOWN_LOCK, None, rsc.lock_node.index, -INFINITY))


# Bans because of failures.
# Normally a failed start bans a resource from the node until an operator cleans it up. That is wrong for a resource
# that depends on something outside the cluster, which is often not back yet after a power outage: a lock service, a
# fence device, a network interface, a disk shelf. Fence devices and the agents shipped with quorate are therefore
# retried after `START_RETRY_DELAY_MS`, unless they have a `failure-timeout`.

START_RETRY_DELAY_MS = 30_000
# quorate's own OCF provider, and the (provider, type) of each agent that quorate ships under another provider.
SHIPPED_PROVIDER, OTHER_SHIPPED_AGENTS = ("quorate", (("heartbeat", "makeRAID"),))


def _has_shipped_agent(rsc: Resource) -> bool:
    is_shipped = rsc.agent_provider == SHIPPED_PROVIDER or (rsc.agent_provider, rsc.agent_type) in OTHER_SHIPPED_AGENTS
    return rsc.agent_class == "ocf" and is_shipped


def _start_retry_time(ws: WorkingSet, rsc: Resource, node: Node) -> int:
    """Return the wall-clock time in seconds at which a failed start on `node` is retried automatically, or 0 for never.

    The retry also clears the resource's other failures on that node. There is no retry if a stop has failed too.
    """
    if not _has_shipped_agent(rsc) and not (rsc.is_fencing_device and is_quorate_cib(ws)):
        return 0  # As in Pacemaker. This includes fence devices in a CIB that Pacemaker wrote.
    if "failure-timeout" in rsc.meta or any(op.xml.get("on-fail") == "block" for op in rsc.configured_operations):
        return 0
    name = fail_count_name(rsc)
    failed_operations = {
        operation
        for candidate, entries in fail_count_cache(ws).for_node(node)[0].items()
        if candidate == name or (not rsc.unique and strip_instance_number(candidate) == name)
        for operation, _ in entries
    }
    if "start_0" not in failed_operations or "stop_0" in failed_operations:
        return 0
    return fail_count(ws, node, rsc, FailCountFlags.DEFAULT).last_failure + START_RETRY_DELAY_MS // 1000


def check_migration_threshold(ws: WorkingSet, rsc: Resource, node: Node) -> Resource | None:
    """Return the resource that must leave `node` because `rsc` failed there too often, or None.

    For an anonymous clone, the resource to ban is the outermost parent. If a failed start is due for a retry, schedule
    the clearing of the fail count in this transition and return None.
    """
    if rsc.migration_threshold == 0 or rsc.failure_ignored:
        return None
    retry_at = _start_retry_time(ws, rsc, node)
    if retry_at and ws.now >= retry_at:
        schedule_clear_fail_count(ws, rsc, node, "it is tried again")
        return None
    ws.request_recheck(retry_at or None)
    count = fail_count(ws, node, rsc).count
    if count > 0 and count >= rsc.migration_threshold:
        return rsc if rsc.unique else rsc.top
    return None


def schedule_clear_fail_count(ws: WorkingSet, rsc: Resource, node: Node, reason: str) -> Action:
    key = op_key(rsc.id, "clear_failcount")
    action = new_action(ws, rsc, key, "clear_failcount", node, False)
    action.meta["op_no_wait"] = "true"
    if action.reason is None:
        action.reason = reason
    return action


def apply_migration_thresholds(ws: WorkingSet) -> None:
    """Ban each resource from the nodes on which it has reached its migration threshold."""
    nodes_with_failures: list[Node] = [
        node for node in ws.nodes if any(name.startswith("fail-count-") for name in node.attributes)
    ]
    if not nodes_with_failures:
        return
    for rsc in ws.all_resources:
        if rsc.children or rsc.kind is not ResourceVariant.PRIMITIVE:
            continue
        clearing_nodes = [action.node for action in rsc.action_by_key.get(f"{rsc.id}_clear_failcount_0", ())]
        for node in nodes_with_failures:
            if node in clearing_nodes:
                continue  # A fail count that is about to be cleared causes no ban.
            banned_rsc = check_migration_threshold(ws, rsc, node)
            if banned_rsc is not None:
                add_node_score(banned_rsc, node, -INFINITY)
                banned_rsc.reasons.append(Reason(Cause.FAIL_COUNT, rsc.id, node.index, -INFINITY))


# The rest handles "unseen" resources (`facts/unseen`) that cannot be stopped. The agent of such a resource has only
# failed on a node since that node booted, so nobody knows whether it runs there. That node may have the only instance.
#
# Usually a daemon or a mount is not ready yet, so the agent is given time, and the resource is not started anywhere
# meanwhile. If the agent keeps failing and another node could run the resource, the node is fenced, as after any failed
# stop. At most one node is fenced for one resource.


def fence_for_unseen_resources(ws: WorkingSet) -> None:
    """Fence a node whose agent keeps failing for a resource that could run elsewhere.

    Call this after the allowed nodes are known and before resources are assigned.
    """
    for unseen in unseen_resources_of(ws):
        rsc, node = unseen.rsc, unseen.node
        if (
            unseen.is_active_elsewhere
            or not unseen.was_managed
            or unseen.has_pending_operation
            or unseen.reprobe_count < REPROBES_BEFORE_FENCING
            or not node.online
        ):
            continue
        if rsc.running_on != [node]:
            continue  # More than one node would have to be fenced, and one of them may respond soon.
        should_run = rsc.target_role is not Role.STOPPED and all(
            constraint.ticket.granted for constraint in rsc.tickets
        )
        on_fail = operation_settings(ws, rsc, node, "stop", 0).on_fail
        if should_run and on_fail is OnFail.FENCE and can_fence(ws, node) and _has_alternative_node(ws, unseen):
            fence_node(ws, node, say("reasons.resource-failed", resource=rsc.id))
            rsc.managed, rsc.blocked = True, False  # Fencing the node stops the resource there.


def _has_alternative_node(ws: WorkingSet, unseen: UnseenResource) -> bool:
    """Return whether another allowed node has reported the resource as stopped.

    A node without such a report is no alternative, because the resource's state is unknown there too.
    """
    rsc = unseen.rsc
    other_nodes = [node for node in ws.nodes if node is not unseen.node and node.index in rsc.known_on]
    return any(is_node_available(node, rsc.allowed_node_scores.get(node.index, -1)) for node in other_nodes)
