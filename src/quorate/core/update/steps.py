"""The state machine of a rolling update: `next_state(updates, facts)` returns what the DC writes next, or None while it
waits.

A *run* is one update of the cluster, and a *turn* is one node's part of it. Entering a step issues a numbered *order*,
which the nodes' updaters execute and answer with an `OrderResult`. This module decides when a step is complete, which
problems stop the run, and which node may reboot next. A step is written to the log before any node acts on it, and
every step can be repeated, so a new DC continues from the replicated state alone.

A problem with the node being updated stops the run at once, and that node stays drained. After any other problem
(`run.doubt`), no further node is drained. A node that is already drained is brought back first, because the cluster
needs it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from msgspec.structs import replace

from quorate.model.sentences import Said, say
from quorate.model.update import (
    AT_REST,
    DAY_MINUTES,
    EARLIER_MAX,
    STOPS_MAX,
    TEXT_MAX,
    OrderResult,
    Rebooting,
    Turn,
    UpdateRun,
    Updates,
    UpdateStep,
    has_work,
)

from .sight import UpdateFacts

ANSWER_S = 90  # An updater polls every few seconds.
PLAN_S = 1800  # A plan that has not been confirmed by then is dropped.
REBOOT_S = 900  # After this time, a reboot that the system requested no longer blocks others.
TURN_MINUTES_MIN = 5  # The part of the maintenance window that one node needs at least.
NOTES_MAX = 10


def following(updates: Updates, sight: UpdateFacts) -> Updates | None:
    """Return the update state after the next step, with its serial unchanged, or None while the DC waits."""
    if updates.rebooting is not None:
        return _rebooted(updates, updates.rebooting, sight)
    if (granted := _reboot_turn(updates, sight)) is not None:
        return granted
    run = updates.run
    if run is None:
        return None
    if run.step in (UpdateStep.PLANNED, UpdateStep.STOPPED) and not run.is_agreed:
        return replace(updates, run=None) if sight.waited_s > PLAN_S else None
    after = _STEPS[run.step](run, sight) if run.step in _STEPS else None
    return None if after is None else with_run(updates, after)


def with_run(updates: Updates, run: UpdateRun) -> Updates:
    """Return the update state with this run. A finished run moves to the history, unless it was only a plan."""
    if run.step not in (UpdateStep.DONE, UpdateStep.ABANDONED):
        return replace(updates, run=run)
    kept = replace(run, boots={}, serving=(), emptied="", doubt="")
    return replace(
        updates, run=None, earlier=(*updates.earlier, kept)[-EARLIER_MAX:] if run.is_agreed else updates.earlier
    )


def enter(run: UpdateRun, step: UpdateStep, wall: int, **changes: Any) -> UpdateRun:
    """Return the run in a new step, with a new order number."""
    return replace(run, step=step, order=run.order + 1, step_at=wall, **changes)


def _turned(run: UpdateRun, **changes: Any) -> UpdateRun:
    """Return the run with these changes applied to the current node's turn."""
    return replace(run, turns=tuple(replace(turn, **changes) if turn.node == run.node else turn for turn in run.turns))


def _stop(run: UpdateRun, sight: UpdateFacts, cause: Said, *, keeps_empty: bool = False) -> UpdateRun:
    """Return the run stopped for this cause, or abandoned if it was already ending. Set `keep_drained` if the node
    itself has the problem.
    """
    stops = (*run.stops, cause)[-STOPS_MAX:]
    if run.is_ending and not keeps_empty:
        return enter(run, UpdateStep.ABANDONED, sight.wall, stops=stops)
    return enter(
        run,
        UpdateStep.STOPPED,
        sight.wall,
        stops=stops,
        emptied=run.node if keeps_empty else "",
        doubt="",
        is_ending=False,
    )


def _word(run: UpdateRun, sight: UpdateFacts, node: str) -> OrderResult | None:
    """Return the node's result for the current order, or None."""
    word = sight.words.get(node)
    return word if word is not None and word.key == run.key else None


def _is_late(run: UpdateRun, sight: UpdateFacts) -> bool:
    return sight.waited_s > run.options.timeout_s


def _problem(word: OrderResult) -> str:
    return word.problem[:TEXT_MAX]


def trouble(sight: UpdateFacts, boots: Mapping[str, str] | None = None, but: str = "") -> Said:
    """Return the first problem in the cluster, or "" if there is none.

    `boots` are the expected boot IDs. `except_node` is checked elsewhere. A missing remote node counts only once the
    cluster is idle, because its connection may be down briefly while it moves.
    """
    for name in sight.nodes:
        if name == but:
            continue
        if name in sight.fenced:
            return say("update.fenced", node=name)
        if name not in sight.boots and (sight.is_idle or name not in sight.remotes):
            return say("update.missing", node=name)
        if boots and name in sight.boots and boots.get(name, sight.boots[name]) != sight.boots[name]:
            return say("update.booted", node=name)
    for node, resource in sight.failures:
        if but not in (node, resource):
            return say("update.failed", service=resource, node=node)
    return say("update.maintained") if sight.is_maintained else ""


def _down(run: UpdateRun, sight: UpdateFacts) -> tuple[str, ...]:
    """Return the services that ran when the turn began and run nowhere now that the cluster is idle."""
    serving = {*sight.serving, *run.options.may_stop, run.node}
    return tuple(name for name in run.serving if name not in serving) if sight.is_idle else ()


def _of_the_node(run: UpdateRun, sight: UpdateFacts) -> Said:
    """Return the problem with the updated node since it rejoined, or ""."""
    if sight.boots.get(run.node) != run.boots.get(run.node) and (sight.is_idle or run.node not in sight.remotes):
        return say("update.lost-again", node=run.node)
    failed = next((resource for node, resource in sight.failures if node == run.node), "")
    return say("update.fails-there", service=failed, node=run.node) if failed else ""


def _doubted(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Return the run with its first problem on another node recorded, or None if there is nothing new to record."""
    doubt = "" if run.doubt else trouble(sight, run.boots, but=run.node)
    return replace(run, doubt=doubt) if doubt else None


def _answers(run: UpdateRun, sight: UpdateFacts) -> dict[str, OrderResult] | UpdateRun | None:
    """Return the results of all remaining nodes once all have completed the step.

    Return the stopped run if a node has failed, or None while results are outstanding.
    """
    words = {}
    for turn in run.left:
        word = _word(run, sight, turn.node)
        if turn.node not in sight.boots and sight.is_idle:
            return _stop(run, sight, say("update.missing", node=turn.node), keeps_empty=bool(run.emptied))
        if cause := _unanswered(run, sight, turn.node, word):
            return _stop(run, sight, cause, keeps_empty=bool(run.emptied))
        if word is not None and word.outcome == "done":
            words[turn.node] = word
    return words if len(words) == len(run.left) else None


def _unanswered(run: UpdateRun, sight: UpdateFacts, node: str, word: OrderResult | None) -> Said:
    """Return why an order has failed or timed out on a node that stays in the cluster, or "" if it has not."""
    if word is None:
        return say("update.silent", node=node) if sight.waited_s > ANSWER_S else ""
    if word.outcome == "failed":
        return say("update.told", node=node, problem=_problem(word))
    return (
        say("update.slow", node=node, seconds=run.options.timeout_s)
        if word.outcome != "done" and _is_late(run, sight)
        else ""
    )


def _surveying(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait until every node has reported its available package updates."""
    words = _answers(run, sight)
    if not isinstance(words, dict):
        return words
    found = {node: word.survey for node, word in words.items() if word.survey is not None}
    turns = tuple(
        replace(turn, packages=found[turn.node].count, has_work=has_work(found[turn.node], run.options))
        if turn.node in found
        else turn
        for turn in run.turns
    )
    return enter(run, UpdateStep.FETCHING if run.is_agreed else UpdateStep.PLANNED, sight.wall, turns=turns)


def _fetching(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait until every node has downloaded its packages."""
    words = _answers(run, sight)
    return enter(run, UpdateStep.WAITING, sight.wall, is_fetched=True) if isinstance(words, dict) else words


def minutes_left(between: tuple[int, int], minute: int) -> int:
    """Return the minutes left in the maintenance window, or 0 outside it."""
    start, end = between
    length, passed = (end - start) % DAY_MINUTES, (minute - start) % DAY_MINUTES
    return max(0, length - passed)


def _minutes_needed(run: UpdateRun) -> int:
    """Return the minutes that a turn needs: as many as the slowest node so far, but few enough to fit in a window that
    has just opened.
    """
    assert run.options.between is not None
    longest = max((turn.ended_at - turn.began_at for turn in run.turns if turn.is_done and turn.began_at), default=0)
    return min(max(TURN_MINUTES_MIN, longest // 60 + 1), minutes_left(run.options.between, run.options.between[0]) - 1)


def _waiting(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Start the next node's turn once the window is open and the cluster is healthy and idle, or finish the run."""
    turn = next((each for each in run.left if each.is_suspect), None) or next(
        (each for each in run.left if each.has_work), None
    )
    if turn is None:
        turns = tuple(replace(each, is_done=True) for each in run.turns)
        return enter(
            run,
            UpdateStep.FINISHING,
            sight.wall,
            turns=turns,
            node="",
            emptied="",
            serving=sight.serving,
            boots=sight.boots,
        )
    keeps_empty = bool(run.emptied)
    if run.options.between is not None and minutes_left(run.options.between, sight.minute) < _minutes_needed(run):
        return (
            _stop(run, sight, say("update.window-over", node=turn.node), keeps_empty=keeps_empty)
            if run.has_begun
            else None
        )
    if cause := trouble(sight):
        return _stop(run, sight, cause, keeps_empty=keeps_empty)
    if turn.node not in sight.nodes:
        return _stop(run, sight, say("update.missing", node=turn.node))
    if not sight.is_idle:
        is_late = run.options.between is None and _is_late(run, sight)
        return (
            _stop(run, sight, say("update.restless", seconds=run.options.timeout_s), keeps_empty=keeps_empty)
            if is_late
            else None
        )
    begun = enter(
        run, UpdateStep.CLEARING, sight.wall, node=turn.node, boots=sight.boots, serving=sight.serving, has_begun=True
    )
    return _turned(begun, began_at=sight.wall, is_tried=False, interruptions=0)


def _is_suspect(run: UpdateRun) -> bool:
    """Return whether an installation has been ordered on the current node and has not been verified yet."""
    return run.turn is not None and run.turn.is_suspect


def _clearing(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait until the node's updater reports that the node may be drained."""
    word = _word(run, sight, run.node)
    if cause := trouble(sight, run.boots) or _unanswered(run, sight, run.node, word):
        return _stop(run, sight, cause, keeps_empty=bool(run.emptied))
    return (
        enter(run, UpdateStep.EMPTYING, sight.wall, emptied=run.node)
        if word is not None and word.outcome == "done"
        else None
    )


def _emptying(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait until the node is drained and its services run elsewhere."""
    cause = trouble(sight, run.boots)
    if not cause and (down := _down(run, sight)):
        cause = say("update.no-place", services=down, node=run.node)
    if not cause and sight.is_idle and not sight.active.get(run.node):
        return _turned(enter(run, UpdateStep.INSTALLING, sight.wall), is_suspect=True, is_installed=False)
    if not cause and _is_late(run, sight):
        cause = say("update.not-empty", node=run.node, seconds=run.options.timeout_s)
    return _stop(run, sight, cause, keeps_empty=_is_suspect(run)) if cause else None


def is_back(run: UpdateRun, word: OrderResult) -> bool:
    """Return whether the node is back. If it has rebooted, the result must come from a newer boot than the order."""
    return not word.has_rebooted or word.boot_id != run.boots.get(run.node)


def _installing(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait for the result of the installation and of any reboot."""
    node, word = run.node, _word(run, sight, run.node)
    outcome = word.outcome if word is not None else ""
    if word is not None and outcome == "done" and is_back(run, word):
        checking = enter(run, UpdateStep.CHECKING, sight.wall, boots={**run.boots, node: word.boot_id})
        notes = tuple(note[:TEXT_MAX] for note in word.notes[:NOTES_MAX])
        return _turned(checking, is_installed=True, has_rebooted=word.has_rebooted, notes=notes)
    if word is not None and outcome == "failed":
        return _stop(run, sight, say("update.not-installed", node=node, problem=_problem(word)), keeps_empty=True)
    if word is not None and outcome == "interrupted":
        return _once_more(run, sight, word)
    if outcome == "skipped":
        is_whole = (
            not run.stops and run.turn is not None and not run.turn.interruptions
        )  # Otherwise an earlier attempt may have left changes behind.
        untouched = _turned(run, is_suspect=False) if is_whole else run
        cause = run.doubt or say("update.was-abandoned" if run.is_ending else "update.booted", node=node)
        return _stop(untouched, sight, cause, keeps_empty=not is_whole)
    if _is_late(run, sight):
        return late(run, sight)
    return _doubted(run, sight)


def late(run: UpdateRun, sight: UpdateFacts) -> UpdateRun:
    """Stop the run because its node has timed out. The node stays drained if it returns later."""
    return _stop(run, sight, say("update.late", node=run.node, seconds=run.options.timeout_s), keeps_empty=True)


def _once_more(run: UpdateRun, sight: UpdateFacts, word: OrderResult) -> UpdateRun | None:
    """Repeat an interrupted installation once, with a new order for the node's current boot, so that the package
    manager completes it.
    """
    assert run.turn is not None
    if run.turn.interruptions or run.doubt or run.is_ending:
        return _stop(run, sight, say("update.interrupted", node=run.node), keeps_empty=True)
    if not sight.is_idle and not _is_late(run, sight):
        return _doubted(run, sight)
    return _turned(
        enter(run, UpdateStep.INSTALLING, sight.wall, boots={**run.boots, run.node: word.boot_id}), interruptions=1
    )


def _checking(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait for the checks on the updated node, then let it run resources again."""
    word = _word(run, sight, run.node)
    if cause := _of_the_node(run, sight) or _unanswered(run, sight, run.node, word):
        return _stop(run, sight, cause, keeps_empty=True)
    if word is None or word.outcome != "done":
        return _doubted(run, sight)
    return _turned(
        enter(run, UpdateStep.RETURNING, sight.wall, emptied=""), is_tried=not run.doubt and not run.is_ending
    )


def _returning(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Wait until the cluster is idle after the node's return."""
    if cause := _of_the_node(run, sight):
        return _stop(run, sight, cause, keeps_empty=True)
    if sight.is_idle:
        return enter(run, UpdateStep.WATCHING, sight.wall)
    if _is_late(run, sight):
        return _stop(run, sight, run.doubt or say("update.restless", seconds=run.options.timeout_s))
    return _doubted(run, sight)


def _watching(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Watch the node and the services for the configured time, then complete the turn."""
    word = _word(run, sight, run.node)
    if cause := _of_the_node(run, sight) or (_unanswered(run, sight, run.node, word) if run.options.check else ""):
        return _stop(run, sight, cause, keeps_empty=True)
    down = _down(run, sight)
    if cause := run.doubt or trouble(sight, run.boots) or (say("update.down", services=down) if down else ""):
        return _stop(run, sight, cause)
    if run.is_ending:
        return enter(run, UpdateStep.ABANDONED, sight.wall)
    if run.options.check and (word is None or word.outcome != "done"):
        return None
    if sight.active.get(run.node) and sight.waited_s < run.options.watch_s:
        return None
    if not sight.is_idle and not _is_late(run, sight):
        return None
    done = _turned(run, is_done=True, is_suspect=False, ended_at=sight.wall)
    is_held = sum(turn.is_done for turn in done.turns) == run.options.hold_after and any(
        turn.has_work for turn in done.left
    )
    return enter(done, UpdateStep.HELD if is_held else UpdateStep.WAITING, sight.wall, node="")


def _finishing(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Complete the run once the cluster is idle and all services still run."""
    down = _down(run, sight)
    if cause := trouble(sight, run.boots) or (say("update.down", services=down) if down else ""):
        return _stop(replace(run, turns=tuple(map(_untried, run.turns))), sight, cause)
    return enter(run, UpdateStep.DONE, sight.wall) if sight.is_idle or _is_late(run, sight) else None


def _untried(turn: Turn) -> Turn:
    return replace(turn, is_tried=False)


def _stopped(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | None:
    """Put a drained node back in service if its packages are fully installed and a service is down without it."""
    is_usable = run.emptied in sight.boots and run.turn is not None and run.turn.is_installed
    return _turned(replace(run, emptied=""), is_tried=False) if is_usable and _down(run, sight) else None


_STEPS: dict[UpdateStep, Callable[[UpdateRun, UpdateFacts], UpdateRun | None]] = {
    UpdateStep.SURVEYING: _surveying,
    UpdateStep.FETCHING: _fetching,
    UpdateStep.WAITING: _waiting,
    UpdateStep.CLEARING: _clearing,
    UpdateStep.EMPTYING: _emptying,
    UpdateStep.INSTALLING: _installing,
    UpdateStep.CHECKING: _checking,
    UpdateStep.RETURNING: _returning,
    UpdateStep.WATCHING: _watching,
    UpdateStep.FINISHING: _finishing,
    UpdateStep.STOPPED: _stopped,
}


def _reboot_turn(updates: Updates, sight: UpdateFacts) -> Updates | None:
    """Allow one node to reboot on its own request, if all nodes are online and the run has not taken any out of
    service.
    """
    run = updates.run
    if run is not None and (run.emptied or run.step not in (*AT_REST, UpdateStep.WAITING, UpdateStep.PLANNED)):
        return None
    node = next((name for name, word in sorted(sight.words.items()) if word.wants_reboot), None)
    if node is None or not sight.is_idle or sight.fenced or any(name not in sight.boots for name in sight.nodes):
        return None
    return replace(updates, rebooting=Rebooting(node=node, boot_id=sight.boots[node]))


def _rebooted(updates: Updates, rebooting: Rebooting, sight: UpdateFacts) -> Updates | None:
    """Clear the reboot permission once the node is back or has timed out. Return None until then."""
    is_here = sight.boots.get(rebooting.node, rebooting.boot_id) != rebooting.boot_id and sight.is_idle
    return replace(updates, rebooting=None) if is_here or sight.waited_s > REBOOT_S else None
