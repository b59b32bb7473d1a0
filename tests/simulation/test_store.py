"""Simulate two nodes with a store: seeds have no violation, mutants are caught, and a seed gives the same trace."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import defaultdict

import pytest

from quorate.model.store.peer_messages import EntryProposal
from quorate.store.core.effects import Effect
from quorate.store.core.events import Event, MessageDelivered
from quorate.store.core.machine import Store
from tests.campaigns.runner import find_first_failure
from tests.campaigns.store.campaign import main, run_seed
from tests.campaigns.store.mutants import BUGS
from tests.campaigns.store.scenarios import SCENARIOS
from tests.simulation.regressions import without_shipped_settings

ONE = """
from tests.campaigns.store.campaign import run_seed
print([run_seed(seed).digest for seed in (3, 8)])
"""


@pytest.mark.parametrize("act", sorted(SCENARIOS))
def test_no_acknowledged_change_is_lost(act: str) -> None:
    for seed in range(1, 5):
        outcome = run_seed(seed, (act,))
        assert outcome.violation == "" and outcome.changes > 5


@pytest.mark.parametrize("name", sorted(BUGS))
@without_shipped_settings
def test_a_planted_bug_is_caught(name: str) -> None:
    assert find_first_failure(run_seed, BUGS[name], range(1, 61)) is not None


@pytest.mark.parametrize("seed", range(1, 7))
def test_the_model_of_the_group_layer_keeps_the_order_of_each_sender(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The store relies on this guarantee of `quorate.group`: a release must not take effect after a later claim."""
    numbers: defaultdict[tuple[object, ...], list[int]] = defaultdict(list)
    handle = Store.handle

    def record(store: Store, event: Event, now: int) -> list[Effect]:
        if isinstance(event, MessageDelivered) and isinstance(event.message, EntryProposal):
            numbers[store, event.message.view, event.is_own].append(event.message.number)
        return handle(store, event, now)

    monkeypatch.setattr(Store, "handle", record)
    assert run_seed(seed, ("flap",)).violation == ""
    assert numbers
    assert all(delivered == sorted(delivered) for delivered in numbers.values())


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    outputs = {
        subprocess.run(
            [sys.executable, "-c", ONE], env={**os.environ, "PYTHONHASHSEED": seed}, capture_output=True, check=True
        ).stdout
        for seed in ("1", "2")
    }
    assert len(outputs) == 1


def test_a_seed_is_replayed(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--replay", "3", "--acts", "power"]) == 0
    assert "1 seeds: 0 violations" in capsys.readouterr().out
