"""One execution of a transition graph: which actions may start, which are in flight, and when it is complete.

An action starts when the inputs of its synapse are confirmed. An abort stops the synapses whose priority is below that
of the abort. How an action is turned into a request, and whether its node is online, is decided by the controller
(`machine`).

An operation that was in flight when the graph was computed is either "adopted" as the matching action of the graph, or
is "external" if the graph has no such action. Nothing else is done with an external operation's resource on that node
until the operation has finished.

Source: Pacemaker's description of transition graphs and abort priorities (Pacemaker Development, "Controller").
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Mapping

import msgspec

from quorate.core.executor.activity import DEACTIVATING_OPERATIONS
from quorate.model.entries import ActionRequest
from quorate.model.graph import Action, ActionKind, Graph

from .slots import ActionSlots, Claim, Pool
from .waves import Wave

INFINITY = 1_000_000
MIGRATION_OPERATIONS = ("migrate_to", "migrate_from")
MIGRATION_ENDS = ("migrate_source", "migrate_target")


_HeapEntry = tuple[int, int, int, Action]  # -priority, rank (see `_make_ready`), action id, action


class InFlightAction(msgspec.Struct, frozen=True, kw_only=True):
    """An action that has been requested and is in flight."""

    action: Action
    key: str  # identifies the action's result
    # Whether an abort waits for it. Fencing does not block, because the new graph requests it again and joins the same
    # request.
    blocks_abort: bool = msgspec.field(default=True, name="blocking")
    # It was adopted, and runs with parameters that differ from the graph's.
    has_outdated_parameters: bool = msgspec.field(default=False, name="outdated")


class Transition:
    """The progress of one transition graph.

    `fire` yields the actions one by one. The caller executes them, and closes each with `confirm` or `fail`.
    """

    def __init__(
        self,
        graph: Graph,
        action_id: int,
        uuid: str,
        slots: ActionSlots | None = None,
        urgent_ids: frozenset[int] = frozenset(),
    ) -> None:
        self.graph = graph
        self.number = action_id
        self.uuid = uuid
        self.abort_priority = 0
        self.abort_reason = ""
        self.in_flight_actions: dict[int, InFlightAction] = {}  # by action id
        # operations in flight that are not in the graph, by key
        self.external_operations: dict[str, ActionRequest] = {}
        # the external operations by (node, resource), without notifications
        self._external_by_resource: dict[tuple[str, str], ActionRequest] = {}
        self.failed_count = 0
        self.confirmed_count = 0
        self._adopted_action_ids: set[int] = set()
        self._role_changes: set[tuple[str | None, str | None]] = set()  # node, resource
        self._action_id_by_key: dict[str, int] = {}  # action id, by the key of its result
        self._synapse_of = {
            action.id: index for index, synapse in enumerate(graph.synapses) for action in synapse.actions
        }
        self._unconfirmed_by_executor: dict[str, int] = {}  # unconfirmed operations, by the cluster node that runs them
        for synapse in graph.synapses:
            for action in synapse.actions:
                if action.kind is ActionKind.RESOURCE:
                    self._unconfirmed_by_executor[executor_of(action)] = (
                        self._unconfirmed_by_executor.get(executor_of(action), 0) + 1
                    )
        self._slots = slots or ActionSlots()
        self._urgent_ids = urgent_ids  # see `urgency`
        # heaps of actions that wait for a free slot
        self._waiting_for_slot: dict[tuple[Pool, Wave | None], list[_HeapEntry]] = {}
        self._missing_inputs: list[int] = []  # unconfirmed inputs, by synapse
        self._dependents: dict[int, list[int]] = {}
        self._ready: list[_HeapEntry] = []  # heap: highest priority, then lowest rank
        # a second such heap for the actions to which `batch-limit` does not apply
        self._ready_exempt: list[_HeapEntry] = []
        self._unfired_count = sum(len(synapse.actions) for synapse in graph.synapses)
        for index, synapse in enumerate(graph.synapses):
            inputs = sorted({action_id for action_id in synapse.inputs if action_id in self._synapse_of})
            self._missing_inputs.append(len(inputs))
            for action_id in inputs:
                self._dependents.setdefault(action_id, []).append(index)
        for index, input_count in enumerate(self._missing_inputs):
            if not input_count:
                self._make_ready(index)

    def key(self, action: Action) -> str:
        """Return Pacemaker's transition key: ACTION:TRANSITION:TARGETRC:UUID."""
        return f"{action.id}:{self.number}:{target_rc(action)}:{self.uuid}"

    def in_flight_action_for(self, key: str) -> InFlightAction | None:
        action_id = self._action_id_by_key.get(key)
        return None if action_id is None else self.in_flight_actions.get(action_id)

    @property
    def has_abort_blocker(self) -> bool:
        """Whether an action is in flight that an abort must wait for."""
        return any(in_flight_action.blocks_abort for in_flight_action in self.in_flight_actions.values())

    @property
    def has_probes(self) -> bool:
        """Whether a probe is in flight.

        If a resource's agent has only returned errors since the node booted, its probe is retried. Such a retry does
        not count.
        """
        return any(
            in_flight_action.blocks_abort and _is_probe(in_flight_action.action)
            for in_flight_action in self.in_flight_actions.values()
        )

    @property
    def is_over(self) -> bool:
        """Whether nothing is in flight and nothing more can start: all actions are done, or the rest depend on one that
        failed.
        """
        return not self.in_flight_actions and not self.external_operations and not self._has_fireable()

    @property
    def unfired_count(self) -> int:
        """The number of actions that have not started."""
        return self._unfired_count

    @property
    def is_aborted(self) -> bool:
        return self.abort_priority > 0

    def is_done_on(self, node: str) -> bool:
        """Return whether all the graph's operations on this node have had their expected result."""
        return self._unconfirmed_by_executor.get(node, 0) == 0

    @property
    def leaves_resource_unmonitored(self) -> bool:
        """Whether a promoted or demoted resource is left without a monitor.

        A role change cancels the resource's monitors, and the graph does not always start a new one.
        """
        monitored = {
            (action.node, action.resource)
            for synapse in self.graph.synapses
            for action in synapse.actions
            if _is_recurring_monitor(action)
        }
        return not self._role_changes <= monitored

    def has_unfinished_move(self) -> bool:
        """Return whether a stop or a demotion is unfinished, or an action other than a monitor that follows one."""
        open_ids = self._open_ids()
        queue = [
            index
            for index, synapse in enumerate(self.graph.synapses)
            if any(action.operation in ("stop", "demote") for action in synapse.actions)
        ]
        visited = set(queue)
        while queue:
            index = queue.pop()
            for action in self.graph.synapses[index].actions:
                if (self._missing_inputs[index] or action.id in open_ids) and not _is_recurring_monitor(action):
                    return True
                successors = [other for other in self._dependents.get(action.id, ()) if other not in visited]
                visited.update(successors)
                queue += successors
        return False

    def unfinished_resources(self) -> set[str | None]:
        """Return the resources with an action other than a monitor that has not ended."""
        open_ids = self._open_ids()
        return {
            action.resource
            for synapse, missing_count in zip(self.graph.synapses, self._missing_inputs, strict=True)
            for action in synapse.actions
            if (missing_count or action.id in open_ids) and action.operation != "monitor"
        }

    def fencing_targets(self) -> tuple[tuple[str, str], ...]:
        """Return (node, action) for every fencing action in the graph."""
        targets = {
            (action.node, fence_action(action))
            for synapse in self.graph.synapses
            for action in synapse.actions
            if is_fencing(action) and action.node is not None
        }
        return tuple(sorted(targets))

    def inherited_actions(self) -> Iterator[Action]:
        """Yield the graph's actions that were already in flight when it was computed."""
        for synapse in self.graph.synapses:
            for action in synapse.actions:
                if action.in_flight_key:
                    yield action

    def has_external_operation(self, action: Action) -> bool:
        """Return whether an external operation is in flight for the action's resource on its node.

        An operation that is still waiting for its start-delay does not prevent stopping the resource.
        """
        external_request = self._external_by_resource.get((action.node or "", action.resource or ""))
        return external_request is not None and not (
            external_request.start_delay_ms and action.operation in DEACTIVATING_OPERATIONS
        )

    def adopt(self, in_flight_action: InFlightAction) -> None:
        """Track an action that is already in flight, without waiting for its inputs. Call this before the first `fire`."""
        self._adopted_action_ids.add(in_flight_action.action.id)
        for heap in (self._ready, self._ready_exempt):
            heap[:] = [entry for entry in heap if entry[3].id != in_flight_action.action.id]
            heapq.heapify(heap)
        self._unfired_count -= 1
        self.begin(in_flight_action)

    def awaits_connection(self, action: Action) -> bool:
        """Return whether an external operation is still connecting the action's executor to its remote node.

        Requested now, the action could time out or fail without ever reaching the node.
        """
        request = self._external_by_resource.get((action.router_node or "", action.node or ""))
        return request is not None and request.operation in ("start", "migrate_from")

    def add_external(self, requests: Mapping[str, ActionRequest]) -> None:
        """Track operations that are in flight but not in the graph. They count towards the limits."""
        for key, request in requests.items():
            self.external_operations[key] = request
            if request.operation != "notify":
                self._external_by_resource[request.node, request.resource] = request
            self._slots.take(self._slots.claim_of_request(request))

    def remove_external(self, key: str) -> ActionRequest | None:
        """Stop tracking an external operation and return its request, or None if there is none with this key."""
        request = self.external_operations.pop(key, None)
        if request is not None:
            if self._external_by_resource.get((request.node, request.resource)) is request:
                del self._external_by_resource[request.node, request.resource]
            self._release_slot(self._slots.claim_of_request(request))
        return request

    def abort(self, priority: int, reason: str) -> None:
        """Start no more actions below this priority. The abort with the highest priority applies."""
        if priority > self.abort_priority:
            self.abort_priority, self.abort_reason = priority, reason

    def fire(self, may_fire: Callable[[Action], bool]) -> Iterator[Action]:
        """Yield the actions that may start now, in order. The caller calls `begin` for each, or `confirm` if it
        completes immediately.

        `may_fire` can refuse an action for the moment (because of a limit or an offline node). It is then offered again
        in the next call.
        """
        refused_entries: list[_HeapEntry] = []
        while self._ready_exempt or self._ready:
            if self._ready_exempt and (not self._ready or self._ready_exempt[0] < self._ready[0]):
                heap = self._ready_exempt
            elif self._ready and not self._is_at_batch_limit():
                heap = self._ready
            elif self._ready_exempt:
                heap = self._ready_exempt
            else:
                break
            entry = heapq.heappop(heap)
            priority, action = -entry[0], entry[3]
            claim = self._claim(action)
            if priority < self.abort_priority or not self._may_migrate(action) or not may_fire(action):
                refused_entries.append(entry)
                if claim and priority >= self.abort_priority and self._slots.has_room(claim):
                    self._offer_slot(claim[0])  # The slot may have been offered to this action alone.
                continue
            if claim and not self._slots.has_room(claim):
                heapq.heappush(self._waiting_for_slot.setdefault((claim[0], self._slots.wave_of(claim)), []), entry)
                continue
            self._unfired_count -= 1
            yield action
        for entry in refused_entries:
            self._push(entry)

    def begin(self, in_flight_action: InFlightAction) -> None:
        self.in_flight_actions[in_flight_action.action.id] = in_flight_action
        self._action_id_by_key[in_flight_action.key] = in_flight_action.action.id
        if claim := self._claim(in_flight_action.action):
            self._slots.take(claim)

    def confirm(self, action: Action) -> None:
        """Record that the action had its expected result, so that the actions that depend on it may start."""
        self._close(action)
        self.confirmed_count += 1
        if action.kind is ActionKind.RESOURCE:
            self._unconfirmed_by_executor[executor_of(action)] -= 1
            if action.operation in ("promote", "demote"):
                self._role_changes.add((action.node, action.resource))
        self._release_dependents(action)

    def fail(self, action: Action, reason: str, *, has_run: bool = False) -> None:
        """Record that the action had an unexpected result, and abort the transition.

        Its dependents never start. Other actions still start only if their priority is higher than this action's.
        Post-notifications, which have the highest priority, are the exception. `has_run` is true if the node has
        executed the action.
        """
        self._close(action)
        self.failed_count += 1
        self.abort(self.graph.synapses[self._synapse_of[action.id]].priority + 1, reason)
        if _is_notified_despite_failure(action, has_run):
            self._release_dependents(action)

    def _release_dependents(self, action: Action) -> None:
        for index in self._dependents.get(action.id, ()):
            self._missing_inputs[index] -= 1
            if self._missing_inputs[index] == 0:
                self._make_ready(index)

    def _close(self, action: Action) -> None:
        in_flight_action = self.in_flight_actions.pop(action.id, None)
        if in_flight_action is not None:
            self._action_id_by_key.pop(in_flight_action.key, None)
            if claim := self._claim(action):
                self._release_slot(claim)

    def _open_ids(self) -> set[int]:
        """Return the IDs of the actions that are ready or in flight."""
        heaps = (self._ready, self._ready_exempt, *self._waiting_for_slot.values())
        return {*self.in_flight_actions, *(entry[2] for heap in heaps for entry in heap)}

    def _claim(self, action: Action) -> Claim | None:
        if action.kind is not ActionKind.RESOURCE:
            return None
        return self._slots.claim_of_action(
            action,
            executor_of(action),
            is_recurring=_is_recurring_monitor(action),
            is_urgent=action.id in self._urgent_ids,
        )

    def _release_slot(self, claim: Claim) -> None:
        self._slots.release(claim)
        self._offer_slot(claim[0])

    def _offer_slot(self, pool: Pool) -> None:
        """Let the first waiting action of each wave try again."""
        for (awaited_pool, _), heap in self._waiting_for_slot.items():
            if heap and awaited_pool == pool:
                self._push(heapq.heappop(heap))

    def _make_ready(self, index: int) -> None:
        """Queue a synapse's actions by their priority, then by `_tier`, and then in the graph's order."""
        synapse = self.graph.synapses[index]
        for action in [action for action in synapse.actions if action.id not in self._adopted_action_ids]:
            rank = index + len(self.graph.synapses) * self._tier(action)
            # The graph gives this priority to the end of a clone's demotion, but not to the end of its start.
            is_announced = self.failed_count and action.operation == "running" and _has_notifications(action)
            self._push((-(INFINITY if is_announced else synapse.priority), rank, action.id, action))

    def _tier(self, action: Action) -> int:
        """Return 0 for an action that a service may be waiting for, and more for one that can wait for a free slot.

        A node that joins during a recovery must probe everything. It begins with the services that are still down.
        """
        if _is_recurring_monitor(action):
            return 2
        node_limit = self._slots.limit(executor_of(action))
        limit = min(node_limit, max(0, self.graph.batch_limit) or node_limit)
        is_node_busy = self._unconfirmed_by_executor.get(executor_of(action), 0) > limit
        return int(is_node_busy and _is_probe(action) and action.id not in self._dependents)

    def _has_fireable(self) -> bool:
        return any(-heap[0][0] >= self.abort_priority for heap in (self._ready_exempt, self._ready) if heap)

    def _push(self, entry: _HeapEntry) -> None:
        action = entry[3]
        is_exempt = action.kind is ActionKind.PSEUDO or action.id in self._urgent_ids or _is_recurring_monitor(action)
        heapq.heappush(self._ready_exempt if is_exempt else self._ready, entry)

    def _is_at_batch_limit(self) -> bool:
        limit = self.graph.batch_limit
        return limit > 0 and len(self.in_flight_actions) + len(self.external_operations) >= limit

    def _may_migrate(self, action: Action) -> bool:
        if (
            self.graph.migration_limit <= 0
            or action.operation not in MIGRATION_OPERATIONS
            or action.kind is ActionKind.PSEUDO
            or action.id in self._urgent_ids
        ):
            return True
        migrations = [
            _migration_nodes(in_flight_action.action)
            for in_flight_action in self.in_flight_actions.values()
            if in_flight_action.action.operation in MIGRATION_OPERATIONS
        ]
        migrations += [
            {request.meta.get(end, request.node) for end in MIGRATION_ENDS}
            for request in self.external_operations.values()
            if request.operation in MIGRATION_OPERATIONS
        ]
        return all(
            sum(node in nodes for nodes in migrations) < self.graph.migration_limit for node in _migration_nodes(action)
        )


def _migration_nodes(action: Action) -> set[str]:
    """Return the source and the target, because a migration counts towards the limit of both."""
    return {action.attributes.get(f"CRM_meta_{end}", action.node or "") for end in MIGRATION_ENDS}


def _is_recurring_monitor(action: Action) -> bool:
    return action.operation == "monitor" and parse_int(action.attributes.get("CRM_meta_interval"), 0) != 0


def _is_notified_despite_failure(action: Action, has_run: bool) -> bool:
    """Return whether the post-notifications of a failed action are sent, as agents expect from Pacemaker.

    For example, a MariaDB replica applies its relay log in post-demote, and demoting a crashed primary always fails.
    A failed stop is announced only after the fencing, because the instance may still run. A failed promotion is not
    announced, because replicas and storage controllers would turn to a primary that does not serve.
    """
    operations = ("demote", "start") if has_run else ("demote",)
    return action.operation in operations and _has_notifications(action)


def _has_notifications(action: Action) -> bool:
    return action.attributes.get("CRM_meta_notify") == "true"


def _is_probe(action: Action) -> bool:
    is_one_shot_monitor = action.operation == "monitor" and not parse_int(action.attributes.get("CRM_meta_interval"), 0)
    # a probe that is repeated after errors does not count
    return is_one_shot_monitor and "CRM_meta_asked_again" not in action.attributes


def executor_of(action: Action) -> str:
    """Return the action's executor: the cluster node that runs it. For a remote node, that is the connection host."""
    return action.router_node or action.node or ""


def target_rc(action: Action) -> int:
    return parse_int(action.attributes.get("CRM_meta_op_target_rc"), 0)


def is_fencing(action: Action) -> bool:
    return action.kind is ActionKind.CLUSTER and action.operation == "stonith"


def fence_action(action: Action) -> str:
    return action.attributes.get("CRM_meta_stonith_action") or "reboot"


def parse_int(text: str | None, default: int) -> int:
    """Parse an integer attribute of the graph. Return `default` if it is missing or not an integer."""
    try:
        return int(text) if text else default
    except ValueError:
        return default
