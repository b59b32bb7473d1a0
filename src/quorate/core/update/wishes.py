"""Applies an operator's request (plan, begin, resume or abandon) to the state of a rolling update."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.model.messages.update import UpdateChange
from quorate.model.sentences import Said, say
from quorate.model.update import AT_REST, Turn, UpdateRun, Updates, UpdateStep

from .sight import UpdateFacts
from .steps import enter, trouble, with_run

_AWAY = (UpdateStep.INSTALLING, UpdateStep.CHECKING)  # The node must return before the run can be abandoned.


def granted(updates: Updates, wish: UpdateChange, sight: UpdateFacts, user: str) -> Updates | Said:
    """Return the update state after the request, with its serial unchanged, or a message that says why the request is
    refused.
    """
    run = updates.run
    if wish.verb == "plan":
        return _planned(updates, wish, sight, user)
    if run is None or wish.run not in ("", run.id):
        return say("update.no-run")
    if wish.verb == "abandon":
        is_away = run.step in _AWAY
        return with_run(
            updates, replace(run, is_ending=True) if is_away else enter(run, UpdateStep.ABANDONED, sight.wall)
        )
    if wish.verb == "begin":
        after = _begun(run, wish, sight) if run.step is UpdateStep.PLANNED else say("update.no-run")
    else:
        after = _resumed(run, sight) if run.step in AT_REST else say("update.not-stopped")
    return with_run(updates, after) if isinstance(after, UpdateRun) else after


def _planned(updates: Updates, wish: UpdateChange, sight: UpdateFacts, user: str) -> Updates | Said:
    if updates.run is not None:
        return say("update.another", by=updates.run.by)
    if updates.rebooting is not None:
        return say("update.reboots", node=updates.rebooting.node)
    nodes = tuple(dict.fromkeys(turn.node for turn in wish.turns))
    if unknown := next((name for name in nodes if name not in sight.nodes), None):
        return say("update.no-node", node=unknown, nodes=sight.nodes)
    if cause := trouble(sight):
        return say("update.not-well", cause=cause)
    turns = tuple(Turn(node=name) for name in nodes)
    run = UpdateRun(
        id=wish.run, by=wish.by or user, began_at=sight.wall, step_at=sight.wall, turns=turns, options=wish.options
    )
    return replace(updates, run=run)


def _begun(run: UpdateRun, wish: UpdateChange, sight: UpdateFacts) -> UpdateRun | Said:
    """Confirm a planned run. The request sets the order of the nodes, and the services to try on each updated node."""
    known = {turn.node: turn for turn in run.turns}
    if sorted(turn.node for turn in wish.turns) != sorted(known):
        return say("update.no-run")
    if cause := trouble(sight):
        return say("update.not-well", cause=cause)
    turns = tuple(replace(known[turn.node], trials=turn.trials) for turn in wish.turns)
    return enter(run, UpdateStep.FETCHING, sight.wall, turns=turns, is_agreed=True)


def _resumed(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | Said:
    """Resume a stopped or held run, normally with the package versions that the first node received.

    After a problem with a node the versions are looked up again, because a package may have been fixed or withdrawn.
    That node is then the first to receive them.
    """
    if not run.is_agreed:
        return say("update.only-planned")
    if cause := trouble(sight):
        return say("update.not-well", cause=cause)
    is_anew = not run.is_fetched or (run.turn is not None and run.turn.is_suspect)
    return enter(
        run,
        UpdateStep.SURVEYING if is_anew else UpdateStep.WAITING,
        sight.wall,
        has_begun=False,
        is_fetched=not is_anew,
    )
