"""What people want of an update: `granted(updates, wish, sight)` is the state after it, or why it is refused."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.model.messages.update import UpdateChange
from quorate.model.sentences import Said, say
from quorate.model.update import AT_REST, Turn, UpdateRun, Updates, UpdateStep

from .sight import UpdateFacts
from .steps import enter, trouble, with_run

_AWAY = (UpdateStep.INSTALLING, UpdateStep.CHECKING)  # the node must come back first


def granted(updates: Updates, wish: UpdateChange, sight: UpdateFacts, user: str) -> Updates | Said:
    """The state of the updates after a wish, without a new serial, or why the wish is refused."""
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
    """The plan has the order of the nodes, and what is tried on each."""
    known = {turn.node: turn for turn in run.turns}
    if sorted(turn.node for turn in wish.turns) != sorted(known):
        return say("update.no-run")
    if cause := trouble(sight):
        return say("update.not-well", cause=cause)
    turns = tuple(replace(known[turn.node], trials=turn.trials) for turn in wish.turns)
    return enter(run, UpdateStep.FETCHING, sight.wall, turns=turns, is_agreed=True)


def _resumed(run: UpdateRun, sight: UpdateFacts) -> UpdateRun | Said:
    """The versions stay those that the first node has got. After a doubt about a node they are looked up again: somebody may have mended a
    package, or withdrawn it. That node is then the first one to get them."""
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
