"""Schedules the stops of surplus copies, which `facts/overlaps` and `facts/lock_waits` have chosen.

These stops are created after the orderings have been applied. An ordering would make a stop imply the restart of the
surviving copy and of its dependents, and the whole point is to leave those alone.
"""

from __future__ import annotations

from quorate.model.cib.overlap import SURVIVOR_META

from ..constraints.new_actions import stop_action
from ..working_set import Resource, WorkingSet
from ..working_set.actions import find_actions, op_key, order_actions
from ..working_set.parts import is_descendant_of, primitives_below
from ..working_set.terms import ORDERED


def schedule_surplus_stops(ws: WorkingSet) -> None:
    """Stop each surplus copy after its dependents on the same node, and before any start there."""
    copies = [(rsc, node) for rsc in reversed(ws.all_resources) for node in rsc.surplus_nodes]
    if not copies:
        return
    stops = [stop_action(ws, rsc, node, False) for rsc, node in copies]
    dependents = _direct_dependents(ws)
    for (rsc, node), stop in zip(copies, stops, strict=True):
        stop.reason = "being multiply active" if rsc.is_harmless else "another node holding the lock"
        if rsc.is_harmless and rsc.running_on:
            stop.meta[SURVIVOR_META] = rsc.running_on[0].name
        for start in find_actions(rsc, op_key(rsc.id, "start"), node):
            order_actions(stop, start, ORDERED)
        pending, visited = list(dependents.get(rsc, ())), {rsc}
        while pending:
            if (dependent := pending.pop()) in visited:
                continue
            visited.add(dependent)
            # A probe may find that the dependent runs there too.
            for action in (
                *dependent.actions_by_task.get("stop", ()),
                *find_actions(dependent, op_key(dependent.id, "monitor"), node),
            ):
                if action.node is node:
                    order_actions(action, stop, ORDERED)
            if node not in dependent.surplus_nodes:  # Otherwise its own stop waits for the rest.
                pending += dependents.get(dependent, ())


def _direct_dependents(ws: WorkingSet) -> dict[Resource, list[Resource]]:
    """Return for each primitive those that a group or a constraint stops just before it."""
    dependents: dict[Resource, list[Resource]] = {}
    for ordering in ws.orderings:
        first, then = ordering.first_rsc, ordering.then_rsc
        if first is None or then is None or is_descendant_of(then, first):
            continue
        if (ordering.first_key, ordering.then_key) == (op_key(first.id, "stop"), op_key(then.id, "stop")):
            for primitive in primitives_below(then):
                dependents.setdefault(primitive, []).extend(primitives_below(first))
    return dependents
