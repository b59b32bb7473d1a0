"""Test that a fault which begins just before the phase of peace does not disturb the final checks."""

from __future__ import annotations

import pytest

from quorate.model.ids import SECOND
from quorate.simulation.world import World
from tests.campaigns.random_faults.campaign import _heal_and_converge
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import SeedPlan
from tests.campaigns.random_faults.scenarios import inject_fault

from .regressions import assert_catches, keep_fault_steps


def views_of(cluster: PlannedCluster) -> list[object]:
    return [node.manager and node.manager.situation.view for node in cluster.nodes.values()]


def test_only_the_fault_steps_from_before_the_healing_are_dropped() -> None:
    world, steps = World(1), []
    world.schedule_fault_step(1, lambda: steps.append("early"))
    world.schedule_fault_step(3, lambda: steps.append("late"))
    world.after(3, lambda: steps.append("repair"))
    world.run_until(2)
    world.drop_fault_steps()
    world.schedule_fault_step(2, lambda: steps.append("next round"))
    world.run_until(9)
    assert steps == ["early", "repair", "next round"]


@pytest.mark.parametrize(
    ("kind", "engine"),
    [("upgrade", "views"), ("cut-off", "views"), ("upheaval", "views"), ("kill-every-corosync", "corosync")],
)
def test_a_fault_at_the_last_moment_stops_no_process_in_peace(kind: str, engine: str) -> None:
    def scenario() -> None:
        plan = SeedPlan(
            node_count=3, fault_phase_ns=0, fault_kinds=(kind,), two_node=False, no_quorum_policy="stop", engine=engine
        )
        cluster = PlannedCluster(1, plan)
        cluster.form()
        views = views_of(cluster)
        inject_fault(cluster, kind)
        _heal_and_converge(cluster)
        cluster.world.run_until(cluster.world.now + 15 * SECOND)
        assert views_of(cluster) == views, "the membership has changed"

    assert_catches(keep_fault_steps(), scenario, "the membership has changed")
