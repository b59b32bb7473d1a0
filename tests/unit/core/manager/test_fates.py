"""core/manager: what a client is told of its change when views, acknowledgements and disks come between."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.attributes import AttributeDampener
from quorate.core.manager.machine import truncate_at_stop_node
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
    """n1 applies its change, the others never get it: n1 alone must not say that it was done, now or later."""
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


def test_a_change_that_survives_the_view_is_told_at_once():
    """The answer was due in a view that ended before the acknowledgements came; the next view holds the change."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.deaf = {"n2", "n3"}
    assert nodes.ask("n1", change(1, OPTION)) is None
    nodes.deaf = set()
    nodes.views((1, 2, 3))
    assert [answer.rc for answer in nodes.answers["n1"]] == [0]


def test_a_step_asked_for_twice_counts_once():
    """The same request id while the first is on its way: one step, and both clients are answered."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    step = protocol.AttributeSet(serial=1, request="s", name="a", value="++")
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=step))
    nodes.give("n1", ev.Asked(client=2, uid=0, user="root", request=step))
    nodes.run()
    assert nodes.ask("n1", protocol.AttributeQuery(serial=9, name="a")).values[0].value == "1"
    clients = {effect.client for effect in nodes.effects["n1"] if isinstance(effect, fx.AnswerClient)}
    assert clients == {1, 2}


def test_a_fencing_asked_for_again_is_answered_and_not_begun_again():
    """The answer was lost: the same id once more gets the same answer, and nothing goes round in the log."""
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    ask = protocol.FenceNodeRequest(serial=1, request="f", target="n2", action="off", timeout_ms=20_000)
    assert nodes.ask("n1", ask).rc == 1  # there is no device
    nodes.effects["n1"].clear()
    assert nodes.ask("n1", ask, client=2).rc == 1
    assert not any(isinstance(effect, (fx.ToEngine, fx.SetTimer)) for effect in nodes.effects["n1"])


@pytest.mark.parametrize("action, rc", [("reboot", 0), ("off", 1)])
def test_a_fencing_whose_target_boots_meanwhile_is_answered(action: str, rc: int) -> None:
    """It was asked for while the view was forming; when that is done there is nothing left to fence."""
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


def test_a_fencing_that_is_given_up_is_not_told_as_a_boot():
    """The DC's own wish for the same took its place and was dropped: nobody has fenced n2, and it has not booted."""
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


def test_who_gives_up_first_does_not_drop_the_fencing_that_others_wait_for() -> None:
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


def test_a_node_that_is_not_let_go_goes_when_the_shutdown_takes_too_long():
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
    """n3 was lost when its death was confirmed by hand; it is back, in the same boot, before the log has the word."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2), (3,))
    confirmed = protocol.ConfirmFencingRequest(serial=1, request="c", target="n3")
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=confirmed))
    nodes.views((1, 2, 3))  # the confirmation was on its way
    presences = {name: manager.state.presence("n3") for name, manager in nodes.managers.items()}
    assert presences == dict.fromkeys(("n1", "n2", "n3"), Presence.ONLINE)
    (answer,) = nodes.answers["n1"]
    assert answer.rc != 0 and answer.said == say("refusals.is-back", node="n3")


def test_a_manager_that_ends_begins_nothing_more() -> None:
    begun = fx.ToEngine(request=group.LeaveRequest())
    said = fx.Report(severity="notice", code="all-stopped", fields={})
    end = fx.StopNode(mode="left", cause="asked to stop")
    assert truncate_at_stop_node([begun, end, begun, said]) == [begun, end, said]
    assert truncate_at_stop_node([begun, said]) == [begun, said]


def test_a_disk_that_does_not_answer_ends_the_manager():
    """Else a member that never holds the state on disk would keep the others from deciding, for ever."""
    nodes = Several(3)
    nodes.disk_hangs = {"n3"}
    nodes.views((1, 2, 3))
    (timer,) = [e for e in nodes.effects["n3"] if isinstance(e, fx.SetTimer) and e.name == "replication-disk"]
    nodes.now = timer.at
    nodes.give("n3", ev.TimerFired(name="replication-disk"))  # the answer may stand behind it: once more
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n3"])
    nodes.now += SECOND
    nodes.give("n3", ev.TimerFired(name="replication-disk"))
    assert any(isinstance(effect, fx.StopNode) and effect.mode == "exit" for effect in nodes.effects["n3"])
    assert any(isinstance(effect, fx.Report) and effect.code == "storage-hangs" for effect in nodes.effects["n3"])
    nodes.give("n1", ev.TimerFired(name="replication-disk"))
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n1"])


@pytest.mark.parametrize("cause", ["left", "overflow"])
def test_a_change_that_the_engine_refuses_is_given_again_after_a_while(cause: str) -> None:
    """An engine that has left, or is full, refuses whatever it is given at once: no loop between the two."""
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
    """Let those that are set fire."""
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
    """Its client was told that it is set, and the network that fails changes both."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    dampened(nodes, "0")
    timers_of_attributes(nodes)  # it is on its way
    nodes.views((1, 2, 3))
    timers_of_attributes(nodes)
    nodes.run()
    assert pingd(nodes) == {"0"}


def test_what_is_set_at_once_is_not_undone_by_what_was_dampened_before():
    nodes = Several(3)
    nodes.views((1, 2, 3))
    dampened(nodes, "0")
    dampened(nodes, "100", delay_ms=0)
    timers_of_attributes(nodes)
    nodes.run()
    assert pingd(nodes) == {"100"}


def test_an_attribute_for_which_there_was_no_room_is_said_again_unless_a_newer_value_waits():
    attributes = AttributeDampener()
    first, newer = (entries.AttributeUpdate(request=value, node="n1", name="pingd", value=value) for value in "12")
    (timer,) = attributes.on_lost(first, 0, is_queue_full=True)
    assert isinstance(timer, fx.SetTimer)
    attributes.set(newer, 5_000, 0)
    assert attributes.on_lost(first, 0, is_queue_full=True) == []
    assert attributes.on_timer(timer.name) == [fx.SubmitEntry(entry=newer)]
