"""Clears fail counts and histories. See "Cleanups" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterator

from ..cluster import Cluster, Node, Resource
from ..cluster.queries import fail_count
from ..steps.connections import is_healthy
from ..steps.fencing import Outlook
from ..steps.probes import is_refreshed
from ..steps.terms import Step, StepIndex
from .edges import PRECEDES, Addition, Edge, link


def add_cleanups(cluster: Cluster, outlook: Outlook, steps: StepIndex) -> Addition:
    removed = [rsc for rsc in cluster.all_resources if rsc.removed and (rsc.parent is None or rsc.unique)]
    leftovers = [(rsc, node) for rsc in removed if not rsc.children for node in cluster.ordered_nodes if node.online]
    reasons = {
        (rsc, node): "it is removed" for rsc, node in leftovers if not rsc.parent and fail_count(rsc, node).count
    }
    reasons |= {(rsc, node): reason for rsc, node, reason in cluster.cleanups}
    new_steps = [Step("lrm_delete", rsc, node) for rsc, node in cluster.expired_locks]
    edges: list[Edge] = []
    for (rsc, node), reason in reasons.items():
        obstacle = outlook.obstacles.get(node)
        clearing = Step("clear_failcount", rsc, node, obstacle=obstacle, reason=reason, meta={"op_no_wait": "true"})
        new_steps.append(clearing)
        edges += _order_clearing(cluster, outlook, steps, rsc, clearing)
    for rsc, node in leftovers:
        if _is_history_obsolete(rsc, node):
            new_steps.append(deletion := Step("delete", rsc, node))
            edges += link(steps.of(rsc, "stop"), [deletion], PRECEDES)
    if any(node.is_remote_or_guest and node.maintenance != node.remote_maintenance for node in cluster.nodes):
        new_steps.append(Step("maintenance_nodes", is_pseudo=True))
    return Addition(new_steps, edges)


def _order_clearing(
    cluster: Cluster, outlook: Outlook, steps: StepIndex, rsc: Resource, clearing: Step
) -> Iterator[Edge]:
    if rsc.removed:
        yield from link([clearing], steps.of(rsc, "stop"), PRECEDES)
    if rsc.is_remote_connection:
        yield from link([clearing], steps.of(rsc, "start"), PRECEDES)
    # The failure is the only record of why the remote node must be fenced.
    if rsc.remote_reconnect_ms and (node := cluster.node_by_name.get(rsc.id)) in outlook.fenced:
        yield Edge(outlook.fenced[node], PRECEDES, clearing)


def _is_history_obsolete(rsc: Resource, node: Node) -> bool:
    is_available = is_healthy(node) and not (node.standby or node.shutdown or node.maintenance)
    has_history = bool(node.histories.get(rsc.history_id)) and not is_refreshed(rsc, node)
    return is_available and has_history and rsc.managed and not rsc.failed
