"""Decides which resources are not started in a two-node cluster without split-brain protection (a "defence").

`core/manager/safety` sets `two-nodes-without-defence=refused` when there is neither fencing nor an arbiter (an external
tie-breaker). Until the operator accepts the risk of running a resource twice, exclusive resources
are "refused": their starts and promotions are impossible.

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
from ..cluster.queries import is_colocated, is_exclusive, is_ordered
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
    return frozenset(rsc for rsc in primitives if not rsc.is_harmless and is_exclusive(cluster, rsc)) - set(protected)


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
