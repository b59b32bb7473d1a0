"""Compares and classifies the texts in an incident, so that its readers say nothing twice and blame nothing wrongly."""

from __future__ import annotations

from ..sentences import Sentence
from ..text.patterns import lazy_pattern
from . import Fact

ABSENT_AT_START_REASON = "It was absent when quorate started on this node. When and why it went is unknown"
_PROCESS_ID = lazy_pattern(r"(?i)\bpid[ =]\d+|\b\d+#\d+:|\[\d+\]")  # The others are prefixes of log lines.
_START_REQUEST = lazy_pattern(r"(\S+): target-role=(?i:started) \(was target-role=(?i:stopped)\)")
_CONTROL_CHANGE = lazy_pattern(r"\S+(?:: |-)(?:target-role|is-managed|maintenance|maintenance-mode)(?:=|:? deleted)")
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


def is_control_change(line: str) -> bool:
    """Return whether a line of a change only says whether the cluster is to run or to manage something."""
    return _CONTROL_CHANGE.match(line) is not None


def is_startup_fencing(request: Fact) -> bool:
    """Return whether a node is to be fenced because it has not been seen since the cluster started."""
    return isinstance(request.reason, Sentence) and request.reason.code in ("reasons.unseen", "reasons.peer-unseen")


def was_unmonitored(failure: Fact) -> bool:
    """Return whether a failure was found after a time in maintenance."""
    return isinstance(failure.reason, Sentence) and failure.reason.code == "reasons.unmonitored"
