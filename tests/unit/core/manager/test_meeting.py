"""What a manager hears of the group while all nodes change their engine."""

from quorate.core.manager.settings.meeting import Meeting
from quorate.model.engine import group
from quorate.model.ids import NodeId, ViewId

GONE = group.EngineGone(cause="killed")
WORD = group.Delivered(view=ViewId(1, 1, 0), sender=NodeId(1), payload=b"")


def view(*members: int) -> group.ViewChanged:
    nodes = tuple(NodeId(each) for each in members)
    return group.ViewChanged(view=group.View(id=ViewId(len(nodes), 1, 0), nodes=nodes, members=nodes, transitional=()))


def test_views_wait_until_all_are_there_and_keep_their_order() -> None:
    meeting = Meeting()
    assert meeting.hear(view(1), 0) == [view(1)]
    meeting.begin({1, 2}, 100)
    assert meeting.hear(view(1), 1) == [view(1)]  # the former engine's
    assert meeting.hear(GONE, 2) == [GONE]
    assert meeting.hear(view(1), 3) == meeting.hear(WORD, 4) == []
    assert meeting.hear(group.FlowControl(room_bytes=1), 5) == [group.FlowControl(room_bytes=1)]
    assert meeting.hear(view(1, 2), 6) == [view(1), WORD, view(1, 2)]
    assert meeting.hear(view(1), 7) == [view(1)]


def test_they_do_not_wait_for_ever() -> None:
    meeting = Meeting()
    meeting.begin({1, 2}, 100)
    meeting.hear(GONE, 1)
    assert meeting.hear(view(1), 2) == []
    assert meeting.hear(WORD, 100) == [view(1), WORD]
    meeting.begin({1, 2}, 200)
    meeting.hear(GONE, 101)
    assert meeting.hear(view(1), 102) == []
    assert meeting.over() == [view(1)]


def test_what_the_engine_said_that_was_tried_is_forgotten_on_the_way_back() -> None:
    meeting = Meeting()
    meeting.begin({1, 2}, 100)
    meeting.hear(GONE, 1)
    assert meeting.hear(view(1), 2) == []
    meeting.begin(
        {1, 2}, 100
    )  # all go back; the next engine has not come yet, or the one that was tried is still there
    assert meeting.hear(view(1), 50) == []
    assert meeting.hear(GONE, 51) == [GONE]
    assert meeting.hear(view(1), 52) == []
    assert meeting.hear(view(1, 2), 53) == [view(1), view(1, 2)]
