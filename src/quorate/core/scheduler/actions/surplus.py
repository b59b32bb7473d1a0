"""Schedules the stops of surplus copies, which `facts/overlaps` has chosen.

These stops are created after the orderings have been applied. An ordering would make a stop imply the restart of the
surviving copy and of its dependents, and the whole point is to leave those alone.
"""

from __future__ import annotations

from quorate.model.cib.overlap import SURVIVOR_META

from ..constraints.new_actions import stop_action
from ..working_set import Action, WorkingSet
from ..working_set.actions import find_actions, op_key, order_actions
from ..working_set.terms import ORDERED


def schedule_surplus_stops(ws: WorkingSet) -> None:
    """Stop each surplus copy. The members of a group stop in reverse order, and before any start on the same node."""
    last_stops: dict[tuple[int, int], Action] = {}  # by (group, node)
    for rsc in reversed(ws.all_resources):
        for node in rsc.surplus_nodes:
            stop = stop_action(ws, rsc, node, False)
            stop.reason = "being multiply active"
            if rsc.is_harmless and rsc.running_on:
                stop.meta[SURVIVOR_META] = rsc.running_on[0].name
            for start in find_actions(rsc, op_key(rsc.id, "start"), node):
                order_actions(stop, start, ORDERED)
            place = ((rsc.parent or rsc).index, node.index)
            order_actions(last_stops.get(place), stop, ORDERED)
            last_stops[place] = stop
