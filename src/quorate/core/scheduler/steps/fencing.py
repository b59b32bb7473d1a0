# Derived from Pacemaker (pcmk_scheduler.c, pe_actions.c, pcmk_sched_remote.c, pcmk_sched_probes.c,
# pcmk_sched_fencing.c, pcmk_sched_primitive.c, pcmk_graph_producer.c): warn_of_unfenced, _find_unavailable,
# assess_nodes, _manages_anything, _explain_lost_control, obstacle, _is_unclean, _create_fencing, _should_win_race.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which nodes are fenced, and what can be done on each node. See "Fencing" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set

import msgspec

from quorate.model.sentences import LocalizedText, say

from ..cluster import Cluster, Message, Node, Resource
from ..cluster.queries import can_fence
from ..constraints import Constraints
from ..placement import Placement
from .connections import container_of, is_connecting, is_wanted
from .probes import find_unknown, is_refreshed
from .terms import Step
from .unfencing import device_digests


class Outlook(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """The state of the nodes, now that the connections have been placed."""

    reachable: Set[Node]
    unclean: Mapping[Node, LocalizedText]  # Each has the reason why it must be fenced.
    fenced: Mapping[Node, Step]  # The fencings, in the order of the node names.
    unavailable: Mapping[Node, str]  # Each has the reason why it executes nothing, even if it is clean.
    unknown: Mapping[Node, Sequence[Resource]]  # The primitives whose state on a node has to be established.

    def is_implied(self, task: str, node: Node | None) -> bool:
        """Return whether a fencing has the effect of this task."""
        return node in self.fenced and task in ("stop", "demote")

    def obstacle(self, task: str, node: Node | None) -> str | None:
        """Return why the node cannot execute the task. An unclean guest node is restarted after the stops."""
        if node is None or self.is_implied(task, node):
            return None
        is_unclean = node in self.unclean and (task == "stop" or not node.is_guest)
        if is_unclean:
            return "an unclean node"
        # What runs there still serves its dependents. A new start needs the connection's, which is impossible.
        if task not in ("start", "promote") and _is_held_by_absent_host(node):
            return "a lost host"
        return self.unavailable.get(node)


def assess_nodes(cluster: Cluster, constraints: Constraints, placement: Placement) -> Outlook:
    nodes = cluster.ordered_nodes
    reachable = {node for node in nodes if node.online or is_connecting(cluster, placement, node)}
    unclean = {
        node: node.fence_reason or say("reasons.node-unclean")
        for node in nodes
        if _is_unclean(cluster, placement, node)
    }
    clean_nodes = [node for node in nodes if node not in unclean and (node in reachable or node.is_remote)]
    unknown = find_unknown(cluster, constraints, placement, clean_nodes)
    for node in clean_nodes:
        if node not in reachable:
            unknown[node] = _list_unnoticed(cluster, node, unknown[node])
        if node.is_remote and (reason := _explain_lost_control(cluster, placement, node, bool(unknown[node]))):
            unclean[node] = reason
    due = {node: reason for node, reason in unclean.items() if not node.is_guest}
    due |= {node: say("reasons.guest-unclean") for node in nodes if node.is_guest and node.remote_requires_reset}
    targets = [node for node in nodes if node in due and can_fence(cluster, node) and _manages_anything(cluster)]
    return Outlook(
        reachable=reachable,
        unclean=unclean,
        fenced={node: _create_fencing(cluster, placement, node, due[node]) for node in targets},
        unavailable=_find_unavailable(cluster, reachable),
        unknown={node: resources for node, resources in unknown.items() if node.is_guest or node not in targets},
    )


def warn_of_unfenced(cluster: Cluster, placement: Placement, outlook: Outlook) -> list[Message]:
    """Return a warning of each node that stays unclean, and one of the cause, unless no resource waits for fencing."""
    names = [node.name for node in outlook.unclean if not node.is_guest and node not in outlook.fenced]
    if not names or (cluster.overlaps.harmless_ids and all(rsc.skips_fencing for rsc in placement.assignments)):
        return []
    messages = [Message("cannot-fence", say("warnings.cannot-fence", node=name), name) for name in names]
    if not cluster.fencing_enabled:
        messages.append(Message("no-integrity", say("warnings.no-integrity")))
    elif not cluster.has_quorum:
        messages.append(Message("no-quorum-fencing", say("warnings.no-quorum-fencing")))
    return messages


def _find_unavailable(cluster: Cluster, reachable: Set[Node]) -> dict[Node, str]:
    reasons = {}
    for node in cluster.nodes:
        if node.pending:
            reasons[node] = "a joining node"
        elif node.is_guest and not can_fence(cluster, node):
            reasons[node] = "a lost host"
        elif node not in reachable and (node.remote_requires_reset or not node.is_guest):
            reasons[node] = "an offline node"
    return reasons


def _is_held_by_absent_host(node: Node) -> bool:
    """Return whether the node's connection stays on a host that has left with it, or is awaited."""
    connection = node.remote_resource
    hosts = connection.running_on if connection is not None and connection.blocked else ()
    return bool(hosts) and all(host.is_holding and not host.online for host in hosts)


def _explain_lost_control(
    cluster: Cluster, placement: Placement, node: Node, has_unknown: bool
) -> LocalizedText | None:
    """Return why a remote node must be fenced: it may be running something that no connection will ever stop."""
    connection = node.remote_resource
    if connection is None or not connection.managed or is_wanted(placement, connection):
        return None
    if connection.removed and "container" in connection.meta:
        return None  # No device fences a former guest node.
    is_broken = connection.failed or any(host.unclean for host in connection.running_on)
    if not node.online:
        awaits_reconnect = node.remote_was_fenced and connection.remote_reconnect_ms
        needs_probes = is_broken and cluster.options.enable_startup_probes and not awaits_reconnect
        return say("reasons.connection-lost") if needs_probes or (has_unknown and cluster.fencing_enabled) else None
    if is_broken and node.running_resources:
        return say("reasons.remote-active")
    return say("reasons.remote-unknown") if is_broken and has_unknown else None


def _is_unclean(cluster: Cluster, placement: Placement, node: Node) -> bool:
    return node.unclean and not (node.lacks_status_entry and is_connecting(cluster, placement, node))


def _manages_anything(cluster: Cluster) -> bool:
    """Return whether any resource is managed, or is blocked only by a node that holds it or by its migration."""
    migrating = {pending.rsc for pending in cluster.pending_operations if pending.migration_target is not None}
    return any(
        rsc.managed or (rsc.blocked and (rsc in migrating or any(node.is_holding for node in rsc.running_on)))
        for rsc in cluster.all_resources
    )


def _list_unnoticed(cluster: Cluster, node: Node, unknown: Sequence[Resource]) -> list[Resource]:
    """Return the resources that may be running on a remote node that cannot be reached."""
    connection = node.remote_resource
    is_guarded = cluster.policy.unreachable_remote and (cluster.fencing_enabled or cluster.options.have_watchdog)
    if connection is None or not is_guarded or node.remote_was_fenced or node.maintenance:
        return []
    if any(host.online and is_refreshed(connection, host) for host in cluster.nodes):
        return []
    members = [host for host in cluster.nodes if host.online and not host.is_remote_or_guest]
    if members and all(host.shutdown for host in members):
        return []  # Nothing is going to start, and the DC would wait for the fencing before it leaves.
    has_failed_start = any(f"fail-count-{connection.id}#start_0" in host.attributes for host in cluster.nodes)
    is_unobserved = has_failed_start and not node.is_followed_since_boot
    return [rsc for rsc in unknown if rsc.managed and not rsc.is_bundled and (is_unobserved or is_refreshed(rsc, node))]


def _create_fencing(cluster: Cluster, placement: Placement, node: Node, reason: LocalizedText) -> Step:
    action = cluster.options.stonith_action
    if node.is_guest:
        action = "reboot" if is_wanted(placement, container_of(node)) else "off"
    meta = {"stonith_action": action, **device_digests(cluster, node)}
    if node.is_fencing_delayed and (delay_ms := cluster.options.priority_fencing_delay_ms):
        meta["priority_fencing_delay"] = str((delay_ms + 500) // 1000 if _should_win_race(cluster, node) else 0)
    name = f"stonith-{node.name}-{action}"
    return Step("stonith", None, node, is_pseudo=node.is_guest, reason=reason, meta=meta, name=name)


def _should_win_race(cluster: Cluster, target: Node) -> bool:
    """Return whether the target may be fencing this partition too, and runs the more important resources."""
    members = [node for node in cluster.nodes if not node.is_remote_or_guest]
    priorities = [node.priority for node in members]
    has_majority = 2 * sum(node.online for node in members) > len(members)
    return not has_majority and min(priorities) < target.priority == max(priorities)
