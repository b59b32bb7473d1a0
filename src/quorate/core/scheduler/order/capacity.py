# Derived from Pacemaker (pcmk_sched_utilization.c): add_capacity_waits.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Lets a node's capacity be freed before it is used again. See "Capacity" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from quorate.model.values import parse_integer

from ..cluster import Cluster, Resource
from ..cluster.queries import primitives_below
from ..cycles import find_cycles, list_reachable
from ..placement import Placement
from ..steps.routes import Routes
from ..steps.terms import Step
from .edges import PRECEDES, Addition, Edge, link
from .plan import Plan


def add_capacity_waits(cluster: Cluster, placement: Placement, routes: Routes, plan: Plan) -> Addition:
    """Put a barrier on each node between the stops that free capacity and the steps that claim it."""
    if cluster.options.placement_strategy == "default":
        return Addition()
    consumers = [rsc for top in placement.resources for rsc in primitives_below(top) if rsc.utilization]
    stops = [(stop.node, stop) for rsc in consumers for stop in plan.taken(rsc, "stop") if stop.node]
    barriers = {node: Step(f"load_stopped_{node.name}", is_pseudo=True) for node in dict(stops)}
    waits = [Edge(stop, PRECEDES, barriers[node]) for node, stop in stops]
    departures: list[Edge] = []
    for rsc in consumers:
        target, source = routes[rsc].target, routes[rsc].migration_source
        if target in barriers:
            waits += link([barriers[target]], plan.taken(rsc, "start", target), PRECEDES)
            departures += link([barriers[target]], plan.taken(rsc, "migrate_to", source) if source else (), PRECEDES)
    kept = _drop_cyclic(plan, waits, departures)
    waits += kept
    if cluster.policy.crossing_migration and len(kept) < len(departures):
        waits += _drop_cyclic(plan, waits, list(_await_plain_stops(consumers, routes, plan)))
    return Addition(list(barriers.values()), waits)


def _await_plain_stops(consumers: Sequence[Resource], routes: Routes, plan: Plan) -> Iterator[Edge]:
    """Let the migrations that could overload their target wait for the stops there that end no migration."""
    for node in dict.fromkeys(routes[rsc].target for rsc in consumers if routes[rsc].migration_source):
        users = [rsc for rsc in consumers if node in (routes[rsc].target, *routes[rsc].sources)]
        peak = sum((Counter(rsc.utilization) for rsc in users), Counter[str]())
        if node and any(amount > (parse_integer(node.utilization.get(name, "")) or 0) for name, amount in peak.items()):
            stops = [
                stop for rsc in users if not routes[rsc].migration_source for stop in plan.taken(rsc, "stop", node)
            ]
            for rsc in users:
                if routes[rsc].target is node and (source := routes[rsc].migration_source):
                    yield from link(stops, plan.taken(rsc, "migrate_to", source), PRECEDES)


def _drop_cyclic(plan: Plan, waits: Sequence[Edge], optional_waits: Sequence[Edge]) -> list[Edge]:
    """Return the optional waits that remain if, from the last to the first, each one on a cycle is dropped."""
    if not optional_waits:
        return []
    inputs = {step: list(firsts) for step, firsts in plan.inputs.items() if firsts}
    for wait in (*waits, *optional_waits):
        inputs.setdefault(wait.then, []).append(wait.first)
    cyclic = {step: inputs[step] for cycle in find_cycles(inputs) for step in cycle}
    for wait in reversed(optional_waits):
        if wait.then in cyclic and wait.then in list_reachable(cyclic, [wait.first]):
            inputs[wait.then].remove(wait.first)  # `cyclic` shares this list.
    return [wait for wait in optional_waits if wait.first in inputs[wait.then]]
