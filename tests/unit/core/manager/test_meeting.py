"""Tests for the group events that a manager receives while all nodes change their engine."""

from quorate.core.manager.settings.meeting import EngineChangeBarrier
from quorate.model.engine import group
from quorate.model.ids import NodeId, ViewId

GONE = group.EngineDied(cause="killed")
WORD = group.MessageDelivered(view=ViewId(1, 1, 0), sender=NodeId(1), payload=b"")


def view(*members: int) -> group.ViewChanged:
    nodes = tuple(NodeId(member) for member in members)
    return group.ViewChanged(view=group.View(id=ViewId(len(nodes), 1, 0), nodes=nodes, members=nodes, transitional=()))


def test_views_are_held_until_all_nodes_are_present_and_keep_their_order() -> None:
    meeting = EngineChangeBarrier()
    assert meeting.on_event(view(1), 0) == [view(1)]
    meeting.begin({1, 2}, 100)
    assert meeting.on_event(view(1), 1) == [view(1)]  # a view of the previous engine
    assert meeting.on_event(GONE, 2) == [GONE]
    assert meeting.on_event(view(1), 3) == meeting.on_event(WORD, 4) == []
    assert meeting.on_event(group.FlowControl(room_bytes=1), 5) == [group.FlowControl(room_bytes=1)]
    assert meeting.on_event(view(1, 2), 6) == [view(1), WORD, view(1, 2)]
    assert meeting.on_event(view(1), 7) == [view(1)]


def test_views_are_not_held_forever() -> None:
    meeting = EngineChangeBarrier()
    meeting.begin({1, 2}, 100)
    meeting.on_event(GONE, 1)
    assert meeting.on_event(view(1), 2) == []
    assert meeting.on_event(WORD, 100) == [view(1), WORD]
    meeting.begin({1, 2}, 200)
    meeting.on_event(GONE, 101)
    assert meeting.on_event(view(1), 102) == []
    assert meeting.finish() == [view(1)]


def test_events_of_the_abandoned_engine_are_dropped_on_rollback() -> None:
    meeting = EngineChangeBarrier()
    meeting.begin({1, 2}, 100)
    meeting.on_event(GONE, 1)
    assert meeting.on_event(view(1), 2) == []
    meeting.begin(
        {1, 2}, 100
    )  # all roll back; the next engine has not started yet, or the abandoned one is still running
    assert meeting.on_event(view(1), 50) == []
    assert meeting.on_event(GONE, 51) == [GONE]
    assert meeting.on_event(view(1), 52) == []
    assert meeting.on_event(view(1, 2), 53) == [view(1), view(1, 2)]
