"""Compares and classifies the texts in an incident, so that its readers say nothing twice and blame nothing wrongly."""

from __future__ import annotations

from ..text.patterns import lazy_pattern
from . import Fact

_PROCESS_ID = lazy_pattern(r"(?i)\bpid[ =]\d+|\b\d+#\d+:|\[\d+\]")  # The others are prefixes of log lines.
_START_REQUEST = lazy_pattern(r"(\S+): target-role=(?i:started) \(was target-role=(?i:stopped)\)")
_SEPARATOR = "; "


def list_clause_keys(reason: str) -> tuple[str, ...]:
    """Return the clauses of a reason, the most telling one first, without what differs between two attempts."""
    return tuple(_PROCESS_ID.sub("", clause).rstrip(" .") for clause in reason.split(_SEPARATOR))


def drop_known_clauses(reason: str, earlier_reason: str) -> str:
    """Return what a reason adds to an earlier one."""
    known_keys = list_clause_keys(earlier_reason)
    return _SEPARATOR.join(part for part in reason.split(_SEPARATOR) if list_clause_keys(part)[0] not in known_keys)


def list_started_resources(change: Fact) -> tuple[str, ...]:
    """Return the resources that a command has enabled, or nothing if it has also changed something else."""
    names = tuple(match[1] for line in change.changes if (match := _START_REQUEST.fullmatch(line)))
    return names if len(names) == len(change.changes) else ()
