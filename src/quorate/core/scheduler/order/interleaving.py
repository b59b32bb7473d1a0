# Derived from Pacemaker (pcmk_sched_instances.c): is_order_interleaved, pair_instances, withdraw_unsupported.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Pairs the instances that an order relates on each node. See "Interleaving" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec
from msgspec.structs import replace

from ..cluster import CLONE, Cluster, Node, Resource, Role
from ..cluster.healing import is_free_of_data
from ..cluster.queries import current_node, instances_of, is_blocked, is_interleaved, primitives_below
from ..constraints import Constraints
from ..constraints.orders import Order
from ..placement import Placement
from ..placement.readiness import required_clones
from .phases import ASCENTS, sole_node


class Gap(msgspec.Struct, frozen=True):
    """An instance of `clone` was placed on a node where its interleaved provider has none."""

    clone: Resource
    provider: Resource
    node: Node
    instance: Resource


def is_order_interleaved(order: Order) -> bool:
    dependent = order.then if order.then_task in ASCENTS else order.first
    return order.first.kind >= CLONE and order.then.kind >= CLONE and not order.firsts_min and is_interleaved(dependent)


def pair_instances(placement: Placement, order: Order) -> Iterator[tuple[Resource | None, Resource, Node]]:
    """Yield each instance of `then` that has a node, after the instance of `first` there."""

    def locate(instance: Resource) -> Node | None:
        return sole_node(placement.nodes_of(instance) if order.first_task in ASCENTS else instance.running_on)

    partners = {
        locate(instance): instance for instance in reversed(instances_of(order.first)) if not is_blocked(instance)
    }
    for instance in instances_of(order.then):
        if (node := locate(instance)) is not None:
            yield partners.get(node), instance, node


def withdraw_unsupported(orders: Sequence[Order], placement: Placement) -> tuple[Placement, list[Gap]]:
    """Return the placement without the instances that lack an interleaved provider, and where those were."""
    orders = [order for order in orders if order.is_dependency and is_order_interleaved(order)]
    gaps: list[Gap] = []
    while lonely := {
        instance: Gap(order.then, order.first, node, instance)
        for order in orders
        for partner, instance, node in pair_instances(placement, order)
        if partner is None
    }:
        gaps += lonely.values()
        parts = (part for instance in lonely for part in primitives_below(instance))
        withdrawn = {part: replace(placement.assignments[part], node=None, role=Role.STOPPED) for part in parts}
        placement = replace(placement, assignments={**placement.assignments, **withdrawn})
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
