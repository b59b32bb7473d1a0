"""Tests for the timing of the failure detector."""

from __future__ import annotations

from quorate.core.membership.links import CAUSE_UNRESPONSIVE, PROBATION_BEATS, FailureDetector
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from tests.campaigns.group.cluster import engine_configuration

PEER = NodeId(2)
BEAT = 100 * MILLISECOND


def detector(*links: str) -> FailureDetector:
    return FailureDetector(engine_configuration(1, 3, links or ("lan",), 1000))


def beat(subject: FailureDetector, at: int, times: int, run: int = 7, link: str = "lan") -> int:
    """Deliver `times` heartbeats, one per interval, and return the time after the last."""
    for _ in range(times):
        subject.on_packet(PEER, link, run, True, at)
        at += BEAT
    return at


def test_first_run_of_a_peer_is_believed_after_three_beats() -> None:
    subject = detector()
    beat(subject, 0, PROBATION_BEATS - 1)
    assert not subject.hears(PEER)
    turns = subject.on_packet(PEER, "lan", 7, True, BEAT * 2)
    assert turns is not None and [(turn.link, turn.up) for turn in turns] == [("lan", True)]
    assert subject.heard_peers == (PEER,)


def test_other_packets_keep_a_link_up_but_do_not_prove_it() -> None:
    subject = detector()
    for at in range(0, SECOND, BEAT):
        subject.on_packet(PEER, "lan", 7, False, at)
    assert not subject.hears(PEER)
    at = beat(subject, SECOND, 3)
    for step in range(20):
        subject.on_packet(PEER, "lan", 7, False, at + step * BEAT)
        assert subject.check_timeouts(at + step * BEAT) == []
    assert subject.hears(PEER)


def test_a_link_goes_down_after_exactly_one_token_timeout_of_silence() -> None:
    subject = detector()
    last = beat(subject, 0, 3) - BEAT
    assert subject.check_timeouts(last + SECOND - 1) == []
    assert subject.deadline() == last + SECOND
    turns = subject.check_timeouts(last + SECOND)
    assert [(turn.peer, turn.up, turn.cause) for turn in turns] == [
        (PEER, False, "no heartbeat within the token time-out")
    ]
    assert subject.heard_peers == ()


def test_the_peer_is_heard_while_one_link_is_up() -> None:
    subject = detector("lan", "ring")
    beat(subject, 0, 3, link="lan")
    beat(subject, 0, 15, link="ring")
    turns = subject.check_timeouts(1_300 * MILLISECOND)
    assert [turn.link for turn in turns] == ["lan"]
    assert subject.hears(PEER)
    assert subject.send_links(PEER)[0] == "ring"


def test_a_link_silent_for_some_beats_goes_behind_a_slow_one() -> None:
    subject = detector("lan", "serial0")
    for at in range(0, SECOND, BEAT):
        for link in ("lan", "serial0"):
            subject.on_packet(PEER, link, 7, True, at)
            subject.peers[PEER].links[link].is_heard_by_peer = True
    assert subject.send_links(PEER) == ("lan",)
    for at in range(SECOND, SECOND + 5 * BEAT, BEAT):
        subject.on_packet(PEER, "serial0", 7, True, at)
    assert subject.check_timeouts(SECOND + 4 * BEAT) == []
    assert subject.send_links(PEER) == ("serial0",) and subject.is_slow(PEER)


def test_a_lost_link_is_on_probation_for_one_pace_however_often_it_flaps() -> None:
    subject = detector()
    link = subject.peers[PEER].links["lan"]
    now = beat(subject, 0, 3)
    for _ in range(7):
        now += 2 * SECOND
        subject.check_timeouts(now)
        assert not link.up
        beats = 0
        while not link.up:
            now = beat(subject, now, 1)
            beats += 1
        assert beats == 11


def test_a_gap_restarts_the_probation() -> None:
    subject = detector()
    now = beat(subject, 0, 3) + 2 * SECOND
    subject.check_timeouts(now)
    now = beat(subject, now, 8) + SECOND
    now = beat(subject, now, 10)
    assert not subject.hears(PEER)
    beat(subject, now, 1)
    assert subject.hears(PEER)


def test_a_peer_that_takes_no_messages_is_barred_for_four_tokens() -> None:
    subject = detector()
    now = beat(subject, 0, 3)
    subject.declare_peer_lost(PEER, CAUSE_UNRESPONSIVE, now)
    now = beat(subject, now, 40)
    assert not subject.hears(PEER)
    beat(subject, now, 1)
    assert subject.hears(PEER)


def test_a_new_run_means_that_the_peer_restarted() -> None:
    subject = detector()
    now = beat(subject, 0, 5)
    turns = subject.on_packet(PEER, "lan", 8, True, now)
    assert turns is not None and [turn.cause for turn in turns] == ["the peer restarted"]
    beat(subject, now + BEAT, 2, run=8)
    assert subject.hears(PEER)


def test_a_peer_that_restarts_repeatedly_is_believed_at_once_each_time() -> None:
    """This holds whether or not its old run was silent for a token timeout, so that nodes that saw different things
    agree.
    """
    subject = detector("lan", "ring")
    now = beat(subject, 0, 3)
    for run in range(8, 28):
        if run % 2:
            now += 2 * SECOND
            subject.check_timeouts(now)
            assert not subject.hears(PEER)
        now = beat(subject, now, PROBATION_BEATS, run=run)
        assert subject.hears(PEER)


def test_after_a_goodbye_the_run_is_ignored() -> None:
    subject = detector()
    now = beat(subject, 0, 5)
    assert [turn.up for turn in subject.on_goodbye(PEER, now)] == [False]
    assert subject.on_packet(PEER, "lan", 7, True, now) is None
    beat(subject, now, 3, run=8)
    assert subject.hears(PEER)


def test_unknown_nodes_and_links_are_ignored() -> None:
    subject = detector()
    assert subject.on_packet(NodeId(9), "lan", 1, True, 0) is None
    assert subject.on_packet(PEER, "nowhere", 1, True, 0) is None


def test_a_stall_of_our_own_defers_judgement() -> None:
    subject = detector()
    beat(subject, 0, 3)
    subject.check_timeouts_after = 2 * SECOND
    assert subject.check_timeouts(2 * SECOND - 1) == []
    assert subject.deadline() == 2 * SECOND
    assert len(subject.check_timeouts(2 * SECOND)) == 1
