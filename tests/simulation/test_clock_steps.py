"""A step of the wall clock must not hide a failure."""

from unittest import mock

import pytest

from quorate.core.executor.monitors import RecurringMonitors
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ClockAhead, ServiceDies
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def crash_after_step(ahead_s):
    cluster = form_cluster("guest", "watchdog", "three")
    cluster.wait(15 * SECOND)
    (node,) = cluster.owners("vm")
    ClockAhead(node=node, ahead_s=ahead_s).inject(cluster)
    ServiceDies(node=node, resource="vm").inject(cluster)
    cluster.wait(60 * SECOND)
    assert cluster.owners("vm"), "down"


def test_a_crash_is_repaired_after_a_step_back():
    mutant = mock.patch.object(RecurringMonitors, "_renew_call_id", lambda *_: None)
    assert_catches(mutant, lambda: crash_after_step(-7200), "down")


@pytest.mark.parametrize("ahead_s", [-15 * 365 * 86400, 7200])
def test_a_crash_is_repaired_after_other_steps(ahead_s):
    crash_after_step(ahead_s)
