# Derived from Pacemaker: lib/pengine/unpack.c, native.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Applies what the operation histories show: where a resource counts as active, which nodes are banned, and what must
be stopped or fenced.

`status.py` puts three sets of node indexes into `ws.stage_cache`:
- "holding": nodes that left the cluster while resources were running there.
- "awaited": those of the holding nodes that may be about to return, so that failover is postponed.
- "joining": nodes that are rejoining the cluster right now.

Actions cannot be created yet at this stage. The required ones are queued in `ws.early_actions`, as (task, resource,
node, detail).
"""

from __future__ import annotations

from quorate.model.sentences import say
from quorate.model.values import INFINITY, add_scores

from ..working_set import (
    Discovery,
    MultipleActive,
    Node,
    OnFail,
    QuorumPolicy,
    Requires,
    Resource,
    ResourceVariant,
    Role,
    WorkingSet,
)
from ..working_set.reasons import Cause, Reason
from .fencing import fence_node
from .nodes import is_guest_being_probed, is_guest_migrating, is_quorate_cib

# If a plan stops a migrating guest node, no new connection causes the plan that recovers its services.
GUEST_RECHECK_SECONDS = 2


def set_next_role(rsc: Resource, role: Role, reason: str) -> None:
    rsc.next_role = role
    rsc.next_role_reason = reason


def set_active_role(rsc: Resource) -> None:
    rsc.role = Role.UNPROMOTED if rsc.top.promotable else Role.STARTED


def _is_unfenceable_guest(ws: WorkingSet, node: Node) -> bool:
    """Return whether this is a guest whose container is unmanaged, and keeps running on a healthy host."""
    container = node.remote_resource.container if node.remote_resource is not None else None
    if container is None or container.managed or not is_quorate_cib(ws):
        return False
    return any(not host.unclean for host in container.running_on)


def _must_stop_on_target(ws: WorkingSet, rsc: Resource, source: Node) -> bool:
    """Return whether the source has sent the guest into this partition, which must stop it for lack of quorum."""
    if ws.has_quorum or ws.quorum_policy in (QuorumPolicy.IGNORE, QuorumPolicy.FREEZE):
        return False
    targets = {op.xml.get("migrate_target") for op in rsc.operations if op.node is source and op.task == "migrate_to"}
    return any(node.online and node.name in targets for node in ws.nodes)


def apply_history(ws: WorkingSet, rsc: Resource, node: Node, on_fail: OnFail) -> None:
    """Update the working set from one resource's history on one node. `on_fail` is the most severe recovery that its
    failures require.
    """
    is_active = rsc.role > Role.STOPPED
    if rsc.role is not Role.UNKNOWN:
        ancestor: Resource | None = rsc
        while ancestor is not None:
            ancestor.known_on.setdefault(node.index, node)
            if ancestor.unique:
                break
            ancestor = ancestor.parent
    if is_active and not node.online and not node.maintenance and rsc.managed:
        reason = say("reasons.active", resource=rsc.id)
        if node.is_guest and (is_guest_being_probed(ws, node) or _is_unfenceable_guest(ws, node)):
            rsc.mark_blocked()
        elif is_guest_migrating(ws, node):
            rsc.mark_blocked()
            rsc.serves_while_blocked = on_fail is OnFail.IGNORE
            ws.request_recheck(ws.now + GUEST_RECHECK_SECONDS)
        elif node.is_guest:
            rsc.mark_failed()
            fence_node(ws, node, reason)
        elif node.index in ws.stage_cache.get("awaited", ()) and not _must_stop_on_target(ws, rsc, node):
            # The node may be about to return, so the resource is not moved. This includes fence devices, because any
            # node can use a fence device no matter where the device's resource runs.
            rsc.mark_blocked()
        elif ws.fencing_enabled:
            connection = node.remote_resource
            if node.is_remote and connection is not None and not connection.failed:
                # This flag lets the fencing be dropped if another node can re-establish the connection.
                node.lacks_status_entry = True
                reason = say("reasons.active-revocable", resource=rsc.id)
            fence_node(ws, node, reason)
        elif node.index in ws.stage_cache.get("holding", ()):
            _block_on_departed_node(ws, rsc, node)
    elif is_active and rsc.managed and node.index in ws.stage_cache.get("joining", ()):
        # The node is about to rejoin, so the resources that keep running there are not moved.
        rsc.mark_blocked()
        rsc.serves_while_blocked = on_fail is OnFail.IGNORE
    original_on_fail = on_fail
    if node.unclean:
        on_fail = OnFail.IGNORE
    _apply_on_fail(ws, rsc, node, on_fail, is_active)
    if rsc.failed and rsc.is_remote_connection:
        remote_node = ws.node_by_name.get(rsc.id)
        if remote_node is not None and remote_node.unclean:
            remote_node.lacks_status_entry = False
    if rsc.role not in (Role.STOPPED, Role.UNKNOWN):
        record_running_on(ws, rsc, node, failed=original_on_fail is not OnFail.IGNORE)
        if on_fail in (OnFail.DEMOTE, OnFail.BLOCK):
            rsc.failed = True
        elif on_fail is not OnFail.IGNORE:
            rsc.mark_failed()
    elif ":" in rsc.history_id and not rsc.unique and rsc.parent is not None:
        rsc.history_id = rsc.id  # Old histories have instance numbers even for anonymous clones.
    elif (rsc.index, node.index) in ws.stage_cache.get("stops_asked", ()):
        # It is not running here, so the stop is only needed before a start.
        for position, entry in enumerate(ws.early_actions):
            if entry[0] == "stop" and entry[1] is rsc and entry[2] is node:
                ws.early_actions[position] = ("may_stop", rsc, node, entry[3])
    if rsc.role is Role.STOPPED and rsc.partial_migration_source is node and rsc.partial_migration_target is not None:
        rsc.role = Role.STARTED


def _block_on_departed_node(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """Leave the resource where it is, because its node left the cluster while running it and cannot be fenced."""
    rsc.mark_blocked()
    ws.warn("held", say("warnings.held", resource=rsc.id, node=node.name), rsc.id)


def departed_node_running(ws: WorkingSet, rsc: Resource) -> Node | None:
    """Return the offline node on which this resource is assumed to keep running, or None.

    Such a node either left the cluster without stopping the resource, or was lost and may be about to return.
    """
    return next((node for node in rsc.running_on if node.index in ws.stage_cache.get("holding", ())), None)


def is_awaited_remote(ws: WorkingSet, node: Node | None) -> bool:
    """Return whether this is a lost remote node that keeps its services. Nothing is planned there until it is back."""
    return node is not None and node.is_remote and node.index in ws.stage_cache.get("holding", ())


def is_left_running(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return whether the node is offline and this transition assumes that the resource keeps running there."""
    is_not_fenced = node.index in ws.stage_cache.get("awaited", ()) or not node.unclean
    return is_not_fenced and node in rsc.running_on and node.index in ws.stage_cache.get("holding", ())


def format_departed_node_advice(node: Node) -> str:
    """Return a message that explains how to unblock the resources that were running on a node when it left the cluster."""
    advice = (
        f"start the cluster software there, or confirm that the machine is off (stonith_admin --confirm {node.name})"
    )
    return f"{node.name} left the cluster while it ran there; {advice}"


def _apply_on_fail(ws: WorkingSet, rsc: Resource, node: Node, on_fail: OnFail, is_active: bool) -> None:
    """Record the recovery that an on-fail policy requires."""
    if on_fail is OnFail.IGNORE:
        return
    if on_fail is OnFail.DEMOTE:
        rsc.failed = True
        ws.early_actions.append(("demote", rsc, node, ""))
    elif on_fail in (OnFail.FENCE, OnFail.RESTART_CONTAINER) and _is_unfenceable_guest(ws, node):
        rsc.mark_blocked()  # Otherwise a stop that fails would be repeated without end.
    elif on_fail is OnFail.FENCE:
        fence_node(ws, node, say("reasons.resource-failed", resource=rsc.id))
    elif on_fail is OnFail.STANDBY:
        node.standby = True
        node.standby_onfail = True
    elif on_fail is OnFail.BLOCK:
        rsc.mark_blocked()
    elif on_fail is OnFail.BAN:
        ban_from_node(ws, rsc, node, "__action_migration_auto__")
    elif on_fail is OnFail.STOP:
        set_next_role(rsc, Role.STOPPED, "on-fail=stop")
    elif on_fail is OnFail.RESTART:
        if is_active:
            rsc.mark_failed()
            require_stop_of(ws, rsc, node)
    elif on_fail is OnFail.RESTART_CONTAINER:
        rsc.mark_failed()
        if rsc.container is not None and rsc.is_bundled:
            ws.stage_cache.setdefault("containers_to_stop", []).append(rsc.container)
        elif rsc.container is not None:
            require_stop_of(ws, rsc.container, node)
        elif is_active:
            require_stop_of(ws, rsc, node)
    elif on_fail is OnFail.RESET_REMOTE:
        rsc.mark_failed()
        if ws.fencing_enabled and rsc.is_remote_connection:
            remote_node = ws.node_by_name.get(rsc.id)
            if remote_node is not None and remote_node.is_remote and not remote_node.remote_was_fenced:
                fence_node(ws, remote_node, say("reasons.remote-lost"))
        if rsc.role > Role.STOPPED:
            require_stop_of(ws, rsc, node)
        if rsc.remote_reconnect_ms:
            set_next_role(rsc, Role.STOPPED, "remote reset")


def require_stop_of(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    ws.early_actions.append(("stop", rsc, node, ""))
    ws.stage_cache.setdefault("stops_asked", set()).add((rsc.index, node.index))


def add_node_score(rsc: Resource, node: Node, score: int) -> None:
    """Add `score` to the node's score for the resource and all its members."""
    for child in rsc.children:
        add_node_score(child, node, score)
    rsc.allowed_node_scores[node.index] = add_scores(rsc.allowed_node_scores.get(node.index, 0), score)


def hard_error_scope(rsc: Resource) -> Resource:
    """Return the resource to ban after an error that no retry can fix: the whole clone for an anonymous instance,
    otherwise `rsc` itself.
    """
    return rsc if rsc.unique else rsc.top


def ban_from_node(ws: WorkingSet, rsc: Resource, node: Node, reason: str) -> None:
    """Ban the resource from the node because of its history."""
    add_node_score(rsc, node, -INFINITY)
    rsc.reasons.append(Reason(Cause.FAILURE, reason, node.index, -INFINITY))


def ban_everywhere(ws: WorkingSet, rsc: Resource) -> None:
    """Ban a resource from all nodes, so that it is not started again anywhere."""
    rsc.allowed_node_scores = {node.index: -INFINITY for node in ws.nodes}


def record_running_on(ws: WorkingSet, rsc: Resource, node: Node, failed: bool = False) -> None:
    """Record that a primitive is active on a node, and update its parents, the node's priority and multiple-active
    recovery.
    """
    if node in rsc.running_on:
        return
    rsc.running_on.append(node)
    node.running_resources.append(rsc)
    if rsc.kind is ResourceVariant.PRIMITIVE and not failed:
        _add_node_priority(ws, rsc, node)
    if node.maintenance:
        rsc.managed = False
        rsc.maintenance = True
    clone = rsc.enclosing_clone
    if clone is not None and not clone.unique and rsc.parent is not None:
        instance = rsc
        while instance.parent is not clone and instance.parent is not None:
            instance = instance.parent
        ws.stage_cache.setdefault("instance_on", {}).setdefault((clone.index, node.index), instance)
    ancestor: Resource | None = rsc.parent
    if not rsc.managed:
        add_node_score(rsc, node, INFINITY)
        rsc.reasons.append(Reason(Cause.UNMANAGED, None, node.index, INFINITY))
        while ancestor is not None and node not in ancestor.running_on:
            ancestor.running_on.append(node)
            ancestor = ancestor.parent
        return
    if rsc.kind is ResourceVariant.PRIMITIVE and len(rsc.running_on) > 1 and _is_multiply_active(ws, rsc):
        _recover_multiply_active(ws, rsc)
    while ancestor is not None and node not in ancestor.running_on:
        ancestor.running_on.append(node)
        if not ancestor.managed:
            add_node_score(ancestor, node, INFINITY)
        ancestor = ancestor.parent


def remove_from_node(rsc: Resource, node: Node) -> None:
    """Record that the resource is not running on the node. Do the same for each parent that has no other member there."""
    rsc.running_on.remove(node)
    node.running_resources.remove(rsc)
    ancestor = rsc.parent
    while (
        ancestor is not None
        and node in ancestor.running_on
        and not any(node in child.running_on for child in ancestor.children)
    ):
        ancestor.running_on.remove(node)
        ancestor = ancestor.parent


def _is_multiply_active(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether the resource is active on several nodes. A lost node only counts if the resource requires fencing.

    The copies of a harmless resource do not count, because `overlaps` chooses one of them. Nor do the two ends of a
    live migration.
    """
    nodes = rsc.running_on
    if set(nodes) == {rsc.partial_migration_source, rsc.partial_migration_target} and is_quorate_cib(ws):
        return False
    if rsc.is_harmless and all(node.online and not node.unclean for node in nodes):
        return False
    if rsc.requires < Requires.FENCING:
        nodes = [node for node in nodes if node.online and not node.unclean]
    return len(nodes) > 1


def _recover_multiply_active(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.multiple_active is MultipleActive.STOP_ONLY:
        for index in rsc.allowed_node_scores:
            rsc.allowed_node_scores[index] = -INFINITY
    elif rsc.multiple_active is MultipleActive.BLOCK:
        rsc.mark_blocked()
        if (
            rsc.parent is not None
            and rsc.parent.kind in (ResourceVariant.GROUP, ResourceVariant.BUNDLE)
            and (rsc.parent.multiple_active is MultipleActive.BLOCK)
        ):
            for sibling in rsc.parent.children:
                sibling.mark_blocked()


def _add_node_priority(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """Add the resource's priority to that of its node, for priority-fencing-delay."""
    priority = rsc.priority
    if not ws.priority_fencing_delay_ms or priority == 0:
        return
    if rsc.role is Role.PROMOTED:
        priority += 1
    node.priority += priority
    if node.is_guest and node.remote_resource is not None and node.remote_resource.container is not None:
        for host in node.remote_resource.container.running_on:
            host.priority += priority


def require_removed_resource_probe(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """Record that a resource that was removed from the configuration must be probed on the node."""
    ws.stage_cache.setdefault("sought", set()).add((rsc.index, node.index))


def needs_removed_resource_probe(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return whether the resource is no longer configured and must be probed on the node, because it may still run
    there.
    """
    return (rsc.index, node.index) in ws.stage_cache.get("sought", ())


def is_refreshed_on(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return whether the resource, or a part of it, may run on the node although its history there was cleared."""
    if "doubted" not in ws.stage_cache:
        return False
    if rsc.children:
        return any(is_refreshed_on(ws, child, node) for child in rsc.children)
    name = rsc.history_id if rsc.top.unique else rsc.history_id.partition(":")[0]
    if (node.index, name) in ws.stage_cache.get("dismissed", ()) and rsc.discovery.get(node.index) is Discovery.NEVER:
        return False  # The administrator has cleaned up a failed probe or stop, and says that it cannot be there.
    return (node.index, name) in ws.stage_cache["doubted"]
