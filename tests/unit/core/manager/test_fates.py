"""Tests for the outcome that a client is told when view changes, late acknowledgements or disks interfere with its
request.
"""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.attributes import AttributeDampener
from quorate.core.manager.machine import truncate_at_stop_node
from quorate.core.manager.promise_records import PromiseRecords
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import say
from tests.messages import has_message

from .fates_helpers import Several
from .requests_helpers import OPTION, change


def test_a_change_that_only_its_own_node_has_is_not_told_as_done():
    """n1 applies its change, but the others never get it. n1 alone must not report success, now or later."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.deaf = {"n2", "n3"}
    assert nodes.ask("n1", change(1, OPTION)) is None
    assert nodes.ask("n1", protocol.Fate(serial=2, request="r1")).data["known"] is False
    nodes.deaf = set()
    nodes.views((1,), (2, 3))
    assert nodes.ask("n1", protocol.Fate(serial=3, request="r1")).data["known"] is False
    again = nodes.ask("n1", change(1, OPTION), client=2)
    assert again is None or again.rc != 0
    nodes.answers["n1"] = []
    nodes.now += 21 * SECOND
    nodes.give("n1", ev.TimerFired(name="request-deadline"))
    assert [answer.rc for answer in nodes.answers["n1"]] in ([112], [112, 112])
    nodes.views((1, 2, 3))
    assert nodes.managers["n1"].state.cib.find_id("x") is None


def test_a_change_that_survives_the_view_is_answered_at_once():
    """The view ended before the acknowledgements arrived, and the next view has the change."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.deaf = {"n2", "n3"}
    assert nodes.ask("n1", change(1, OPTION)) is None
    nodes.deaf = set()
    nodes.views((1, 2, 3))
    assert [answer.rc for answer in nodes.answers["n1"]] == [0]


def test_a_step_asked_for_twice_counts_once():
    """The same request id arrives while the first is in flight. There is one increment, and both clients are
    answered.
    """
    nodes = Several(3)
    nodes.views((1, 2, 3))
    step = protocol.AttributeSet(serial=1, request="s", name="a", value="++")
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=step))
    nodes.give("n1", ev.Asked(client=2, uid=0, user="root", request=step))
    nodes.run()
    assert nodes.ask("n1", protocol.AttributeQuery(serial=9, name="a")).values[0].value == "1"
    clients = {effect.client for effect in nodes.effects["n1"] if isinstance(effect, fx.AnswerClient)}
    assert clients == {1, 2}


def test_a_repeated_fencing_request_is_answered_and_not_started_again():
    """The reply was lost. The same id gets the same reply again, and nothing is submitted to the log."""
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    ask = protocol.FenceNodeRequest(serial=1, request="f", target="n2", action="off", timeout_ms=20_000)
    assert nodes.ask("n1", ask).rc == 1  # there is no device
    nodes.effects["n1"].clear()
    assert nodes.ask("n1", ask, client=2).rc == 1
    assert not any(isinstance(effect, (fx.ToEngine, fx.SetTimer)) for effect in nodes.effects["n1"])


@pytest.mark.parametrize("action, rc", [("reboot", 0), ("off", 1)])
def test_a_fencing_whose_target_boots_meanwhile_is_answered(action: str, rc: int) -> None:
    """The fencing was requested while the view was forming. Once it has formed, there is nothing left to fence."""
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    nodes.deaf = {"n1"}
    nodes.views((1, 2))
    ask = protocol.FenceNodeRequest(serial=1, request="f", target="n2", action=action, timeout_ms=20_000)
    assert nodes.ask("n1", ask) is None
    nodes.deaf = set()
    nodes.boot("n2", "b-n2-again")
    nodes.views((1, 2))
    (answer,) = nodes.answers["n1"]
    assert answer.rc == rc and has_message(answer.message, "refusals.booted-since", node="n2")


def test_an_abandoned_fencing_is_not_reported_as_a_reboot():
    """The DC's own request for the same fencing replaced it and was dropped. n2 was neither fenced nor rebooted."""
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    nodes.deaf = {"n1"}
    nodes.views((1, 2))
    ask = protocol.FenceNodeRequest(serial=1, request="f", target="n2", action="reboot", timeout_ms=20_000)
    assert nodes.ask("n1", ask) is None
    manager = nodes.managers["n1"]
    manager.fencer.request_fencing(
        "n2", "reboot", cause="lost", delay_ms=0, timeout_ms=60_000, now=nodes.now, state=manager.state
    )
    manager.fencer.retain_cluster_requests(())
    nodes.deaf = set()
    nodes.views((1, 2))
    (answer,) = nodes.answers["n1"]
    assert answer.rc != 0 and "booted" not in answer.message


def test_a_fencing_that_was_interrupted_before_it_began_never_begins() -> None:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    nodes.deaf = {"n1"}
    nodes.views((1, 2))
    assert (
        nodes.ask(
            "n1",
            protocol.FenceNodeRequest(serial=1, request="f", target="n2", action="off", timeout_ms=60_000),
            client=3,
        )
        is None
    )
    nodes.give("n1", ev.ClientGone(client=3))
    nodes.deaf = set()
    nodes.views((1, 2))
    assert not nodes.managers["n1"].state.fences


def test_the_first_client_to_give_up_does_not_drop_a_fencing_that_others_wait_for() -> None:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    nodes.deaf = {"n1"}
    nodes.views((1, 2))
    for client, timeout_ms in ((1, 5_000), (2, 60_000)):
        ask = protocol.FenceNodeRequest(
            serial=1, request=f"f{client}", target="n2", action="off", timeout_ms=timeout_ms
        )
        assert nodes.ask("n1", ask, client=client) is None
    nodes.now += 6 * SECOND
    nodes.give("n1", ev.TimerFired(name="request-deadline"))
    (answer,) = nodes.answers["n1"]
    assert answer.rc != 0
    assert nodes.managers["n1"].fencer.is_in_progress("n2", "off", nodes.managers["n1"].state)


def test_a_node_asked_to_stop_while_the_view_changes_still_leaves():
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.give("n3", ev.StopRequested())
    nodes.views((2, 3), (1,))  # what n3 had sent is lost with the view
    assert status.get_attribute(nodes.managers["n2"].state.cib, "n3", "shutdown") is not None


def test_a_node_that_is_not_released_leaves_when_the_shutdown_takes_too_long():
    nodes = Several(3)
    nodes.views((1, 2, 3))
    option = OPTION.replace(b'name="x"', b'name="shutdown-escalation"').replace(b'value="1"', b'value="90s"')
    assert b"90s" in option
    assert nodes.ask("n1", change(1, option)).rc == 0
    nodes.effects["n3"].clear()
    nodes.give("n3", ev.StopRequested())
    (timer,) = [e for e in nodes.effects["n3"] if isinstance(e, fx.SetTimer) and e.name == "node-departure"]
    assert timer.at == nodes.now + 90 * SECOND
    nodes.now = timer.at
    nodes.give("n3", ev.TimerFired(name="node-departure"))
    assert [effect.mode for effect in nodes.effects["n3"] if isinstance(effect, fx.StopNode)] == ["left"]


def test_an_operators_word_that_comes_too_late_does_not_take_a_living_member_for_off():
    """n3 was lost when it was confirmed off by hand. It returns in the same boot before the confirmation reaches the
    log.
    """
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2), (3,))
    confirmed = protocol.ConfirmFencingRequest(serial=1, request="c", target="n3")
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=confirmed))
    nodes.views((1, 2, 3))  # the confirmation was on its way
    presences = {name: manager.state.presence("n3") for name, manager in nodes.managers.items()}
    assert presences == dict.fromkeys(("n1", "n2", "n3"), Presence.ONLINE)
    (answer,) = nodes.answers["n1"]
    assert answer.rc != 0 and answer.localized_message == say("refusals.is-back", node="n3")


def test_an_exiting_manager_starts_nothing_more() -> None:
    leave = fx.ToEngine(request=group.LeaveRequest())
    report = fx.Report(severity="notice", code="all-stopped", fields={})
    end = fx.StopNode(mode="left", cause="asked to stop")
    assert truncate_at_stop_node([leave, end, leave, report]) == [leave, end, report]
    assert truncate_at_stop_node([leave, report]) == [leave, report]


@pytest.mark.parametrize("is_assumed", [False, True])
@pytest.mark.parametrize("code", ["storage-hangs", "storage-failed"])
def test_a_bad_disk_makes_the_manager_exit_only_with_an_assumed_promise(is_assumed, code, monkeypatch):
    """Only the stored record of a later view corrects such a promise."""
    monkeypatch.setattr(PromiseRecords, "has_assumed_promises", lambda _: is_assumed)
    nodes = Several(3)
    nodes.disk_hangs = {"n3"}
    nodes.views((1, 2, 3))
    if code == "storage-failed":
        nodes.give("n3", ev.SaveFinished(key=1, error="read-only"))
    for _ in range(31):
        nodes.now += SECOND
        for name in ("n1", "n3"):
            nodes.give(name, ev.TimerFired(name="replication-disk"))
        nodes.run()
    assert (
        any(isinstance(effect, fx.StopNode) and effect.mode == "exit" for effect in nodes.effects["n3"]) == is_assumed
    )
    assert any(isinstance(effect, fx.Report) and effect.code == code for effect in nodes.effects["n3"]) == is_assumed
    assert ("n3" in nodes.managers["n1"].situation.online) != is_assumed
    reports = [effect for effect in nodes.effects["n1"] if isinstance(effect, fx.Report)]
    assert [report.fields["node"] for report in reports if report.code == "node-degraded"] == ["n3"] * (not is_assumed)
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n1"])


@pytest.mark.parametrize("cause", ["left", "overflow"])
def test_a_change_that_the_engine_refuses_is_resubmitted_after_a_while(cause: str) -> None:
    """An engine that has left or is full refuses everything at once, so an immediate retry would loop."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=change(1, OPTION)))
    (_, submit) = nodes.wire.popleft()
    assert not nodes.wire
    nodes.give("n1", ev.FromEngine(event=group.SubmissionLost(token=submit.token, cause=cause)))
    assert not nodes.wire
    nodes.now += SECOND
    nodes.give("n1", ev.TimerFired(name="request-deadline"))
    nodes.run()
    assert [answer.rc for answer in nodes.answers["n1"]] == [0]


def dampened(nodes: Several, value: str, delay_ms: int = 5_000) -> None:
    request = protocol.AttributeSet(
        serial=1, request=f"a{value}", name="pingd", value=value, delay_ms=delay_ms, wait=not delay_ms
    )
    assert nodes.ask("n1", request).rc == 0


def timers_of_attributes(nodes: Several) -> list[str]:
    """Fire the pending attribute timers of n1, and return their names."""
    timers: dict[str, None] = {}
    for effect in nodes.effects["n1"]:
        if isinstance(effect, fx.SetTimer) and effect.name.startswith("attribute:"):
            timers[effect.name] = None
        elif isinstance(effect, fx.CancelTimer):
            timers.pop(effect.name, None)
    nodes.effects["n1"] = []
    for name in timers:
        nodes.give("n1", ev.TimerFired(name=name))
    return list(timers)


def pingd(nodes: Several) -> set[str | None]:
    return {status.get_attribute(manager.state.cib, "n1", "pingd") for manager in nodes.managers.values()}


def test_a_dampened_attribute_is_not_lost_with_the_view():
    """The client was told that the attribute is set, and one network failure changes both the attribute and the
    view.
    """
    nodes = Several(3)
    nodes.views((1, 2, 3))
    dampened(nodes, "0")
    timers_of_attributes(nodes)  # the update is in flight
    nodes.views((1, 2, 3))
    timers_of_attributes(nodes)
    nodes.run()
    assert pingd(nodes) == {"0"}


def test_an_immediate_update_is_not_undone_by_an_earlier_dampened_one():
    nodes = Several(3)
    nodes.views((1, 2, 3))
    dampened(nodes, "0")
    dampened(nodes, "100", delay_ms=0)
    timers_of_attributes(nodes)
    nodes.run()
    assert pingd(nodes) == {"100"}


def test_an_attribute_refused_by_a_full_queue_is_resubmitted_unless_a_newer_value_waits():
    attributes = AttributeDampener()
    first, newer = (entries.AttributeUpdate(request_id=value, node="n1", name="pingd", value=value) for value in "12")
    (timer,) = attributes.on_lost(first, 0, is_queue_full=True)
    assert isinstance(timer, fx.SetTimer)
    attributes.set(newer, 5_000, 0)
    assert attributes.on_lost(first, 0, is_queue_full=True) == []
    assert attributes.on_timer(timer.name) == [fx.SubmitEntry(entry=newer)]
