"""Stops surplus copies. See "Surplus copies" in docs/dev/scheduler/steps.md.

These stops are added to the solved plan, so that they restart neither the surviving copy nor its dependents.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.cib.overlap import SURVIVOR_META

from ..cluster import Node, Resource
from ..cluster.queries import primitives_below
from ..steps.lifecycle import MULTIPLY_ACTIVE
from ..steps.routes import Routes
from ..steps.terms import Step
from .edges import PRECEDES, Addition, link
from .plan import Plan
from .providers import Reliance

_LOCK_HELD = "another node holding the lock"


def add_surplus_stops(routes: Routes, reliances: Sequence[Reliance], plan: Plan) -> Addition:
    """Stop each surplus copy after its dependents on the same node, and before any start there."""
    stops = {
        (rsc, node): _stop_copy(rsc, node)
        for rsc, route in routes.items()
        if route.managed
        for node in rsc.surplus_nodes
    }
    dependents: dict[Resource, list[Resource]] = {}
    for reliance in reliances if stops else ():
        for provider in primitives_below(reliance.provider):
            dependents.setdefault(provider, []).extend(primitives_below(reliance.dependent))
    edges = []
    for (rsc, node), stop in stops.items():
        edges += link([stop], [*plan.taken(rsc, "start", node), *plan.taken(None, "do_shutdown", node)], PRECEDES)
        pending, visited = list(dependents.get(rsc, ())), {rsc}
        while pending:
            if (dependent := pending.pop()) in visited:
                continue
            visited.add(dependent)
            # A probe may find that the dependent runs there too.
            firsts = [probe for probe in plan.taken(dependent, "monitor", node) if not probe.interval_ms]
            if (dependent, node) in stops:  # That stop waits for the rest.
                firsts.append(stops[dependent, node])
            else:
                firsts += plan.taken(dependent, "stop", node)
                pending += dependents.get(dependent, ())
            edges += link(firsts, [stop], PRECEDES)
    return Addition(list(stops.values()), edges)


def _stop_copy(rsc: Resource, node: Node) -> Step:
    if not rsc.is_harmless:
        return Step("stop", rsc, node, reason=_LOCK_HELD)
    meta = {SURVIVOR_META: rsc.running_on[0].name} if rsc.running_on else {}
    return Step("stop", rsc, node, reason=MULTIPLY_ACTIVE, meta=meta)
