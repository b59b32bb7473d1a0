"""A large view combines its work: the coordinator gathers small messages, and all nodes send their heartbeats at once."""

from __future__ import annotations

import functools

import pytest

from quorate.core.membership.configuration import NODES_MAX
from quorate.model.engine import group, wire
from quorate.model.ids import MILLISECOND, NodeId
from tests.campaigns.group.cluster import GroupCluster, engine_configuration
from tests.simulation.group_helpers import listened, together

ANSWER_BYTES = 70  # This is the size of an acknowledgement of the log.


def record_packets(cluster: GroupCluster, node: int, kind: type, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Return a list that receives the time of each packet of this kind that the node sends from now on."""
    times: list[int] = []
    send = cluster.nodes[node]._send

    def record(link: str, peers: tuple[NodeId, ...], packet: wire.Packet, *arguments: int) -> None:
        if isinstance(packet, kind):
            times.append(cluster.world.now)
        send(link, peers, packet, *arguments)

    monkeypatch.setattr(cluster.nodes[node], "_send", record)
    return times


def answer_in_turn(cluster: GroupCluster, size: int = ANSWER_BYTES) -> None:
    """Let all nodes send a message, a quarter of a millisecond apart."""
    for number, manager in enumerate(cluster.managers.values()):
        cluster.world.after(number * MILLISECOND // 4, functools.partial(manager.submit, size))


def count_deliveries(events: list[group.EngineEvent]) -> int:
    return sum(isinstance(event, group.MessageDelivered) for event in events)


@pytest.mark.parametrize("nodes", [8, 16, 32])
def test_the_answers_of_all_members_need_few_packets_whatever_their_number(
    nodes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = together(nodes)
    cluster.run(0.1)
    packets, events = record_packets(cluster, 1, wire.OrderedBlocks, monkeypatch), listened(cluster, nodes)
    answer_in_turn(cluster)
    cluster.run(0.019)  # Nothing has been sent again by then.
    assert count_deliveries(events) == nodes
    assert len(packets) <= 5


@pytest.mark.parametrize(("nodes", "size"), [(4, ANSWER_BYTES), (16, 1190)])
def test_neither_a_small_view_nor_a_full_packet_waits(nodes: int, size: int, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = together(nodes)
    cluster.run(0.1)
    packets = record_packets(cluster, 1, wire.OrderedBlocks, monkeypatch)
    for _ in range(3):
        cluster.managers[1].submit(size)
        cluster.run(0.0002)
    assert len(packets) == 3


@pytest.mark.parametrize("token_ms", [200, 1000, 6500])
def test_gathering_ends_long_before_a_member_sends_again(token_ms: int) -> None:
    configuration = engine_configuration(1, NODES_MAX, ("lan",), token_ms)
    assert 0 < 2 * configuration.gathering_ns(NODES_MAX) < configuration.resend_ns


def test_messages_that_a_dying_coordinator_has_gathered_are_delivered_in_the_next_view() -> None:
    cluster = together(16)
    cluster.run(0.1)
    events = listened(cluster, 16)
    cluster.managers[1].submit(ANSWER_BYTES)
    cluster.run(0.0005)
    cluster.managers[9].submit(ANSWER_BYTES)
    cluster.run(0.002)
    assert count_deliveries(events) == 1
    cluster.crash(1)
    cluster.run(3)
    assert [event.sender for event in events if isinstance(event, group.MessageDelivered)] == [1, 9]


def test_at_the_full_rate_all_nodes_send_at_the_same_time_and_none_less_often(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = together(8)
    cluster.crash(8)
    cluster.run(3)
    for node in range(2, 8):  # Each pause shifts the phase of a node's heartbeats.
        cluster.pause(node)
        cluster.run(0.113)
        cluster.resume(node)
    cluster.run(1)
    times = [record_packets(cluster, node, wire.Heartbeat, monkeypatch) for node in range(1, 8)]
    cluster.run(10)
    for own_times in times:
        assert 100 <= len(own_times) <= 104
        assert min(abs(own_times[50] - at) for at in times[0]) < 2 * MILLISECOND


@pytest.mark.parametrize(("token_ms", "delay_ms"), [(200, 12), (1000, 55)])
def test_a_late_copy_of_the_coordinators_heartbeat_is_not_followed_again(
    token_ms: int, delay_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = together(6, ("lan", "far"), token_ms)
    far = cluster.network.conditions["far"]
    far.delay_ns_min = far.delay_ns_max = delay_ms * MILLISECOND
    cluster.crash(6)
    cluster.run(3 * token_ms / 1000)
    times = record_packets(cluster, 2, wire.Heartbeat, monkeypatch)
    cluster.run(2 * token_ms / 1000)
    assert 20 <= len(set(times)) <= 21


def test_a_gathered_message_leaves_in_time_although_nothing_else_happens() -> None:
    cluster = together(8)
    cluster.run(0.1)
    events = listened(cluster, 8)
    for count in range(2, 12, 2):  # A heartbeat could release one of them by chance.
        cluster.managers[1].submit(ANSWER_BYTES)
        cluster.run(0.0002)
        cluster.managers[1].submit(ANSWER_BYTES)
        cluster.run(0.004)
        assert count_deliveries(events) == count
        cluster.run(0.033)
