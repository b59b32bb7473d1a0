"""The DC of a large view sends its requests for actions in batches, so that the members acknowledge many at once."""

from __future__ import annotations

from quorate.model import entries
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from tests.entries import make_request

from .bus import Bus, change
from .machine_helpers import digests


class TimedBus(Bus):
    """A bus in one view, on which time passes with each event."""

    def __init__(self, count: int) -> None:
        super().__init__(count)
        self.now = 0
        self.views(self.names)

    def feed(self, name: str, event: group.EngineEvent) -> None:
        self.now += MILLISECOND
        self.carry(name, self.members[name].replica.handle_engine(event, self.now))

    def request(self, *numbers: int) -> None:
        """Let n1 make these requests at one moment, which is later than the last."""
        self.now += MILLISECOND
        self.carry("n1", self.members["n1"].replica.handle_timer("replication-other", self.now))
        for number in numbers:
            self.submit("n1", make_request(key=str(number), resource=f"r{number}", operation="start"))

    def list_sent(self) -> list[str]:
        return [name_entry(entries.decode(submit.payload).message) for _, submit in self.wire]

    def list_committed(self, name: str) -> list[str]:
        return [name_entry(entry) for entry in self.members[name].committed]


def name_entry(entry: entries.Message) -> str:
    return entry.key if isinstance(entry, entries.ActionRequest) else type(entry).__name__


def test_later_requests_wait_for_the_commit_of_the_earlier_ones_and_leave_together() -> None:
    bus = TimedBus(8)
    bus.request(1, 2)
    bus.request(3)
    bus.step()
    bus.step()
    bus.request(4)
    while bus.list_committed("n1") != ["1", "2"]:
        assert set(bus.list_sent()) == {"Ack"}
        bus.step()
    assert bus.list_sent()[-2:] == ["3", "4"]
    bus.run()
    assert bus.list_committed("n8") == ["1", "2", "3", "4"]
    assert len(digests(bus, *bus.names)) == 1


def test_a_small_view_sends_each_request_at_once() -> None:
    bus = TimedBus(4)
    bus.request(1)
    bus.request(2)
    assert bus.list_sent() == ["1", "2"]


def test_another_entry_neither_waits_for_a_batch_nor_overtakes_it() -> None:
    bus = TimedBus(8)
    bus.request(1)
    bus.request(2)
    assert bus.list_sent() == ["1"]
    bus.submit("n1", change(1))
    assert bus.list_sent() == ["1", "2", "Change"]


def test_a_batch_does_not_wait_for_a_request_that_the_engine_has_lost() -> None:
    bus = TimedBus(8)
    bus.request(1)
    bus.request(2)
    _, submit = bus.wire.popleft()
    bus.feed("n1", group.SubmissionLost(token=submit.token, cause="view-change"))
    assert bus.list_sent() == ["2"]


def test_a_waiting_batch_is_lost_with_its_view() -> None:
    bus = TimedBus(8)
    bus.request(1)
    bus.request(2)
    bus.wire.clear()
    bus.views(bus.names[:7])
    bus.request(3)
    bus.run()
    assert [name_entry(entry) for entry in bus.members["n1"].lost] == ["1", "2"]
    assert bus.list_committed("n2") == ["3"]


def test_a_batch_that_finds_no_room_in_the_engine_leaves_in_order_when_there_is_room() -> None:
    bus = TimedBus(8)
    bus.request(1)
    bus.request(2)
    bus.feed("n1", group.FlowControl(room_bytes=0))
    bus.request(3)
    bus.run()
    assert bus.list_committed("n8") == ["1"]
    bus.feed("n1", group.FlowControl(room_bytes=100_000))
    bus.run()
    assert bus.list_committed("n8") == ["1", "2", "3"]


def test_a_request_joins_the_batch_that_has_left_at_the_same_moment() -> None:
    bus = TimedBus(8)
    bus.request(1)
    bus.request(2)
    while "2" not in bus.list_sent():
        bus.step()
    replica = bus.members["n1"].replica
    bus.submit("n1", make_request(key="3", resource="r3", operation="start"))
    assert bus.list_sent()[-2:] == ["2", "3"]
    bus.run()
    assert replica.committed_index == replica.applied_index
