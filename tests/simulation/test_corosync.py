"""Test the engine on simulated Corosync with all faults, and that the checkers catch mutants."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import pytest

from quorate.core.corosync import machine, messages
from quorate.core.corosync.machine import CorosyncGroup
from quorate.core.corosync.send_queue import SendQueue
from quorate.model.ids import NO_VIEW, ViewId
from quorate.simulation.engines.corosync import SimulatedCorosync
from tests.campaigns.group.run import GroupSeedResult, run_group_seed

from . import hash_seeds
from .corosync_group import CorosyncCluster

SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "1"))


def run(seed: int, nodes: int, kinds: tuple[str, ...] = ()) -> GroupSeedResult:
    return run_group_seed(seed, nodes, kinds=kinds, make_cluster=CorosyncCluster)


@pytest.mark.parametrize("nodes", [2, 3, 5, 8])
@pytest.mark.parametrize("seed", range(SEEDS))
def test_invariants_hold(seed: int, nodes: int) -> None:
    result = run(seed, nodes)
    assert result.violation is None, result.violation + "\n" + "\n".join(result.trace[-60:])
    assert result.view_count and result.delivery_count


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    program = (
        "from tests.campaigns.group.run import run_group_seed; from tests.simulation.corosync_group import CorosyncCluster; "
        "r = run_group_seed(5, 5, make_cluster=CorosyncCluster); print(r.digest, r.steps, r.view_count)"
    )
    assert len(hash_seeds.outputs(program)) == 1


_freeze = CorosyncGroup._freeze


def _no_freeze(self: CorosyncGroup, change: str) -> None:
    was = self._is_frozen
    _freeze(self, change)
    self._is_frozen = was


def _always_together(other: messages.EngineState, mine: messages.EngineState) -> bool:
    return mine.previous_view != NO_VIEW and other.previous_view != NO_VIEW


def _number_from_nothing(self: CorosyncGroup, ring: Any, agreed: Any) -> ViewId:
    return ViewId(ring.sequence, ring.node, 0)


def _lose_in_silence(self: SendQueue) -> list[int]:
    count = len(self._sent)
    self._sent.clear()
    self.requeue_in_flight()
    return [] if count else []


PLANTED: dict[str, tuple[Any, str, Callable[..., Any]]] = {
    "no-freeze": (CorosyncGroup, "_freeze", _no_freeze),
    "always-together": (machine, "_is_transitional", _always_together),
    "number-from-nothing": (CorosyncGroup, "_next_view_id", _number_from_nothing),
    "queued-is-delivered": (SendQueue, "abandon_in_flight", _lose_in_silence),
}


@pytest.mark.parametrize("name", PLANTED)
def test_a_mutant_is_caught(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    owner, attribute, mutation = PLANTED[name]
    monkeypatch.setattr(owner, attribute, mutation)
    hunts = ((seed, nodes, kinds) for seed in range(30) for nodes in (3, 5) for kinds in ((), ("pause", "flood")))
    assert any(run(*hunt).violation for hunt in hunts), f"{name}: no checker bites"


def test_the_model_exercises_the_awkward_cases_of_corosync() -> None:
    """The runs prove nothing unless they include refused sends, repeated agreements and dropped messages."""
    refused = again = dropped = 0
    for seed in range(4):
        seen: list[CorosyncCluster] = []

        def make(*args: Any, seen: list[CorosyncCluster] = seen, **named: Any) -> CorosyncCluster:
            seen.append(CorosyncCluster(*args, **named))
            return seen[-1]

        run_group_seed(seed, 5, make_cluster=make)
        for node in seen[0].nodes.values():
            counters = node.machine.counters  # type: ignore[attr-defined]
            refused += counters["try_again"]
            again += counters["agreements_again"]
            dropped += counters["dropped_other_view"]
        assert isinstance(seen[0].corosync, SimulatedCorosync)
    assert refused and again and dropped
