"""Keeps a healthy service up while its move or restart would wait for an action that is already in flight.

Source: docs/decisions/0010-transitions-do-not-wait-for-slow-actions.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from msgspec.structs import replace

from quorate.core.replication.notices import base_resource_id
from quorate.core.scheduler.cycles import list_reachable
from quorate.model.cib import Cib
from quorate.model.cib.failures import is_failing
from quorate.model.graph import Action, ActionKind, Graph

from .transition import executor_of

_UNDONE_OPERATIONS = {"start": "stop", "promote": "demote"}
# A pre-notification interrupts too: it makes a MySQL primary read-only.
_INTERRUPTING_OPERATIONS = ("stop", "demote", "notify", "cancel")


def defer_interruptions(graph: Graph, urgent_ids: Collection[int], online: Collection[str], cib: Cib) -> Graph:
    """Return the graph in which a stop or demotion waits for the adopted actions that its reversal waits for.

    The new inputs may form cycles. Those do no harm, because an adopted action does not wait for its own inputs.
    """
    actions = [action for synapse in graph.synapses for action in synapse.actions if action.kind is ActionKind.RESOURCE]
    adopted_ids = [action.id for action in actions if action.in_flight_key and executor_of(action) in online]
    planned = {action.id: action for action in actions if not action.in_flight_key}
    stops = [action for action in planned.values() if action.operation in _UNDONE_OPERATIONS.values()]
    if not adopted_ids or not stops:
        return graph
    inputs = {action.id: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    dependents = _invert(inputs)
    failed = {stop.resource for stop in stops if is_failing(cib, stop.node or "", stop.resource or "")}
    recovery_ids = list_reachable(inputs, (action.id for action in planned.values() if action.resource in failed))
    deferred_ids: dict[int, list[int]] = {}
    for adopted_id in adopted_ids:
        followers = (planned[action_id] for action_id in list_reachable(dependents, [adopted_id]) & planned.keys())
        earlier_ids = list_reachable(inputs, _list_reversed_stops(stops, followers)) & planned.keys()
        deferred_ids[adopted_id] = [
            action_id
            for action_id in earlier_ids.difference(recovery_ids, urgent_ids)
            if planned[action_id].operation in _INTERRUPTING_OPERATIONS
        ]
    waits = _invert(deferred_ids)
    synapses = (
        replace(synapse, inputs=(*synapse.inputs, *waits.get(synapse.actions[0].id, ()))) for synapse in graph.synapses
    )
    return replace(graph, synapses=tuple(synapses))


def _list_reversed_stops(stops: Collection[Action], followers: Iterable[Action]) -> list[int]:
    """Return the IDs of the stops and demotions that the followers undo. Those of a second owner are not among them."""
    keys = {stop.id: (base_resource_id(stop.resource or ""), stop.operation) for stop in stops}
    balance = Counter(keys.values())
    balance.subtract(
        (base_resource_id(action.resource or ""), _UNDONE_OPERATIONS.get(action.operation, "")) for action in followers
    )
    return [stop_id for stop_id, key in keys.items() if balance[key] <= 0]


def _invert(neighbours: Mapping[int, Iterable[int]]) -> dict[int, list[int]]:
    inverse: dict[int, list[int]] = {}
    for action_id, other_ids in neighbours.items():
        for other_id in other_ids:
            inverse.setdefault(other_id, []).append(action_id)
    return inverse
