"""Describes the status of a rolling update in one localized message, for `crm_mon`, the console, the log and alerts.

A run is one rolling update of the cluster, and a turn is one node's part in it. `say(code, **fields)` builds a
translatable message; the English texts are in `model/words/english/update`.
"""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.update import PER_NODE_STEPS, UpdateRun, Updates, UpdateStep, format_window
from quorate.model.words import message_or_fallback


def last_stop_cause(run: UpdateRun) -> LocalizedText:
    """Return why the run last stopped. If a newer release stored a message that is unknown here, return its code."""
    last_cause = run.stop_reasons[-1] if run.stop_reasons else ""
    return message_or_fallback(last_cause, last_cause if isinstance(last_cause, str) else last_cause.code)


def format_status(run: UpdateRun) -> Sentence:
    """Return a message that says what the run is doing or waiting for."""
    done_count, node_count = sum(turn.is_done for turn in run.node_turns), len(run.node_turns)
    if run.step is UpdateStep.STOPPED:
        return say("update.is-stopped", cause=last_stop_cause(run), left=_format_unfinished(run))
    if run.step is UpdateStep.HELD:
        # The run has paused after the number of nodes that the operator asked for.
        return say("update.is-held", done=done_count, count=node_count)
    if run.step is UpdateStep.DONE:
        return say("update.is-done", count=node_count)
    if run.step is UpdateStep.ABANDONED:
        return say("update.is-abandoned", done=done_count, count=node_count)
    if run.step is UpdateStep.WAITING and run.switchover_node:
        return say("update.awaits-switchover", node=run.switchover_node)
    if run.step is UpdateStep.WAITING and run.options.window is not None and not run.has_started_node:
        return say("update.awaits-window", window=format_window(run.options.window))
    activity = _format_step(run)
    if run.step in PER_NODE_STEPS and (run.pending_stop_reason or run.is_abandon_pending):
        # The run ends after this node's turn.
        activity = say("update.and-then-ends", doing=activity, node=run.node)
    return say("update.runs", doing=activity, done=done_count, count=node_count)


def _format_step(run: UpdateRun) -> Sentence:
    node = run.node
    return {
        UpdateStep.SURVEYING: say("update.surveying"),
        UpdateStep.PLANNED: say("update.planned", by=run.requested_by),
        UpdateStep.FETCHING: say("update.fetching"),
        UpdateStep.WAITING: say("update.waiting"),
        UpdateStep.AWAITING_CLEARANCE: say("update.clearing", node=node),
        UpdateStep.DRAINING: say("update.emptying", node=node),
        UpdateStep.INSTALLING: say("update.installing", node=node),
        UpdateStep.CHECKING: say("update.checking", node=node),
        UpdateStep.RETURNING: say("update.returning", node=node),
        UpdateStep.WATCHING: say("update.watching", node=node),
    }.get(run.step, say("update.finishing"))


def _format_unfinished(run: UpdateRun) -> LocalizedText:
    """Return a message about the node that a stopped run has left drained or unverified, or ""."""
    if run.drained_node:
        return say("update.stays-empty", node=run.drained_node)
    return (
        say("update.unchecked", node=run.node) if run.current_turn is not None and run.current_turn.is_suspect else ""
    )


def format_banner(updates: Updates) -> Sentence | None:
    """Return the status line for a reboot or a confirmed run, or None if there is neither."""
    if updates.reboot_permit is not None:
        return say("update.is-rebooting", node=updates.reboot_permit.node)
    return format_status(updates.run) if updates.run is not None and updates.run.is_approved else None
