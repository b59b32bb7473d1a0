"""Tests for a node that is alive outside the cluster: no manual confirmation creates two owners, and the cause is shown
first.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from quorate.core import events as ev
from quorate.core.manager.clients.liveness_checks import HELD_REQUESTS_MAX, HOLD_NS
from quorate.core.manager.signs_of_life import (
    SIGN_KINDS,
    SIGNS_OF_LIFE_ATTRIBUTE,
    SignOfLife,
    decode_signs,
    encode_signs,
    sign_kind_for_diagnosis,
)
from quorate.core.manager.waiting_for import REPORT_AFTER_NS, WAIT_REPORT_TIMER
from quorate.core.quorum.conditions import Presence
from quorate.model.arbiters import Verdict
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from tests.messages import has_message

from .arbitration_inputs_helpers import LOCK, PERSON, WithArbiters
from .fates_helpers import Several

ANSWERS = SignOfLife(kind="answers", node="n3", link="net0", address="10.0.0.3")
KEY = SignOfLife(kind="key", node="n3", link="net0", address="10.0.0.3")


def sees(nodes: Several, member: str, *signs: SignOfLife) -> None:
    """Report signs of life as the manager process of `member` does (`host/manager/absent_nodes`)."""
    nodes.now += 1
    request = protocol.AttributeSet(
        serial=1,
        request=f"sees-{member}-{nodes.now}",
        name=SIGNS_OF_LIFE_ATTRIBUTE,
        value=encode_signs(signs),
        private=True,
    )
    assert nodes.ask(member, request).rc == 0


def later(nodes: Several, name: str, ns: int) -> None:
    for _ in range(ns // SECOND):
        nodes.now += SECOND
        nodes.give(name, ev.TimerFired(name="request-deadline"))
        nodes.run()


def answer(nodes: Several, name: str, request: protocol.Request) -> Any:
    """Send a request and return its final answer, waiting if it is held back."""
    before = len(nodes.answers[name])
    nodes.give(name, ev.Asked(client=1, uid=0, user="root", request=request))
    nodes.run()
    if len(nodes.answers[name]) == before:
        later(nodes, name, HOLD_NS)
    return nodes.answers[name][-1]


def off(forced: bool = False) -> protocol.Request:
    return protocol.ConfirmFencingRequest(serial=1, request=f"off-{forced}", target="n3", forced=forced)


def now(forced: bool = False) -> protocol.Request:
    return protocol.FailoverDecisionRequest(serial=1, request=f"now-{forced}", node="n3", decision="now", forced=forced)


def lost() -> Several:
    """Return a cluster in which n3 is lost and its failover waits for an operator."""
    nodes = WithArbiters(PERSON, count=3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2), (3,))
    return nodes


@pytest.mark.parametrize("word", [off, now])
@pytest.mark.parametrize("witness", ["n1", "n2"])
def test_confirming_a_live_node_off_is_refused_with_the_cause_on_every_node(
    word: Callable[..., protocol.Request], witness: str
) -> None:
    nodes = lost()
    sees(nodes, witness, KEY)
    refused = answer(nodes, "n1", word())
    assert refused.rc == 107
    assert (
        "n3 is alive" in refused.message
        and has_message(refused.message, "manager.life-key")
        and "--force" in refused.message
    )
    assert nodes.managers["n1"].state.presence("n3") is Presence.LOST
    assert answer(nodes, "n1", word(forced=True)).rc == 0


def test_an_operator_who_has_just_cut_the_power_need_not_confirm_twice() -> None:
    nodes = lost()
    sees(nodes, "n2", ANSWERS)
    before = len(nodes.answers["n1"])
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=off()))
    later(nodes, "n1", 2 * SECOND)
    assert len(nodes.answers["n1"]) == before
    sees(nodes, "n2")
    later(nodes, "n1", SECOND)
    assert nodes.answers["n1"][-1].rc == 0
    assert nodes.managers["n1"].state.presence("n3") is Presence.DOWN


def test_a_waiting_confirmation_is_dropped_with_its_client() -> None:
    nodes = lost()
    sees(nodes, "n1", ANSWERS)
    nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=off()))
    nodes.give("n1", ev.ClientGone(client=1))
    sees(nodes, "n1")
    later(nodes, "n1", HOLD_NS)
    assert nodes.managers["n1"].state.presence("n3") is Presence.LOST


def test_no_number_of_waiting_confirmations_lets_another_one_pass() -> None:
    nodes = lost()
    sees(nodes, "n1", ANSWERS)
    before = len(nodes.answers["n1"])
    for number in range(HELD_REQUESTS_MAX + 1):
        request = protocol.ConfirmFencingRequest(serial=number, request=f"off-{number}", target="n3")
        nodes.give("n1", ev.Asked(client=1, uid=0, user="root", request=request))
    nodes.run()
    assert [(reply.serial, reply.rc) for reply in nodes.answers["n1"][before:]] == [(0, 107)]
    assert nodes.managers["n1"].state.presence("n3") is Presence.LOST


def test_an_arbiter_that_has_given_its_vote_to_the_node_is_a_sign_of_life() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.words = {("n1", "lock"): Verdict.HELD}
    nodes.holder = "n2"
    nodes.views((1,), (2,))
    nodes.later(2_000)
    refused = answer(nodes, "n1", protocol.ConfirmFencingRequest(serial=1, request="off", target="n2"))
    assert refused.rc == 107 and "lock" in refused.message


def test_a_live_node_that_may_be_serving_is_not_removed_even_by_force() -> None:
    nodes = lost()
    sees(nodes, "n1", ANSWERS)
    refused = answer(nodes, "n1", protocol.NodeRemovalRequest(serial=1, request="remove", node="n3"))
    assert (
        refused.rc == 107
        and has_message(refused.message, "refusals.alive-fence-first", node="n3")
        and "--force" not in refused.message
    )
    assert (
        answer(nodes, "n1", protocol.NodeRemovalRequest(serial=1, request="by-force", node="n3", forced=True)).rc == 107
    )


def test_a_node_that_has_stopped_may_be_removed_though_its_machine_is_on_and_not_while_quorate_runs_there() -> None:
    nodes = lost()
    assert answer(nodes, "n1", off()).rc == 0
    removal = protocol.NodeRemovalRequest(serial=1, request="remove", node="n3")
    sees(nodes, "n2", KEY)
    assert answer(nodes, "n1", removal).rc == 107
    sees(nodes, "n2", ANSWERS)
    assert answer(nodes, "n1", removal).rc == 0


def status(nodes: Several) -> protocol.StatusReply:
    reply = nodes.ask("n1", protocol.StatusQuery(serial=99, cib=False))
    assert isinstance(reply, protocol.StatusReply)
    return reply


@pytest.mark.parametrize("kind", SIGN_KINDS)
def test_the_status_names_the_cause_first_and_asks_nobody_to_declare_a_live_node_off(kind: str) -> None:
    nodes = Several(3, wait_for_all=True)
    nodes.views((1, 2), (3,))
    assert "stonith_admin --confirm n3" in status(nodes).wait_reasons[0].text
    sees(nodes, "n2", SignOfLife(kind=kind, node="n3", link="net0", address="10.0.0.3"))
    nodes.now += REPORT_AFTER_NS
    nodes.give("n1", ev.TimerFired(name=WAIT_REPORT_TIMER))
    nodes.now += REPORT_AFTER_NS
    nodes.give("n1", ev.TimerFired(name=WAIT_REPORT_TIMER))
    seen = status(nodes)
    assert seen.wait_reasons[0].text.startswith("n3 IS ALIVE") and not any(
        "--confirm" in banner for banner in seen.banners
    )
    assert seen.pending_decisions == ()


def test_for_a_lost_node_that_is_alive_only_a_no_is_offered() -> None:
    nodes = lost()
    assert status(nodes).pending_decisions[0].choices == ("now", "no")
    sees(nodes, "n1", ANSWERS)
    assert status(nodes).pending_decisions[0].choices == ("no",)
    assert (
        "--confirm" not in status(nodes).wait_reasons[0].text
        and "takeover now" not in status(nodes).wait_reasons[0].text
    )


def test_a_node_that_cannot_join_is_reported_with_the_cause() -> None:
    nodes = lost()
    assert answer(nodes, "n1", off()).rc == 0
    sees(nodes, "n2", ANSWERS)
    assert status(nodes).wait_reasons == (), "its machine may be on"
    sees(nodes, "n2", KEY)
    later(nodes, "n1", 10 * SECOND)
    (reason,) = status(nodes).wait_reasons
    assert reason.text.startswith("The cluster software runs on n3, but it cannot join") and has_message(
        reason.text, "manager.life-key"
    )


def test_signs_survive_a_round_trip_and_a_newer_release_may_add_more() -> None:
    text = encode_signs([ANSWERS, KEY, SignOfLife(kind="answers", node="n3", link="net1", address="fd00::3")])
    assert text is not None
    assert list(decode_signs(text + " smells|n3|net0|10.0.0.3 answers")) == [KEY, ANSWERS]
    assert encode_signs([]) is None
    assert [sign_kind_for_diagnosis(code) for code in ("wrong-key", "key-epoch", "other-engine", "version")] == [
        "key",
        "key",
        "engine",
        "packets",
    ]
