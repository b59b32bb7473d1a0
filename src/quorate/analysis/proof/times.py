"""Provides the durations of the agent actions that `quorate prove` simulates.

Measured durations come from the node's recording (the log of its cluster daemon's inputs) and from the CIB, whose
status section keeps the `exec-time` of the last run of each operation on each node. An action takes its usual
time: the median of its latest runs on the same node, from the request to the result, which includes the cluster's own
costs. The longest run counts only if it exceeds the timeout. An action that was never measured gets an assumed duration.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from statistics import median_high

import msgspec

from quorate.analysis.incidents.facts import Fact, FactKind, FactReader, fencing_duration_ns
from quorate.analysis.replay.sources import RecordingSegment, find_recordings
from quorate.diagnosis.prediction.timetable import COUNTERPARTS
from quorate.model.cib import Cib
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.stored_times import longest_stored_ms
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OP_STATUS_TIMEOUT
from quorate.model.state.recording import DIRECTORY
from quorate.model.values import parse_digits
from quorate.simulation.services import primitive_id
from quorate.tools.doctor.stored import read_durations
from quorate.tools.failure import CommandFailed

from .configured import ConfiguredService, ServingMode, operation_timeout_ms

TIMEOUT_OVERRUN_MS = 1_000  # an action that timed out is assumed to have needed at least this much longer
ASSUMED_MS = {"start": 1_000, "stop": 1_000, "promote": 1_000, "demote": 1_000, "migrate_to": 3_000}
SHORT_ACTION_MS = 50  # monitor, notify and the like
_DATABASE_MS = {"start": 5_000, "stop": 5_000, "promote": 3_000}
_DATABASE_AGENTS = (
    "pgsql",
    "pgsqlms",
    "mysql",
    "mariadb",
    "galera",
    "oracle",
    "db2",
    "SAPHana",
    "SAPDatabase",
    "SAPInstance",
)
ASSUMED_MS_BY_AGENT: dict[str, dict[str, int]] = {
    **dict.fromkeys(_DATABASE_AGENTS, _DATABASE_MS),
    "VirtualDomain": {"start": 5_000, "stop": 25_000, "migrate_to": 10_000},
    "docker": {"start": 3_000, "stop": 10_000},
    "podman": {"start": 3_000, "stop": 10_000},
    "IPaddr2": {"start": 100, "stop": 100},
    "address": {"start": 200, "stop": 10},
}
FENCE_OPERATION = "off"  # the operation under which the duration of a fence device is stored
MeasuredDurations = Mapping[tuple[str, ...], int]
"""Times in milliseconds: the longest by (primitive or fence device, operation), and the usual one by (primitive or fence
device, operation, node). If the latest runs disagree, (primitive, operation, node, SHORTEST or LONGEST) has their range.
"""
SHORTEST, LONGEST = "shortest", "longest"
DISAGREEMENT_MS = 5_000  # Runs disagree if one took twice as long as another, and at least this much longer.
LATEST_RUNS = 5  # the usual duration is the median of this many runs
OVERHEAD_KEY = ("", "overhead", "")  # what the cluster adds to an agent's own time: starting it, and two log entries
ASSUMED_MIN_MS = 100
NOTIFY_MS_MAX = 1_000
STATE_CHANGING_OPERATIONS = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")


class SlowAction(msgspec.Struct, frozen=True, kw_only=True):
    """An action that takes longer than its timeout."""

    resource: str
    operation: str
    duration_ms: int = msgspec.field(name="needs_ms")
    timeout_ms: int = msgspec.field(name="may_ms")


class ActionDurations:
    """The durations of the agent actions of one configuration, based on its status section."""

    def __init__(self, cib: Cib, recorded_durations: MeasuredDurations | None = None) -> None:
        """Read the durations from the status. `recorded_durations` adds those from a recording, which goes further
        back.
        """
        recorded_durations = recorded_durations or {}
        self._cib = cib
        self.repeats_timeouts = True  # An action that once took longer than its present timeout does so again.
        self._overhead_ms = recorded_durations.get(OVERHEAD_KEY, 0)
        self._longest_ms: dict[tuple[str, ...], int] = {}
        self.extremes_ms: dict[tuple[str, ...], list[int]] = {}  # by (resource, operation), if its runs disagree
        self._usual_ms: dict[tuple[str, ...], dict[str, int]] = {}  # by (resource, operation), and then by node
        for resource, operation, node, ms, is_timed_out in _durations_in_status(cib):
            if operation in STATE_CHANGING_OPERATIONS:
                _keep_longest(self._longest_ms, (resource, operation), ms + is_timed_out * TIMEOUT_OVERRUN_MS)
            if not is_timed_out:
                self._usual_ms.setdefault((resource, operation), {})[node] = ms + self._overhead_ms
        for key, ms in recorded_durations.items():
            if len(key) == 2:
                _keep_longest(self._longest_ms, key, ms)
            elif len(key) == 3:
                self._usual_ms.setdefault(key[:2], {})[key[2]] = ms
            else:
                self.extremes_ms.setdefault(key[:2], []).append(ms)
        for device in read_devices(cib):
            if stored_ms := longest_stored_ms(cib, device):
                self._usual_ms.setdefault((device.id, FENCE_OPERATION), {"": stored_ms})

    def is_measured(self, resource: str, operations: Iterable[str] = ("start", "stop")) -> bool:
        """Return whether any of these actions of the resource was measured."""
        return any((resource, operation) in self._longest_ms for operation in operations)

    def fencing_ms(self, device: str) -> int | None:
        """Return the usual duration of a fence device, or None if it was never measured."""
        return self._measured_ms(device, FENCE_OPERATION, "")

    def longest_ms(self, resource: str, operation: str, agent: str) -> int:
        """Return the longest measured duration of an action, or else the assumed one."""
        return self._longest_ms.get((resource, operation)) or self._assumed_ms(resource, operation, agent, "")

    def duration_ns(self, resource: str, operation: str, agent: str, node: str = "") -> int:
        """Return the time that an action takes in the simulation. `resource` has no instance number."""
        longest_ms = self._longest_ms.get((resource, operation), 0)
        if self.repeats_timeouts and longest_ms and longest_ms > operation_timeout_ms(self._cib, resource, operation):
            return longest_ms * MILLISECOND
        ms = self._measured_ms(resource, operation, node) if operation in STATE_CHANGING_OPERATIONS else None
        return max(1, self._assumed_ms(resource, operation, agent, node) if ms is None else ms) * MILLISECOND

    def _measured_ms(self, resource: str, operation: str, node: str) -> int | None:
        if ms_by_node := self._usual_ms.get((resource, operation)):
            return ms_by_node.get(node, median_high(ms_by_node.values()))
        return self._longest_ms.get((resource, operation))

    def _assumed_ms(self, resource: str, operation: str, agent: str, node: str) -> int:
        if (
            operation == "notify"
        ):  # Notifications are not recorded. Like a monitor, one costs at least a run of the agent.
            return min(self._measured_ms(resource, "monitor", node) or SHORT_ACTION_MS, NOTIFY_MS_MAX)
        if agent_ms := ASSUMED_MS_BY_AGENT.get(agent, {}).get(operation):
            return agent_ms + self._overhead_ms
        default_ms = ASSUMED_MS.get(operation, SHORT_ACTION_MS)
        counterpart_ms = self._measured_ms(resource, COUNTERPARTS.get(operation, ""), node)
        return default_ms if counterpart_ms is None else min(default_ms, max(counterpart_ms, ASSUMED_MIN_MS))


def _durations_in_status(cib: Cib) -> Iterator[tuple[str, str, str, int, bool]]:
    """Yield the primitive, operation, node and duration of each action that succeeded or timed out, and whether it timed
    out.
    """
    for state in cib.status.iterchildren("node_state"):
        for history in state.iter("lrm_resource"):
            resource = primitive_id(history.get("id") or "")
            for record in history.iterchildren("lrm_rsc_op"):
                exec_time, is_timed_out = (
                    record.get("exec-time") or "",
                    record.get("op-status") == str(OP_STATUS_TIMEOUT),
                )
                if exec_time.isdecimal() and (record.get("rc-code") in ("0", "8") or is_timed_out):
                    operation, node = record.get("operation") or "", state.get("uname") or ""
                    yield resource, operation, node, parse_digits(exec_time), is_timed_out


def slow_actions(cib: Cib, services: Iterable[ConfiguredService], durations: ActionDurations) -> tuple[SlowAction, ...]:
    """Return the actions that take longer than their timeouts, in configuration order."""
    actions = [
        SlowAction(
            resource=service.id,
            operation=operation,
            duration_ms=durations.longest_ms(service.id, operation, service.agent),
            timeout_ms=operation_timeout_ms(cib, service.id, operation),
        )
        for service in services
        for operation in STATE_CHANGING_OPERATIONS
        if operation in ("start", "stop") or service.serving_mode is ServingMode.PROMOTED
    ]
    return tuple(action for action in actions if action.duration_ms > action.timeout_ms)


# The real durations of agents and fence devices, from this node's recording. Every node receives the results of all
# actions, so one recording covers the whole cluster.
# Only the newest segments (files) are read, because older durations matter little and reading is slow.


RECORDING_BYTES_MAX = 8 * 1024 * 1024


def read_recorded_durations(state_dir: str, node: str) -> MeasuredDurations:
    """Return the durations from this node's duration file and recording. Data that cannot be read is skipped."""
    longest_ms = read_stored_durations(state_dir)
    try:
        segments = find_recordings(Path(state_dir) / DIRECTORY).segments_by_node.get(node, [])
    except CommandFailed:
        return longest_ms
    reader = FactReader()
    facts = [fact for segment in _newest_segments(segments) for fact in reader.read_segment(segment)]
    for key, ms in longest_durations(facts).items():
        _keep_longest(longest_ms, key, ms)
    return {**longest_ms, **usual_durations(facts)}


def _newest_segments(segments: Sequence[RecordingSegment]) -> Sequence[RecordingSegment]:
    """Return the newest recording segments, up to `RECORDING_BYTES_MAX`, in chronological order."""
    size, first_index = 0, len(segments)
    while first_index and size + len(segments[first_index - 1].data) <= RECORDING_BYTES_MAX:
        first_index -= 1
        size += len(segments[first_index].data)
    return segments[min(first_index, len(segments) - 1) :]


def read_stored_durations(state_dir: str) -> dict[tuple[str, ...], int]:
    """Return the longest successful durations of the agents on this node, from the file in which the cluster daemon
    collects them over months.

    Timeouts are ignored, because their cause may have been fixed since.
    """
    longest_ms: dict[tuple[str, ...], int] = {}
    for name, stats in read_durations(Path(state_dir)).items():
        resource, _, operation = name.rpartition(" ")[0].rpartition(" ")
        if operation in STATE_CHANGING_OPERATIONS and stats.runs:
            longest_ms[resource, operation] = stats.longest_ms
    return longest_ms


def longest_durations(facts: Iterable[Fact]) -> MeasuredDurations:
    """Return the longest duration of each action in the facts. An action that timed out is assumed to have needed
    longer.
    """
    facts = list(facts)
    longest_ms: dict[tuple[str, ...], int] = {}
    for device, ms in _fencing_durations(facts):
        _keep_longest(longest_ms, (device, FENCE_OPERATION), ms)
    for fact in facts:
        if fact.duration_ns and not fact.is_device and (fact.kind is FactKind.ACTION_COMPLETED or fact.is_timed_out):
            ms = fact.duration_ns // MILLISECOND + fact.is_timed_out * TIMEOUT_OVERRUN_MS
            _keep_longest(longest_ms, (primitive_id(fact.resource), fact.operation), ms)
    return longest_ms


def usual_durations(facts: Sequence[Fact]) -> MeasuredDurations:
    """Return the median of the latest successful runs of each action on each node, and of the cluster's overhead."""
    samples_ms: dict[tuple[str, ...], list[int]] = {}
    for device, ms in _fencing_durations(facts):
        samples_ms.setdefault((device, FENCE_OPERATION, ""), []).append(ms)
    requested_at: dict[tuple[str, str, str], int] = {}
    for fact in facts:
        action = (fact.node, fact.resource, fact.key)
        if fact.kind is FactKind.ACTION_STARTED:
            requested_at[action] = fact.at
        elif fact.kind is FactKind.ACTION_COMPLETED and not fact.is_device:
            took_ns = fact.duration_ns
            if action in requested_at:
                took_ns = max(took_ns, fact.at - requested_at.pop(action))
                samples_ms.setdefault(OVERHEAD_KEY, []).append((took_ns - fact.duration_ns) // MILLISECOND)
            key = (primitive_id(fact.resource), fact.operation, fact.node)
            samples_ms.setdefault(key, []).append(took_ns // MILLISECOND)
    latest_ms = {key: samples[-LATEST_RUNS:] for key, samples in samples_ms.items()}
    return {key: median_high(samples) for key, samples in latest_ms.items()} | _ranges(latest_ms)


def _ranges(samples_ms: Mapping[tuple[str, ...], list[int]]) -> dict[tuple[str, ...], int]:
    """Return the shortest and the longest run, on any node, of each action whose runs disagree."""
    by_action: dict[tuple[str, ...], list[int]] = {}
    for key, samples in samples_ms.items():
        by_action.setdefault(key[:2], []).extend(samples)
    ranges: dict[tuple[str, ...], int] = {}
    for key in samples_ms:
        shortest, longest = min(by_action[key[:2]]), max(by_action[key[:2]])
        if key != OVERHEAD_KEY and longest - shortest >= max(shortest, DISAGREEMENT_MS):
            ranges |= {(*key, SHORTEST): shortest, (*key, LONGEST): longest}
    return ranges


def with_extreme(durations: MeasuredDurations, extreme: str) -> MeasuredDurations:
    """Return the durations with the SHORTEST or LONGEST run as the usual one, wherever the runs disagree."""
    return {**durations, **{key[:3]: ms for key, ms in durations.items() if key[3:] == (extreme,)}}


def _fencing_durations(facts: Iterable[Fact]) -> Iterator[tuple[str, int]]:
    """Yield the device and the milliseconds of each successful fencing, without the fencing delay."""
    requests: dict[str, Fact] = {}  # by fencing id
    for fact in facts:
        if fact.kind is FactKind.FENCING_REQUESTED:
            requests[fact.key] = fact
        elif fact.kind is FactKind.FENCED and fact.key in requests and fact.actor:
            yield fact.actor, fencing_duration_ns(requests[fact.key], fact) // MILLISECOND


def _keep_longest(longest_ms: dict[tuple[str, ...], int], key: tuple[str, ...], ms: int) -> None:
    longest_ms[key] = max(longest_ms.get(key, 0), ms)
