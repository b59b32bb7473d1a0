"""Decides which resources are not started in a two-node cluster without split-brain protection (a "defence").

`core/manager/safety` sets `two-nodes-without-defence=refused` when there is neither fencing nor an arbiter (an external
tie-breaker). Until the operator accepts the risk of running a resource twice, exclusive resources
are "refused": their starts and promotions are impossible.

While all nodes are online, there is no other partition. Only a first start is refused then, so that the operator learns
of the risk before the service is in use.

Harmless services are exempt, and so are resources behind a lock. `ocf:quorate:lock` runs on one node at a time, whether
or not the nodes can see each other. The same is then true of:
- a resource that is mandatorily ordered after the lock and colocated with it;
- the later members of the lock's group;
- anything that depends on one of those in the same way.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from quorate.model.values import INFINITY

from ..cluster import GROUP, PRIMITIVE, Cluster, Resource
from ..cluster.queries import has_instance_limit, is_colocated, is_exclusive, is_ordered, lists_all_nodes
from ..cluster.values import LOCK_AGENT
from ..cycles import list_reachable
from .orders import Order, OrderKind
from .values import Colocation


def find_refused(cluster: Cluster, orders: Sequence[Order], colocations: Sequence[Colocation]) -> frozenset[Resource]:
    """Return the primitives that are neither started nor promoted."""
    if not cluster.lacks_split_brain_protection:
        return frozenset()
    primitives = [rsc for rsc in cluster.all_resources if rsc.kind is PRIMITIVE]
    followers = _find_followers(cluster, orders, colocations)
    locks = [rsc for rsc in primitives if rsc.agent == LOCK_AGENT and _has_one_instance(rsc)]
    protected = list_reachable(lambda rsc: [*rsc.children, *followers[rsc]], locks)
    if _are_all_online(cluster):
        used_definitions = {rsc.definition.id for rsc in primitives if _is_in_use(cluster, rsc)}
        primitives = [rsc for rsc in primitives if rsc.definition.id not in used_definitions]
    return frozenset(rsc for rsc in primitives if not rsc.is_harmless and is_exclusive(cluster, rsc)) - set(protected)


def _are_all_online(cluster: Cluster) -> bool:
    nodes = [node for node in cluster.nodes if not node.is_guest]
    return lists_all_nodes(cluster) and all(
        node.online and not (node.unclean or node.pending or node.is_holding) for node in nodes
    )


def _is_in_use(cluster: Cluster, rsc: Resource) -> bool:
    """Return whether the cluster has stopped the primitive, as in a move, or it is a replica that runs or may start."""
    is_replica = rsc.top.promotable and (bool(rsc.running_on) or not has_instance_limit(cluster, rsc))
    return is_replica or any(operation.task == "stop" for operation in rsc.operations)


def _has_one_instance(rsc: Resource) -> bool:
    return rsc.top.clone is None or rsc.top.clone.clone_max == 1


def _find_followers(
    cluster: Cluster, orders: Sequence[Order], colocations: Sequence[Colocation]
) -> dict[Resource, list[Resource]]:
    """Return for each resource those that run only after it, and only on its node."""
    ordered_pairs = {
        (order.firsts[0], order.then)
        for order in orders
        if order.kind is OrderKind.MANDATORY
        and order.is_symmetric
        and not (order.is_inverse or order.firsts_min)
        and order.first_task in ("start", "promote")
        and order.then_task in ("start", "promote")
    }
    followers: dict[Resource, list[Resource]] = {rsc: [] for rsc in cluster.all_resources}
    for colocation in colocations:
        if colocation.score >= INFINITY and (colocation.primary, colocation.dependent) in ordered_pairs:
            followers[colocation.primary].append(colocation.dependent)
    for group in cluster.all_resources:
        if group.kind is GROUP and group.children and is_ordered(group) and is_colocated(group):
            for earlier, later in pairwise(group.children):
                followers[earlier].append(later)
            followers[group.children[-1]] += followers[group]
    return followers
