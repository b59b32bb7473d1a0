"""Test that the incident record has an outage even if no view lacked the node whose services ended."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from unittest import mock

import pytest

from quorate.core.incidents.losses import LossReader
from quorate.core.manager.incident_facts import LiveFactReader
from quorate.core.replication import view_change
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.incident_text.summary import format_cause
from quorate.model.incidents import Incident, IncidentCause, Side
from quorate.simulation.cluster import FenceDevice
from tests.simulation.regressions import assert_catches

from .incident_stories import FREEZE_S, Story, account_of, freeze_peers, reboot, start_cluster
from .incident_truth import DEVICE, NODES


def check_record(story: Story) -> list[Incident]:
    story.run(FREEZE_S + 10)
    incidents = story.agree()
    assert story.truth.away and not any(incident.is_ongoing for incident in incidents)
    story.check_downtimes()
    return incidents


def check_one_loss(story: Story, node: str) -> Incident:
    incidents = check_record(story)
    assert [(item.cause, item.cause_fact.node) for item in incidents] == [(IncidentCause.NODE_LOST, node)], "one loss"
    assert incidents[0].downtime_ns(0)[1] < 3 * FREEZE_S * SECOND, "a useless range"
    return incidents[0]


def reboot_beside_frozen_peers() -> None:
    story = start_cluster()
    freeze_peers(story, "n1")
    reboot(story, "n1", 2)
    assert format_cause(check_one_loss(story, "n1")).startswith("n1 rebooted without a shutdown")


def reboot_beside_new_managers() -> None:
    story = start_cluster()
    freeze_peers(story, "n1")
    for name in NODES[1:]:
        story.nodes[name].kill_manager()
    reboot(story, "n1", 2)
    check_record(story)


@pytest.mark.parametrize(
    ("target", "scenario"),
    [
        ((LossReader, "on_paused"), reboot_beside_frozen_peers),
        ((LiveFactReader, "list_unseen_probes"), reboot_beside_new_managers),
    ],
)
def test_a_mutant_is_caught(target: tuple[object, str], scenario: Callable[[], None]) -> None:
    assert_catches(mock.patch.object(*target, lambda *_: []), scenario, "the downtime")


def test_the_record_and_a_recording_agree_if_a_peer_supplies_the_state(tmp_path: Path) -> None:
    story = start_cluster()
    node = max(story.served_by("mail"), story.served_by("server"))
    freeze_peers(story, node)
    reboot(story, node, 2)
    incident = check_one_loss(story, node)
    story.tapes.write(tmp_path)
    (recorded,) = account_of(tmp_path, "n1")
    assert format_cause(recorded) == format_cause(incident)
    assert abs(recorded.downtime_ns(0)[1] - incident.downtime_ns(0)[1]) < SECOND


def test_a_reboot_that_looks_like_a_restart_of_the_engine_is_a_loss() -> None:
    story = start_cluster()
    freeze_peers(story, "n1")
    reboot(story, "n1", 2)
    story.cut("n1")
    story.run(FREEZE_S - 2)
    restart = group.LinkChanged(peer=story.nodes["n1"].id, link="net0", up=False, cause="the peer restarted")
    on_link_changed = LossReader.on_link_changed
    with mock.patch.object(LossReader, "on_link_changed", lambda self, at, _: on_link_changed(self, at, restart)):
        story.cluster.devices[DEVICE] = FenceDevice(fail_probability=1.0)
        story.run(3)
    story.heal()
    check_one_loss(story, "n1")


@pytest.mark.parametrize(("heard_s", "healthy_s"), [(60, 60), (100, 70), (102, 102)])
def test_a_heartbeat_that_is_read_after_a_pause_counts_from_its_start(heard_s: int, healthy_s: int) -> None:
    reader, now = LossReader(), 105 * SECOND
    reader.on_paused(100 * SECOND, group.Diagnosis(code="paused", peer=None, link=None, fields={"gap_ms": "30000"}))
    view = group.View(id=(1, 2, 0), nodes=(2,), members=(2,), transitional=(2,))
    event = group.ViewChanged(view=view, last_contacts=((1, heard_s * SECOND, 0),))
    assert reader.describe_loss(event, 1, "n{}".format, now, now, Side()).last_healthy_at == healthy_s * SECOND


def test_services_that_a_node_stops_beside_frozen_peers_are_an_outage() -> None:
    story = start_cluster()
    freeze_peers(story, "n1")
    check_record(story)


@mock.patch.object(view_change, "BLANK_STATUS_OFFSET", 0)  # Its state wins, as with an earlier release.
def test_the_record_of_a_rebooted_node_does_not_replace_that_of_its_peers() -> None:
    story = start_cluster()
    pair = '<nvpair id="policy" name="no-quorum-policy" value="freeze"/>'
    story.change(f'<cluster_property_set id="options">{pair}</cluster_property_set>', "crm_config")
    story.cluster.network.partition({1}, {2}, {3})
    story.cluster.on_network_changed()
    story.run(4)
    reboot(story, "n1", 2)
    story.run(4)
    story.heal()
    check_record(story)
