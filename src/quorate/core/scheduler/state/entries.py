# Derived from Pacemaker (unpack.c, pe_actions.c): classify, _STATEFUL_TASKS, _RESULT_BY_STATUS, is_later,
# _place_uncalled.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads the entries of a history in their order, and classifies the result of each.

Source: docs/dev/scheduler/state.md, "Entries".
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from typing import TYPE_CHECKING

import msgspec

from quorate.model import return_codes as codes
from quorate.model.cib.status import effective_rc, expected_rc_of
from quorate.model.cib.status_marks import PENDING_ORIGIN
from quorate.model.values import parse_integer

from ..cluster import Entry, ResourceSettings
from ..cluster.queries import is_masked_probe

if TYPE_CHECKING:
    from lxml import etree


class Result(enum.IntEnum):
    """What an entry says. The values from `SOFT` on are failures."""

    VOID = 0
    PENDING = 1
    SUCCESS = 2
    UNUSABLE = 3  # A probe has found that the resource cannot run on the node.
    SOFT = 4  # Another attempt may succeed.
    HARD = 5  # It cannot succeed on this node.
    FATAL = 6  # It cannot succeed on any node.


STATE_RCS = (codes.OCF_OK, codes.OCF_NOT_RUNNING, codes.OCF_PROMOTED)  # With these, an agent reports a healthy state.
_SIMULATED_TRANSITION = float("inf")
_DIGITS_MAX = 10  # A longer number may need to be limited.
_NO_RC = str(codes.OCF_UNKNOWN)
DEGRADED_RCS = (codes.OCF_DEGRADED, codes.OCF_DEGRADED_PROMOTED)
_RESULT_BY_STATUS = {
    codes.OP_STATUS_PENDING: Result.PENDING,
    codes.OP_STATUS_TIMEOUT: Result.SOFT,
    codes.OP_STATUS_NOT_SUPPORTED: Result.SOFT,
    codes.OP_STATUS_NOT_CONNECTED: Result.SOFT,
    codes.OP_STATUS_INVALID: Result.SOFT,
    codes.OP_STATUS_ERROR_HARD: Result.HARD,
    codes.OP_STATUS_NOT_INSTALLED: Result.HARD,
    codes.OP_STATUS_NO_FENCE_DEVICE: Result.HARD,
    codes.OP_STATUS_NO_SECRETS: Result.HARD,
    codes.OP_STATUS_ERROR_FATAL: Result.FATAL,
}
_RESULT_BY_RC = {
    codes.OCF_INVALID_PARAMETER: Result.HARD,
    codes.OCF_UNIMPLEMENTED: Result.HARD,
    codes.OCF_PERMISSION: Result.HARD,
    codes.OCF_NOT_INSTALLED: Result.HARD,
    codes.OCF_NOT_CONFIGURED: Result.FATAL,
}
_STATEFUL_TASKS = frozenset({"start", "stop", "promote", "demote", "monitor", "asyncmon", "migrate_to", "migrate_from"})
ANSWERED_STATUSES = (codes.OP_STATUS_COMPLETE, codes.OP_STATUS_ERROR)  # The exit code is the agent's own.


class History(msgspec.Struct, frozen=True, eq=False):
    """An `lrm_resource` with its entries, oldest first."""

    name: str
    xml: etree._Element
    entries: Sequence[Entry]


def read_history(history: etree._Element, name: str) -> History:
    entries = []
    for element in reversed(history):  # Of two entries for one call, the copy of the failure comes first.
        get = element.get  # With bytes, lxml need not encode the names.
        if (task := get(b"operation")) is None:
            continue
        entry_id, target_rc, time = get(b"id", ""), expected_rc_of(get(b"transition-key", "")), get(b"last-rc-change")
        entries.append(
            Entry(
                entry_id,
                get(b"operation_key") or entry_id,
                task,
                _parse_number(get(b"interval", "")),
                _parse_number(get(b"call-id", "")),
                _parse_number(get(b"rc-code", _NO_RC)),
                _parse_number(get(b"op-status", "")),
                -1 if target_rc is None else target_rc,
                _parse_number(time) if time else None,
                name,
                element,
            )
        )
    if len(entries) > 1:
        entries.sort(key=lambda entry: (entry.call_id, entry.last_change or 0))
        if entries[0].call_id < 0:
            entries = _place_uncalled(entries)
    return History(name, history, entries)


def shows_only_absence(history: etree._Element, rsc: ResourceSettings) -> bool:
    """Return whether all that has happened is that the configured agent's probe found the resource stopped."""
    if len(history) != 1:
        return False
    get, get_agent = history[0].get, history.get
    return (
        get(b"rc-code") == "7"
        and get(b"operation") == "monitor"
        and get(b"interval") == get(b"op-status") == "0"
        and get_agent(b"type") == rsc.agent_type
        and get_agent(b"provider") == rsc.agent_provider
        and get_agent(b"class") == rsc.agent_class
    )


def classify(entry: Entry, is_managed: bool = True, is_bundled: bool = False) -> Result:
    if entry.task not in _STATEFUL_TASKS and not is_in_flight(entry):
        return Result.VOID
    if is_masked_probe(entry) and not is_bundled:
        return Result.UNUSABLE
    if entry.status not in ANSWERED_STATUSES:
        return _RESULT_BY_STATUS.get(entry.status, Result.VOID)
    rc = effective_rc(entry.rc)
    is_tolerated = rc == codes.OCF_NOT_RUNNING and not is_managed
    is_finding = entry.is_probe and (rc, entry.target_rc) != (codes.OCF_OK, codes.OCF_PROMOTED)
    if rc in STATE_RCS and (rc == max(entry.target_rc, codes.OCF_OK) or is_finding or is_tolerated):
        return Result.SUCCESS
    return Result.SOFT if entry.interval_ms and rc == codes.OCF_UNIMPLEMENTED else _RESULT_BY_RC.get(rc, Result.SOFT)


def is_in_flight(entry: Entry) -> bool:
    """Return whether quorate has requested this one-time operation, which is therefore certain to get a result."""
    return entry.is_pending and not entry.interval_ms and entry.xml.get("crm-debug-origin") == PENDING_ORIGIN


def is_later(entry: Entry, other: Entry, trusts_clocks: bool) -> bool:
    """Compare entries of different nodes, by their times and by the transitions of one DC."""
    (dc, number), (other_dc, other_number) = _read_transition(entry), _read_transition(other)
    times = entry.last_change or 0, other.last_change or 0
    is_timed = all(times) and times[0] != times[1]
    if dc == other_dc and number != other_number and not (is_timed and trusts_clocks):
        return number > other_number
    if is_timed:
        return times[0] > times[1]
    return entry.is_pending or number == other_number == _SIMULATED_TRANSITION


def is_last_failure(entry: Entry) -> bool:
    """Return whether this is the copy of a failed entry that outlives the next call of the operation."""
    return entry.id.endswith("_last_failure_0")


def _parse_number(text: str) -> int:
    return int(text) if len(text) <= _DIGITS_MAX and text.isdecimal() else parse_integer(text) or 0


def _place_uncalled(entries: Sequence[Entry]) -> list[Entry]:
    """Move each entry without a call ID before the first that a later transition of the same DC has asked for."""
    ordered = [entry for entry in entries if entry.call_id >= 0]
    for entry in entries[: len(entries) - len(ordered)]:
        dc, number = _read_transition(entry)
        later = (i for i, other in enumerate(map(_read_transition, ordered)) if other[0] == dc and other[1] > number)
        ordered.insert(next(later, len(ordered)), entry)
    return ordered


def _read_transition(entry: Entry) -> tuple[str, float]:
    """Return the DC and the number of the entry's transition. A simulated one has the number -1, and is the latest."""
    parts = entry.xml.get("transition-magic", "").partition(";")[2].split(":", 3)
    if len(parts) != 4:
        return "", 0
    return parts[3], _SIMULATED_TRANSITION if parts[1] == "-1" else _parse_number(parts[1])
