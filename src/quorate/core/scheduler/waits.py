"""Reads from a schedule what a resource waits for: a fencing, a connection, another resource, or capacity."""

from __future__ import annotations

from collections.abc import Iterator

from .cluster import Node, Resource, Role
from .cluster.queries import lineage_of
from .constraints import Order
from .order.fencing import list_blocked_stops
from .order.providers import find_kept_providers
from .outcome import primitives, will_run
from .pipeline import Schedule
from .placement import capacity, readiness
from .steps.terms import PHASE_ENDS, Step


def find_unmet_orders(result: Schedule, rsc: Resource) -> Iterator[tuple[Order, Resource]]:
    """Yield each order that prevents the resource's start or promotion, with the resource that it waits for."""
    lineage = list(lineage_of(rsc))
    for order in result.constraints.orders:
        if order.then in lineage and order.is_mandatory and order.then_task in ("start", "promote"):
            missing = [first for first in order.firsts if not _can_complete(result, first, order.first_task)]
            if len(order.firsts) - len(missing) < (order.firsts_min or len(order.firsts)):
                yield from ((order, first) for first in (missing or order.firsts)[:1] if first not in lineage)


def _can_complete(result: Schedule, rsc: Resource, task: str) -> bool:
    if task in ("start", "promote") and not any(will_run(result, part) for part in primitives(rsc)):
        return False
    if task == "promote" and result.placement.role_of(rsc) is not Role.PROMOTED:
        return False
    steps = result.plan.steps.of(rsc, PHASE_ENDS.get(task, task) if rsc.children else task)
    return not any(step in result.plan.impossible for step in steps)


def format_start_obstacle(result: Schedule, rsc: Resource) -> str | None:
    """Return why the primitive's start is impossible, or None if it is possible or not planned.

    A start that only awaits its own probe, or the stop of a move or recovery, has no obstacle.
    """
    start = result.plan.steps.find(rsc, "start")
    if start is None or (edge := result.plan.impossible.get(start)) is None:
        return None if start is None else start.obstacle
    cause = edge.first
    while cause.resource is rsc and (earlier := result.plan.impossible.get(cause)) is not None:
        cause = earlier.first
    if cause.resource is rsc and (cause.task == "monitor" or rsc.failed or cause.node is not start.node):
        return None
    return f"unrunnable {cause.resource.id} {cause.task}" if cause.resource else f"unrunnable {cause.task}"


def find_start_prerequisites(result: Schedule, rsc: Resource) -> Iterator[Node | Resource]:
    """Yield the nodes that are fenced and the connections that are started before the primitive starts."""
    for step in _list_steps_before_start(result, rsc):
        if step.task == "stonith" and step.node is not None:
            yield step.node
        elif step.task == "start" and step.resource is not None and step.resource.is_remote_connection:
            yield step.resource


def find_earlier_action(result: Schedule, rsc: Resource) -> tuple[Resource, str] | None:
    """Return another service's primitive and its operation that must finish before this one starts. Probes are left out."""
    for step in _list_steps_before_start(result, rsc):
        other = step.resource
        if other is not None and other.top is not rsc.top and not step.is_pseudo and step.task != "monitor":
            return other, step.task
    return None


def _list_steps_before_start(result: Schedule, rsc: Resource) -> Iterator[Step]:
    pending = result.plan.taken(rsc, "start")
    visited = set(pending)
    while pending:
        for step in result.plan.inputs[pending.pop()]:
            if step not in visited:
                visited.add(step)
                pending.append(step)
                yield step


def find_blocked_dependent(result: Schedule, rsc: Resource) -> Resource | None:
    """Return the blocked resource for whose sake the primitive may not stop."""
    kept = find_kept_providers(result.cluster, result.constraints)
    return next((dependent for (provider, _), dependent in kept.items() if provider is rsc), None)


def list_shutdown_obstacles(result: Schedule, node_name: str) -> list[tuple[Resource, Resource]]:
    """Return each primitive that a leaving node cannot stop, with the primitive that prevents it, which may be itself."""
    pairs = []
    for node, rsc, step in list_blocked_stops(result.cluster, result.placement, result.plan):
        if node.name != node_name or rsc.children:
            continue
        obstacle = rsc
        while (edge := result.plan.impossible.get(step)) is not None:
            step = edge.first
            if step.resource is not None and not step.resource.children:
                obstacle = step.resource
        pairs.append((rsc, find_blocked_dependent(result, obstacle) or obstacle))
    return pairs


def find_awaited_service(result: Schedule, rsc: Resource) -> Resource | None:
    """Return the clone that must start before a later transition gives the primitive a node."""
    return readiness.find_awaited_service(result.constraints, result.placement, rsc)


def find_shortages(result: Schedule, rsc: Resource, node: Node) -> list[tuple[str, int, int]]:
    """Return (name, needed, left) for each capacity that is too small for the resource and those colocated with it."""
    needed: dict[str, int] = {}
    left = dict(result.placement.remaining_capacity.get(node, {}))
    for part in capacity.colocated_resources(result.constraints, rsc):
        for name, amount in part.utilization.items() if part in result.placement.assignments else ():
            needed[name] = needed.get(name, 0) + amount
            if result.placement.node_of(part) is node and name in left:
                left[name] += amount
    return [(name, amount, left.get(name, 0)) for name, amount in sorted(needed.items()) if amount > left.get(name, 0)]
