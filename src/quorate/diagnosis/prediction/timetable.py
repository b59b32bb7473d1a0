"""Estimates when each resource action of a transition would start and finish, if every action starts as early as its
orderings and the limits on parallel actions allow.

Durations are the execution times that the status section last recorded on the nodes. An action without a record takes
`DEFAULT_ACTION_MS`, but a stop no longer than the start, and a demotion no longer than the promotion.
"""

from __future__ import annotations

import heapq
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from quorate.model.cib.document import Element
from quorate.model.graph import Action, ActionKind, Graph
from quorate.model.values import parse_digits

if TYPE_CHECKING:
    from quorate.core.controller.slots import ActionSlots

DEFAULT_ACTION_MS = 1_000
FENCING_MS = 5_000  # the assumed duration of a fencing
COUNTERPARTS = {"stop": "start", "demote": "promote"}

RecordedDurations = Mapping[tuple[str, str], int]  # milliseconds by resource and operation


class Timetable:
    """The start and end times of a transition's operations, in milliseconds from the start of the transition.

    All instances of an anonymous clone share one resource name.
    """

    def __init__(
        self, graph: Graph, durations: RecordedDurations, slots: ActionSlots | None = None, fencing_ms: int = FENCING_MS
    ) -> None:
        # The console loads this module, and needs the controller only for an estimate.
        from quorate.core.controller.transition import InFlightAction, Transition

        self._timed_operations: list[tuple[str, str, int, int]] = []  # resource, operation, start time, end time
        transition, now_ms = Transition(graph, 0, "", slots), 0
        running: list[tuple[int, int, Action]] = []  # a heap of end time, ID and action
        while True:
            for action in transition.fire(lambda _: True):
                if action.kind is ActionKind.PSEUDO and action.operation != "stonith":
                    transition.confirm(action)
                    continue
                end_ms = now_ms + _duration_ms(action, durations, fencing_ms)
                transition.begin(InFlightAction(action=action, key=transition.key(action)))
                heapq.heappush(running, (end_ms, action.id, action))
                if action.resource is not None and action.kind is ActionKind.RESOURCE:
                    self._timed_operations.append((action.resource, action.operation, now_ms, end_ms))
            if not running:
                break
            now_ms, _, action = heapq.heappop(running)
            transition.confirm(action)

    def first_start_times(self, operations: Collection[str]) -> dict[str, int]:
        """Return, for each resource, the time at which the first of its `operations` starts."""
        times: dict[str, int] = {}
        for resource, operation, start_ms, _ in self._timed_operations:
            if operation in operations:
                times[resource] = min(start_ms, times.get(resource, start_ms))
        return times

    def last_end_times(self, operations: Collection[str]) -> dict[str, int]:
        """Return, for each resource, the time at which the last of its `operations` finishes."""
        times: dict[str, int] = {}
        for resource, operation, _, end_ms in self._timed_operations:
            if operation in operations:
                times[resource] = max(end_ms, times.get(resource, 0))
        return times


def recorded_durations(root: Element) -> RecordedDurations:
    """Return the longest recorded duration in milliseconds for each resource and operation."""
    durations: dict[tuple[str, str], int] = {}
    for resource in root.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
        for record in resource.iterchildren("lrm_rsc_op"):
            exec_time = record.get("exec-time") or ""
            if exec_time.isdecimal():
                key = ((resource.get("id") or "").partition(":")[0], record.get("operation") or "")
                durations[key] = max(durations.get(key, 0), parse_digits(exec_time))
    return durations


def _duration_ms(action: Action, durations: RecordedDurations, fencing_ms: int) -> int:
    if action.kind is ActionKind.RESOURCE:
        resource = (action.resource or "").partition(":")[0]
        if (
            action.operation == "notify"
        ):  # Notifications are not recorded. Like a monitor, one costs a run of the agent.
            return min(durations.get((resource, "monitor"), DEFAULT_ACTION_MS), DEFAULT_ACTION_MS)
        counterpart_ms = durations.get((resource, COUNTERPARTS.get(action.operation, "")), DEFAULT_ACTION_MS)
        return durations.get((resource, action.operation), min(counterpart_ms, DEFAULT_ACTION_MS))
    return fencing_ms if action.operation == "stonith" else 0
