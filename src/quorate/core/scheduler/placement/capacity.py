# Derived from Pacemaker (pcmk_sched_resource.c, pcmk_sched_utilization.c, pcmk_sched_clone.c, pcmk_sched_bundle.c):
# _list_colocated, measure_fits, _create_pool.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Measures which nodes have room for a primitive. See "Choosing" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable, Mapping

from quorate.model.values import INFINITY

from ..cluster import CLONE, GROUP, Cluster, Node, Resource, Role
from ..cluster.queries import instances_of, is_colocated, list_departures, primitives_below
from ..constraints import Colocation, Constraints
from ..constraints.inheritance import as_dependent, as_primary
from ..cycles import list_reachable
from .decisions import Decisions


class Fit(enum.IntEnum):
    """What a node has room for."""

    NOTHING = 0
    PRIMITIVE = 1
    POOL = 2  # The primitive, and all that must run with it.


def colocated_resources(constraints: Constraints, rsc: Resource) -> list[Resource]:
    """Return the resource and all that must share a node with it, directly or not."""
    return list_reachable(lambda other: _list_colocated(constraints, other), [rsc])


def _list_colocated(constraints: Constraints, rsc: Resource) -> list[Resource]:
    """Return what must run with the resource in every role. A clone needs no room for its uncloned dependents."""
    members = rsc.children if rsc.kind is GROUP and is_colocated(rsc) else ()
    primaries = [tie.primary for tie in as_dependent(constraints, rsc) if _is_unconditional(tie)]
    dependents = [tie.dependent for tie in as_primary(constraints, rsc) if _is_unconditional(tie)]
    return [*members, *primaries, *(other for other in dependents if rsc.kind is not CLONE or other.kind is CLONE)]


def _is_unconditional(colocation: Colocation) -> bool:
    return colocation.score >= INFINITY and colocation.dependent_role is colocation.primary_role is Role.UNKNOWN


class _Pool:
    """The total utilization of those of some primitives that have no choice yet."""

    def __init__(self, decisions: Decisions, primitives: Iterable[Resource]) -> None:
        self._waiting = Counter(rsc for rsc in primitives if rsc.utilization and not decisions.is_decided(rsc))
        self._position = len(decisions.sequence)
        self._total: Counter[str] = Counter()
        self._users: Counter[str] = Counter()  # How many of the primitives name each attribute.
        for rsc in self._waiting.elements():
            self._total.update(rsc.utilization)
            self._users.update(rsc.utilization.keys())

    def read_demand(self, decisions: Decisions) -> Mapping[str, int]:
        for rsc in decisions.sequence[self._position :]:
            for _ in range(self._waiting.pop(rsc, 0)):
                self._total.subtract(rsc.utilization)
                self._users.subtract(rsc.utilization.keys())
        self._position = len(decisions.sequence)
        return {name: amount for name, amount in self._total.items() if self._users[name]}


class Demands:
    """Knows which primitives need room together. Resources that are tied both ways share one pool."""

    def __init__(self, cluster: Cluster, constraints: Constraints) -> None:
        self._constraints = constraints
        self._pools: dict[Resource, _Pool] = {}
        # These guests migrate away from a joining node, and are blocked there meanwhile.
        self._arrivals = [
            (rsc, target_name)
            for node in cluster.nodes
            for rsc in (node.running_resources if node.is_rejoining else ())
            for source, target_name in list_departures(rsc)
            if source is node
        ]

    def measure_fits(self, decisions: Decisions, rsc: Resource, nodes: Iterable[Node]) -> dict[Node, Fit]:
        """Return the most that each of the nodes can take."""
        pool = self._pools.get(rsc) or self._create_pool(decisions, rsc)
        demands = {Fit.POOL: pool.read_demand(decisions), Fit.PRIMITIVE: rsc.utilization, Fit.NOTHING: {}}
        return {
            node: next(fit for fit, demand in demands.items() if self._has_room(decisions, rsc, node, demand))
            for node in nodes
        }

    def _has_room(self, decisions: Decisions, rsc: Resource, node: Node, demand: Mapping[str, int]) -> bool:
        guests = [guest for guest, target in self._arrivals if target == node.name and node not in rsc.running_on]
        free = decisions.capacity[node]
        return all(
            amount + sum(guest.utilization.get(name, 0) for guest in guests) <= free.get(name, 0)
            for name, amount in demand.items()
        )

    def _create_pool(self, decisions: Decisions, rsc: Resource) -> _Pool:
        resources = colocated_resources(self._constraints, rsc)
        # A bundle or another clone needs room for one instance.
        collectives = [other for other in resources if other.kind >= CLONE and other is not rsc.enclosing_clone]
        instances = [instance for other in collectives for instance in instances_of(other)[:1]]
        parts = dict.fromkeys(part for other in resources if other.kind < CLONE for part in primitives_below(other))
        pool = _Pool(decisions, [*parts, *(part for instance in instances for part in primitives_below(instance))])
        if rsc.top_with_bundle.kind < CLONE:  # The pool of an instance holds only in its branch of the decisions.
            self._pools |= dict.fromkeys(list_reachable(self._list_peers, [rsc]), pool)
        return pool

    def _list_peers(self, rsc: Resource) -> list[Resource]:
        return [other for other in _list_colocated(self._constraints, rsc) if other.kind < CLONE]
