"""Orders steps against connections and containers. See "Connections" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator, Sequence

from ..cluster import Cluster, Node, Resource
from ..cluster.queries import guest_connection_in
from ..placement import Placement
from ..steps.connections import ConnectionState, connection_state, is_healthy
from ..steps.terms import Step, StepIndex
from .edges import ENABLES, FORCES, PRECEDES, Edge, link
from .phases import work_of


class Timing(enum.Enum):
    """When a step uses its node's connection."""

    BEFORE_STOP = enum.auto()
    AFTER_START = enum.auto()
    ANY_TIME = enum.auto()


_BEFORE, _AFTER, _ANY = Timing
_COLUMNS = (ConnectionState.UP, ConnectionState.OPENING, ConnectionState.CLOSING, ConnectionState.LOST)
_ROWS = {
    "start": (_AFTER, _AFTER, _AFTER, _AFTER),
    "other": (_AFTER, _AFTER, _BEFORE, _AFTER),
    "stop": (_BEFORE, _AFTER, _BEFORE, _BEFORE),
    "demote": (_ANY, _AFTER, _ANY, _ANY),
}
_ROW_BY_TASK = {"promote": "start", "migrate_to": "stop", "migrate_from": "stop"} | {row: row for row in _ROWS}
_UNORDERED_TASKS = frozenset({"notify", "lrm_delete"})


def order_contents(cluster: Cluster, steps: StepIndex) -> Iterator[Edge]:
    """Yield the edges between each container and the resources that name it as their `container`."""
    for container in cluster.all_resources:
        for rsc in list_contents(container):
            yield from link(
                _awaited_starts(cluster, steps, container), steps.of(rsc, "start"), PRECEDES, ENABLES, FORCES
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
        if rsc is None or node is None or (connection := node.remote_resource) is None or step.task in _UNORDERED_TASKS:
            continue
        starts = _awaited_starts(cluster, steps, connection)
        timing = _find_timing(cluster, placement, node, connection, step)
        if timing is _BEFORE:
            yield from link([step], steps.of(connection, "stop"), PRECEDES)
        elif timing is _AFTER:
            yield from link(starts, [step], PRECEDES, ENABLES)
        if step.task == "start":
            yield from link(starts, [stop for stop in steps.of(rsc, "stop") if stop.node is not node], PRECEDES)
        if step.task in ("start", "promote") and connection.container is not None:
            for start in _awaited_starts(cluster, steps, connection.container):
                yield from link([start], [step], PRECEDES, ENABLES, *([] if start.is_pseudo else [FORCES]))


def _awaited_starts(cluster: Cluster, steps: StepIndex, rsc: Resource) -> Sequence[Step]:
    """Return the start of a connection or container, unless it is up and the cluster leaves it alone."""
    is_left_up = not rsc.managed and not rsc.failed and not rsc.start_pending and any(map(is_healthy, rsc.running_on))
    return () if is_left_up and cluster.policy.usable_connection else work_of(steps, rsc, "start")


def _find_timing(cluster: Cluster, placement: Placement, node: Node, connection: Resource, step: Step) -> Timing:
    row = "start" if step.interval_ms else _ROW_BY_TASK.get(step.task, "other")
    state = connection_state(placement, node, connection)
    is_careful = cluster.policy.usable_connection
    if connection.container is None:
        if is_careful and step.task == "migrate_from" and connection.failed:
            return _AFTER
        return _ROWS[row][_COLUMNS.index(state)]
    if row in ("stop", "demote"):
        return _ANY if connection.container.failed else _BEFORE
    if step.task == "cancel":
        return _ANY
    return _BEFORE if is_careful and row == "other" and state is ConnectionState.CLOSING else _AFTER
