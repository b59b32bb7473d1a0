"""Clears fail counts and histories. See "Cleanups" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterator

from ..cluster import Cleanup, Cluster, Node, Resource
from ..cluster.queries import fail_count
from ..placement import Placement
from ..steps.connections import is_leaving
from ..steps.fencing import Outlook
from ..steps.lifecycle import UNMANAGED
from ..steps.probes import is_refreshed
from ..steps.terms import Step, StepIndex
from .edges import FORCES, PRECEDES, Addition, Edge, link


def add_clearings(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Addition:
    """Return the steps that clear fail counts."""
    reasons = {
        (rsc, node): reason for rsc, node, reason in (*_list_removed_failures(cluster, outlook), *cluster.cleanups)
    }
    clearings, edges = [], []
    for (rsc, node), reason in reasons.items():
        obstacle = outlook.obstacle("clear_failcount", node) if placement.assignments[rsc].managed else UNMANAGED
        clearing = Step("clear_failcount", rsc, node, obstacle=obstacle, reason=reason, meta={"op_no_wait": "true"})
        clearings.append(clearing)
        if rsc.removed and fail_count(rsc, node).count:
            edges += link([clearing], steps.of(rsc, "stop"), PRECEDES)
        # The failure is the only record of why the remote node must be fenced.
        if rsc.remote_reconnect_ms and (remote := cluster.node_by_name.get(rsc.id)) and remote in outlook.fenced:
            edges.append(Edge(outlook.fenced[remote], PRECEDES, clearing))
    return Addition(clearings, edges)


def add_deletions(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Addition:
    """Return the steps that delete histories."""
    deletions, edges = [Step("lrm_delete", rsc, node) for rsc, node in cluster.expired_locks], []
    healthy_nodes = [node for node in cluster.ordered_nodes if node.online and node not in outlook.unclean]
    is_tidy = cluster.options.remove_after_stop
    for rsc, assignment in placement.assignments.items():
        if not (rsc.removed or is_tidy) or rsc.failed or not assignment.managed:
            continue
        stops = steps.of(rsc, "stop")
        for node in healthy_nodes:
            is_obsolete = _is_history_obsolete(rsc, node) and not (node.is_guest and is_leaving(placement, node))
            if is_obsolete or (is_tidy and node in rsc.running_on):
                deletions.append(deletion := Step("delete", rsc, node, is_latent=not is_obsolete))
                edges += link(stops, [deletion], PRECEDES, FORCES) + link([deletion], steps.of(rsc, "start"), PRECEDES)
    return Addition(deletions, edges)


def add_maintenance_notice(cluster: Cluster) -> Addition:
    nodes = (node for node in cluster.nodes if node.is_remote_or_guest and (node.online or node.maintenance))
    has_changed = any(node.maintenance != node.remote_maintenance for node in nodes)
    return Addition([Step("maintenance_nodes", is_pseudo=True)] if has_changed else [])


def _list_removed_failures(cluster: Cluster, outlook: Outlook) -> Iterator[Cleanup]:
    for rsc in cluster.resources if cluster.options.stop_orphan_resources else ():
        for node in cluster.ordered_nodes if rsc.removed else ():
            is_kept = node.remote_resource is None or not node.remote_resource.removed
            if node in outlook.reachable and is_kept and fail_count(rsc, node, with_contained=False).count:
                yield Cleanup(rsc, node, "it is removed")


def _is_history_obsolete(rsc: Resource, node: Node) -> bool:
    is_own = rsc.parent is None or rsc.unique  # The instances of an anonymous clone share their history.
    has_history = any(op.node is node for op in rsc.operations) and not is_refreshed(rsc, node)
    return rsc.removed and is_own and has_history and (node.maintenance or not (node.standby or node.shutdown))
