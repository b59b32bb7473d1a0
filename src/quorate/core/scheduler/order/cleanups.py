# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_scheduler.c, pcmk_sched_actions.c, pcmk_sched_remote.c):
# add_deletions, add_clearings, list_clearing_waits, _list_void_counts, _list_abandoned_histories.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Clears fail counts and histories. See "Cleanups" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterator

from ..cluster import Cleanup, Cluster, Node, Resource
from ..cluster.digests import find_stale_digests, needs_container_host_address
from ..cluster.queries import fail_count
from ..placement import Placement
from ..steps.connections import container_of, is_healthy, is_leaving, is_wanted
from ..steps.definitions import Changes, container_host, is_in_service
from ..steps.fencing import Outlook
from ..steps.lifecycle import UNMANAGED
from ..steps.probes import is_refreshed
from ..steps.terms import Step, StepIndex
from .edges import FORCES, PRECEDES, Addition, Edge, link
from .plan import Plan


def add_clearings(
    cluster: Cluster, placement: Placement, outlook: Outlook, changes: Changes, steps: StepIndex
) -> Addition:
    """Return the steps that clear fail counts."""
    cleanups = (*_list_void_counts(cluster, placement, changes), *cluster.cleanups)
    reasons = {(rsc, node): reason for rsc, node, reason in cleanups}
    clearings, edges = [], []
    for (rsc, node), reason in reasons.items():
        if not (node.online or rsc.removed) or (node.is_guest and not is_wanted(placement, container_of(node))):
            continue  # The counts go with the node.
        obstacle = outlook.obstacle("clear_failcount", node) if placement.assignments[rsc].managed else UNMANAGED
        clearing = Step("clear_failcount", rsc, node, obstacle=obstacle, reason=reason, meta={"op_no_wait": "true"})
        clearings.append(clearing)
        if rsc.is_remote_connection:
            edges += link([clearing], steps.of(rsc, "start"), PRECEDES)
        # The failure is the only record of why the remote node must be fenced.
        if rsc.remote_reconnect_ms and (remote := cluster.node_by_name.get(rsc.id)) and remote in outlook.fenced:
            edges.append(Edge(outlook.fenced[remote], PRECEDES, clearing))
    return Addition(clearings, edges)


def list_clearing_waits(plan: Plan) -> Iterator[tuple[Step, Step]]:
    """Yield the clearing of each removed resource's fail count with the stops that should wait for it."""
    for step in plan.inputs:
        if step.task == "clear_failcount" and (rsc := step.resource) and rsc.removed and step.node:
            yield from ((step, stop) for stop in plan.taken(rsc, "stop") if fail_count(rsc, step.node).count)


def add_deletions(
    cluster: Cluster, placement: Placement, outlook: Outlook, changes: Changes, steps: StepIndex
) -> Addition:
    """Return the steps that delete histories."""
    deletions, edges = [Step("lrm_delete", rsc, node) for rsc, node in cluster.expired_locks], []
    obsolete = dict.fromkeys((*changes.foreign_histories, *_list_abandoned_histories(placement)))
    tidied = [
        (rsc, node) for rsc in placement.assignments if cluster.options.remove_after_stop for node in rsc.running_on
    ]
    for rsc, node in obsolete | dict.fromkeys(tidied):
        if placement.assignments[rsc].managed and not rsc.failed and node.online and node not in outlook.unclean:
            deletions.append(deletion := Step("delete", rsc, node, is_latent=(rsc, node) not in obsolete))
            edges += link(steps.of(rsc, "stop"), [deletion], PRECEDES, FORCES)
            edges += link([deletion], steps.of(rsc, "start"), PRECEDES)
    return Addition(deletions, edges)


def add_maintenance_notice(cluster: Cluster) -> Addition:
    nodes = (node for node in cluster.nodes if node.is_remote_or_guest and (node.online or node.maintenance))
    has_changed = any(node.maintenance != node.remote_maintenance for node in nodes)
    return Addition([Step("maintenance_nodes", is_pseudo=True)] if has_changed else [])


def _list_void_counts(cluster: Cluster, placement: Placement, changes: Changes) -> Iterator[Cleanup]:
    """Yield the fail counts that were run up under a definition that is gone."""
    for rsc in placement.assignments:
        for node in (
            cluster.nodes[index] for index, own in rsc.fail_counts.items() if own.count and not own.is_expired
        ):
            if is_healthy(node) and any(drift.node is node for drift in changes.drifts.get(rsc, ())):
                yield Cleanup(rsc, node, "its definition has changed")
            elif rsc.removed and rsc.parent is None and cluster.options.stop_orphan_resources:
                yield Cleanup(rsc, node, "it is removed")
        # The state has found the other outdated failures. These depend on the placement.
        for op in rsc.failures if needs_container_host_address(rsc) else ():
            if op.task in ("start", "monitor") and find_stale_digests(rsc, op.node, op, container_host(placement, rsc)):
                yield Cleanup(rsc, op.node, "its address has changed")


def _list_abandoned_histories(placement: Placement) -> Iterator[tuple[Resource, Node]]:
    for rsc in placement.assignments:
        is_own = rsc.parent is None or rsc.unique  # The instances of an anonymous clone share their history.
        for node in dict.fromkeys(op.node for op in rsc.operations) if rsc.removed and is_own else ():
            if (
                is_in_service(node)
                and not is_refreshed(rsc, node)
                and not (node.is_guest and is_leaving(placement, node))
            ):
                yield rsc, node
