"""Sets go home: checked, asked to go by a constraint that lasts as long as the command, waited for, told."""

from __future__ import annotations

import time
from collections.abc import Callable

import click

from quorate.core.scheduler import WorkingSet
from quorate.model.ids import SECOND
from quorate.tools.monitor.storage_sets import SetState, Whereabouts, states

from ..backends import Backend
from ..commands import locations, resources
from ..failure import CommandFailed, Exit
from ..simulate import summary as simulate_summary
from ..staging import echo
from .readiness import expected_ms, planned, troubles

WAIT_MS = 600_000
LEFT_SECONDS = 900  # after them the constraint means nothing, also when this command was killed
Clock = Callable[[], int]


def give_back(backend: Backend, name: str | None, wall: Clock, *, dry_run: bool) -> int:
    """`name` None: all that are away from home. Raises CommandFailed; what has not been moved by then stays."""
    ws = resources.look(backend, wall())
    chosen = _chosen(ws, name)
    if not chosen:
        click.echo(f"Nothing to do: {name or 'every set'} is at home")
        return Exit.OK
    against = [text for each in chosen for text in troubles(ws, each)]
    if against:
        raise CommandFailed(Exit.UNSAFE, "\n".join([*dict.fromkeys(against), "nothing was changed"]))
    if dry_run:
        for each in chosen:
            _announce(ws, each)
            echo([f"  {line}" for line in simulate_summary.lines(planned(ws, each))])
        return Exit.OK
    if not backend.live:
        raise CommandFailed(Exit.DISCONNECT, "A set goes home in a running cluster only; CIB_file or CIB_shadow is set")
    for each in chosen:
        _announce(ws, each)
        _move(backend, each, wall)
    return Exit.OK


def _chosen(ws: WorkingSet, name: str | None) -> list[SetState]:
    found = states(ws)
    if name is None:
        return [each for each in found if each.whereabouts is not Whereabouts.HOME]
    chosen = [each for each in found if name in (each.each.name, each.each.resource)]
    if not chosen:
        known = ", ".join(each.each.name for each in found) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no storage set {name}; there are: {known}")
    return [each for each in chosen if each.whereabouts is not Whereabouts.HOME]


def _announce(ws: WorkingSet, state: SetState) -> None:
    took_ms = expected_ms(ws, state)
    if any(not share.keeper for share in state.each.shares):
        why = f"if a client has a file open, {state.each.name} cannot leave {state.node}, and {state.node} is fenced"
        click.echo(f"warning: {why}; `quorate doctor` shows what to add", err=True)
    known = "" if took_ms is None else f"for about {max(1, round(took_ms / 1000))} s, as long as its steps took the last time"
    pause = known or "for some seconds"
    click.echo(f"{state.each.name} goes from {state.node} to {state.each.home}; its clients wait {pause}")


def _move(backend: Backend, state: SetState, wall: Clock) -> None:
    """The constraint is taken out whatever happens; then the set stays where it is."""
    name, home, resource = state.each.name, state.each.home, state.each.resource
    began = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    ws = resources.look(backend, wall())
    try:
        locations.move(backend, ws, resources.require(ws, resource), home, until=wall() + LEFT_SECONDS)
        is_home = resources.wait_for(backend, lambda now, _: _has_arrived(now, name), WAIT_MS, wall)
    finally:
        locations.clear(backend, ws, resource, node=home)
    took_s = (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - began) / SECOND
    if not is_home:
        raise CommandFailed(Exit.ERROR, _failure(resources.look(backend, wall()), name, home))
    click.echo(f"{name} is on {home} again, after {took_s:.1f} s")


def _has_arrived(ws: WorkingSet, name: str) -> bool:
    """With its volumes: the best path leads to it."""
    state = next((each for each in states(ws) if each.each.name == name), None)
    if state is None or state.whereabouts is not Whereabouts.HOME or state.task:
        return False
    return all(any(path.is_best and path.node == state.node for path in paths) for paths in state.paths.values())


def _failure(ws: WorkingSet, name: str, home: str) -> str:
    state = next((each for each in states(ws) if each.each.name == name), None)
    if state is None:
        return f"{name} is no longer configured"
    mine = {state.each.resource, *(volume.front for volume in state.each.volumes)}
    reasons = [each.exit_reason for each in ws.failures if each.node.name == home and each.history_id in mine and each.exit_reason]
    why = f": {reasons[-1]}" if reasons else f"; see why: quorate explain {state.each.resource}"
    if state.whereabouts is Whereabouts.HOME:
        return f"{name} is on {home} again, but its volumes are not served from there yet{why}"
    return f"{name} could not be given back to {home} and is {state.sentence}{why}"
