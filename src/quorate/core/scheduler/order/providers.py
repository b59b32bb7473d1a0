"""Finds what each resource relies on, and keeps that running beneath a blocked one (decision 0951).

A *provider* is the `first` resource of an order, or the preceding member of a group.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ..cluster import GROUP, Cluster, Node, Resource
from ..cluster.queries import guest_connection_in, lineage_of, primitives_below, replicas_of
from ..constraints import Constraints
from ..constraints.orders import Order
from .collectives import list_member_pairs


class Reliance(NamedTuple):
    """The dependent stops before the provider does."""

    dependent: Resource
    provider: Resource
    is_mandatory: bool = True


def list_group_pairs(cluster: Cluster, orders: Sequence[Order]) -> list[tuple[Resource, Resource]]:
    named = {rsc for order in orders for rsc in (*order.firsts, order.then)}
    return [pair for rsc in cluster.all_resources if rsc.kind is GROUP for pair in list_member_pairs(rsc, named)]


def list_reliances(cluster: Cluster, orders: Sequence[Order]) -> list[Reliance]:
    reliances = [Reliance(later, earlier) for earlier, later in list_group_pairs(cluster, orders)]
    reliances += [
        Reliance(order.first, order.then, order.is_mandatory and order.is_inverse)
        for order in orders
        if order.first_task == order.then_task == "stop"
    ]
    reliances += [Reliance(rsc, rsc.container) for rsc in cluster.all_resources if rsc.container is not None]
    replicas = (replica for rsc in cluster.resources for replica in replicas_of(rsc))
    return reliances + [Reliance(replica.container, replica.ip) for replica in replicas if replica.ip is not None]


def find_kept_providers(cluster: Cluster, constraints: Constraints) -> dict[tuple[Resource, Node], Resource]:
    """Return the direct and indirect providers of each resource that cannot stop, on its node, each with that resource.

    No recovery is held up. So nothing is kept on a node where another resource, such as a lock, has failed, nor after
    the loss of quorum or of a ticket. A promotable clone is not kept either, because its promotion must be able to move.
    """
    tickets = (constraint.ticket for group in constraints.tickets.values() for constraint in group)
    has_rights = cluster.has_quorum and all(ticket.granted and not ticket.standby for ticket in tickets)
    stuck = list(_list_stuck(cluster)) if cluster.policy.blocked_dependent and has_rights else []
    providers: dict[Resource, list[Resource]] = {}
    for dependent, provider, is_mandatory in list_reliances(cluster, constraints.orders) if stuck else ():
        if is_mandatory:
            providers.setdefault(dependent, []).extend(
                part for part in primitives_below(provider) if not part.top.promotable
            )
    kept: dict[tuple[Resource, Node], Resource] = {}
    visited = set(stuck)
    for rsc, node in stuck:  # The list grows during the loop.
        for provider in (part for ancestor in lineage_of(rsc) for part in providers.get(ancestor, ())):
            if node in provider.running_on and (provider, node) not in visited:
                visited.add((provider, node))
                stuck.append((provider, node))
                kept[provider, node] = kept.get((rsc, node), rsc)
                if (connection := guest_connection_in(provider)) and node in connection.running_on:
                    kept[connection, node] = kept[provider, node]  # Without it, the guest node's services would stop.
    return kept


def _list_stuck(cluster: Cluster) -> Iterator[tuple[Resource, Node]]:
    """Yield each resource that cannot stop with its healthy nodes, including the source of an unfinished migration."""
    stuck = [
        rsc
        for rsc in cluster.all_resources
        if rsc.blocked and rsc.id not in cluster.assumptions.blocked
        if rsc.serves_while_blocked or any(failure.task == "stop" for failure in rsc.failures)
    ]
    for node in cluster.nodes if stuck else ():
        is_recovering = any(rsc.failed and not rsc.blocked for rsc in node.running_resources)
        if node.online and not (node.unclean or node.pending or is_recovering):
            yield from ((rsc, node) for rsc in stuck if node in (*rsc.running_on, *rsc.must_stop_on))
