"""The durations of agent actions for `quorate prove`: measured ones from the recording and the history, or else typical
ones for the agent.

The status section keeps the duration of the last run of each operation on each node (`exec-time`). The longest of these
is used.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.analysis.incidents.facts import EntryKind, Fact, FactReader
from quorate.analysis.replay.sources import Film, find
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND
from quorate.model.state.recording import DIRECTORY
from quorate.simulation.services import plain
from quorate.tools.doctor.stored import read_durations
from quorate.tools.failure import CommandFailed

from .configured import Manner, ProvedService, timeout_ms

TIMED_OUT = "2"  # op-status
LONGER_MS = 1_000  # an action that timed out is assumed to have needed at least this much longer
ASSUMED_MS = {"start": 1_000, "stop": 1_000, "promote": 1_000, "demote": 1_000, "migrate_to": 3_000}
SHORT_MS = 50  # monitor, notify and the like
_DATABASE = {"start": 5_000, "stop": 5_000, "promote": 3_000}
_DATABASES = (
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
ASSUMED_OF: dict[str, dict[str, int]] = {
    **dict.fromkeys(_DATABASES, _DATABASE),
    "VirtualDomain": {"start": 5_000, "stop": 25_000, "migrate_to": 10_000},
    "docker": {"start": 3_000, "stop": 10_000},
    "podman": {"start": 3_000, "stop": 10_000},
    "IPaddr2": {"start": 100, "stop": 100},
}
FENCING = "off"
Measured = Mapping[tuple[str, str], int]
"""(primitive or fence device, operation) -> the longest time in milliseconds."""
CHANGES = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")


class Late(msgspec.Struct, frozen=True, kw_only=True):
    """An action that takes longer than its timeout."""

    resource: str
    operation: str
    needs_ms: int  # its duration
    may_ms: int  # its timeout


class Times:
    """The durations of the agent actions of one configuration, based on its status section."""

    def __init__(self, cib: Cib, recorded: Measured | None = None) -> None:
        """Read the durations from the status. `recorded` adds those from a recording, which goes further back."""
        self._measured = _measured(cib)
        for key, ms in (recorded or {}).items():
            self._measured[key] = max(ms, self._measured.get(key, 0))

    def knows(self, resource: str) -> bool:
        """Return whether a start or a stop of the resource was measured."""
        return any((resource, operation) in self._measured for operation in ("start", "stop"))

    def fencing_ms(self, device: str) -> int | None:
        """Return the longest measured duration of a fence device, or None if there is none."""
        return self._measured.get((device, FENCING))

    def ms(self, resource: str, operation: str, agent: str) -> int:
        """Return the measured or assumed duration of an action. `resource` has no instance number."""
        known = self._measured.get((resource, operation))
        if known is not None:
            return known
        return ASSUMED_OF.get(agent, {}).get(operation) or ASSUMED_MS.get(operation, SHORT_MS)

    def ns(self, resource: str, operation: str, agent: str) -> int:
        return max(1, self.ms(resource, operation, agent)) * MILLISECOND


def _measured(cib: Cib) -> dict[tuple[str, str], int]:
    found: dict[tuple[str, str], int] = {}
    for history in cib.status.iter("lrm_resource"):
        resource = (history.get("id") or "").partition(":")[0]
        for record in history.iterchildren("lrm_rsc_op"):
            text, operation = record.get("exec-time") or "", record.get("operation") or ""
            is_late = record.get("op-status") == TIMED_OUT
            if not text.isdecimal() or operation not in CHANGES or (record.get("rc-code") != "0" and not is_late):
                continue
            key = (resource, operation)
            found[key] = max(found.get(key, 0), int(text) + (LONGER_MS if is_late else 0))
    return found


def late(cib: Cib, services: Iterable[ProvedService], times: Times) -> tuple[Late, ...]:
    """Return the actions that take longer than their timeouts, in configuration order."""
    found = [
        Late(
            resource=service.id,
            operation=operation,
            needs_ms=times.ms(service.id, operation, service.agent),
            may_ms=timeout_ms(cib, service.id, operation),
        )
        for service in services
        for operation in CHANGES
        if operation in ("start", "stop") or service.manner is Manner.PROMOTED
    ]
    return tuple(each for each in found if each.needs_ms > each.may_ms)


# The real durations of agents and fence devices, from this node's recording. Every node receives the results of all of
# them.


# only the newest segments are read: older durations matter little, and reading is slow
BYTES_MAX = 8 * 1024 * 1024


def recorded_times(state_dir: str, node: str) -> Measured:
    """Return the longest durations from this node's duration file and recording. Data that cannot be read is skipped."""
    found = kept_times(state_dir)
    try:
        films = find(Path(state_dir) / DIRECTORY).films.get(node, [])
    except CommandFailed:
        return found
    reader = FactReader()
    for key, ms in longest_times(fact for film in _newest(films) for fact in reader.facts(film)).items():
        found[key] = max(ms, found.get(key, 0))
    return found


def _newest(films: Sequence[Film]) -> Sequence[Film]:
    """Return the newest recording segments, up to `BYTES_MAX`, in chronological order."""
    size, first = 0, len(films)
    while first and size + len(films[first - 1].data) <= BYTES_MAX:
        first -= 1
        size += len(films[first].data)
    return films[min(first, len(films) - 1) :]


def kept_times(state_dir: str) -> dict[tuple[str, str], int]:
    """Return the longest successful durations that the manager has stored over months for the agents on this node.

    Timeouts are ignored, because their cause may have been fixed since.
    """
    found: dict[tuple[str, str], int] = {}
    for name, took in read_durations(Path(state_dir)).items():
        resource, _, operation = name.rpartition(" ")[0].rpartition(" ")
        if operation in CHANGES and took.runs:
            found[resource, operation] = took.longest_ms
    return found


def longest_times(facts: Iterator[Fact]) -> Measured:
    """Return the longest duration of each action in the facts. An action that timed out is assumed to have needed
    longer.
    """
    found: dict[tuple[str, str], int] = {}
    begun: dict[str, int] = {}  # fencing id -> the latest time at which its device was called
    for fact in facts:
        if fact.kind is EntryKind.FENCING:
            begun[fact.key] = fact.at + fact.delay
        elif fact.kind is EntryKind.FENCED and fact.key in begun and fact.by:
            _note(found, (fact.by, FENCING), fact.at - begun[fact.key])
        elif fact.took and not fact.is_device and (fact.kind is EntryKind.DONE or fact.is_cut_off):
            _note(
                found,
                (plain(fact.resource), fact.operation),
                fact.took + (LONGER_MS * MILLISECOND if fact.is_cut_off else 0),
            )
    return found


def _note(found: dict[tuple[str, str], int], key: tuple[str, str], ns: int) -> None:
    found[key] = max(found.get(key, 0), ns // MILLISECOND)
