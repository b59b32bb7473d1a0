"""Estimates when each resource action of a transition would start and finish, if every action starts as early as its
orderings allow.

Durations are the execution times that the status section last recorded on the nodes. An action without a record takes
`ASSUMED_MS`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from quorate.core.scheduler.working_set import WorkingSet
from quorate.model.graph import Action, ActionKind, Graph

ASSUMED_MS = 1_000
FENCING_MS = 5_000


class Timetable:
    """The start and end times of a transition's operations, in milliseconds from the start of the transition.

    All instances of an anonymous clone share one resource name.
    """

    def __init__(self, graph: Graph, ws: WorkingSet) -> None:
        self._runs: list[tuple[str, str, int, int]] = []  # resource, operation, start time, end time
        durations = _durations(ws)
        over: dict[int, int] = {}
        waiting = list(graph.synapses)
        while ready := [
            synapse for synapse in waiting if all(each in over for each in synapse.inputs)
        ]:  # synapses in a dependency loop never become ready
            for synapse in ready:
                at = max((over[each] for each in synapse.inputs), default=0)
                for action in synapse.actions:
                    over[action.id] = at + _duration(action, durations)
                    if (
                        action.resource is not None and action.kind is ActionKind.RESOURCE
                    ):  # a group's own actions are only ordering points
                        self._runs.append((action.resource, action.operation, at, over[action.id]))
            passed = {synapse.id for synapse in ready}
            waiting = [synapse for synapse in waiting if synapse.id not in passed]

    def first_beginnings(self, operations: Collection[str]) -> dict[str, int]:
        """Return, for each resource, the time at which the first of its `operations` starts."""
        found: dict[str, int] = {}
        for resource, operation, at, _ in self._runs:
            if operation in operations:
                found[resource] = min(at, found.get(resource, at))
        return found

    def last_ends(self, operations: Collection[str]) -> dict[str, int]:
        """Return, for each resource, the time at which the last of its `operations` finishes."""
        found: dict[str, int] = {}
        for resource, operation, _, at in self._runs:
            if operation in operations:
                found[resource] = max(at, found.get(resource, 0))
        return found


def _durations(ws: WorkingSet) -> dict[tuple[str, str], int]:
    """Return the longest recorded duration in milliseconds for each resource and operation."""
    found: dict[tuple[str, str], int] = {}
    for resource in ws.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
        for record in resource.iterchildren("lrm_rsc_op"):
            spent = record.get("exec-time") or ""
            if spent.isdecimal():
                key = (resource.get("id") or "", record.get("operation") or "")
                found[key] = max(found.get(key, 0), int(spent))
    return found


def _duration(action: Action, durations: Mapping[tuple[str, str], int]) -> int:
    if action.kind is ActionKind.RESOURCE:
        return durations.get((action.resource or "", action.operation), ASSUMED_MS)
    return FENCING_MS if action.operation == "stonith" else 0
