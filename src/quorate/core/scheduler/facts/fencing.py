# Derived from Pacemaker: lib/pengine/unpack.c, pe_actions.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Records that a node must be fenced: as node state while the scheduler unpacks the status section, and as an action
once actions can be created.
"""

from __future__ import annotations

from quorate.model.sentences import LocalizedText

from ..working_set import Action, Node, WorkingSet
from ..working_set.actions import cluster_action
from ..working_set.terms import OPTIONAL
from .operations import add_fencing_digests
from .options import ms_to_seconds


def can_fence(ws: WorkingSet, node: Node | None) -> bool:
    """Return whether this partition can fence the node. A guest can be fenced if each of its hosts is online or can be
    fenced.
    """
    if node is not None and node.is_guest:
        assert node.remote_resource is not None and node.remote_resource.container is not None
        hosts = node.remote_resource.container.running_on
        return all(host.online or can_fence(ws, host) for host in hosts)
    if not ws.fencing_enabled or not ws.have_fencing_device:
        return False
    if ws.has_quorum or ws.quorum_policy.value == "ignore":
        return True
    # Without quorum, only an online cluster node may be fenced. A remote node may belong to the quorate partition by
    # now.
    return node is not None and node.online and not node.is_remote


def fence_node(ws: WorkingSet, node: Node, reason: LocalizedText, priority_delay: bool = False) -> None:
    """Mark a node for fencing; for a guest, mark its container for recovery. The first reason is kept."""
    if node.is_guest:
        assert node.remote_resource is not None
        container = node.remote_resource.container
        assert container is not None
        if not container.failed and container.managed:
            node.remote_requires_reset = True
            container.mark_failed()
        return
    if _is_dangling_guest(node):
        if node.remote_resource is not None:
            node.remote_resource.mark_failed()
        return
    if node.is_remote_or_guest:
        connection = node.remote_resource
        if connection is None or connection.managed:
            node.remote_requires_reset = True
    elif node.unclean:
        return
    node.unclean = True
    _record_fencing(ws, node, reason, priority_delay)


def _is_dangling_guest(node: Node) -> bool:
    """Return whether the node is a guest whose container is no longer configured."""
    return (
        node.is_remote_or_guest
        and node.remote_resource is not None
        and node.remote_resource.container is None
        # the connection was removed from the configuration, and had run inside a container
        and node.remote_resource.removed_filler
    )


def _record_fencing(ws: WorkingSet, node: Node, reason: LocalizedText, priority_delay: bool) -> None:
    if node.fence_reason is None:
        node.fence_reason = reason
    if ws.can_create_actions:
        fence_action(ws, node, None, True, reason, priority_delay)
    else:
        ws.early_actions.append(("fence", None, node, ""))  # queued until actions can be created
    if priority_delay:
        ws.stage_cache.setdefault("priority_delay", set()).add(node.index)


def fence_action(
    ws: WorkingSet,
    node: Node,
    operation: str | None,
    optional: bool,
    reason: LocalizedText | None,
    priority_delay: bool = False,
) -> Action:
    """Return the action that fences the node, or unfences it if `operation` is "on". Each such action is created only
    once.
    """
    operation = operation or ws.fencing_action
    key = f"stonith-{node.name}-{operation}"
    action = ws.fence_actions.get(key)
    if action is None:
        action = cluster_action(ws, key, "stonith", node, True)
        ws.fence_actions[key] = action
        action.meta["on_node"] = node.name
        action.meta["on_node_uuid"] = node.id
        action.meta["stonith_action"] = operation
        if ws.enable_unfencing:
            add_fencing_digests(ws, action, node)
    if ws.priority_fencing_delay_ms and (
        priority_delay or node.index in ws.stage_cache.get("priority_delay", ()) and operation != "on"
    ):
        action.meta.setdefault("priority-fencing-delay", str(_priority_delay(ws, node)))
    if not optional and can_fence(ws, node):
        action.flags &= ~OPTIONAL
    if reason is not None and action.reason is None:
        action.reason = reason
    return action


def _priority_delay(ws: WorkingSet, node: Node) -> int:
    """Return the delay in seconds for fencing this node. It protects the node that runs the highest-priority resources."""
    if node.is_remote_or_guest or node.online:  # An online node is in our partition.
        return 0
    cluster_nodes = [cluster_node for cluster_node in ws.nodes if not cluster_node.is_remote_or_guest]
    online_nodes = [cluster_node for cluster_node in cluster_nodes if cluster_node.online]
    if len(online_nodes) > len(cluster_nodes) / 2:
        return 0
    highest_priority = max(cluster_node.priority for cluster_node in cluster_nodes)
    lowest_priority = min(cluster_node.priority for cluster_node in cluster_nodes)
    if highest_priority == lowest_priority or node.priority < highest_priority:
        return 0
    return ms_to_seconds(ws.priority_fencing_delay_ms)
