"""Test that every simulated run can be recorded, and that the core produces the same effects in the replay."""

from __future__ import annotations

import pytest

from tests.campaigns.daily.campaign import PLAYBOOK
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.random_faults.campaign import plan_for, run_plan
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.shell import run_crm

from .taped import Tapes


@pytest.mark.parametrize("seed", range(1, 3))
def test_a_day_of_many_resources_is_replayed_with_equal_effects(seed: int):
    """The day includes promotable clones, migrations and administrators' commands."""
    tapes, day = Tapes(), SimulatedDay(seed, run_crm)
    for node in day.cluster.nodes.values():
        node.make_manager = tapes.make
    assert day.run(PLAYBOOK).violation == ""
    assert tapes.differing() == []
    assert tapes.events > 300


@pytest.mark.parametrize("seed", range(1, 4))
def test_a_run_is_replayed_with_equal_effects(seed: int):
    tapes = Tapes()
    outcome = run_plan(PlannedCluster(seed, plan_for(seed), make_manager=tapes.make))
    assert outcome.violation == ""
    assert tapes.differing() == []
    assert tapes.events > 500
