"""Fits the operations that are already in flight into a plan. See "In flight" in docs/dev/scheduler/steps.md.

A step *adopts* such an operation: the controller waits for its result instead of requesting it again.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import product

from msgspec.structs import replace

from ..cluster import UNDOING_TASKS, Cluster, PendingOperation, Resource, Role
from ..cluster.queries import lineage_of
from ..constraints.orders import Order, OrderKind
from ..steps.lifecycle import is_abandoned_for_quorum
from ..steps.routes import Route, Routes
from ..steps.terms import Step
from .edges import FORCES, PRECEDES, Addition, Edge, link
from .phases import work_of
from .plan import Plan
from .solver import extend


def list_lasting(cluster: Cluster, routes: Routes, plan: Plan) -> list[PendingOperation]:
    """Return the starts and promotions in flight that count as done, and that the plan leaves in place."""
    return [
        pending
        for pending in cluster.pending_operations
        if pending.op.task in UNDOING_TASKS and _is_lasting(pending, routes[pending.rsc], plan)
    ]


def list_undisturbed(rewound: Sequence[PendingOperation], plan: Plan) -> list[PendingOperation]:
    """Return the rewound operations that the plan would leave in place if they were done.

    Rewinding one of them can restart what another relies on. That other one then needs its stop or demotion back.
    """
    forced = {edge.then for edge in plan.edges if edge.kind is FORCES and edge.first in plan.needed}
    return [
        pending
        for pending in rewound
        if not _is_undone(pending, plan) and forced.isdisjoint(plan.steps.of(pending.rsc, pending.op.task))
    ]


def adopt_in_flight(cluster: Cluster, routes: Routes, plan: Plan) -> Plan:
    adopted = {
        step: pending.op.xml.get("transition-key", "")
        for pending in cluster.pending_operations
        for step in plan.taken(pending.rsc, pending.op.task, pending.node)
        if _is_same_operation(pending, routes[pending.rsc], step)
    }
    edges = [*_order_after_adopted(plan, adopted), *_order_abandoned_migrations(cluster, plan)]
    return extend(replace(plan, adopted=adopted), Addition(edges=edges))


def is_overtaken(cluster: Cluster, order: Order) -> bool:
    """Return whether the order only serializes, and its second operation has begun. That one then goes first."""
    return order.kind is OrderKind.SERIALIZE and is_in_flight(cluster, order.then, order.then_task)


def list_serial_waits(cluster: Cluster, orders: Sequence[Order], plan: Plan) -> Iterator[tuple[Step, Step]]:
    """Yield the steps of each overtaken order in reverse. A stop waits for an operation that is not adopted."""
    for order in (order for order in orders if is_overtaken(cluster, order)):
        earlier = (step for task in (order.then_task, "stop") for step in work_of(plan.steps, order.then, task))
        later = (step for step in work_of(plan.steps, order.first, order.first_task) if step not in plan.adopted)
        yield from product(filter(plan.is_taken, earlier), filter(plan.is_taken, later))


def is_in_flight(cluster: Cluster, rsc: Resource, task: str) -> bool:
    return any(pending.op.task == task and rsc in lineage_of(pending.rsc) for pending in cluster.pending_operations)


def _is_lasting(pending: PendingOperation, route: Route, plan: Plan) -> bool:
    rsc, node, task = pending.rsc, pending.node, pending.op.task
    if (
        rsc.failed
        or node.unclean
        or node.pending
        or not node.online
        or list(route.sources) != [node]
        or route.target is not node
    ):
        return False
    if task == "promote" and route.target_role < Role.PROMOTED:
        return False
    return not _is_undone(pending, plan)


def _is_undone(pending: PendingOperation, plan: Plan) -> bool:
    tasks = UNDOING_TASKS[pending.op.task]
    return any(step in plan.needed for task in tasks for step in plan.steps.of(pending.rsc, task))


def _is_same_operation(pending: PendingOperation, route: Route, step: Step) -> bool:
    """A start or promotion that counts as done is not adopted: the step is a second one, as in a restart."""
    if step.is_pseudo or step.interval_ms or (step.task in UNDOING_TASKS and step.task != route.awaited_task):
        return False
    ends = ("migrate_source", "migrate_target") if step.task.startswith("migrate_") else ()
    return all(step.meta[end] == pending.op.xml.get(end) for end in ends)


def _order_after_adopted(plan: Plan, adopted: Mapping[Step, str]) -> Iterator[Edge]:
    for step in adopted:
        rsc = step.resource
        if step.task == "migrate_to":  # It can no longer wait for what the guest needs, so `migrate_from` does.
            arrivals = [arrival for arrival in plan.taken(rsc, "migrate_from") if step in plan.inputs[arrival]]
            yield from link(plan.inputs[step], arrivals, PRECEDES)
        elif step.task == "promote" and rsc is not None:
            # During its promotion, an agent may choose the instances to promote next, as Galera's does. Those need an
            # instance that is already promoted, and give up if there is none.
            promotions = work_of(plan.steps, rsc.top, "promote")
            yield from link([step], [other for other in promotions if other not in adopted], PRECEDES)


def _order_abandoned_migrations(cluster: Cluster, plan: Plan) -> Iterator[Edge]:
    """Stop a guest first at the end where a step of its migration is in flight. That stop waits for the step."""
    for pending in cluster.pending_operations:
        rsc, target = pending.rsc, pending.migration_target
        if target is not None and is_abandoned_for_quorum(cluster, rsc):
            yield from link(plan.taken(rsc, "stop", pending.node), plan.taken(rsc, "stop", target), PRECEDES)
        elif pending.op.task == "migrate_from" and rsc.half_migration and not plan.taken(rsc, "migrate_from"):
            stops = [
                stop for node in (pending.node, rsc.half_migration.source) for stop in plan.taken(rsc, "stop", node)
            ]
            if not any(stop.is_pseudo for stop in stops):
                yield from link(stops[:1], stops[1:], PRECEDES)
