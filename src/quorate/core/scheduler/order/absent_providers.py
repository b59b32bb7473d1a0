"""Keeps a start or promotion from relying on an instance that it cannot use (decision 0951)."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import product

from ..cluster import BUNDLE, CLONE, Cluster, Node, Resource, Role
from ..cluster.queries import lineage_of, strip_instance_number
from ..constraints import Constraints
from ..constraints.orders import Order
from ..constraints.values import NODE_NAME_ATTRIBUTE
from ..steps.terms import Step, StepIndex
from .edges import BLOCKS, ENABLES, PRECEDES, SUPPORTS, Edge, link, require_when_needed
from .phases import milestone, work_of


def list_absence_edges(
    cluster: Cluster, constraints: Constraints, orders: Sequence[Order], steps: StepIndex
) -> Iterator[Edge]:
    if not cluster.policy.absent_provider:
        return
    dependencies = [order for order in orders if order.is_dependency]
    yield from _require_local_instances(constraints, dependencies, steps)
    for order in dependencies if cluster.have_remote_nodes else ():
        yield from _await_connections(order, steps)
    stopping = {pending.rsc for pending in cluster.pending_operations if pending.op.task == "stop"}
    absent = {
        rsc
        for node in cluster.nodes
        if node.is_holding and node.unclean
        for rsc in node.running_resources
        if rsc.blocked
    }
    absent |= _find_leaving(cluster, "stop")
    unpromoted = absent | _find_leaving(cluster, "demote")
    for order in dependencies if unpromoted else ():
        unusable = unpromoted if order.first_task == "promote" else absent
        yield from _require_present_provider(order, steps, unusable, stopping)


def _await_connections(order: Order, steps: StepIndex) -> Iterator[Edge]:
    """A provider on a disconnected remote node counts as running. But only a new connection shows that it lives."""
    hosts: dict[str, list[Node]] = {}  # by primitive, for all its instances
    for step in (step for first in order.firsts for step in work_of(steps, first, order.first_task)):
        if step.resource is not None and step.node is not None and step.node in step.resource.running_on:
            hosts.setdefault(strip_instance_number(step.resource.id), []).append(step.node)
    for nodes in hosts.values():
        connections = [node.remote_resource for node in nodes if node.is_remote and node.remote_resource is not None]
        is_connected = any(connection.running_on and not connection.start_pending for connection in connections)
        if len(connections) == len(nodes) and not is_connected:
            starts = (start for connection in connections for start in steps.of(connection, "start"))
            for start, step in product(starts, work_of(steps, order.then, order.then_task)):
                yield Edge(start, PRECEDES, step, optional_order=order)  # The connection may need the dependent.


def _find_leaving(cluster: Cluster, task: str) -> set[Resource]:
    """Return the resources that have this task in flight, although the plan must leave them in their role."""
    resources = (pending.rsc for pending in cluster.pending_operations if pending.op.task == task)
    return {rsc for rsc in resources if rsc.serves_while_blocked or not (rsc.managed or rsc.blocked)}


def _require_present_provider(
    order: Order, steps: StepIndex, absent: Collection[Resource], stopping: Collection[Resource]
) -> Iterator[Edge]:
    """An absent provider counts as running, so that its dependents stay and can restart in place. But it may be dead."""
    works = [(first, work_of(steps, first, order.first_task)) for first in order.firsts if first.kind is not BUNDLE]
    if not any(step.resource in absent for _, work in works for step in work):
        return
    quota = milestone(order.first, "start", max(1, order.firsts_min))
    for first, work in works:
        parts: dict[str, Step] = {}  # Each primitive of the provider needs one instance that is present.
        for step in work:
            assert step.resource is not None
            part = parts.setdefault(strip_instance_number(step.resource.id), milestone(step.resource, "start", 1))
            if step.resource not in absent:
                yield Edge(step, SUPPORTS, part)
        if parts:
            whole = milestone(first, "start")
            yield from (*link(parts.values(), [whole], ENABLES), Edge(whole, SUPPORTS, quota))
    for step in work_of(steps, order.then, order.then_task):
        rsc = step.resource
        assert rsc is not None
        if not step.is_pseudo and (step.node not in rsc.running_on or (rsc in stopping and not rsc.failed)):
            yield from require_when_needed([quota], step)


def _require_local_instances(
    constraints: Constraints, dependencies: Sequence[Order], steps: StepIndex
) -> Iterator[Edge]:
    """Let a start that needs an anonymous clone on its own node depend on the new instance there."""
    ordered = {(order.first, order.then) for order in dependencies if order.first_task == order.then_task == "start"}
    for clone, colocations in constraints.by_primary.items():
        if clone.kind is not CLONE or clone.unique:
            continue
        new_starts: dict[Node | None, list[Step]] = {}
        for start in work_of(steps, clone, "start"):
            if not steps.of(start.resource, "stop"):
                new_starts.setdefault(start.node, []).append(start)
        for colocation in colocations if new_starts else ():
            is_local = (
                colocation.mandatory and colocation.score > 0 and colocation.node_attribute == NODE_NAME_ATTRIBUTE
            )
            if is_local and colocation.dependent_role is not Role.PROMOTED:
                for start in work_of(steps, colocation.dependent, "start"):
                    if any((clone, rsc) in ordered for rsc in lineage_of(start.resource)):
                        yield from link(new_starts.get(start.node, ()), [start], BLOCKS)
