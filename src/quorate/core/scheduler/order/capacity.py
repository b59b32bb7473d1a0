# Derived from Pacemaker (pcmk_sched_utilization.c, pcmk_sched_ordering.c): add_capacity_waits, _list_feasible_waits.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Lets a node's capacity be freed before it is used again. See "Capacity" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..cluster import Cluster, Node
from ..cluster.queries import primitives_below
from ..cycles import find_cycles, list_reachable
from ..placement import Placement
from ..steps.routes import Routes
from ..steps.terms import Step
from .edges import PRECEDES, Addition, Edge
from .plan import Plan


def add_capacity_waits(cluster: Cluster, placement: Placement, routes: Routes, plan: Plan) -> Addition:
    if cluster.options.placement_strategy == "default":
        return Addition()
    parts = [part for rsc in placement.resources for part in primitives_below(rsc) if part.utilization]
    users = [(step, step.node) for part in parts for step in plan.steps.of(part) if step.node and plan.is_taken(step)]
    vacancies: dict[Node | None, Step] = {}
    edges = []
    for step, node in users:
        if step.task == "stop":
            name = f"load_stopped_{node.name}"
            edges.append(Edge(step, PRECEDES, vacancies.setdefault(node, Step(name, is_pseudo=True))))
    edges += [
        Edge(vacancies[node], PRECEDES, step) for step, node in users if step.task == "start" and node in vacancies
    ]
    departures = {
        step: vacancies[route.target]
        for part in parts
        if (route := routes[part]).migration_source is not None and route.target in vacancies
        for step in plan.taken(part, "migrate_to", route.migration_source)
    }
    return Addition(list(vacancies.values()), edges + _list_feasible_waits(plan, edges, departures))


def _list_feasible_waits(plan: Plan, edges: Sequence[Edge], departures: Mapping[Step, Step]) -> list[Edge]:
    """Let each migration wait for room on its target. Of guests that would wait for one another, the last does not."""
    if not departures:
        return []
    waits = [Edge(vacancy, PRECEDES, departure) for departure, vacancy in departures.items()]
    inputs = {step: list(firsts) for step, firsts in plan.inputs.items()}
    for edge in (*edges, *waits):
        inputs.setdefault(edge.then, []).append(edge.first)
    entangled = {step for cycle in find_cycles(inputs) for step in cycle}
    for departure, vacancy in reversed(list(departures.items())):
        if departure in entangled and departure in list_reachable(inputs, [vacancy]):
            inputs[departure].remove(vacancy)
    return [wait for wait in waits if wait.first in inputs[wait.then]]
