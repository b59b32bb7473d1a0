"""Tests for pending operator decisions in the status, and for the notifications to clients that follow the cluster."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager.clients.questions import WallTimeConverter
from quorate.core.manager.waiting_for import REPORT_AFTER_NS, WAIT_REPORT_TIMER
from quorate.model.arbiters import Verdict
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from tests.messages import has_message

from .arbitration_inputs_helpers import DELAY, LOCK, PERSON, WithArbiters
from .fates_helpers import Several


def status(nodes: Several, name: str = "n1") -> protocol.StatusReply:
    reply = nodes.ask(name, protocol.StatusQuery(serial=99, cib=False))
    assert isinstance(reply, protocol.StatusReply)
    return reply


def told(nodes: Several, name: str = "n1") -> list[protocol.ChangeNotification]:
    """Return the change notifications since the last call."""
    notifications = [answer for answer in nodes.answers[name] if isinstance(answer, protocol.ChangeNotification)]
    nodes.answers[name] = []
    return notifications


def test_a_postponed_failover_is_a_question_until_an_operator_says_now() -> None:
    nodes = WithArbiters(PERSON, count=3)
    nodes.views((1, 2, 3))
    assert status(nodes).pending_decisions == ()
    nodes.views((1, 2), (3,))
    (question,) = status(nodes).pending_decisions
    assert (question.id, question.node, question.choices, question.deadline_at) == (
        "takeover:n3:b-n3",
        "n3",
        ("now", "no"),
        0,
    )
    for word, left in (("no", ("now",)), ("now", ())):
        request = protocol.FailoverDecisionRequest(
            serial=1, request=word, node="n3", decision=word, boot_id=question.boot_id, loss_number=question.loss_number
        )
        assert nodes.ask("n1", request).rc == 0
        assert tuple(word for decision in status(nodes).pending_decisions for word in decision.choices) == left


def takeover(nodes: Several) -> str:
    (reason,) = [candidate for candidate in status(nodes).wait_reasons if candidate.code == "takeover"]
    return reason.text


def test_only_a_wait_that_ends_by_itself_is_called_one() -> None:
    asked, timed = WithArbiters(PERSON, count=3), WithArbiters(DELAY, count=3)
    for nodes in (asked, timed):
        nodes.views((1, 2, 3))
        nodes.views((1, 2), (3,))
    both = "`quorate takeover now n3`, or `quorate takeover no n3`"
    assert takeover(asked) == (
        "n3 was lost; the failover is waiting for an operator. Check whether n3 still runs services, and decide. `quorate takeover now n3` "
        "makes sure that n3 is off and starts its services elsewhere. With `quorate takeover no n3` they wait until n3 is back"
    )
    assert (
        takeover(timed) == f"n3 was lost; the failover begins in 20 s. No action is needed. To decide earlier: {both}"
    )
    (question,) = status(asked).pending_decisions
    word = protocol.FailoverDecisionRequest(
        serial=1, request="no", node="n3", decision="no", boot_id=question.boot_id, loss_number=question.loss_number
    )
    assert asked.ask("n1", word).rc == 0
    assert has_message(takeover(asked), "manager.takeover-refused") and "takeover now n3" in takeover(asked)


def test_an_automatic_failover_reports_a_stable_time() -> None:
    nodes = WithArbiters(DELAY, count=3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2), (3,))
    (first,) = status(nodes).pending_decisions
    assert first.deadline_at == 1_700_000_000 + 20
    nodes.later(1_500)
    assert status(nodes).pending_decisions == (first,)
    (lost,) = [node for node in status(nodes).nodes if node.presence == "lost"]
    assert (lost.name, lost.lost_at) == ("n3", 1_700_000_000)


def test_whether_a_node_is_off_is_asked_when_the_cluster_has_waited_for_it() -> None:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    assert status(nodes).wait_reasons and status(nodes).pending_decisions == ()  # a device may settle it in a moment
    nodes.now += REPORT_AFTER_NS
    nodes.give("n1", ev.TimerFired(name=WAIT_REPORT_TIMER))
    (question,) = status(nodes).pending_decisions
    assert (question.node, question.choices) == ("n2", ("off",)) and has_message(question.text, "manager.unfenced-idle")
    assert nodes.ask("n1", protocol.ConfirmFencingRequest(serial=1, request="c", target="n2")).rc == 0
    assert status(nodes).pending_decisions == ()


def test_arbiters_are_in_the_status() -> None:
    nodes = WithArbiters(LOCK, PERSON)
    nodes.views((1, 2))
    assert [(arbiter.name, arbiter.granted) for arbiter in status(nodes).arbiters] == [
        ("lock", False),
        ("person", True),
    ]
    nodes.words = {("n2", "lock"): Verdict.HELD}
    nodes.views((1,), (2,))
    lock, person = status(nodes).arbiters
    assert lock.granted and lock.last_verdict == "granted"
    assert not person.granted and person.detail == "postpones the failover of n2"


def test_subscribers_are_notified_of_changes_that_no_version_counts() -> None:
    nodes = WithArbiters(LOCK, PERSON)
    nodes.views((1, 2))
    nodes.ask("n1", protocol.SubscribeRequest(serial=1))
    assert len(told(nodes)) == 1  # the initial state
    nodes.give("n1", ev.FromEngine(event=group.LinkChanged(peer=2, link="net0", up=False, cause="silent")))
    (changed,) = told(nodes)
    nodes.give("n1", ev.TimerFired(name="request-deadline"))
    assert told(nodes) == []  # nothing has happened
    nodes.views((1,), (2,))
    last = told(nodes)[-1]
    assert last.other_changes > changed.other_changes
    boot_id = nodes.managers["n1"].state.boot_ids["n2"]
    word = protocol.FailoverDecisionRequest(serial=2, request="w", node="n2", decision="no", boot_id=boot_id)
    nodes.give("n1", ev.Asked(client=2, uid=0, user="root", request=word))
    nodes.run()
    assert told(nodes)[-1].other_changes > last.other_changes
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n1"])


def test_a_point_in_time_always_maps_to_the_same_second() -> None:
    moments = WallTimeConverter()
    assert moments.wall_time_of(5 * SECOND, 7 * SECOND, 100) == 98
    assert moments.wall_time_of(5 * SECOND, 8 * SECOND, 100) == 98
    for at in range(300):
        moments.wall_time_of(at, at, at)
    assert moments.wall_time_of(299, 0, 0) == 299
