"""Keeps a primitive off the nodes that lack room for it. See "Choosing" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from quorate.model.values import INFINITY

from ..cluster import CLONE, GROUP, Cause, Cluster, Node, Resource, Role
from ..cluster.queries import instances_of, is_colocated, list_departures, primitives_below
from ..constraints import Colocation, Constraints
from ..constraints.inheritance import as_dependent, as_primary
from ..constraints.reach import list_reachable
from .decisions import Decisions
from .ranking import find_roomiest
from .scores import Scores


def colocated_resources(constraints: Constraints, rsc: Resource) -> list[Resource]:
    """Return the resource and all that must share a node with it, directly or not."""
    return list_reachable([rsc], lambda other: _list_neighbours(constraints, other))


class Demands:
    """Knows which primitives need room together. Resources that are tied both ways share one answer."""

    def __init__(self, cluster: Cluster, constraints: Constraints) -> None:
        self._constraints = constraints
        self._consumers: dict[Resource, Sequence[Resource]] = {}
        # These guests migrate away from a joining node, and are blocked there meanwhile.
        self._arrivals = [
            (rsc, target_name)
            for node in cluster.nodes
            for rsc in (node.running_resources if node.is_rejoining else ())
            for source, target_name in list_departures(rsc)
            if source is node
        ]

    def ban_full_nodes(self, decisions: Decisions, rsc: Resource, scores: Scores) -> tuple[Scores, Node | None]:
        """Return the primitive's new scores, and the roomiest node if none can take all that is tied to it."""
        nodes = decisions.open_nodes(scores.by_node)
        demand: Counter[str] = Counter()
        for consumer in self._list_consumers(rsc):
            if decisions.choices[consumer] is None:
                demand.update(consumer.utilization)
        roomiest = None
        full_nodes = [node for node in nodes if not self._has_room(decisions, rsc, node, demand)]
        if nodes and full_nodes == nodes:
            roomiest = find_roomiest(decisions, nodes)
            full_nodes = [node for node in nodes if not self._has_room(decisions, rsc, node, rsc.utilization)]
        return scores.ban(full_nodes, Cause.UTILIZATION), roomiest

    def _has_room(self, decisions: Decisions, rsc: Resource, node: Node, demand: Mapping[str, int]) -> bool:
        guests = [guest for guest, target in self._arrivals if target == node.name and node not in rsc.running_on]
        free = decisions.capacity[node]
        return all(
            amount + sum(guest.utilization.get(name, 0) for guest in guests) <= free.get(name, 0)
            for name, amount in demand.items()
        )

    def _list_consumers(self, rsc: Resource) -> Sequence[Resource]:
        if rsc not in self._consumers:
            resources = colocated_resources(self._constraints, rsc)
            # Another clone needs room for one instance.
            units = [
                other.children[0] if other.kind is CLONE else other
                for other in resources
                if other is not rsc.enclosing_clone
            ]
            parts = dict.fromkeys(part for unit in units if unit.kind <= GROUP for part in primitives_below(unit))
            containers = [other for bundle in resources if bundle.bundle for other in instances_of(bundle)[:1]]
            consumers = [part for part in (*parts, *containers) if part.utilization]
            peers = list_reachable([rsc], self._list_peers) if rsc.top_with_bundle.kind < CLONE else [rsc]
            self._consumers |= dict.fromkeys(peers, consumers)
        return self._consumers[rsc]

    def _list_peers(self, rsc: Resource) -> list[Resource]:
        return [other for other in _list_neighbours(self._constraints, rsc) if other.kind < CLONE]


def _is_binding(tie: Colocation) -> bool:
    return tie.score >= INFINITY and tie.dependent_role is tie.primary_role is Role.UNKNOWN


def _list_neighbours(constraints: Constraints, rsc: Resource) -> Iterator[Resource]:
    if rsc.kind is GROUP and is_colocated(rsc):
        yield from rsc.children
    yield from (tie.primary for tie in as_dependent(constraints, rsc) if _is_binding(tie))
    for tie in as_primary(constraints, rsc):
        if _is_binding(tie) and (tie.dependent.kind is CLONE or rsc.kind is not CLONE):
            yield tie.dependent
