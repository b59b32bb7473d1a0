"""How often a fault strikes, and what the rounds have shown.

`make test-all` strikes a few times. `make soak` (ROUNDS=20) sets QUORATE_SOAK_ROUNDS: each fault so often, and the heartbeats of S2, S5
and S7 are cut QUORATE_CUTS times (100), on one standing cluster each: cut, judged, healed.
"""

from __future__ import annotations

import os
import statistics

import pytest

from quorate.lab import Laboratory

SOAK = "QUORATE_SOAK_ROUNDS" in os.environ
_times: dict[str, list[float]] = {}


def cuts(few: int) -> pytest.MarkDecorator:
    count = int(os.environ.get("QUORATE_CUTS", "100" if SOAK else few))
    return pytest.mark.parametrize("number", range(1, count + 1))


def note(scenario: str, lab: Laboratory, since: int) -> float:
    """Keep the longest time without an answer since then, in seconds, for the table at the end."""
    outage = lab.outage(since)
    assert outage is not None
    seconds = outage.duration_ns / 1e9
    tell(f"{scenario}: never two holders, longest time without an answer", seconds)
    return seconds


def tell(what: str, seconds: float) -> None:
    """Keep a time of a round that went well, for the table at the end."""
    _times.setdefault(what, []).append(seconds)


def measured() -> dict[str, list[float]]:
    return _times


def add(times: dict[str, list[float]]) -> None:
    for what, found in times.items():
        _times.setdefault(what, []).extend(found)


def table() -> list[str]:
    """A line for each kind of time: only rounds that passed are in it."""
    return [
        f"{what}: {len(found)} cuts, median {statistics.median(found):.2f} s, worst {max(found):.2f} s"
        for what, found in sorted(_times.items())
    ]
