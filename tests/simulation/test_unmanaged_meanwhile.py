"""Unmanage a service while its role changes. Resources that are ordered after it must still wait."""

from __future__ import annotations

import random
from unittest import mock

import pytest

from quorate.core.scheduler.order import absent_providers
from quorate.model.ids import SECOND
from tests.campaigns.daily.configuration import database, format_cib
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def test_a_dependent_waits_for_a_promotion_that_becomes_unmanaged() -> None:
    """The simulated cluster's checkers raise a violation for a premature start."""
    day = SimulatedDay(4, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], [database((), random.Random(2))], {}, 100))
    day._start_cluster()
    assert day.crm("resource stop ms") == 0
    assert day.wait_idle()
    assert day.crm("resource start ms") == 0
    agents = [node.machine.running_actions for node in day.cluster.nodes.values()]
    while not any(running.operation == "promote" for actions in agents for running in actions.values()):
        day.world.run_until(day.world.now + SECOND // 20)
    assert day.crm("resource unmanage ms") == 0
    day.world.run_until(day.world.now + 20 * SECOND)
    assert len(day.cluster.owners("app")) == 1


@pytest.mark.parametrize("operation", ["demote", "stop"])
def test_a_dependent_does_not_start_on_an_unmanaged_provider_that_is_leaving(operation: str) -> None:
    def scenario() -> None:
        cluster = form_cluster("promotable", "device", "three")
        provider, task = ("ms", "promote") if operation == "demote" else ("base", "start")
        for name in ("base", "app"):
            assert cluster.crm(f"configure primitive {name} ocf:simulated:Service")
        assert cluster.crm(f"configure order app-last Mandatory: {provider}:{task} app:start")
        cluster.wait(2 * SECOND)
        cluster.agents.duration_override = lambda node, effect: (
            8 * SECOND if effect.operation == operation and effect.resource != "app" else SECOND // 20
        )
        for verb in ("stop", "unmanage", "start"):
            assert cluster.crm(f"resource {verb} {provider}")
            cluster.wait(SECOND)
        cluster.wait(10 * SECOND)
        assert not cluster.owners("app")

    assert_catches(mock.patch.object(absent_providers, "_find_leaving", lambda *_: set()), scenario, "begun-too-early")
