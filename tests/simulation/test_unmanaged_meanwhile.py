"""Somebody takes a service out of the cluster's hands while it is being promoted: what is ordered behind it still waits."""

from __future__ import annotations

import random

from quorate.analysis.shell import run_crm
from quorate.model.ids import SECOND
from quorate.simulation.campaigns.daily.configuration import database, format_cib
from quorate.simulation.campaigns.daily.run import SimulatedDay


def test_what_stands_behind_a_promotion_waits_for_it_though_it_is_unmanaged_meanwhile() -> None:
    """The simulated cluster's observers object to a start before its time."""
    day = SimulatedDay(4, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], [database((), random.Random(2))], {}, 100))
    day._start_cluster()
    assert day.crm("resource stop ms") == 0
    assert day.wait_idle()
    assert day.crm("resource start ms") == 0
    agents = [node.machine.running_actions for node in day.cluster.nodes.values()]
    while not any(running.operation == "promote" for each in agents for running in each.values()):
        day.world.run_until(day.world.now + SECOND // 20)
    assert day.crm("resource unmanage ms") == 0
    day.world.run_until(day.world.now + 20 * SECOND)
    assert len(day.cluster.owners("app")) == 1
