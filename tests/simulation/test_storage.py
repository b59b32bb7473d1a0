"""Simulate two storage controllers: seeds have no violation, mutants are caught, and a seed gives the same trace."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.campaigns.runner import find_first_failure
from tests.campaigns.storage.campaign import main, run_seed
from tests.campaigns.storage.mutants import BUGS
from tests.campaigns.storage.scenarios import SCENARIOS
from tests.simulation.regressions import without_shipped_settings

ONE = """
from tests.campaigns.storage.campaign import run_seed
print([run_seed(seed).digest for seed in (3, 8)])
"""


@pytest.mark.parametrize("act", sorted(SCENARIOS))
def test_no_write_is_lost_or_replayed(act: str) -> None:
    for seed in range(1, 9):
        outcome = run_seed(seed, (act,))
        assert outcome.violation == "" and outcome.writes > 20


QUICK = (
    "hold-without-end",
    "standstill-unnoticed",
    "borrower-trusted",
    "write-back-alone",
    "left-overs-kept",
    "lends-on",
    "queue-trusted",
)


@pytest.mark.parametrize("name", QUICK)
@without_shipped_settings
def test_a_planted_bug_is_caught(name: str) -> None:
    assert find_first_failure(run_seed, BUGS[name], range(1, 41)) is not None


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    outputs = {
        subprocess.run(
            [sys.executable, "-c", ONE], env={**os.environ, "PYTHONHASHSEED": seed}, capture_output=True, check=True
        ).stdout
        for seed in ("1", "2")
    }
    assert len(outputs) == 1


def test_a_seed_is_replayed(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--replay", "3", "--acts", "move"]) == 0
    assert "1 seeds: 0 violations" in capsys.readouterr().out
