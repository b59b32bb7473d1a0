"""Orders steps against connections and containers. See "Connections" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

from ..cluster import Cluster, Node, Resource
from ..cluster.queries import guest_connection_in, is_blocked
from ..placement import Placement
from ..steps.connections import DOWNWARD_TASKS, is_wanted, uses_next_session
from ..steps.terms import Step, StepIndex
from .edges import ENABLES, FORCES, PRECEDES, Edge, link
from .plan import Plan

_UNORDERED_TASKS = frozenset({"notify", "lrm_delete"})


def order_contents(cluster: Cluster, placement: Placement, steps: StepIndex) -> Iterator[Edge]:
    """Yield the edges between each container and the resources that name it as their `container`."""
    for container in cluster.all_resources:
        for rsc in list_contents(container):
            yield from link(
                _awaited_starts(cluster, placement, steps, container), steps.of(rsc, "start"), PRECEDES, ENABLES, FORCES
            )
            yield from link(steps.of(rsc, "stop"), steps.of(container, "stop"), PRECEDES)
            yield from link(steps.of(container, "stop"), steps.of(rsc, "stop"), FORCES)


def list_contents(container: Resource) -> Sequence[Resource]:
    """Return the contained resources that run beside the container, and not on a node that it provides."""
    if not container.contained_resources or container.is_remote_connection:
        return ()
    connection = guest_connection_in(container)
    return container.contained_resources if connection is None else [connection]


def order_remote_steps(
    cluster: Cluster, placement: Placement, steps: StepIndex, new_steps: Iterable[Step]
) -> Iterator[Edge]:
    """Yield the edges that tie each new step on a remote or guest node to the steps of that node's connection."""
    for step in new_steps if cluster.have_remote_nodes else ():
        rsc, node = step.resource, step.node
        if step.task == "clear_failcount" and rsc is not None and rsc.is_remote_connection:
            yield from link([step], steps.of(rsc, "start"), PRECEDES)
        if rsc is None or node is None or (connection := node.remote_resource) is None or step.task in _UNORDERED_TASKS:
            continue
        yield from _order_in_session(cluster, placement, steps, node, connection, step)
        if step.task in ("start", "promote") and connection.container is not None:
            for start in _awaited_starts(cluster, placement, steps, connection.container):
                yield from link([start], [step], PRECEDES, ENABLES, *([] if start.is_pseudo else [FORCES]))


def list_early_departures(placement: Placement, plan: Plan) -> Iterator[tuple[Step, Step]]:
    """Yield each start of a connection with the stops of what moves to its node. If it fails, those keep running."""
    for rsc, assignment in placement.assignments.items():
        if (node := assignment.node) is not None and node.remote_resource is not None:
            departures = [stop for stop in plan.taken(rsc, "stop") if stop.node is not node]
            yield from product(plan.taken(node.remote_resource, "start"), departures)


def _order_in_session(
    cluster: Cluster, placement: Placement, steps: StepIndex, node: Node, connection: Resource, step: Step
) -> list[Edge]:
    """Return the edges that keep a step within the session that it uses."""
    starts, stops = _awaited_starts(cluster, placement, steps, connection), steps.of(connection, "stop")
    if step.is_pseudo and step.task in DOWNWARD_TASKS:  # A fencing does its work.
        if node.is_guest or (connection.failed and not is_wanted(placement, connection)):
            return []
    if step.task == "cancel":
        return [] if node.is_guest else link(starts, [step], PRECEDES)
    is_opening = connection.start_pending and not stops
    needs_start = step.task == "monitor" and node.is_guest and not cluster.policy.usable_connection
    if is_opening or needs_start or uses_next_session(placement, connection, step.task):
        return link(starts, [step], PRECEDES, ENABLES)
    if step.task == "demote" and not node.is_guest:
        return []
    is_stuck = step.task == "stop" and step.resource is not None and is_blocked(step.resource)
    return link([step], stops, PRECEDES, *([ENABLES] if is_stuck and node.is_remote and not node.is_holding else []))


def _awaited_starts(cluster: Cluster, placement: Placement, steps: StepIndex, rsc: Resource) -> Sequence[Step]:
    """Return the start of a connection or container, unless it is up and the cluster leaves it alone."""
    is_up = not rsc.failed and not rsc.start_pending and any(host.online for host in rsc.running_on)
    is_left_up = is_up and rsc in placement.assignments and not placement.assignments[rsc].managed
    return () if is_left_up and cluster.policy.usable_connection else steps.of(rsc, "start")
