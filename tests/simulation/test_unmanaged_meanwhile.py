"""Unmanage a service while it is being promoted. Resources that are ordered after the promotion must still wait."""

from __future__ import annotations

import random

from quorate.analysis.shell import run_crm
from quorate.campaigns.daily.configuration import database, format_cib
from quorate.campaigns.daily.run import SimulatedDay
from quorate.model.ids import SECOND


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
