"""How long agents and fence devices have really needed, by the recording of this node. Every node hears of all of them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from quorate.analysis.incidents.facts import EntryKind, Fact, FactReader
from quorate.analysis.replay.sources import Film, find
from quorate.model.ids import MILLISECOND
from quorate.model.state.recording import DIRECTORY
from quorate.simulation.services import plain
from quorate.tools import durations_file
from quorate.tools.failure import CommandFailed

from .times import CHANGES, FENCING, LONGER_MS, Measured

BYTES_MAX = 8 * 1024 * 1024  # of the newest files: older times say little, and reading takes its time


def read(state_dir: str, node: str) -> Measured:
    """Nothing where nothing was recorded that can be read."""
    found = kept(state_dir)
    try:
        films = find(Path(state_dir) / DIRECTORY).films.get(node, [])
    except CommandFailed:
        return found
    reader = FactReader()
    for key, ms in longest(fact for film in _newest(films) for fact in reader.facts(film)).items():
        found[key] = max(ms, found.get(key, 0))
    return found


def _newest(films: Sequence[Film]) -> Sequence[Film]:
    """The newest recordings, in the order of time."""
    size, first = 0, len(films)
    while first and size + len(films[first - 1].data) <= BYTES_MAX:
        first -= 1
        size += len(films[first].data)
    return films[min(first, len(films) - 1) :]


def kept(state_dir: str) -> dict[tuple[str, str], int]:
    """What the manager has written down over months, of the agents on this node. An action that was cut off once may have been held up by
    something that is mended since."""
    found: dict[tuple[str, str], int] = {}
    for name, took in durations_file.read(Path(state_dir)).items():
        resource, _, operation = name.rpartition(" ")[0].rpartition(" ")
        if operation in CHANGES and took.runs:
            found[resource, operation] = took.longest_ms
    return found


def longest(facts: Iterator[Fact]) -> Measured:
    """An action that was cut off by its timeout would have needed longer."""
    found: dict[tuple[str, str], int] = {}
    begun: dict[str, int] = {}  # fencing -> when its device was told, at the latest
    for fact in facts:
        if fact.kind is EntryKind.FENCING:
            begun[fact.key] = fact.at + fact.delay
        elif fact.kind is EntryKind.FENCED and fact.key in begun and fact.by:
            _note(found, (fact.by, FENCING), fact.at - begun[fact.key])
        elif fact.took and not fact.is_device and (fact.kind is EntryKind.DONE or fact.is_cut_off):
            _note(found, (plain(fact.resource), fact.operation), fact.took + (LONGER_MS * MILLISECOND if fact.is_cut_off else 0))
    return found


def _note(found: dict[tuple[str, str], int], key: tuple[str, str], ns: int) -> None:
    found[key] = max(found.get(key, 0), ns // MILLISECOND)
