"""A step of the wall clock must neither hide a failure nor change a downtime."""

from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.core.executor.monitors import RecurringMonitors
from quorate.core.incidents.losses import LossReader
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ClockAhead, ServiceDies
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.incident_stories import Story
from tests.simulation.incident_truth import NODES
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


def test_a_step_between_a_link_failure_and_the_loss_does_not_change_the_downtime(monkeypatch):
    describe_loss = LossReader.describe_loss
    monkeypatch.setattr(  # Corosync does not say when it last heard a node.
        LossReader,
        "describe_loss",
        lambda self, event, *arguments: describe_loss(self, replace(event, last_contacts=None), *arguments),
    )

    def scenario():
        story = Story()
        lost_node = story.served_by("mail")
        story.power_off(lost_node)
        for name in sorted(set(NODES) - {lost_node}):
            failure = group.LinkChanged(link="net0", peer=NODES.index(lost_node) + 1, up=False, cause="not heard")
            story.nodes[name].deliver(failure)
            story.nodes[name].clock_ahead_s = -7200
        story.run(12)
        (incident,) = story.agree()
        assert all(0 < gap.until - gap.since < 12 * SECOND for gap in incident.interruptions), "the downtime"

    assert_catches(mock.patch.object(LossReader, "shift_times", lambda *_: None), scenario, "the downtime")
