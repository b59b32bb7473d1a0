"""`quorate replay`: the command."""

from __future__ import annotations

import os
import shlex
from collections import deque
from collections.abc import Iterator, Mapping
from pathlib import Path

import click

from quorate import __version__
from quorate.model.ids import SECOND
from quorate.model.state.recording import DIRECTORY
from quorate.tools.client import CONFIG_DEFAULT, raw_settings
from quorate.tools.failure import CommandFailed, Exit

from . import knowledge, times, together
from .player import CheckpointError, Player, Step
from .sources import Film, Found, find
from .terminal import say

STATE_DEFAULT = "/var/lib/quorate"
SILENT_NS = 30 * SECOND
_STEPS_KEPT = 2_000


def own_recording(environ: Mapping[str, str]) -> Path:
    """The directory of this node's recordings."""
    try:
        settings = raw_settings(environ.get("QUORATE_CONFIG") or CONFIG_DEFAULT)
    except (OSError, ValueError):  # a broken node is what one wants to look at
        settings = {}
    return Path(str(settings.get("state_dir") or STATE_DEFAULT)) / DIRECTORY


def lines(path: Path, at: str | None, only: str | None, command: str | None) -> Iterator[str]:
    """The whole output. Raises CommandFailed."""
    found = find(path)
    if only is not None and only not in found.films:
        raise CommandFailed(Exit.NOSUCH, f"there is no recording of {only}; there are: {', '.join(sorted(found.films))}")
    yield from (f"Left out: {problem}" for problem in found.problems)
    reference, at_ns = _moment(found, at, only)
    begins = min(films[0].opening.wall_ns for films in found.films.values())
    if at_ns < begins:
        raise CommandFailed(Exit.NOSUCH, f"the recording begins at {times.day(begins)}, after {times.day(at_ns)}")
    yield f"{times.day(at_ns)} by the clock of {reference}"
    for node, film, moment_ns in _films(found, reference, at_ns, only):
        yield ""
        if film is None:
            yield f"== {node}: nothing is recorded of that time"
        else:
            yield from _of_node(film, moment_ns, command, is_last=film is found.films[node][-1])


def _moment(found: Found, at: str | None, only: str | None) -> tuple[str, int]:
    """The moment to show, and the node by whose clock it counts. That is the first node that has recorded that time, for clocks may
    differ."""
    last = {node: together.ends_ns(films[-1]) for node, films in sorted(found.films.items())}
    latest = only or max(last, key=lambda node: last[node])
    if at is None:
        return latest, last[latest]
    at_ns = times.moment(at, last[latest])
    having = (node for node in last if only in (None, node) and found.films[node][0].opening.wall_ns <= at_ns <= last[node] + SECOND)
    return next(having, latest), at_ns


def _films(found: Found, reference: str, at_ns: int, only: str | None) -> Iterator[tuple[str, Film | None, int]]:
    """The file of each node that covers a moment, and that moment by the node's own clock."""
    first = together.covering(found.films[reference], at_ns)
    known = together.messages(first) if first is not None else {}
    for node, films in sorted(found.films.items()):
        if only is not None and node != only:
            continue
        moment_ns = at_ns if node == reference else at_ns + together.ahead_ns(known, films, at_ns)
        yield node, together.covering(films, moment_ns), moment_ns


def _of_node(film: Film, until_ns: int, command: str | None, *, is_last: bool) -> Iterator[str]:
    opening = film.opening
    if opening.release != __version__:
        yield f"== {opening.node}: recorded by release {opening.release}, played by {__version__}: what it would do may differ"
    try:
        player = Player(film)
    except CheckpointError as error:
        yield f"== {opening.node}: {film.name} cannot be played: {error}"
        return
    steps: deque[Step] = deque(player.steps(until_ns), maxlen=_STEPS_KEPT)
    yield f"== {opening.node} at {times.clock(player.wall_ns)}: {exactness(player)}"
    if player.problem:
        yield f"! {player.problem}"
    elif is_last and until_ns - player.wall_ns > SILENT_NS:
        yield f"! nothing of it is recorded after {times.clock(player.wall_ns)}: perhaps it had lost its power"
    if command is None:
        yield from knowledge.told(player, list(steps))
    else:
        yield from knowledge.run(player, _words(command))[1].rstrip("\n").split("\n")


def _words(command: str) -> list[str]:
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, f"--command {command}: {error}") from None
    if not words:
        raise CommandFailed(Exit.USAGE, "--command needs a command, such as 'crm_mon -1'")
    return words


def exactness(player: Player) -> str:
    if player.differing:
        return f"NOT EXACT: {player.differing} of {player.events} events have other effects than they had then"
    return f"exact, each of {player.events} events has the effects that it had then"


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("recording", required=False)
@click.option("--at", help="The moment: 03:12:07, or '2026-11-21 03:12:07' (default: the end of the recording).", metavar="TIME")
@click.option("-N", "--node", help="Show only this node.")
@click.option("-c", "--command", help="Show what this command would have said on each node, such as 'crm_mon -1'.")
def replay(recording: str | None, at: str | None, node: str | None, command: str | None) -> None:
    """Show what each node knew at a moment, what it could do, and why.

    RECORDING is a report (an archive or a directory), or a directory with recordings. The default is the recording of this node."""
    say(lines(Path(recording) if recording is not None else own_recording(os.environ), at, node, command))
