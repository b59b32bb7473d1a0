"""Tests for the adaptive token timeout: what each link needs, and when a peer counts as lost."""

from __future__ import annotations

from quorate.core.membership.links import FailureDetector, LinkChange
from quorate.core.membership.steadiness import CALM_AFTER_INSTABILITY_NS, CALM_NS, AdaptiveTimeout
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from tests.campaigns.group.cluster import engine_configuration

PEER, OTHER = NodeId(2), NodeId(3)
BEAT = 25 * MILLISECOND
SHORTEST, TOKEN = 250 * MILLISECOND, SECOND


def after(subject: AdaptiveTimeout, begin: int, length: int, gap: int = BEAT) -> int:
    """Deliver a packet every `gap` for `length`, and return the time after the last."""
    for now in range(begin + gap, begin + length + 1, gap):
        subject.on_packet(gap, SHORTEST, TOKEN, now)
    return begin + length


def test_the_wait_shrinks_only_after_a_calm_time_and_not_below_the_shortest() -> None:
    subject = AdaptiveTimeout(TOKEN, 0)
    now = after(subject, 0, CALM_NS - BEAT)
    assert subject.timeout_ns == TOKEN
    now = after(subject, now, BEAT)
    assert subject.timeout_ns == TOKEN // 2
    after(subject, now, 10 * CALM_NS)
    assert subject.timeout_ns == SHORTEST


def test_a_late_packet_makes_it_longer_at_once_and_for_long() -> None:
    subject = AdaptiveTimeout(SHORTEST, 0)
    subject.on_packet(90 * MILLISECOND, SHORTEST, TOKEN, SECOND)
    assert subject.timeout_ns == 2 * SHORTEST
    now = after(subject, SECOND, CALM_AFTER_INSTABILITY_NS - BEAT)
    assert subject.timeout_ns == 2 * SHORTEST
    after(subject, now, BEAT)
    assert subject.timeout_ns == SHORTEST
    subject.on_packet(5 * SECOND, SHORTEST, TOKEN, now)
    assert subject.timeout_ns == TOKEN


def test_the_wait_does_not_shrink_below_what_the_gaps_allow() -> None:
    subject = AdaptiveTimeout(TOKEN, 0)
    after(subject, 0, 10 * CALM_NS, gap=100 * MILLISECOND)
    assert subject.timeout_ns == TOKEN // 2


def detector(*links: str, shortest_ms: int = 250) -> FailureDetector:
    return FailureDetector(engine_configuration(1, 3, links or ("lan",), 1000, token_min_ms=shortest_ms))


def steady(subject: FailureDetector, *links: str, nodes: tuple[NodeId, ...] = (PEER,)) -> int:
    """Deliver heartbeats until the token timeout is at its minimum, and return the time of the last."""
    last = 3 * CALM_NS
    for now in range(0, last + 1, BEAT):
        for node in nodes:
            for link in links or ("lan",):
                subject.on_packet(node, link, 7, True, now)
                subject.peers[node].token_ms = 250
    return last


def lost(turns: list[LinkChange]) -> list[NodeId]:
    return [turn.peer for turn in turns if not turn.up]


def test_a_peer_with_steady_links_is_lost_after_the_shortest_token() -> None:
    subject = detector()
    last = steady(subject)
    assert subject.own_silence_timeout_ns == subject.silence_timeout_ns == SHORTEST
    assert subject.check_timeouts(last + SHORTEST - 1) == []
    assert subject.deadline() == last + SHORTEST
    assert lost(subject.check_timeouts(last + SHORTEST)) == [PEER]
    assert not subject.hears(PEER)


def test_without_the_setting_only_the_token_counts() -> None:
    subject = detector(shortest_ms=0)
    last = steady(subject)
    assert subject.silence_timeout_ns == TOKEN
    assert subject.check_timeouts(last + TOKEN - 1) == []
    assert lost(subject.check_timeouts(last + TOKEN)) == [PEER]


def test_one_link_that_is_heard_keeps_the_peer() -> None:
    subject = detector("lan", "ring")
    last = steady(subject, "lan", "ring")
    for now in range(last, last + TOKEN, BEAT):
        subject.on_packet(PEER, "ring", 7, True, now)
        assert subject.check_timeouts(now) == []


def test_the_timeout_that_another_node_needs_counts_here_too() -> None:
    subject = detector()
    last = steady(subject, nodes=(PEER, OTHER))
    subject.peers[OTHER].token_ms = 500
    assert subject.check_timeouts(last + 2 * SHORTEST - 1) == []
    subject.peers[OTHER].token_ms = 0  # from a release that does not send it
    assert subject.silence_timeout_ns == TOKEN


def test_silence_from_before_the_end_of_an_own_pause_does_not_count() -> None:
    subject = detector()
    last = steady(subject)
    subject.awake_since = last + 200 * MILLISECOND
    assert subject.check_timeouts(last + SHORTEST) == []
    assert lost(subject.check_timeouts(subject.awake_since + SHORTEST)) == [PEER]
