"""Tests for the messages that say what a cluster is waiting for, and which command ends each wait."""

from __future__ import annotations

import re

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.lost_nodes.engine_restarts import HEARTBEAT_REFUSED_CODE
from quorate.core.manager import Manager
from quorate.core.manager.waiting_for import REPORT_AFTER_NS, WAIT_REPORT_TIMER
from quorate.core.membership.links import FailureDetector
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.arbiters import ArbiterAnswer, Verdict
from quorate.model.cib import status
from quorate.model.cib.holdings import forget_history
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.messages import protocol
from quorate.model.words import in_words
from tests.campaigns.group.cluster import engine_configuration
from tests.entries import make_result
from tests.messages import has_message

from .arbitration_inputs_helpers import LOCK, WithArbiters
from .fates_helpers import Several
from .requests_helpers import change


def waiting(nodes: Several, name: str = "n1") -> list[tuple[str, str]]:
    reply = nodes.ask(name, protocol.StatusQuery(serial=99, cib=False))
    assert {reason.text for reason in reply.wait_reasons} <= set(reply.banners)
    assert all(reason.command in reason.text for reason in reply.wait_reasons)
    return [(reason.code, reason.command) for reason in reply.wait_reasons]


def confirm(nodes: Several, target: str) -> int:
    request = protocol.ConfirmFencingRequest(serial=1, request=f"confirm-{target}", target=target)
    rc: int = nodes.ask("n1", request).rc
    return rc


@pytest.mark.parametrize("size", [2, 3])
def test_who_begins_without_one_waits_until_a_person_says_that_it_is_off(size: int) -> None:
    nodes = Several(size, two_node=size == 2, wait_for_all=True)
    dead = f"n{size}"
    nodes.views(tuple(range(1, size)), (size,))
    assert waiting(nodes) == [("nodes", f"stonith_admin --confirm {dead}")]
    assert not nodes.managers["n1"].situation.rights.may_fence
    assert confirm(nodes, dead) == 0
    assert waiting(nodes) == []
    rights = nodes.managers["n1"].situation.rights
    assert rights.quorate and rights.may_take_over


def test_a_manual_confirmation_does_not_make_a_majority() -> None:
    nodes = Several(3, wait_for_all=True)
    nodes.views((1,), (2,), (3,))
    assert [code for code, _ in waiting(nodes)] == ["votes"]
    assert confirm(nodes, "n2") == confirm(nodes, "n3") == 0
    assert [code for code, _ in waiting(nodes)] == ["votes"]
    assert not nodes.managers["n1"].situation.rights.may_fence


def is_thin(nodes: Several) -> bool:
    reply = nodes.ask("n1", protocol.StatusQuery(serial=98, cib=False))
    return any(message.code == "manager.thin-quorum" for message in reply.banner_messages)


def test_it_is_reported_when_one_more_lost_node_costs_the_quorum() -> None:
    nodes = Several(3)
    nodes.views((1, 2, 3))
    assert not is_thin(nodes)
    nodes.views((1, 2), (3,))
    assert is_thin(nodes)
    five = Several(5)
    five.views((1, 2, 3, 4), (5,))
    assert not is_thin(five)


def test_a_wait_for_a_lost_node_comes_before_the_cost_of_the_next_loss() -> None:
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2), (3,))
    reply = nodes.ask("n1", protocol.StatusQuery(serial=98, cib=False))
    assert reply.banners[0] == reply.wait_reasons[0].text and reply.banner_messages[-1].code == "manager.thin-quorum"


def test_the_last_of_a_pair_needs_no_other_and_an_arbiter_takes_the_place_of_a_node() -> None:
    pair = Several(2, two_node=True)
    pair.views((1,), (2,))
    assert not is_thin(pair)
    arbitrated = WithArbiters(LOCK, count=4)
    arbitrated.views((1, 2, 3), (4,))
    assert not is_thin(arbitrated)


@pytest.mark.parametrize(
    ("holder", "detail", "told"),
    [
        ("", "the service has restarted", "has not granted its vote yet (the service has restarted)"),
        ("n1", "the service has restarted", "has not granted its vote yet (the service has restarted)"),
        ("n2", "another holds it", "has decided for n2"),
        ("", "", "has decided for the other partition"),
    ],
)
def test_an_arbiter_that_is_itself_waiting_has_not_decided_for_the_other_partition(
    holder: str, detail: str, told: str
) -> None:
    nodes = WithArbiters(LOCK)
    nodes.words = {("n1", "lock"): None, ("n2", "lock"): None}
    nodes.views((1,), (2,))
    question = next(question for name, question in reversed(nodes.questions) if name == "n1")
    answer = ArbiterAnswer(arbiter="lock", key=question.key, verdict=Verdict.HELD, holder=holder, detail=detail)
    nodes.give("n1", ev.ArbiterAnswered(answer=answer))
    reply = nodes.ask("n1", protocol.StatusQuery(serial=99, cib=False))
    (text,) = [reason.text for reason in reply.wait_reasons if reason.code == "arbiter"]
    assert told in text


def test_a_lost_node_is_waited_for_until_it_is_fenced() -> None:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    assert waiting(nodes) == []
    nodes.views((1,), (2,))
    assert waiting(nodes) == [("fencing", "stonith_admin --confirm n2")]


def test_without_a_majority_nobody_is_asked_whether_lost_nodes_are_off() -> None:
    """A confirmation would start nothing."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.views((1,), (2,), (3,))
    assert [code for code, _ in waiting(nodes)] == ["votes"]
    nodes.now += REPORT_AFTER_NS
    nodes.give("n1", ev.TimerFired(name=WAIT_REPORT_TIMER))
    assert nodes.ask("n1", protocol.StatusQuery(serial=9, cib=False)).pending_decisions == ()


DEVICE = (
    b'<primitive id="bmc" class="stonith" type="fence_sim"><instance_attributes id="bmc-p">'
    b'<nvpair id="bmc-h" name="pcmk_host_list" value="n2"/></instance_attributes></primitive>'
)


def ended(operation: str, rc: int, reason: str = "") -> entries.ActionResult:
    return make_result(
        key=f"{rc}:1:0:u",
        node="n2",
        resource="db",
        provider="p",
        agent="d",
        operation=operation,
        rc=rc,
        call_id=1 + rc,
        reason=reason,
        started_at=1_700_000_000 + rc,
    )


def tried(manager: Manager, cause: str, **result: object) -> None:
    """Record that the cluster has tried to fence n2 in its current boot."""
    about = {
        "id": f"f{len(manager.state.fences)}",
        "target": "n2",
        "boot_id": "b-n2",
        "action": "reboot",
        "executor": "n1",
    }
    request = entries.FenceRequest(
        **about, origin="n1", client="c", devices=("bmc",), timeout_ms=1, delay_ms=0, cause=cause, at=1
    )
    fields = {"confirmed": False, "device": "", "reason": "bmc reboot: login failed (exit code 1)"} | result
    manager.state.fences[request.id] = FenceState(request=request, result=entries.FenceResult(**about, **fields))


def with_database(*results: entries.ActionResult) -> tuple[Several, Manager]:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    assert nodes.ask("n1", change(1, DEVICE, "resources")).rc == 0
    manager = nodes.managers["n1"]
    for outcome in results:
        status.record_result(manager.state.cib, outcome)
    return nodes, manager


def test_for_a_lost_node_the_message_says_what_waits_why_and_what_to_do() -> None:
    nodes, manager = with_database(ended("start", 0))
    nodes.views((1,), (2,))
    tried(manager, "lost")
    (wait,) = (wait.for_client for wait in manager.waiting_for.current_waits(nodes.now))
    assert wait.text == (
        "n2 was lost and is not fenced, so these are not started elsewhere: db. "
        "Fencing is failing (bmc reboot: login failed (exit code 1)). Query the device now: `stonith_admin --query bmc`. "
        "When the device works again, the cluster fences the node automatically. "
        "Only if the machine n2 itself is definitely off: stonith_admin --confirm n2"
    )


def test_while_devices_are_tried_no_operator_is_asked() -> None:
    nodes, manager = with_database(ended("start", 0))
    nodes.views((1,), (2,))
    tried(manager, "lost")
    (fence,) = manager.state.fences.values()
    fence.result = None
    (wait,) = manager.waiting_for.current_waits(nodes.now)
    assert wait.command == "" and in_words(wait.localized_message).startswith("n2 was lost and is being fenced (bmc)")


def test_a_member_that_cannot_be_fenced_is_named_with_the_resource_until_it_is_fixed() -> None:
    nodes, manager = with_database(ended("start", 0), ended("stop", 1, "target is busy"))
    assert waiting(nodes) == [], "nobody has tried yet"
    tried(manager, "asked for by root")
    assert waiting(nodes) == [], "that was a person's wish"
    tried(manager, "db could not be stopped there (exit code 1; target is busy)")
    (wait,) = (wait.for_client for wait in manager.waiting_for.current_waits(nodes.now))
    assert wait.text.startswith(
        "n2 needs fencing and is not fenced yet, so db is not started elsewhere. The cause: db could not be stopped there"
    )
    assert "login failed" in wait.text and has_message(wait.text, "manager.unfenced-member", resource="db", node="n2")
    assert waiting(nodes) == [("fencing", "stonith_admin --confirm n2")]
    history = status.find_history(manager.state.cib, "n2", "db")
    assert history is not None
    forget_history(history)
    assert waiting(nodes) == []


def test_an_arbiter_that_is_silent_or_has_decided_is_named() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.words = {("n1", "lock"): Verdict.SILENT}
    nodes.views((1,), (2,))
    nodes.later(5_000)
    assert ("arbiter", "quorate arbiters --try") in waiting(nodes)
    nodes.words = {("n1", "lock"): Verdict.HELD}
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    nodes.later(5_000)
    assert ("arbiter", "quorate links") in waiting(nodes)


def reports(nodes: Several, name: str = "n1") -> list[str]:
    return [
        effect.code
        for effect in nodes.effects[name]
        if isinstance(effect, fx.Report) and effect.code.startswith("waiting")
    ]


def test_a_wait_is_logged_once_it_has_lasted_and_again_when_it_is_over() -> None:
    nodes = Several(2, two_node=True, wait_for_all=True)
    nodes.views((1,), (2,))
    nodes.now += REPORT_AFTER_NS - 1
    nodes.give("n1", ev.TimerFired(name=WAIT_REPORT_TIMER))
    assert reports(nodes) == [], "a common start is no news"
    nodes.now += 1
    for _ in range(3):
        nodes.give("n1", ev.TimerFired(name=WAIT_REPORT_TIMER))
    assert reports(nodes) == ["waiting"]
    nodes.views((1, 2))
    assert reports(nodes) == ["waiting", "waiting-ended"]


def refuse(nodes: Several, peer: int) -> None:
    diagnosis = group.Diagnosis(code=HEARTBEAT_REFUSED_CODE, peer=NodeId(peer), link="net0", fields={})
    nodes.give("n1", ev.FromEngine(event=diagnosis))


def test_a_node_whose_engine_has_exited_is_given_a_moment() -> None:
    nodes = Several(3)
    nodes.views((1, 2, 3))
    refuse(nodes, 3)
    nodes.views((1, 2), (3,))
    assert nodes.managers["n1"].situation.postponed_nodes == ("n3",)
    assert waiting(nodes) == [("engine", "")]
    (reason,) = nodes.ask("n1", protocol.StatusQuery(serial=99, cib=False)).wait_reasons
    assert re.search(r"is given up to [1-9]\d* s to restart", reason.text)
    nodes.views((1, 2, 3))
    assert waiting(nodes) == [] and nodes.managers["n1"].situation.postponed_nodes == ()
    refuse(nodes, 3)
    nodes.views((1, 2), (3,))
    assert nodes.managers["n1"].situation.postponed_nodes == ("n3",)
    for _ in range(6):
        nodes.now += SECOND
        refuse(nodes, 3)
    assert nodes.managers["n1"].state.presence("n3") is Presence.LOST
    assert nodes.managers["n1"].situation.postponed_nodes == ()


def test_the_engine_reports_the_exit_of_a_peer_with_these_causes() -> None:
    detector = FailureDetector(engine_configuration(1, 3, ("net0",), 1000))
    for beat in range(4):
        detector.on_packet(NodeId(2), "net0", 1, True, beat)
    (left,) = detector.on_goodbye(NodeId(2), 9)
    for beat in range(10, 14):
        detector.on_packet(NodeId(2), "net0", 2, True, beat)
    (restarted,) = detector.on_packet(NodeId(2), "net0", 3, True, 20) or ()
    assert {left.cause, restarted.cause} == group.PEER_ENGINE_EXIT_CAUSES
