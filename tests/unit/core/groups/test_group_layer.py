"""Scripted tests of application groups on real engines in virtual time. Seeded runs with faults are in
tests/simulation.
"""

from __future__ import annotations

import pytest

from quorate.core.groups import interface
from quorate.core.groups.machine import OUTSTANDING_BYTES_MAX, WAITING_MESSAGES_MAX, GroupLayer
from quorate.model.engine import applications, group
from quorate.model.ids import NodeId, ViewId
from tests.unit.core.groups.stations import Cluster, Program


@pytest.fixture
def trio() -> Cluster:
    cluster = Cluster("trio", 3)
    for station in cluster.stations.values():
        station.start()
    cluster.run(4)
    return cluster


def test_members_join_leave_and_receive_the_same_messages(trio: Cluster) -> None:
    one, two = trio.program(1), trio.program(2)
    other = trio.program(3, "other")
    trio.run(1)
    assert one.members == two.members == ("n1", "n2") and other.members == ("n3",)
    assert one.views[-1].id == two.views[-1].id
    for _ in range(10):
        trio.say(one)
        trio.say(two)
    trio.run(1)
    assert len(one.payloads) == 20 and one.payloads == two.payloads and other.payloads == []
    tokens = [
        event.token for event in one.told if isinstance(event, applications.GroupMessage) and event.sender == "n1"
    ]
    assert tokens == list(range(1, 11))
    three = trio.program(3)
    trio.run(1)
    assert three.views[0].transitional_members == ("n3",) and three.members == ("n1", "n2", "n3")
    assert one.views[-1].transitional_members == ("n1", "n2")
    trio.leave(two)
    trio.run(1)
    assert one.members == three.members == ("n1", "n3")
    again = trio.program(2)
    trio.run(1)
    assert one.members == ("n1", "n2", "n3") and one.views[-1].transitional_members == ("n1", "n3")
    assert again.views[-1].transitional_members == ("n2",)


def test_a_nodes_death_needs_no_exchange(trio: Cluster) -> None:
    one, two, three = (trio.program(node) for node in (1, 2, 3))
    trio.run(1)
    trio.stations[3].crash()
    trio.run(3)
    assert one.members == two.members == ("n1", "n2") and one.views[-1].transitional_members == ("n1", "n2")
    engine_view = next(e for e in reversed(trio.stations[1].manager) if isinstance(e, group.ViewChanged)).view
    assert one.views[-1].id == (engine_view.id.counter, engine_view.id.coordinator, engine_view.id.minor, 0)
    assert three.ended == "crashed"


def test_the_managers_traffic_passes_through_without_that_of_programs(trio: Cluster) -> None:
    one = trio.program(1)
    trio.run(1)
    envelope = applications.ENVELOPE_PREFIX + b"not of ours"
    trio.say(one)
    for token, payload in enumerate((b"plain", envelope, b""), 1):
        trio.stations[1].ask_manager(group.SubmitRequest(token=token, payload=payload))
    trio.run(1)
    for node in (1, 2, 3):
        got = [event for event in trio.stations[node].manager if isinstance(event, group.MessageDelivered)]
        assert [event.payload for event in got] == [b"plain", envelope, b""]
        assert [event.token for event in got] == ([1, 2, 3] if node == 1 else [None] * 3)
    trio.stations[1].ask_manager(group.SubmitRequest(token=-5, payload=b"x"))
    assert trio.stations[1].manager[-1] == group.SubmissionLost(token=-5, cause="token")
    assert not any(isinstance(event, group.SubmissionLost) for event in trio.stations[1].manager[:-1])


def test_without_its_manager_a_node_is_in_no_group_and_may_rejoin(trio: Cluster) -> None:
    one, two = trio.program(1), trio.program(2)
    trio.run(1)
    trio.stations[2].drop_manager()
    assert two.ended == "the manager died"
    waiting = trio.program(2)
    trio.run(1)
    assert one.members == ("n1",) and waiting.told == []
    trio.stations[2].join()
    trio.run(2)
    assert one.members == waiting.members == ("n1", "n2") and one.views[-1].transitional_members == ("n1",)
    trio.stations[2].ask_manager(group.LeaveRequest())
    trio.run(1)
    assert "has left the cluster" in waiting.ended and one.members == ("n1",)


def test_invalid_requests_are_refused_with_a_message(trio: Cluster) -> None:
    one = trio.program(1)
    assert "another program on this node is in group g" in trio.program(1).ended
    assert "is no name for a group" in trio.program(1, "no spaces").ended
    assert "is no name for a group" in trio.program(1, "x" * 65).ended
    stranger = Program(1, "g", 99)
    trio.programs[99] = stranger
    trio.say(stranger)
    assert "has not joined a group" in stranger.ended
    trio.run(1)
    trio.say(one, bytes(applications.MESSAGE_BYTES_MAX + 1))
    (lost,) = [event for event in one.told if isinstance(event, applications.GroupMessageLost)]
    assert lost.token == 1 and "65537 bytes" in lost.cause
    trio.ask(one, applications.GroupJoinRequest(name="second"))
    assert "is in group g already" in one.ended


def test_programs_use_a_part_of_the_engines_queue_and_are_held_at_the_bound(trio: Cluster) -> None:
    one, two = trio.program(1), trio.program(1, "h")
    trio.run(1)
    trio.network.partition((1,), (2, 3))  # no message is sequenced for a moment
    for _ in range(WAITING_MESSAGES_MAX + 20):
        trio.say(one, bytes(applications.MESSAGE_BYTES_MAX))
    assert one.held and not two.held
    layer = trio.stations[1].layer
    assert layer._outstanding_bytes <= OUTSTANDING_BYTES_MAX
    trio.network.heal()
    trio.run(30)
    assert (
        not one.held
        and len(one.payloads) + sum(isinstance(e, applications.GroupMessageLost) for e in one.told) == one.sent
    )


def test_messages_of_a_later_version_are_ignored() -> None:
    layer = GroupLayer(NodeId(1), {NodeId(1): "n1"})
    view = group.View(id=ViewId(1, 1), nodes=(NodeId(1),), members=(NodeId(1),), transitional=(NodeId(1),))
    layer.handle(interface.FromEngine(group.ViewChanged(view=view)), 0)
    unknown = group.MessageDelivered(
        view=view.id, sender=NodeId(1), payload=applications.ENVELOPE_PREFIX + b"\x92\x63\x00"
    )
    assert layer.handle(interface.FromEngine(unknown), 0) == []


def test_a_member_on_a_node_without_a_known_name_does_not_crash_the_engine(trio: Cluster) -> None:
    """Corosync admits a node by its own list, which may be ahead of this node's settings."""
    del trio.stations[1].layer._names[NodeId(3)]
    one, three = trio.program(1), trio.program(3)
    trio.run(1)
    trio.say(three, b"hello")
    trio.run(1)
    assert one.members == ("3", "n1") and one.payloads == [b"hello"]
