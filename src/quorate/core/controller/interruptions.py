"""Keeps a healthy service up while its move or restart would wait for an action that is already in flight.

Source: docs/decisions/0010-transitions-do-not-wait-for-slow-actions.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from msgspec.structs import replace

from quorate.core.replication.notices import base_resource_id
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler.cycles import list_reachable
from quorate.model.cib.failures import is_failing
from quorate.model.graph import Action, ActionKind, Graph

from .transition import executor_of

_UNDONE_OPERATIONS = {"start": "stop", "promote": "demote"}
# A pre-notification interrupts too: it makes a MySQL primary read-only.
_INTERRUPTING_OPERATIONS = ("stop", "demote", "notify", "cancel")


def defer_interruptions(
    graph: Graph, urgent_ids: Collection[int], online: Collection[str], state: ReplicatedState
) -> Graph:
    """Return the graph in which a stop or demotion waits for the actions in flight that its reversal waits for.

    The new inputs may form cycles. Those do no harm, because an adopted action does not wait for its own inputs.
    An unwanted start or promotion is not in the graph, and its end causes a new plan. An action is left to that plan by
    making it its own input.
    """
    actions = [action for synapse in graph.synapses for action in synapse.actions if action.kind is ActionKind.RESOURCE]
    adopted_ids = [action.id for action in actions if action.in_flight_key and executor_of(action) in online]
    planned = {action.id: action for action in actions if not action.in_flight_key}
    stops = [action for action in planned.values() if action.operation in _UNDONE_OPERATIONS.values()]
    queued_ids = _list_queued_stops(stops, online, state)
    if not (adopted_ids or queued_ids) or not stops:
        return graph
    inputs = {action.id: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    dependents = _invert(inputs)
    failed = {stop.resource for stop in stops if is_failing(state.cib, stop.node or "", stop.resource or "")}
    recovery_ids = list_reachable(inputs, (action.id for action in planned.values() if action.resource in failed))
    waits: dict[int, list[int]] = {}
    for slow_id in (*adopted_ids, *queued_ids):
        followers = (planned[action_id] for action_id in list_reachable(dependents, [slow_id]) & planned.keys())
        earlier_ids = list_reachable(inputs, _list_reversed_stops(stops, followers)) & planned.keys()
        for action_id in earlier_ids.difference(recovery_ids, urgent_ids):
            if planned[action_id].operation in _INTERRUPTING_OPERATIONS:
                waits.setdefault(action_id, []).append(action_id if slow_id in planned else slow_id)
    synapses = (
        replace(synapse, inputs=(*synapse.inputs, *waits.get(synapse.actions[0].id, ()))) for synapse in graph.synapses
    )
    return replace(graph, synapses=tuple(synapses))


def _list_queued_stops(stops: Iterable[Action], online: Collection[str], state: ReplicatedState) -> list[int]:
    """Return the IDs of the stops and demotions that must wait for the start or promotion that they undo."""
    busy = {
        (request.node, request.resource, _UNDONE_OPERATIONS.get(request.operation))
        for request in state.pending_actions.values()
        if request.executor in online and not request.start_delay_ms
    }
    return [stop.id for stop in stops if (stop.node, stop.resource, stop.operation) in busy]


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
