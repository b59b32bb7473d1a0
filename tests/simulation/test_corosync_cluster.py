"""Simulate whole nodes on the model of Corosync: seeds have no violation, and mutants are caught."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec
import pytest

from quorate.core.corosync import interface
from quorate.core.corosync.machine import CorosyncGroup
from quorate.simulation.engines.corosync_node import CorosyncEngines, CorosyncSimulatedNode
from tests.campaigns.random_faults.campaign import engine_for, plan_for, run_seed
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.scenarios import ALL_FAULTS, ARBITER_FAULTS, COROSYNC_FAULTS

from . import hash_seeds

SEEDS = range(1, 3)


@pytest.mark.parametrize("seed", SEEDS)
def test_no_violation(seed: int) -> None:
    outcome = run_seed(seed, engine="corosync")
    assert outcome.violation == "", "\n".join([*outcome.trace[-60:], outcome.violation])
    assert outcome.start_count > 0


def test_every_fault_kind_can_happen_on_corosync_and_only_there() -> None:
    drawn = {"heartbeat": set[str](), "corosync": set[str]()}
    for seed in range(400):
        plan = plan_for(seed)
        drawn[plan.engine] |= set(plan.fault_kinds)
    assert drawn["corosync"] == set(ALL_FAULTS) - set(ARBITER_FAULTS)  # votequorum would veto what an arbiter grants
    assert drawn["heartbeat"] == set(ALL_FAULTS) - set(COROSYNC_FAULTS)


def test_a_campaign_runs_on_both_engines() -> None:
    assert [engine_for(seed, "both") for seed in (1, 2, 3)] == ["heartbeat", "heartbeat", "corosync"]
    assert {engine_for(seed, "corosync") for seed in range(6)} == {"corosync"}


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    program = (
        "from tests.campaigns.random_faults.campaign import run_seed; o = run_seed(6, engine='corosync'); "
        "print(o.digest, o.steps, o.violation)"
    )
    answers = hash_seeds.outputs(program)
    assert len(answers) == 1, answers


def test_a_killed_corosync_is_found_again_and_its_manager_joins_again() -> None:
    cluster = PlannedCluster(3, plan_for(3, sizes=(3,), engine="corosync"))
    cluster.form()
    node = cluster.nodes["n2"]
    assert isinstance(node, CorosyncSimulatedNode)
    assert node.manager is not None
    view = node.manager.situation.view
    assert view is not None
    node.kill_corosync()
    cluster.world.run_until(cluster.world.now + 10**9)
    assert node.manager.situation.view is None or node.manager.situation.view.id > view.id
    cluster.world.run_until(cluster.world.now + 15 * 10**9)
    assert cluster.unsettled_reason() == ""
    assert node.machine.boot_count == 1, "its manager came back within its grace: nobody fenced the node"


def test_the_later_of_two_quorum_notifications_wins() -> None:
    cluster = PlannedCluster(3, plan_for(3, sizes=(3,), engine="corosync"))
    cluster.form()
    assert isinstance(cluster.engine, CorosyncEngines)
    for _ in range(10):
        cluster.engine.set_veto(True)
        cluster.world.run_until(cluster.world.now + 10**6)
        cluster.engine.set_veto(False)
        cluster.world.run_until(cluster.world.now + 10**9)
        managers = [node.manager for node in cluster.nodes.values() if node.manager is not None]
        assert all(manager.situation.view and not manager.situation.view.is_quorum_vetoed for manager in managers)


_on_quorum = CorosyncGroup._on_quorum
_dispatch = CorosyncGroup._dispatch
_freeze = CorosyncGroup._freeze


def _veto_ignored(self: CorosyncGroup, event: interface.QuorumChanged, now: int) -> None:
    _on_quorum(self, msgspec.structs.replace(event, quorate=True), now)


def _pause_accuses(self: CorosyncGroup, event: interface.Event, now: int) -> None:
    _dispatch(self, event, now)
    self._pause_hold_until = 0


def _no_freeze(self: CorosyncGroup, change: str) -> None:
    was = self._is_frozen
    _freeze(self, change)
    self._is_frozen = was


PLANTED: dict[str, tuple[str, Callable[..., Any], tuple[str, ...], tuple[int, ...], range]] = {
    "veto-ignored": ("_on_quorum", _veto_ignored, ("veto", "power-cut"), (3, 5), range(5, 17)),
    "pause-accuses": (
        "_dispatch",
        _pause_accuses,
        ("stop-process", "stop-corosync", "device-trouble"),
        (2,),
        range(69, 109),
    ),
    "no-freeze": ("_freeze", _no_freeze, (), (3,), range(1, 13)),
}


@pytest.mark.parametrize("name", PLANTED)
def test_a_mutant_is_caught(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    attribute, mutation, kinds, sizes, seeds = PLANTED[name]
    monkeypatch.setattr(CorosyncGroup, attribute, mutation)
    outcomes = (run_seed(seed, sizes, kinds or ALL_FAULTS, engine="corosync") for seed in seeds)
    violation = next((outcome.violation for outcome in outcomes if outcome.violation), "")
    assert violation, f"{name}: no checker bites"
