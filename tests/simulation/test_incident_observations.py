"""Test that an incident states what was observed, and blames nothing that merely came before it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from unittest import mock

import pytest

from quorate.analysis.incidents import command
from quorate.analysis.incidents.text import format_incident
from quorate.core import events as ev
from quorate.core.executor.onset import FailureOnsetTracker
from quorate.core.incidents import hindsight
from quorate.core.incidents.configuration import LiveConfiguration
from quorate.core.incidents.record import IncidentRecord
from quorate.core.manager.incident_facts import LiveFactReader
from quorate.core.manager.incidents import IncidentKeeper
from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.incident_text.summary import format_cause
from quorate.model.incidents import IncidentCause, select_incident
from quorate.model.messages import protocol
from quorate.simulation.cluster import FenceDevice
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor.headlines import headlines, is_service_down
from quorate.tools.monitor.overview import assess_health
from tests.simulation.regressions import assert_catches

from .incident_stories import Story, account_of, start_cluster
from .incident_truth import DEVICE, NODES, wall

SLOW_START = '<operations><op id="slow" name="start" interval="0" timeout="300s"/></operations>'


def explain(story: Story, node: str) -> str:
    return "\n".join(format_incident(select_incident(story.ask(node), None), now=wall(story.world.now)))


def crash_again_and_again() -> None:
    story = Story()
    for _ in range(3):
        story.run(45)
        story.crash()
    assert [incident.is_ongoing for incident in story.agree()] == [True], "one open incident"
    assert story.cluster.owners("mail") and "NOT OVER: mail keeps failing on" in explain(story, "n1")
    story.run(140)
    assert story.list_log("n1")[-1] == "incident-closed" and not story.agree()[0].is_ongoing
    story.check_downtimes()


def restart_by_hand() -> None:
    story = Story()
    node = story.nodes[story.served_by("mail")]
    service = node.machine.services.pop("mail")
    node.deliver(ev.ServiceStopHint(subject_kind="service", name="mail", is_supervised=True))
    story.run(2)
    node.machine.services["mail"] = service
    story.run(5)
    incidents = story.agree()
    assert [(item.cause, item.is_ongoing) for item in incidents] == [(IncidentCause.SERVICE_FAILED, False)], "no outage"
    shortest_ns, longest_ns = incidents[0].downtime_ns(0)
    assert SECOND <= shortest_ns <= 2 * SECOND <= longest_ns <= 4 * SECOND
    assert node.machine.services["mail"] is service and "restarted outside the cluster" in explain(story, "n1")


def crash_in_maintenance() -> None:
    story = Story()
    story.set("mail", "meta_attributes", "maintenance", "true")
    story.crash()
    story.run(15)
    story.set("mail", "meta_attributes", "maintenance", "false")
    story.check_downtimes()
    text = explain(story, "n1")
    assert "while it was not monitored" in text and "because of maintenance" in text and "Change:" not in text


def fail_in_a_restart() -> None:
    story = Story()
    story.set("mail", "meta_attributes", "target-role", "Stopped")
    story.set("server", "meta_attributes", "note", "innocent")
    story.cluster.agents.failing_actions.update((node, "mail", "start") for node in NODES)
    story.change('<nvpair id="mail-target-role"/>', kind="delete")
    (incident,) = story.agree()
    assert incident.change is None and incident.cause is IncidentCause.ACTION_FAILED, "a change is blamed"


def be_fenced_by_a_node_that_shares_no_record() -> None:
    with mock.patch.object(IncidentKeeper, "_send_share", lambda *_, **__: []):
        story = Story()
        story.cluster.devices[DEVICE] = FenceDevice(duration_range_ns=(4 * SECOND, 5 * SECOND))
        story.cut(node := story.served_by("mail"))
        story.run(25)
        story.heal()
        text = explain(story, node)
    assert "Cause: the cluster split into" in text and f"{node} was fenced" in text, "the wrong node"
    assert "BOOTED" not in text and "NOT OVER" not in text
    story.check_downtimes()


@pytest.mark.parametrize(
    ("target", "mutation", "scenario", "failure"),
    [
        ((IncidentRecord, "_is_repeat"), lambda *_: False, crash_again_and_again, "one open incident"),
        ((FailureOnsetTracker, "has_come_back"), lambda *_: False, restart_by_hand, "no outage"),
        ((LiveFactReader, "_note_check"), lambda *_: None, crash_in_maintenance, "the downtime"),
        ((LiveConfiguration, "may_affect"), lambda *_: True, fail_in_a_restart, "a change is blamed"),
        (
            (hindsight, "correct_own_loss"),
            lambda stored, *_: stored,
            be_fenced_by_a_node_that_shares_no_record,
            "the wrong node",
        ),
    ],
)
def test_a_mutant_is_caught(
    target: tuple[object, str], mutation: object, scenario: Callable[[], None], failure: str
) -> None:
    assert_catches(mock.patch.object(*target, mutation), scenario, failure)


@pytest.mark.parametrize("is_after_crash", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_requested_start_that_hangs_is_an_outage_on_every_node(is_after_crash: bool) -> None:
    story, replies = Story(), []
    if is_after_crash:
        story.crash()
    story.set("mail", "meta_attributes", "target-role", "Stopped")
    story.change(f'<primitive id="mail">{SLOW_START}</primitive>')
    story.cluster.agents.hanging_actions.update((node, "mail", "start") for node in NODES)
    story.set("mail", "meta_attributes", "target-role", "Started")
    assert not any(incident.open_interruptions for incident in story.ask("n1"))
    serial, request = story.cluster.new_request("cleanup")
    story.cluster.ask("n1", protocol.ClearHistory(serial=serial, request=request, resource="mail", node=None))
    story.run(35)
    for node in NODES:
        story.cluster.ask(node, protocol.StatusQuery(serial=7777, cib=True), replies.append)
        story.run(0.1)
        reply, now = replies.pop(), wall(story.world.now) // SECOND
        point = summarize_health(Cib.parse(reply.cib), now, reply)[0]
        assert point.is_service_down and point.services == ("mail",) and 35 <= now - point.since <= 45
        text = explain(story, node)
        assert "mail is down" in text and "asked to start mail" in text
    story.agree()
    story.set("mail", "meta_attributes", "target-role", "Stopped")
    assert not any(incident.open_interruptions for incident in story.ask("n1"))


def read_unavailable(story: Story) -> str:
    """Return the line "Unavailable" of `quorate explain --incident` on n1."""
    replies = []
    story.cluster.ask("n1", protocol.StatusQuery(serial=7777, cib=True, all_incidents=True), replies.append)
    story.run(0.1)
    call, _, _ = capturing_invocation("quorate", environ={})
    call.wall_clock = lambda: wall(story.world.now) / SECOND
    with mock.patch.object(command, "_load_record", lambda *_: command._Record(replies[0].incidents, replies[0])):
        lines = command.explain_incident(call, Path("recording"), command.IncidentQuery())
        return next(line for line in lines if line.startswith("Unavailable"))


@pytest.mark.parametrize(
    "case", ["restart", *(pytest.param(case, marks=pytest.mark.long) for case in ("disabled", "crash"))]
)
def test_the_members_behind_a_start_that_hangs_are_unavailable_too(case: str) -> None:
    story = Story()
    story.change(f'<primitive id="address">{SLOW_START.replace("300s", "40s")}</primitive>')
    if case == "disabled":
        story.set("server", "meta_attributes", "target-role", "Stopped")
    story.cluster.agents.hanging_actions.update((node, "address", "start") for node in NODES)
    if case == "crash":
        story.crash("address")
    else:
        for role in ("Stopped", "Started"):
            story.set("address", "meta_attributes", "target-role", role)
    story.cluster.agents.hanging_actions.clear()
    for seconds, is_open in ((20 if case == "crash" else 30, True), (25, False)):
        story.run(seconds)
        line = read_unavailable(story)
        assert "site for" in line and ("so far" in line) == is_open
        assert ("also server" in line) == (case == "restart")


def test_the_incident_of_a_start_that_timed_out_begins_with_that_start() -> None:
    story = Story()
    story.set("mail", "meta_attributes", "target-role", "Stopped")
    story.cluster.agents.hanging_actions.update((node, "mail", "start") for node in NODES)
    story.set("mail", "meta_attributes", "target-role", "Started")
    story.cluster.agents.hanging_actions.clear()
    story.run(25)
    (incident,) = story.agree()
    assert incident.ended_at - incident.started_at >= min(incident.downtime_ns(0)) >= 20 * SECOND


@pytest.mark.parametrize(
    "event", ["start", *(pytest.param(event, marks=pytest.mark.long) for event in ("move", "crash"))]
)
def test_a_slow_start_alarms_monitoring_only_if_the_service_was_interrupted(event: str) -> None:
    story, replies = Story(), []
    story.change(f'<primitive id="mail">{SLOW_START}</primitive>')
    story.cluster.agents.hanging_actions.update((node, "mail", "start") for node in NODES)
    if event == "crash":
        story.crash()
    elif event == "move":
        ban = f'<rsc_location id="ban" rsc="mail" node="{story.served_by("mail")}" score="-INFINITY"/>'
        story.change(ban, "constraints", "create")
    else:
        for role in ("Stopped", "Started"):
            story.set("mail", "meta_attributes", "target-role", role)
    story.run(30)
    story.cluster.ask("n1", protocol.StatusQuery(serial=7777, cib=True), replies.append)
    story.run(0.1)
    reply, now = replies.pop(), wall(story.world.now) // SECOND
    root, is_alarm = Cib.parse(reply.cib).root, event != "start"
    assert headlines(root, now, reply)[0].startswith("mail has been down")
    assert bool(headlines(root, now, reply, outages_only=True)) == is_alarm
    assert is_service_down(root, now, reply) == assess_health(reply).is_service_down == is_alarm


@pytest.mark.long
def test_the_slow_starts_of_a_clone_are_one_incident() -> None:
    story = Story()
    story.cluster.agents.hanging_actions.update((node, "worker", "start") for node in NODES)
    primitive = f'<primitive id="worker" class="ocf" provider="heartbeat" type="Dummy">{SLOW_START}</primitive>'
    story.change(f'<clone id="workers">{primitive}</clone>', kind="create")
    story.run(30)
    assert [incident.is_slow_start for incident in story.ask("n1")] == [True]
    story.agree()


def test_the_deletion_of_a_parameter_is_a_planned_change() -> None:
    story = Story()
    story.set("mail", "instance_attributes", "port", "25")
    story.change('<nvpair id="mail-port"/>', kind="delete")
    assert story.agree() == [] and story.ask("n1")[-1].change.changes == ("mail: port deleted",)


def test_a_move_is_put_down_to_the_attribute_on_which_the_cluster_acted() -> None:
    story = Story()
    rule = '<rule id="if" score="-INFINITY"><expression id="is" attribute="sick" operation="defined"/></rule>'
    story.change(f'<rsc_location id="avoid" rsc="mail">{rule}</rsc_location>', "constraints")
    pairs = '<nvpair id="a1" name="sick" value="1"/><nvpair id="a2" name="noise" value="1"/>'
    node_id = story.nodes[story.served_by("mail")].id
    story.change(f'<node id="{node_id}"><instance_attributes id="a">{pairs}</instance_attributes></node>', "nodes")
    assert format_cause(story.agree()[0]).startswith("attribute sick is 1")


def test_a_node_that_boots_alone_shows_the_outage_before_it_ends() -> None:
    story = Story()
    story.crash()
    for node in story.nodes.values():
        node.is_unplugged = True
        node.power_off()
    story.run(20)
    story.nodes["n2"].is_unplugged = False
    story.nodes["n2"].boot()
    story.run(10)
    text = explain(story, "n2")
    assert "NOT OVER" in text and "Cause: n2 BOOTED" in text and "unless still running on n1" in text
    story.heal()
    assert [item.cause for item in story.agree()] == [IncidentCause.SERVICE_FAILED, IncidentCause.CLUSTER_RESTARTED]


@pytest.mark.parametrize("new_nodes", [NODES, NODES[:1]])
def test_a_new_record_begins_with_the_service_that_is_already_down(new_nodes: tuple[str, ...]) -> None:
    story = Story()
    for name in new_nodes:
        story.nodes[name].manager.incidents.is_kept = False
    story.break_mail()
    for name in new_nodes:
        story.nodes[name].machine.disk.incidents = b""
        story.nodes[name].replace_manager()
        story.run(3)
    (incident,) = story.agree()
    assert [gap.resource for gap in incident.open_interruptions] == ["mail"]
    story.repair_mail()
    assert not story.agree()[0].is_ongoing


def test_a_broken_path_is_named_by_its_ends() -> None:
    story = start_cluster()
    story.cluster.network.cut(1, 3)
    story.cluster.network.cut(3, 1)
    story.run(8)
    text = explain(story, "n2")
    assert "path between n1 and n3 broke" in text and "heard for the last time" not in text
    story.heal()
    assert "path between n1 and n3 broke" in explain(story, "n1")
    story.power_off("n3")
    story.run(5)
    assert all("n3 stopped answering" in explain(story, node) for node in ("n1", "n2"))


def test_the_latest_incident_names_a_fencing_at_startup() -> None:
    story = Story()
    for node in story.nodes.values():
        node.ask_to_stop()
    story.run(20)
    for node in story.nodes.values():
        node.power_off()
    story.run(20)
    for name in NODES[:2]:
        story.nodes[name].boot()
    story.run(60)
    assert "Then: n3 was fenced for being absent" in explain(story, "n1")


def test_a_change_that_monitors_have_passed_is_not_named() -> None:
    story = Story()
    story.set("mail", "meta_attributes", "note", "innocent")
    story.run(20)
    story.crash()
    assert story.agree()[0].change is None


def test_an_isolated_node_blames_no_single_peer_and_later_tells_that_it_was_up() -> None:
    story = Story()
    story.cluster.devices[DEVICE] = FenceDevice(duration_range_ns=(6 * SECOND, 7 * SECOND))
    story.cut("n1")
    story.run(4)
    text = explain(story, "n1")
    assert "contact with n2, n3 was lost at the same moment" in text and "Then: n1 lost quorum" in text
    story.run(20)
    story.heal()
    assert "the cluster split into n1 and (n2, n3): each side kept running" in explain(story, "n2")


def test_a_recording_gives_no_last_contact_for_a_node_that_went_unobserved(tmp_path: Path) -> None:
    story = Story()
    story.nodes["n1"].is_unplugged = True
    story.nodes["n1"].power_off()
    story.nodes["n3"].kill_manager()
    story.run(15)
    story.tapes.write(tmp_path)
    text = "\n".join(format_incident(account_of(tmp_path, "n3")[-1]))
    assert "n1 is missing" in text and "heard for the last time" not in text, text
