"""Fewer heartbeats while all is well: the rate, the calculated false losses, and all that counts on heartbeats."""

from __future__ import annotations

import pytest

from quorate.core.membership.configuration import NODES_MAX
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.promises.choice import RENEWAL_FRESH_MS_MIN
from quorate.model.engine import wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from tests.campaigns.group.calm import SETTLE_SECONDS, calm_nodes, make_calm_cluster, run_calm
from tests.campaigns.group.cluster import GroupCluster, engine_configuration

YEAR_SECONDS = 365.25 * 24 * 3600
LAN = ("lan",)


def engine_of(cluster: GroupCluster, node: int) -> HeartbeatEngine:
    engine = cluster.nodes[node].engine
    assert engine is not None
    return engine


def record_beats(cluster: GroupCluster, node: int, monkeypatch: pytest.MonkeyPatch) -> list[wire.Heartbeat]:
    """Return a list that receives every heartbeat that the node sends from now on."""
    beats: list[wire.Heartbeat] = []
    send = cluster.nodes[node]._send

    def record(link: str, peers: tuple[NodeId, ...], packet: wire.Packet, *arguments: int) -> None:
        if isinstance(packet, wire.Heartbeat):
            beats.append(packet)
        send(link, peers, packet, *arguments)

    monkeypatch.setattr(cluster.nodes[node], "_send", record)
    return beats


@pytest.mark.parametrize("seed", range(4))
def test_a_calm_cluster_survives_loss_and_silences_and_notices_a_crash_within_a_token(seed: int) -> None:
    assert run_calm(seed).violation is None


@pytest.mark.parametrize(("nodes", "older_node", "per_second"), [(3, None, 4), (8, None, 4), (2, None, 10), (3, 2, 10)])
def test_the_rate(nodes: int, older_node: int | None, per_second: int, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = make_calm_cluster(0, nodes, LAN, older_node)
    beats = record_beats(cluster, nodes, monkeypatch)
    cluster.run(10)
    assert round(len(beats) / 10) == per_second


@pytest.mark.parametrize(("links", "settings"), [(("lan", "serial"), {}), (LAN, {"token_min_ms": 250})])
def test_a_slow_line_or_an_adaptive_token_keeps_the_full_rate(links: tuple[str, ...], settings: dict[str, int]) -> None:
    assert not engine_configuration(1, 3, links, 1000, **settings).allows_calm_heartbeats


def test_calm_nodes_send_at_the_same_time(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = make_calm_cluster(0, 4, LAN)
    beats = [record_beats(cluster, node, monkeypatch) for node in cluster.nodes]
    cluster.run(2.1)
    for own_beats in beats[1:]:
        assert min(abs(own_beats[3].timestamp_us - beat.timestamp_us) for beat in beats[0]) < 5_000


def test_a_link_that_fails_in_one_direction_brings_back_the_full_rate_at_both_ends() -> None:
    cluster = make_calm_cluster(0, 3, ("lan", "ring"))
    cluster.network.cut(2, 3, "ring")
    cluster.run(1.1)
    assert calm_nodes(cluster) == [1]
    cluster.network.restore(2, 3, "ring")
    cluster.run(2 + SETTLE_SECONDS)
    assert calm_nodes(cluster) == [1, 2, 3]


def test_at_most_one_false_loss_a_year_with_one_link_and_five_percent_loss(monkeypatch: pytest.MonkeyPatch) -> None:
    """Count the chances that a silent peer really gets, and calculate how often all of them fail."""
    cluster = make_calm_cluster(0, 3, LAN)
    sent_by_peer, sent_here = record_beats(cluster, 2, monkeypatch), record_beats(cluster, 3, monkeypatch)
    link = engine_of(cluster, 3).detector.peers[NodeId(2)].links["lan"]
    cluster.network.cut(2, 3)
    assert cluster.run_while(lambda: link.up, 1)
    in_time_us = (link.heard_at + 950 * MILLISECOND) // 1000
    timely = [beat for beat in sent_by_peer if beat.timestamp_us < in_time_us]
    scheduled = sum(not beat.flags & wire.FLAG_UNNUMBERED for beat in timely)
    answers = len(timely) - scheduled
    assert answers <= sum(bool(beat.flags & wire.FLAG_ANSWER_REQUESTED) for beat in sent_here)
    assert scheduled == 3 and answers >= 10
    loss, beats_per_second = 0.05, 1 / 0.24
    all_fail = loss**scheduled * (1 - (1 - loss) ** 2) ** (answers - 1)  # the first request may be an interval late
    assert all_fail * beats_per_second * YEAR_SECONDS * NODES_MAX * (NODES_MAX - 1) < 0.02


def test_requests_and_answers_do_not_falsify_the_count_of_lost_heartbeats() -> None:
    cluster = make_calm_cluster(0, 3, LAN)
    links = [engine_of(cluster, node).detector.peers[NodeId(2)].links["lan"] for node in (1, 3)]
    lost_before, number_before = [link.beats_lost for link in links], links[0].beat_number
    cluster.network.cut(2, 3)
    cluster.run(0.6)
    missed = links[0].beat_number - number_before
    cluster.network.restore(2, 3)
    cluster.run(1)
    assert missed >= 2 and [link.beats_lost for link in links] == [lost_before[0], lost_before[1] + missed]


def test_renewals_stay_fresh_in_a_large_calm_cluster() -> None:
    cluster = make_calm_cluster(0, 12, LAN)
    assert len(calm_nodes(cluster)) == 12
    for _ in range(40):
        cluster.run(0.05)
        renewed_at = dict(engine_of(cluster, 5).renewals.snapshot().peers)
        assert len(renewed_at) == 11
        assert cluster.world.now - min(renewed_at.values()) < RENEWAL_FRESH_MS_MIN * MILLISECOND // 3


def test_large_heartbeats_keep_their_interval_and_their_loss_is_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = make_calm_cluster(0, 3, LAN)
    link = engine_of(cluster, 1).detector.peers[NodeId(2)].links["lan"]
    send = cluster.nodes[2]._send

    def drop_large(name: str, peers: tuple[NodeId, ...], packet: wire.Packet, *arguments: int) -> None:
        if not (isinstance(packet, wire.Heartbeat) and packet.padding):
            send(name, peers, packet, *arguments)

    monkeypatch.setattr(cluster.nodes[2], "_send", drop_large)
    began_at = cluster.world.now
    assert cluster.run_while(lambda: link.large_beats_lost < 2, 30)
    assert cluster.world.now - began_at < 13 * SECOND
