"""Formats the output of `quorate history`, as lines for users and as values for JSON.

It covers history entries, forks (configurations that a node had but the cluster did not adopt), drills (failover
rehearsals) and node updates.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from quorate.model.dates.time import clamp_to_calendar
from quorate.model.state.drills import Drill, DrillStep
from quorate.model.update import UpdateRun
from quorate.model.words import in_words, message_or_fallback

from .difference import format_difference
from .reader import AUTOMATIC_CHANGE_LABEL, ConfigurationHistory, HistoryEntry, StoredFork, decompress_cib

BRIEF_LINES_MAX = 6  # the most diff lines that the list shows for one entry


def format_time(at: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(clamp_to_calendar(at))) if at else "time not known"


def format_entry_diff(entry: HistoryEntry) -> list[str]:
    if not entry.compressed_cib or not entry.compressed_previous_cib:
        return []
    return format_difference(decompress_cib(entry.compressed_previous_cib), entry.cib)


def format_heading(entry: HistoryEntry) -> str:
    author = f"{entry.user}@{entry.node}" if entry.user and entry.node else entry.node
    description = entry.command or entry.note
    if entry.problem:
        description = f"{description} ({entry.problem})" if entry.command else entry.problem
    return f"{entry.number or '-':>5}  {format_time(entry.at)}  " + "  ".join(
        part for part in (author, description) if part
    )


def format_entry_summary(entry: HistoryEntry) -> list[str]:
    """Return an entry's heading and the first lines of its diff. Return nothing for the cluster's internal bookkeeping."""
    if entry.command == AUTOMATIC_CHANGE_LABEL and entry.compressed_previous_cib and not format_entry_diff(entry):
        return []
    # Keep only the changed lines and the line that names their object.
    changed_lines = [line for line in format_entry_diff(entry) if not line.startswith("   ")]
    shown_lines = changed_lines if len(changed_lines) <= BRIEF_LINES_MAX else changed_lines[: BRIEF_LINES_MAX - 1]
    lines = [format_heading(entry), *(f"         {line}" for line in shown_lines)]
    if len(changed_lines) > len(shown_lines):
        lines.append(
            f"         ... {len(changed_lines) - len(shown_lines)} more lines: quorate history show {entry.number}"
        )
    return lines


def format_drill(drill: Drill) -> str:
    """Return one line that describes a drill."""
    kind = "power cut" if drill.cuts_power else "planned move"
    steps = [f"{format_route(step)} {format_outage(step)}" for step in drill.steps]
    moves = ", ".join(steps) or "nothing moved"
    return (
        f"{format_time(drill.at)}  {drill.service}  {kind} by {drill.user}: {moves}; {drill.outcome or 'not finished'}"
    )


def format_update_run(run: UpdateRun) -> list[str]:
    """Return one line that describes an update run, and one more for each time it stopped."""
    # A turn is the update of one node.
    updated_nodes = [
        turn.node + (" (rebooted)" if turn.has_rebooted else "") for turn in run.node_turns if turn.ended_at
    ]
    # `is_suspect`: the node was modified, and has not passed all checks since.
    incomplete_nodes_text = "".join(f"; {turn.node} was not completed" for turn in run.node_turns if turn.is_suspect)
    causes = [
        in_words(message_or_fallback(cause, cause if isinstance(cause, str) else cause.code))
        for cause in run.stop_reasons
    ]
    line = (
        f"{format_time(run.began_at)}  update by {run.requested_by}: {', '.join(updated_nodes) or 'no node'}{incomplete_nodes_text}; "
        f"{run.step.value} at {format_time(run.step_began_at)}"
    )
    return [line, *(f"    stopped: {cause}" for cause in causes)]


def format_route(step: DrillStep) -> str:
    """Say where one step of a drill took the service. After a failed failover, it is back where it began."""
    if not step.target:
        return f"stopped on {step.origin} and still down"
    return (
        f"{step.origin} to {step.target}" if step.origin != step.target else f"stopped and restarted on {step.origin}"
    )


def format_outage(step: DrillStep) -> str:
    """Describe the outage that one move of a drill caused or, if it was not measured, how long the move took."""
    if step.measured_ms >= 0:
        return f"{step.measured_ms / 1000:.1f} s without an answer"
    return f"{'in' if step.target else 'after'} {step.took_ms / 1000:.1f} s"


def format_fork(fork: StoredFork) -> str:
    state = "changes that the cluster does not have" if fork.note is not None else "a configuration that was replaced"
    unseen_warning = " NOBODY HAS LOOKED AT THEM" if fork.is_unseen else ""
    return f"    *  {format_time(fork.at)}  {fork.name}: {state}{'.' if unseen_warning else ''}{unseen_warning}"


def format_timeline(entries: Sequence[HistoryEntry], forks: Sequence[StoredFork]) -> list[str]:
    """Return the lines for entries and forks in time order.

    A fork that is older than the first entry appears only if no operator has viewed it yet.
    """
    since = entries[0].at if entries else 0
    remaining_forks = [fork for fork in forks if fork.is_unseen or fork.at >= since]
    lines: list[str] = []
    for entry in entries:
        while remaining_forks and remaining_forks[0].at <= entry.at:
            lines.append(format_fork(remaining_forks.pop(0)))
        lines += format_entry_summary(entry)
    return [*lines, *map(format_fork, remaining_forks)]


def format_period(history: ConfigurationHistory, since: int, until: int) -> list[str]:
    """Return the lines for the entries from `since` to `until`, as the list shows them."""
    while (not history.entries or history.entries[0].at >= since) and history.read_older_file():
        pass
    return [line for entry in history.entries if since <= entry.at <= until for line in format_entry_summary(entry)]


def entry_as_dict(entry: HistoryEntry) -> Mapping[str, object]:
    return {
        "number": entry.number,
        "at": entry.at,
        "node": entry.node,
        "user": entry.user,
        "command": entry.command,
        "note": entry.note,
        "fork": entry.fork,
        "problem": entry.problem,
        "difference": format_entry_diff(entry),
    }
