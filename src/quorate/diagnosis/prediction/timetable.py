"""Estimates when each resource action of a transition would start and finish, if every action starts as early as its
orderings allow.

Durations are the execution times that the status section last recorded on the nodes. An action without a record takes
`DEFAULT_ACTION_MS`, but a stop no longer than the start, and a demotion no longer than the promotion.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from quorate.model.cib.document import Element
from quorate.model.graph import Action, ActionKind, Graph
from quorate.model.values import parse_digits

DEFAULT_ACTION_MS = 1_000
FENCING_MS = 5_000  # the assumed duration of a fencing
COUNTERPARTS = {"stop": "start", "demote": "promote"}

RecordedDurations = Mapping[tuple[str, str], int]  # milliseconds by resource and operation


class Timetable:
    """The start and end times of a transition's operations, in milliseconds from the start of the transition.

    All instances of an anonymous clone share one resource name.
    """

    def __init__(self, graph: Graph, durations: RecordedDurations) -> None:
        self._timed_operations: list[tuple[str, str, int, int]] = []  # resource, operation, start time, end time
        end_ms: dict[int, int] = {}
        waiting_synapses = list(graph.synapses)
        while ready_synapses := [
            synapse for synapse in waiting_synapses if all(input_id in end_ms for input_id in synapse.inputs)
        ]:  # synapses in a dependency loop never become ready
            for synapse in ready_synapses:
                start_ms = max((end_ms[input_id] for input_id in synapse.inputs), default=0)
                for action in synapse.actions:
                    end_ms[action.id] = start_ms + _duration_ms(action, durations)
                    if (
                        action.resource is not None and action.kind is ActionKind.RESOURCE
                    ):  # pseudo-actions, such as a group's start, are left out
                        self._timed_operations.append((action.resource, action.operation, start_ms, end_ms[action.id]))
            finished_ids = {synapse.id for synapse in ready_synapses}
            waiting_synapses = [synapse for synapse in waiting_synapses if synapse.id not in finished_ids]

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


def _duration_ms(action: Action, durations: RecordedDurations) -> int:
    if action.kind is ActionKind.RESOURCE:
        resource = (action.resource or "").partition(":")[0]
        if (
            action.operation == "notify"
        ):  # Notifications are not recorded. Like a monitor, one costs a run of the agent.
            return min(durations.get((resource, "monitor"), DEFAULT_ACTION_MS), DEFAULT_ACTION_MS)
        counterpart_ms = durations.get((resource, COUNTERPARTS.get(action.operation, "")), DEFAULT_ACTION_MS)
        return durations.get((resource, action.operation), min(counterpart_ms, DEFAULT_ACTION_MS))
    return FENCING_MS if action.operation == "stonith" else 0
