"""Test that all nodes keep the same incident record, and that it agrees with what really happened."""

from __future__ import annotations

from collections.abc import Callable
from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.core import effects as fx
from quorate.core.incidents import merging
from quorate.core.incidents.configuration import LiveConfiguration
from quorate.core.incidents.losses import LossReader
from quorate.core.incidents.record import IncidentRecord
from quorate.core.manager.incidents import IncidentKeeper
from quorate.core.recording import moments
from quorate.core.recording.masked import mask_recording
from quorate.core.recording.restoring import restore_manager
from quorate.core.replication.refuted import STILL_RUNNING_REASON
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, IncidentCause, select_incident
from quorate.model.state.incidents import StoredRecord, decode_record
from quorate.simulation.cluster import FenceDevice
from quorate.tools.report.recordings import PlaceholderMasker
from tests.campaigns.random_faults import campaign
from tests.simulation.regressions import assert_catches

from .incident_stories import NEAR_NS, Story, outline
from .incident_truth import DEVICE, FAULTS, NODES, SETTINGS, wall


@pytest.mark.parametrize(
    "seed",
    [seed if seed in (1, 7, 8) else pytest.param(seed, marks=pytest.mark.soak) for seed in range(2 * len(FAULTS))],
)
def test_the_record_agrees_with_the_truth(seed: int) -> None:
    story = Story(seed)
    cause, _ = FAULTS[seed % len(FAULTS)](story)
    story.rest()
    story.heal()
    assert len(story.agree()) <= 1
    record = story.ask("n1")
    assert record[0].cause is cause and not any(incident.is_ongoing for incident in record)
    story.check_downtimes()


def lose_a_node() -> None:
    story = Story()
    began_at = wall(story.world.now)
    story.power_off(story.served_by("mail"))
    story.run(8)
    story.heal()
    (incident,) = story.agree()
    assert abs(incident.started_at - began_at) < NEAR_NS, "the start"


def step_the_clock() -> None:
    story = Story()
    story.break_mail()
    story.nodes["n2"].clock_ahead_s = 3600
    story.repair_mail()
    story.agree()
    story.check_downtimes()


def split_in_two() -> None:
    story = Story()
    story.cluster.devices[DEVICE] = FenceDevice(fail_probability=1.0)
    story.cut(node := story.served_by("mail"))
    story.run(6)
    story.heal()
    assert [(item.cause_fact.node, item.is_ongoing) for item in story.agree()] == [(node, False)], "one story"
    story.check_downtimes()


_describe_loss, _make_id = LossReader.describe_loss, IncidentRecord._make_id


@pytest.mark.parametrize(
    ("target", "mutation", "scenario", "failure"),
    [
        ((IncidentKeeper, "_merge"), lambda *_: None, lose_a_node, "the nodes differ"),
        (
            (LossReader, "describe_loss"),
            lambda *args: replace(_describe_loss(*args), last_healthy_at=0),
            lose_a_node,
            "the start",
        ),
        ((merging, "set_clock"), lambda record, at: record, step_the_clock, "the downtime"),
        (
            (IncidentRecord, "_make_id"),
            lambda self, origin: _make_id(self, origin + self._drafts[-1].facts[-1].node),
            split_in_two,
            "one story",
        ),
    ],
)
def test_a_mutant_is_caught(
    target: tuple[object, str], mutation: object, scenario: Callable[[], None], failure: str
) -> None:
    assert_catches(mock.patch.object(*target, mutation), scenario, failure)


def test_an_open_incident_outlasts_every_manager_and_a_small_failure_and_is_replayed() -> None:
    story = Story(every=400)
    story.break_mail()
    (outage,) = story.agree()
    assert story.list_log("n1") == ["incident-opened"]
    for node in story.nodes.values():
        node.replace_manager()
        story.run(3)
    story.crash("server")
    (summary, _) = story.ask("n3", is_complete=False)
    assert summary.is_ongoing and summary.latest_failure.operation == "start" and summary.omitted_facts
    story.repair_mail()
    incidents = story.agree()
    assert len(incidents) == 2 and select_incident(incidents, None).id == outage.id and incidents[0].ended_at
    story.check_downtimes()
    assert story.tapes.differing() == []


def test_a_power_failure_of_all_nodes_is_an_incident_even_with_bad_disks() -> None:
    story = Story()
    story.crash()
    for node in story.nodes.values():
        node.power_off()
    story.nodes["n1"].machine.disk.incidents = story.nodes["n1"].machine.disk.incidents[:-9]
    story.run(20)
    story.heal()
    assert [item.cause for item in story.agree()] == [IncidentCause.SERVICE_FAILED, IncidentCause.CLUSTER_RESTARTED]
    assert "incidents-unreadable" in story.list_log("n1")
    story.check_downtimes()


def test_reloads_stops_and_a_clean_restart_are_no_failures_and_an_idle_node_writes_nothing() -> None:
    story = Story()
    story.nodes["n3"].replace_engine()
    story.run(5)
    story.set("address", "meta_attributes", "target-role", "Stopped")
    assert story.ask("n1") == ()
    count = len(story.list_effects("n1"))
    story.run(20)
    assert not any(isinstance(effect, fx.SaveIncidents) for effect in story.list_effects("n1")[count:])
    for node in story.nodes.values():
        node.ask_to_stop()
    story.run(20)
    for node in story.nodes.values():
        node.power_off()
    story.heal()
    assert story.agree() == []


def test_a_change_is_named_without_secrets_and_a_deliberate_stop_closes_its_incident() -> None:
    story = Story(every=50)
    story.set("mail", "instance_attributes", "password", "hunter2")
    story.set("mail", "instance_attributes", "port", "25")
    story.cluster.agents.failing_actions.update((node, "mail", "start") for node in NODES)
    story.set("mail", "instance_attributes", "port", "26")
    (incident,) = story.agree()
    assert incident.is_ongoing and incident.change.changes == ("mail: port=26 (was port=25)",)
    story.set("mail", "meta_attributes", "target-role", "Stopped")
    assert not story.agree()[0].is_ongoing
    stored = repr(decode_record(story.nodes["n2"].machine.disk.incidents))
    assert "mail: password=" in stored and "hunter2" not in stored
    start, events = story.tapes.all[0].pieces[-1]
    masks = PlaceholderMasker(["port"])
    masked_start, masked_events = mask_recording(start, moments.decode_events(moments.encode_events(events)), masks)
    assert b"hunter2" in start and b"hunter2" not in masked_start
    assert b"port=25" in start and b"port=25" not in masked_start
    manager = restore_manager(masked_start)
    for event in masked_events:
        assert moments.digest_effects(manager.handle(moments.unpack_event(event), event.at)) == event.effects_digest


def test_a_change_that_leaves_a_service_nowhere_to_run_is_an_outage() -> None:
    story = Story()
    story.set("mail", "meta_attributes", "note", "This change is innocent.")
    bans = "".join(f'<rsc_location id="ban-{node}" rsc="mail" node="{node}" score="-INFINITY"/>' for node in NODES)
    story.change(f"<constraints>{bans}</constraints>", "constraints")
    story.run(12)
    (incident,) = story.agree()
    assert incident.is_ongoing and incident.change.changes[0] == "ban-n1: created rsc=mail node=n1 score=-INFINITY"


def test_alerts_name_the_incident_and_acls_hide_it() -> None:
    story = Story()
    story.change(
        """<configuration><crm_config><cluster_property_set id="o"><nvpair id="o1" name="enable-acl" value="true"/>
        </cluster_property_set></crm_config><alerts><alert id="a" path="/bin/true"/></alerts><acls>
        <acl_role id="all"><acl_permission id="a1" kind="read" xpath="/cib"/></acl_role>
        <acl_role id="less"><acl_permission id="a2" kind="deny" reference="mail"/></acl_role>
        <acl_target id="ann"><role id="all"/></acl_target>
        <acl_target id="bob"><role id="all"/><role id="less"/></acl_target></acls></configuration>""",
        "configuration",
    )
    node = story.served_by("mail")
    story.crash()
    story.crash("server")
    mail, server = story.agree()
    events = [effect.event for effect in story.list_effects(node) if isinstance(effect, fx.RunAlert)]
    fields = [event.fields for event in events if event.values.get("rsc") == "mail"]
    assert {values.get("incident") for values in fields} == {mail.id}
    assert fields[0]["incident_cause"].startswith("monitor of mail failed") and float(fields[-1]["downtime_s"]) > 0
    assert story.ask("n1", "ann") == story.ask("n1")
    assert [incident.id for incident in story.ask("n1", "bob")] == [server.id]


def test_a_fencing_is_corrected_when_its_target_returns_without_a_boot() -> None:
    story = Story()
    story.cluster.devices[DEVICE] = FenceDevice(lie_probability=1.0)
    story.cut("n3")
    story.run(25)
    story.heal()
    assert STILL_RUNNING_REASON in [fact.reason_text for fact in story.ask("n1")[0].facts]


def test_a_bug_in_the_record_does_not_stop_a_recovery() -> None:
    story = Story()
    story.cluster.broken_parts.add("incidents")
    with mock.patch.object(IncidentRecord, "add", side_effect=KeyError):
        story.crash()
    assert story.cluster.owners("mail") and story.ask("n1") is None


@pytest.mark.parametrize("seed", [pytest.param(n, marks=() if n == 7 else pytest.mark.soak) for n in range(22)])
def test_after_random_faults_all_nodes_list_the_same_closed_incidents(seed: int) -> None:
    cluster = campaign.PlannedCluster(seed, campaign.plan_for(seed, (2, 3, 5), campaign.ALL_FAULTS, engine="both"))
    for node in cluster.nodes.values():
        node.machine.disk.incidents = b""
    assert not campaign.run_plan(cluster).violation
    cluster.world.run_until(cluster.world.now + 3 * SECOND)
    first, *others = (
        node.manager.incidents.list_incidents(node.now, is_complete=True) for node in cluster.nodes.values()
    )
    for record in others:
        assert outline(record) == outline(first)
    assert [incident for incident in first if incident.is_ongoing] == []


def crash_in_a_blackout() -> None:
    with mock.patch(
        "tests.simulation.incident_truth.SETTINGS", SETTINGS.replace("token_ms = 1000", "token_ms = 20000")
    ):
        story = Story()
    node = story.nodes[story.served_by("mail")]
    story.cluster.network.partition({node.id}, {other.id for other in story.nodes.values()} - {node.id})
    story.cluster.on_network_changed()
    story.crash()
    story.heal()
    assert [incident.cause for incident in story.agree()] == [IncidentCause.SERVICE_FAILED]
    story.check_downtimes()


def test_a_failure_that_is_reported_late_has_its_whole_downtime() -> None:
    crash_in_a_blackout()
    with mock.patch("quorate.core.manager.incident_facts.LATE_RESULT_NS", 100 * SECOND):
        with pytest.raises(AssertionError, match="the downtime of"):
            crash_in_a_blackout()


@pytest.mark.parametrize(("monitor_s", "least_s"), [(0, 1), (5, 7)])
def test_a_monitor_that_could_not_be_run_proves_no_downtime(monitor_s: int, least_s: int) -> None:
    story = Story()
    tracker = story.nodes["n1"].manager.incidents._record.availability
    done = Fact(at=0, kind=FactKind.ACTION_COMPLETED, resource="mail", node=story.served_by("mail"))
    now = wall(story.world.now)
    timeout = replace(done, at=now, kind=FactKind.ACTION_FAILED, operation="monitor", rc=1, is_timed_out=True)
    (gap,) = tracker.apply_fact(
        replace(timeout, interval_ns=SECOND, duration_ns=monitor_s * SECOND, last_healthy_at=now - SECOND)
    )
    tracker.apply_fact(replace(done, at=now + 6 * SECOND, operation="stop"))
    tracker.apply_fact(replace(done, at=now + 7 * SECOND, operation="start"))
    assert gap.interruption.downtime_ns(0) == (least_s * SECOND, 8 * SECOND)


def test_the_log_closes_only_an_incident_that_it_has_opened() -> None:
    story = Story()
    for _ in range(3):
        story.crash("server")
    story.run(60)  # The third crash makes it a loop, which stays open for a while.
    codes = story.list_log("n1")
    assert codes == ["incident-opened", "incident-closed"] * 3


def test_the_retries_of_a_broken_fence_device_open_no_further_incidents() -> None:
    record = IncidentRecord(LiveConfiguration(Story().nodes["n1"].manager.state), StoredRecord())
    failure = Fact(at=0, kind=FactKind.ACTION_FAILED, node="n1", resource=DEVICE, operation="start", is_device=True)
    for attempt, rc in enumerate((1, 1, 1, 5), 1):
        at = attempt * 30 * SECOND
        record.add(replace(failure, at=at, rc=rc), f"start {attempt}")
        record.add(replace(failure, at=at, kind=FactKind.ACTION_COMPLETED, operation="stop"), f"stop {attempt}")
    assert [incident.cause_fact.rc for incident in record.list_incidents(at)] == [1, 5]
