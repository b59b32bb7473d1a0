"""Decide how often a fault is repeated, and collect the times measured in each round.

`make test-all` injects each fault a few times. `make soak` (ROUNDS=20) sets QUORATE_SOAK_ROUNDS to the number of
repetitions. It also cuts the heartbeats in scenarios S2, S5 and S7 QUORATE_CUTS times (100). Each scenario reuses one
cluster, and each round cuts, checks and heals it.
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
    """Record and return the longest outage since `since`, in seconds, for the final table."""
    outage = lab.outage(since)
    assert outage is not None
    seconds = outage.duration_ns / 1e9
    tell(f"{scenario}: never two holders, longest time without an answer", seconds)
    return seconds


def tell(what: str, seconds: float) -> None:
    """Record a time from a successful round for the final table."""
    _times.setdefault(what, []).append(seconds)


def measured() -> dict[str, list[float]]:
    return _times


def add(times: dict[str, list[float]]) -> None:
    for what, samples in times.items():
        _times.setdefault(what, []).extend(samples)


def table() -> list[str]:
    """Return one line for each kind of measurement. Only rounds that passed are included."""
    return [
        f"{what}: {len(samples)} cuts, median {statistics.median(samples):.2f} s, worst {max(samples):.2f} s"
        for what, samples in sorted(_times.items())
    ]
