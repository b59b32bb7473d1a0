"""Provides the durations of the agent actions that `quorate prove` simulates.

Measured durations come from the node's recording (the log of its cluster daemon's inputs) and from the CIB, whose
status section keeps the `exec-time` of the last run of each operation on each node. The longest one is used. An action
that was never measured gets a typical duration for its agent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.analysis.incidents.facts import Fact, FactKind, FactReader
from quorate.analysis.replay.sources import RecordingSegment, find_recordings
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND
from quorate.model.state.recording import DIRECTORY
from quorate.model.values import parse_digits
from quorate.simulation.services import primitive_id
from quorate.tools.doctor.stored import read_durations
from quorate.tools.failure import CommandFailed

from .configured import ConfiguredService, ServingMode, operation_timeout_ms

OP_STATUS_TIMED_OUT = "2"  # op-status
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
MeasuredDurations = Mapping[tuple[str, str], int]
"""(primitive or fence device, operation) -> the longest time in milliseconds."""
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
        self._measured_ms = _durations_in_status(cib)
        for key, ms in (recorded_durations or {}).items():
            self._measured_ms[key] = max(ms, self._measured_ms.get(key, 0))

    def is_measured(self, resource: str) -> bool:
        """Return whether a start or a stop of the resource was measured."""
        return any((resource, operation) in self._measured_ms for operation in ("start", "stop"))

    def fencing_ms(self, device: str) -> int | None:
        """Return the longest measured duration of a fence device, or None if there is none."""
        return self._measured_ms.get((device, FENCE_OPERATION))

    def duration_ms(self, resource: str, operation: str, agent: str) -> int:
        """Return the measured or assumed duration of an action. `resource` has no instance number."""
        measured_ms = self._measured_ms.get((resource, operation))
        if measured_ms is not None:
            return measured_ms
        return ASSUMED_MS_BY_AGENT.get(agent, {}).get(operation) or ASSUMED_MS.get(operation, SHORT_ACTION_MS)

    def duration_ns(self, resource: str, operation: str, agent: str) -> int:
        return max(1, self.duration_ms(resource, operation, agent)) * MILLISECOND


def _durations_in_status(cib: Cib) -> dict[tuple[str, str], int]:
    longest_ms: dict[tuple[str, str], int] = {}
    for history in cib.status.iter("lrm_resource"):
        resource = (history.get("id") or "").partition(":")[0]
        for record in history.iterchildren("lrm_rsc_op"):
            exec_time, operation = record.get("exec-time") or "", record.get("operation") or ""
            is_timed_out = record.get("op-status") == OP_STATUS_TIMED_OUT
            if (
                not exec_time.isdecimal()
                or operation not in STATE_CHANGING_OPERATIONS
                or (record.get("rc-code") != "0" and not is_timed_out)
            ):
                continue
            key = (resource, operation)
            longest_ms[key] = max(
                longest_ms.get(key, 0), parse_digits(exec_time) + (TIMEOUT_OVERRUN_MS if is_timed_out else 0)
            )
    return longest_ms


def slow_actions(cib: Cib, services: Iterable[ConfiguredService], durations: ActionDurations) -> tuple[SlowAction, ...]:
    """Return the actions that take longer than their timeouts, in configuration order."""
    actions = [
        SlowAction(
            resource=service.id,
            operation=operation,
            duration_ms=durations.duration_ms(service.id, operation, service.agent),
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
    """Return the longest durations from this node's duration file and recording. Data that cannot be read is skipped."""
    longest_ms = read_stored_durations(state_dir)
    try:
        segments = find_recordings(Path(state_dir) / DIRECTORY).segments_by_node.get(node, [])
    except CommandFailed:
        return longest_ms
    reader = FactReader()
    for key, ms in longest_durations(
        fact for segment in _newest_segments(segments) for fact in reader.read_segment(segment)
    ).items():
        longest_ms[key] = max(ms, longest_ms.get(key, 0))
    return longest_ms


def _newest_segments(segments: Sequence[RecordingSegment]) -> Sequence[RecordingSegment]:
    """Return the newest recording segments, up to `RECORDING_BYTES_MAX`, in chronological order."""
    size, first_index = 0, len(segments)
    while first_index and size + len(segments[first_index - 1].data) <= RECORDING_BYTES_MAX:
        first_index -= 1
        size += len(segments[first_index].data)
    return segments[min(first_index, len(segments) - 1) :]


def read_stored_durations(state_dir: str) -> dict[tuple[str, str], int]:
    """Return the longest successful durations of the agents on this node, from the file in which the cluster daemon
    collects them over months.

    Timeouts are ignored, because their cause may have been fixed since.
    """
    longest_ms: dict[tuple[str, str], int] = {}
    for name, stats in read_durations(Path(state_dir)).items():
        resource, _, operation = name.rpartition(" ")[0].rpartition(" ")
        if operation in STATE_CHANGING_OPERATIONS and stats.runs:
            longest_ms[resource, operation] = stats.longest_ms
    return longest_ms


def longest_durations(facts: Iterator[Fact]) -> MeasuredDurations:
    """Return the longest duration of each action in the facts. An action that timed out is assumed to have needed
    longer.
    """
    longest_ms: dict[tuple[str, str], int] = {}
    started_at: dict[str, int] = {}  # fencing id -> the latest time at which its device was called
    for fact in facts:
        if fact.kind is FactKind.FENCING_REQUESTED:
            started_at[fact.key] = fact.at + fact.fencing_delay_ns
        elif fact.kind is FactKind.FENCED and fact.key in started_at and fact.actor:
            _keep_longest(longest_ms, (fact.actor, FENCE_OPERATION), fact.at - started_at[fact.key])
        elif fact.duration_ns and not fact.is_device and (fact.kind is FactKind.ACTION_COMPLETED or fact.is_timed_out):
            _keep_longest(
                longest_ms,
                (primitive_id(fact.resource), fact.operation),
                fact.duration_ns + (TIMEOUT_OVERRUN_MS * MILLISECOND if fact.is_timed_out else 0),
            )
    return longest_ms


def _keep_longest(longest_ms: dict[tuple[str, str], int], key: tuple[str, str], ns: int) -> None:
    longest_ms[key] = max(longest_ms.get(key, 0), ns // MILLISECOND)
