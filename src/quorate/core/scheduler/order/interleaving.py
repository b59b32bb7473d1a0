# Derived from Pacemaker (pcmk_sched_instances.c): holds_per_node, list_local_orders, _list_actors, join_by_node.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Pairs the instances that an order relates on each node. See "Interleaving" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product

import msgspec
from msgspec.structs import replace

from ..cluster import CLONE, Cluster, Node, Resource, Role
from ..cluster.healing import is_free_of_data
from ..cluster.queries import (
    current_node,
    instances_of,
    is_blocked,
    is_interleaved,
    primitives_below,
    role_bearing_resource,
)
from ..constraints import Constraints
from ..constraints.orders import Order
from ..placement import Placement
from ..placement.readiness import required_clones
from .phases import ASCENTS, ROLE_CHANGES, sole_node


class Gap(msgspec.Struct, frozen=True):
    """An instance of `clone` was placed on a node where its interleaved provider has none."""

    clone: Resource
    provider: Resource
    node: Node
    instance: Resource


def holds_per_node(order: Order) -> bool:
    """Return whether the order is interleaved. The dependent decides: it is the last to start and the first to stop."""
    provider, dependent = (order.first, order.then) if order.then_task in ASCENTS else (order.then, order.first)
    return not order.firsts_min and provider.kind >= CLONE and dependent.kind >= CLONE and is_interleaved(dependent)


def join_by_node(placement: Placement, order: Order) -> list[tuple[Node, Resource | None, Resource]]:
    """Return (node, instance of `first` there or None, instance of `then`) for each instance of `then` with a node."""

    def locate(collective: Resource) -> Iterator[tuple[Node, Resource]]:
        for instance in instances_of(collective):
            if node := sole_node(placement.nodes_of(instance) if order.first_task in ASCENTS else instance.running_on):
                yield node, instance

    firsts = {node: first for node, first in reversed(list(locate(order.first))) if not is_blocked(first)}
    return [(node, firsts.get(node), then) for node, then in locate(order.then)]


def list_local_orders(placement: Placement, order: Order) -> Iterator[Order]:
    """Yield the orders between the resources on each node for which an interleaved order stands."""
    for _, first, then in join_by_node(placement, order):
        firsts = () if first is None else _list_actors(first, order.first_task)
        for earlier, later in product(firsts, _list_actors(then, order.then_task)):
            yield replace(order, firsts=(earlier,), then=later)


def withdraw_unsupported(orders: Sequence[Order], placement: Placement) -> tuple[Placement, list[Gap]]:
    """Return the largest part of the placement in which each instance has its interleaved providers, and the rest."""
    dependencies = [order for order in orders if holds_per_node(order) and order.is_dependency]
    gaps: list[Gap] = []
    while unsupported := {
        then: Gap(order.then, order.first, node, then)
        for order in dependencies
        for node, first, then in join_by_node(placement, order)
        if first is None
    }:
        gaps += unsupported.values()
        parts = (part for instance in unsupported for part in primitives_below(instance))
        stopped = {part: replace(placement.assignments[part], node=None, role=Role.STOPPED) for part in parts}
        placement = replace(placement, assignments={**placement.assignments, **stopped})
    return placement, gaps


def narrow_order(cluster: Cluster, constraints: Constraints, placement: Placement, order: Order) -> Order:
    """Return the order with a clone replaced by its local instance, if a harmless resource must run with that clone."""

    def find_instance(clone: Resource, dependent: Resource, node: Node | None) -> Resource:
        leader = dependent.children[0] if dependent.children else dependent
        if (
            leader.enclosing_clone
            or not is_free_of_data(cluster, leader)
            or clone not in required_clones(constraints, leader)
        ):
            return clone
        instances = [instance for instance in clone.children if node in instance.running_on]
        return instances[0] if len(instances) == 1 else clone

    if not cluster.data_free_ids or order.firsts_min:
        return order
    if order.first_task == order.then_task == "start":
        node = next(iter(placement.nodes_of(order.then)), None)
        return replace(order, firsts=(find_instance(order.first, order.then, node),))
    if order.then_task == "stop":
        return replace(order, then=find_instance(order.then, order.first, current_node(order.first)))
    return order


def _list_actors(instance: Resource, task: str) -> list[Resource]:
    """Return what does the task for an instance. A replica starts and stops as a whole, but only its service has roles."""
    service = role_bearing_resource(instance)
    return [service] if service is instance or task in ROLE_CHANGES else [instance, service]
