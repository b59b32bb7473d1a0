"""`quorate simulate`, which is all that an installed node has of the random runs."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from quorate.cli.main import quorate
from quorate.simulation import random_run
from tests.campaigns.random_faults.mutants import mutant_applied


@pytest.fixture(autouse=True)
def only_pairs(monkeypatch):
    """Larger clusters take seconds."""
    monkeypatch.setattr(random_run, "CLUSTER_SIZES", (2,))


def simulate(line):
    return CliRunner().invoke(quorate, line.split())


def test_the_same_seed_gives_the_same_run():
    first, again, other = (simulate(f"simulate --seeds 1 --first {seed}") for seed in (1, 1, 2))
    assert (first.exit_code, other.exit_code) == (0, 0), first.output + other.output
    assert first.output.startswith("1 seeds: 0 violations") and "\nfaults: " in first.output
    assert first.output == again.output != other.output


def test_a_second_owner_fails_the_run_and_its_replay(monkeypatch):
    monkeypatch.setattr(random_run, "FAULT_NAMES", ("partition",) * 3)
    monkeypatch.setattr(random_run, "CLUSTER_SIZES", (3,))
    with mutant_applied("lost-is-settled"):
        result = simulate("simulate --seeds 1")
        assert result.exit_code == 1 and "VIOLATION two-owners" in result.output, result.output
        replay = next(line for line in result.output.splitlines() if line.startswith("replay: "))
        assert simulate(replay.removeprefix("replay: quorate ")).output == result.output


def test_no_seeds_are_refused():
    assert simulate("simulate --seeds 0").exit_code == 2
