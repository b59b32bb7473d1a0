# Derived from Pacemaker (pcmk_sched_remote.c, pcmk_sched_primitive.c): order_steps, order_contents, list_contents,
# list_early_departures, _needs_session.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Orders steps against connections and containers. See "Connections" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

import msgspec

from ..cluster import Cluster, Resource
from ..cluster.queries import guest_connection_in, is_blocked
from ..placement import Placement
from ..steps.connections import DOWNWARD_TASKS, is_left_up, is_wanted, uses_next_session
from ..steps.terms import Step, StepIndex
from .edges import ENABLES, FORCES, PRECEDES, Edge, link
from .plan import Plan


def list_contents(container: Resource) -> Sequence[Resource]:
    """Return the contained resources that run beside the container, and not on a node that it provides."""
    if not container.contained_resources or container.is_remote_connection:
        return ()
    connection = guest_connection_in(container)
    return container.contained_resources if connection is None else [connection]


def list_early_departures(placement: Placement, plan: Plan) -> Iterator[tuple[Step, Step]]:
    """Yield each start of a connection with the stops of what moves to its node. If it fails, those keep running."""
    for rsc, assignment in placement.assignments.items():
        if (node := assignment.node) is not None and node.remote_resource is not None:
            departures = [stop for stop in plan.taken(rsc, "stop") if stop.node is not node]
            if not plan.taken(rsc, "migrate_to"):
                yield from product(plan.taken(node.remote_resource, "start"), departures)


class RemoteRules(msgspec.Struct, frozen=True):
    """Makes the edges to and from the starts and stops of connections and containers, which are in `steps`."""

    cluster: Cluster
    placement: Placement
    steps: StepIndex

    def order_contents(self) -> Iterator[Edge]:
        """Yield the edges between each container and the resources that name it as their `container`."""
        for container in self.cluster.all_resources:
            for rsc in list_contents(container):
                inner_stops, outer_stops = self.steps.of(rsc, "stop"), self.steps.of(container, "stop")
                yield from link(self._starts_of(container), self.steps.of(rsc, "start"), PRECEDES, ENABLES, FORCES)
                yield from link(inner_stops, outer_stops, PRECEDES)
                if not is_left_up(self.cluster.policy, self.placement, container):
                    yield from link(outer_stops, inner_stops, FORCES)

    def order_steps(self, new_steps: Iterable[Step]) -> Iterator[Edge]:
        """Yield the edges of those new steps that concern a remote or guest node."""
        for step in new_steps if self.cluster.have_remote_nodes else ():
            rsc, node = step.resource, step.node
            if rsc is None or node is None:
                continue
            if (connection := node.remote_resource) is None or not self._needs_session(connection, step):
                continue
            # The start of an unmanaged resource only passes a restart on, so it has nothing to wait for.
            kinds = [ENABLES] if step.is_pseudo and not self.placement.assignments[rsc].managed else [PRECEDES, ENABLES]
            if self._awaits_start(connection, step):
                yield from link(self._starts_of(connection), [step], *kinds)
            elif step.task != "demote" or node.is_guest:
                is_stuck = step.task == "stop" and is_blocked(rsc) and node.is_remote and not node.is_holding
                yield from link([step], self.steps.of(connection, "stop"), ENABLES if is_stuck else PRECEDES)
            if step.task in ("start", "promote") and connection.container is not None:
                starts = self._starts_of(connection.container)
                yield from link(starts, [step], *kinds)
                yield from link((start for start in starts if not start.is_pseudo), [step], FORCES)

    def _needs_session(self, connection: Resource, step: Step) -> bool:
        is_guest = connection.container is not None
        if step.task not in DOWNWARD_TASKS:
            return step.task != "lrm_delete"
        if is_guest:
            return not step.is_pseudo and step.task != "cancel"
        is_broken = connection.failed or any(host.unclean for host in connection.running_on)
        return not is_broken or is_wanted(self.placement, connection)

    def _awaits_start(self, connection: Resource, step: Step) -> bool:
        if step.task == "monitor" and connection.container is not None and not self.cluster.policy.usable_connection:
            return True
        is_opening = connection.start_pending and not self.steps.of(connection, "stop")
        return is_opening or step.task == "cancel" or uses_next_session(self.placement, connection, step.task)

    def _starts_of(self, rsc: Resource) -> Sequence[Step]:
        """Return the start of a connection or container, unless it is up and the cluster leaves it alone."""
        return () if is_left_up(self.cluster.policy, self.placement, rsc) else self.steps.of(rsc, "start")
