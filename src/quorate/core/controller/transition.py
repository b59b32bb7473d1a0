"""One run of a transition graph: which actions may begin, which are under way, when it is over.

Decided here: the order (an action begins when the inputs of its synapse are confirmed), what an abort stops (synapses
whose priority is below the abort's), what must wait for what was under way before, when nothing is left to do. Not decided
here: what an action is made into, and whether its node is there (`machine`).

What was under way when the graph was made is either adopted, as the action of the graph that it is, or stands *beside* the graph,
which has no use for it: then nothing else is done with its resource there before it has ended.

Source: Pacemaker's description of transition graphs and abort priorities (Pacemaker Development, "Controller").
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Mapping

import msgspec

from quorate.core.executor.activity import ENDING
from quorate.core.executor.machine import PARALLEL_MAX
from quorate.model.entries import ActionRequest
from quorate.model.graph import Action, ActionKind, Graph
from quorate.model.options import ClusterOptions

INFINITY = 1_000_000
MIGRATIONS = ("migrate_to", "migrate_from")


_Entry = tuple[int, int, int, Action]  # -priority, synapse, action id, action


class Flight(msgspec.Struct, frozen=True, kw_only=True):
    """An action that was asked for. `key`: by which its end is recognised. `blocking`: an abort waits for its end; a
    fencing does not hold up a new computation, because the new graph asks for it again and meets the same request."""

    action: Action
    key: str
    blocking: bool = True
    adopted: bool = False
    outdated: bool = False  # adopted with other parameters than the graph has


class Transition:
    """`fire` hands out actions one by one; `confirm` and `fail` close them. The caller keeps the graph's promises."""

    def __init__(self, graph: Graph, number: int, uuid: str, node_limit: int = PARALLEL_MAX) -> None:
        self.graph = graph
        self.number = number
        self.uuid = uuid
        self.abort_priority = 0
        self.abort_reason = ""
        self.flights: dict[int, Flight] = {}  # by action id
        self.beside: dict[str, ActionRequest] = {}  # by key
        self._occupied: dict[tuple[str, str], ActionRequest] = {}  # (node, resource) of these, notifications aside
        self.failed = 0
        self.confirmed = 0
        self._adopted: set[int] = set()
        self._changed_role: set[tuple[str | None, str | None]] = set()  # node, resource
        self._by_key: dict[str, int] = {}
        self._synapse_of = {
            action.id: index for index, synapse in enumerate(graph.synapses) for action in synapse.actions
        }
        self._open_on: dict[str, int] = {}  # unconfirmed operations, by the node that executes them
        for synapse in graph.synapses:
            for action in synapse.actions:
                if action.kind is ActionKind.RESOURCE:
                    self._open_on[executor_of(action)] = self._open_on.get(executor_of(action), 0) + 1
        self._node_limit = node_limit
        self._load: dict[tuple[str, bool], int] = {}  # under way, by executor; what ends something apart
        self._parked: dict[tuple[str, bool], list[_Entry]] = {}  # heaps: what waits for an end among these
        self._missing: list[int] = []  # unconfirmed inputs, by synapse
        self._dependents: dict[int, list[int]] = {}
        self._ready: list[_Entry] = []  # heap: highest priority, then the graph's order
        self._points: list[_Entry] = []  # the same for pseudo events, which no limit concerns
        self._unfired = sum(len(synapse.actions) for synapse in graph.synapses)
        for index, synapse in enumerate(graph.synapses):
            inputs = sorted({number for number in synapse.inputs if number in self._synapse_of})
            self._missing.append(len(inputs))
            for number in inputs:
                self._dependents.setdefault(number, []).append(index)
            if not inputs:
                self._make_ready(index)

    def key(self, action: Action) -> str:
        """Pacemaker's transition key: ACTION:TRANSITION:TARGETRC:UUID."""
        return f"{action.id}:{self.number}:{target_rc(action)}:{self.uuid}"

    def flight_of(self, key: str) -> Flight | None:
        number = self._by_key.get(key)
        return None if number is None else self.flights.get(number)

    @property
    def is_blocked(self) -> bool:
        """Something is under way that an abort must wait for."""
        return any(flight.blocking for flight in self.flights.values())

    @property
    def has_probes(self) -> bool:
        """Something is looked for. An agent that has only failed since its node's boot is awaited by nobody."""
        return any(flight.blocking and _is_probe(flight.action) for flight in self.flights.values())

    @property
    def is_over(self) -> bool:
        """Nothing is under way and nothing can begin any more: all is done, or what is left waits for what has
        failed."""
        return not self.flights and not self.beside and not self._has_fireable()

    @property
    def left(self) -> int:
        """Actions that never began."""
        return self._unfired

    @property
    def is_aborted(self) -> bool:
        return self.abort_priority > 0

    def is_done_on(self, node: str) -> bool:
        """Every operation that the graph has for this node has had its expected outcome."""
        return self._open_on.get(node, 0) == 0

    @property
    def leaves_unwatched(self) -> bool:
        """Whether a resource has another role now, which has ended its monitors, and none that this graph begins."""
        watched = {
            (action.node, action.resource)
            for synapse in self.graph.synapses
            for action in synapse.actions
            if action.operation == "monitor" and integer(action.attributes.get("CRM_meta_interval"), 0)
        }
        return not self._changed_role <= watched

    def fencing_targets(self) -> tuple[tuple[str, str], ...]:
        """(node, action) of every fencing in the graph."""
        found = {
            (action.node, fence_action(action))
            for synapse in self.graph.synapses
            for action in synapse.actions
            if is_fencing(action) and action.node is not None
        }
        return tuple(sorted(found))

    def in_flight(self) -> Iterator[Action]:
        """The graph's actions that were under way when it was made."""
        for synapse in self.graph.synapses:
            for action in synapse.actions:
                if action.under_way:
                    yield action

    def is_occupied(self, action: Action) -> bool:
        """Whether something beside the graph is under way with the action's resource there. What has not begun because of its
        start-delay is no reason not to end the resource."""
        other = self._occupied.get((action.node or "", action.resource or ""))
        return other is not None and not (other.start_delay_ms and action.operation in ENDING)

    def adopt(self, flight: Flight) -> None:
        """Begin with an action that waits for none of its inputs, because it is under way. Before the first `fire`."""
        self._adopted.add(flight.action.id)
        self._ready = [entry for entry in self._ready if entry[3].id != flight.action.id]
        heapq.heapify(self._ready)
        self._unfired -= 1
        self.begin(flight)

    def stand_beside(self, requests: Mapping[str, ActionRequest]) -> None:
        """What else is under way. It takes its place in the limits."""
        for key, request in requests.items():
            self.beside[key] = request
            if request.operation != "notify":
                self._occupied[request.node, request.resource] = request
            place = request.executor, request.operation in ENDING
            self._load[place] = self._load.get(place, 0) + 1

    def leave(self, key: str) -> ActionRequest | None:
        """Something beside the graph has ended; None when there was no such thing."""
        request = self.beside.pop(key, None)
        if request is not None:
            if self._occupied.get((request.node, request.resource)) is request:
                del self._occupied[request.node, request.resource]
            self._free((request.executor, request.operation in ENDING))
        return request

    def abort(self, priority: int, reason: str) -> None:
        """Begin nothing of a lower priority from now on. The greatest abort counts."""
        if priority > self.abort_priority:
            self.abort_priority, self.abort_reason = priority, reason

    def fire(self, may_fire: Callable[[Action], bool]) -> Iterator[Action]:
        """Actions that may begin now, in order. The caller answers each with `begin`, or with `confirm` if it is done
        at once.

        `may_fire` refuses for the moment (limits, a node that is away); a refused action is offered again next time."""
        refused: list[_Entry] = []
        while self._points or self._ready:
            if self._points and (not self._ready or self._points[0] < self._ready[0]):
                heap = self._points
            elif self._ready and not self._is_full():
                heap = self._ready
            elif self._points:
                heap = self._points
            else:
                break
            entry = heapq.heappop(heap)
            priority, action = -entry[0], entry[3]
            if priority < self.abort_priority or not self._may_migrate(action) or not may_fire(action):
                refused.append(entry)
                continue
            if action.kind is ActionKind.RESOURCE and self._load.get(_load_key(action), 0) >= self._node_limit:
                heapq.heappush(self._parked.setdefault(_load_key(action), []), entry)
                continue
            self._unfired -= 1
            yield action
        for entry in refused:
            self._push(entry)

    def begin(self, flight: Flight) -> None:
        self.flights[flight.action.id] = flight
        self._by_key[flight.key] = flight.action.id
        self._load[_load_key(flight.action)] = self._load.get(_load_key(flight.action), 0) + 1

    def confirm(self, action: Action) -> None:
        """The action has its expected outcome: what waits for it may begin."""
        self._close(action)
        self.confirmed += 1
        if action.kind is ActionKind.RESOURCE:
            self._open_on[executor_of(action)] -= 1
            if action.operation in ("promote", "demote"):
                self._changed_role.add((action.node, action.resource))
        for index in self._dependents.get(action.id, ()):
            self._missing[index] -= 1
            if self._missing[index] == 0:
                self._make_ready(index)

    def fail(self, action: Action, reason: str) -> None:
        """The action came out otherwise. What waits for it never begins; only what is more important than it still
        does."""
        self._close(action)
        self.failed += 1
        self.abort(self.graph.synapses[self._synapse_of[action.id]].priority + 1, reason)

    def _close(self, action: Action) -> None:
        flight = self.flights.pop(action.id, None)
        if flight is not None:
            self._by_key.pop(flight.key, None)
            self._free(_load_key(action))

    def _free(self, place: tuple[str, bool]) -> None:
        self._load[place] -= 1
        if parked := self._parked.get(place):
            self._push(heapq.heappop(parked))

    def _make_ready(self, index: int) -> None:
        synapse = self.graph.synapses[index]
        for action in [action for action in synapse.actions if action.id not in self._adopted]:
            self._push((-synapse.priority, index, action.id, action))

    def _has_fireable(self) -> bool:
        return any(-heap[0][0] >= self.abort_priority for heap in (self._points, self._ready) if heap)

    def _push(self, entry: _Entry) -> None:
        heapq.heappush(self._points if entry[3].kind is ActionKind.PSEUDO else self._ready, entry)

    def _is_full(self) -> bool:
        limit = self.graph.batch_limit
        return limit > 0 and len(self.flights) + len(self.beside) >= limit

    def _may_migrate(self, action: Action) -> bool:
        if self.graph.migration_limit < 0 or action.operation not in MIGRATIONS or action.kind is ActionKind.PSEUDO:
            return True
        moving = sum(
            flight.action.operation in MIGRATIONS and flight.action.node == action.node
            for flight in self.flights.values()
        )
        moving += sum(
            request.operation in MIGRATIONS and request.node == action.node for request in self.beside.values()
        )
        return moving < self.graph.migration_limit


def _is_probe(action: Action) -> bool:
    is_once = action.operation == "monitor" and not integer(action.attributes.get("CRM_meta_interval"), 0)
    return is_once and "CRM_meta_asked_again" not in action.attributes


def _load_key(action: Action) -> tuple[str, bool]:
    return executor_of(action), action.operation in ENDING


def executor_of(action: Action) -> str:
    """The cluster node whose manager runs it."""
    return action.router or action.node or ""


def target_rc(action: Action) -> int:
    return integer(action.attributes.get("CRM_meta_op_target_rc"), 0)


def is_fencing(action: Action) -> bool:
    return action.kind is ActionKind.CLUSTER and action.operation == "stonith"


def fence_action(action: Action) -> str:
    return action.attributes.get("CRM_meta_stonith_action") or "reboot"


def integer(text: str | None, default: int) -> int:
    """A whole number of the graph; anything else counts as the default."""
    try:
        return int(text) if text else default
    except ValueError:
        return default


def actions_at_once(options: ClusterOptions) -> int:
    """How many actions may run at once on one node: node-action-limit, within what an executor runs at once."""
    return min(max(0, options.node_action_limit), PARALLEL_MAX) or PARALLEL_MAX
