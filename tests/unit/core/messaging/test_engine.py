"""Event-by-event tests of one engine, for behaviour that does not need a whole cluster."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.membership.links import LinkChange
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.interface import (
    Effect,
    EngineReport,
    Event,
    LinkSendFailed,
    ManagerGone,
    ManagerRequest,
    ManagerRevived,
    PacketReceived,
    PacketRefused,
    SendPacket,
    Started,
    StopRequested,
    StoreViewCounter,
    TimerFired,
    ToManager,
)
from quorate.model.engine import group, wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId, ViewId
from tests.campaigns.group.cluster import engine_configuration
from tests.rig import Rig


class EngineRig(Rig):
    """The engine of a one-node cluster, in its first view after one heartbeat."""

    TIMER_FIRED = TimerFired

    def __init__(self, nodes: int = 1, token_ms: int = 1000, **overrides: int) -> None:
        super().__init__(10 * SECOND)
        base = engine_configuration(1, nodes, ("lan",), token_ms)
        self.engine = HeartbeatEngine(msgspec.structs.replace(base, **overrides))
        self.give(Started(incarnation=1 << 100 | 77, counter_floor=500))

    def handle(self, event: Event) -> list[Effect]:
        return self.engine.handle(event, self.now)

    def beat(self, later_ms: int) -> list[Effect]:
        """Advance the clock by `later_ms` and fire the heartbeat timer."""
        self.now += later_ms * MILLISECOND
        return self.fire("beat")

    def ask(self, request: group.EngineRequest) -> list[group.EngineEvent]:
        return told(self.give(ManagerRequest(request=request)))

    def live(self, seconds: float) -> None:
        for _ in range(int(seconds * 20)):
            self.beat(later_ms=50)
            self.fire("round")


def told(effects: list[Effect]) -> list[group.EngineEvent]:
    return [effect.event for effect in effects if isinstance(effect, ToManager)]


def test_nothing_happens_before_the_start() -> None:
    engine = HeartbeatEngine(engine_configuration(1, 2, ("lan",), 1000))
    assert engine.handle(TimerFired(name="beat"), 0) == []


def test_a_single_node_cluster_serves_at_once_and_stores_its_counter_first() -> None:
    alone = EngineRig()
    first = next(
        effect for effect in alone.effects if isinstance(effect, (StoreViewCounter, EngineReport)) and _is_view(effect)
    )
    assert isinstance(first, StoreViewCounter) and first.value >= 501
    events = alone.ask(group.JoinRequest(incarnation=9))
    view = next(event.view for event in events if isinstance(event, group.ViewChanged))
    assert view == group.View(id=ViewId(501, 1, 1), nodes=(NodeId(1),), members=(NodeId(1),), transitional=(NodeId(1),))
    (delivered,) = alone.ask(group.SubmitRequest(token=5, payload=b"hello"))
    assert delivered == group.MessageDelivered(view=view.id, sender=NodeId(1), payload=b"hello", token=5)


def _is_view(effect: StoreViewCounter | EngineReport) -> bool:
    return isinstance(effect, StoreViewCounter) or effect.code == "view"


def test_a_large_message_is_reassembled_in_one_go() -> None:
    alone = EngineRig()
    alone.ask(group.JoinRequest(incarnation=9))
    payload = bytes(range(256)) * 4000
    (delivered,) = [
        e for e in alone.ask(group.SubmitRequest(token=1, payload=payload)) if isinstance(e, group.MessageDelivered)
    ]
    assert delivered.payload == payload


def test_submissions_without_joining_and_too_long_ones_are_lost() -> None:
    alone = EngineRig()
    assert alone.ask(group.SubmitRequest(token=1, payload=b"")) == [group.SubmissionLost(token=1, cause="left")]
    alone.ask(group.JoinRequest(incarnation=9))
    too_long = group.SubmitRequest(token=2, payload=bytes(group.MESSAGE_BYTES_MAX + 1))
    assert alone.ask(too_long) == [group.SubmissionLost(token=2, cause="too-long")]


def test_room_shrinks_is_told_and_beyond_twice_the_room_submissions_are_refused() -> None:
    alone = EngineRig(nodes=2, queue_bytes=10_000)  # no view yet: everything waits
    rooms = [e.room_bytes for e in alone.ask(group.JoinRequest(incarnation=9)) if isinstance(e, group.FlowControl)]
    assert rooms == [10_000]
    events = [e for token in range(25) for e in alone.ask(group.SubmitRequest(token=token, payload=bytes(1000)))]
    told_rooms = [e.room_bytes for e in events if isinstance(e, group.FlowControl)]
    assert told_rooms[-1] == 0 and sorted(told_rooms, reverse=True) == told_rooms
    lost = [e for e in events if isinstance(e, group.SubmissionLost)]
    assert [(e.token, e.cause) for e in lost] == [(token, "overflow") for token in range(20, 25)]
    alone.live(1.5)
    assert sum(isinstance(e, group.MessageDelivered) for e in told(alone.effects)) == 20
    assert [e.room_bytes for e in told(alone.effects) if isinstance(e, group.FlowControl)][-1] == 10_000


def test_a_lost_manager_leaves_and_is_notified_when_it_is_back() -> None:
    alone = EngineRig()
    alone.ask(group.JoinRequest(incarnation=9))
    assert told(alone.give(ManagerGone(cause="stamp too old"))) == []
    assert alone.ask(group.SubmitRequest(token=1, payload=b"x")) == [group.SubmissionLost(token=1, cause="left")]
    (gone,) = told(alone.give(ManagerRevived()))
    assert isinstance(gone, group.EngineDied)
    views = [e.view for e in alone.ask(group.JoinRequest(incarnation=10)) if isinstance(e, group.ViewChanged)]
    assert [view.id.minor for view in views] == [3]


def test_its_own_pause_is_reported_and_reforms_the_view() -> None:
    alone = EngineRig()
    alone.ask(group.JoinRequest(incarnation=9))
    events = told(alone.beat(later_ms=1500))
    diagnosis, view = events
    assert diagnosis == group.Diagnosis(code="paused", peer=None, link=None, fields={"gap_ms": "1500"})
    assert isinstance(view, group.ViewChanged) and view.view.id.counter == 502


def test_transport_problems_are_reported_once_in_ten_seconds() -> None:
    alone = EngineRig()
    alone.ask(group.JoinRequest(incarnation=9))
    trouble = PacketRefused(code="wrong-key", peer=None, link="lan", fields=(("from", "10.0.0.9"),))
    assert len(told(alone.give(trouble))) == 1
    assert told(alone.give(trouble)) == []
    assert len(told(alone.give(LinkSendFailed(link="lan", cause="no route to host")))) == 1
    alone.live(11)
    assert len(told(alone.give(trouble))) == 1


def test_a_new_send_failure_is_reported_at_once_if_the_link_was_up_in_between() -> None:
    """The fencer forgets the fault of a link that is up. If both nodes lose the link again soon after, both must know
    of it.
    """
    pair = EngineRig(nodes=2)
    pair.ask(group.JoinRequest(incarnation=9))
    fault = LinkSendFailed(link="lan", cause="no carrier")
    assert len(told(pair.give(fault))) == 1
    assert told(pair.give(fault)) == []
    pair.engine._on_link_changes([LinkChange(peer=NodeId(2), link="lan", up=True, cause="beats heard")], pair.now)
    assert [event.code for event in told(pair.give(fault)) if isinstance(event, group.Diagnosis)] == ["send-error"]


def test_packets_of_unknown_nodes_and_links_are_ignored() -> None:
    alone = EngineRig()
    for peer, link in ((NodeId(7), "lan"), (NodeId(1), "lan"), (NodeId(7), "nowhere")):
        event = PacketReceived(link=link, peer=peer, incarnation=1, packet=wire.GoodBye("x"), size=60)
        assert not [e for e in alone.give(event) if isinstance(e, (SendPacket, ToManager))]


def test_packets_of_another_view_are_ignored() -> None:
    alone = EngineRig(nodes=2)
    alone.live(1.5)
    block = wire.Block(2, 1, wire.KIND_MESSAGES, (b"stale",))
    for packet in (
        wire.OrderedBlocks((3, 2), 1, 1, 0, (block,)),
        wire.SubmittedBlocks((3, 1), 1, 0, False, (block,)),
        wire.Ack((3, 1), 9, ((1, 5),)),
        wire.OrderProgress((3, 2), 4, 4),
        wire.FetchRequest((3, 2), ((1, 4),)),
        wire.FetchReply((3, 2), 1, (block,)),
        wire.InstallView((3, 2), ((1, 77, 0), (2, 5, 0)), (), ()),
        wire.StatePacket((3, 1), 5, (2, 2), 0, (), (), 0, 0),
    ):
        event = PacketReceived(link="lan", peer=NodeId(2), incarnation=5, packet=packet, size=100)
        assert not [e for e in alone.give(event) if isinstance(e, (SendPacket, ToManager))], packet


def test_a_proposal_with_nodes_that_are_not_heard_is_refused() -> None:
    alone = EngineRig(nodes=2)
    run = (1 << 100 | 77) & wire.RUN_MASK
    packet = wire.ViewProposal((9, 2), ((1, run), (2, 5)))
    effects = alone.give(PacketReceived(link="lan", peer=NodeId(2), incarnation=5, packet=packet, size=100))
    (sent,) = [e.packet for e in effects if isinstance(e, SendPacket)]
    assert isinstance(sent, wire.ProposalRefusal) and sent.disputed_nodes == (2,)


def test_a_stop_says_goodbye_on_every_link_and_shuts_everything_down() -> None:
    alone = EngineRig(nodes=2)
    sent = [e.packet for e in alone.give(StopRequested(cause="SIGTERM")) if isinstance(e, SendPacket)]
    assert sent == [wire.GoodBye("SIGTERM")] * 3
    assert alone.give(TimerFired(name="beat")) == []


@pytest.mark.parametrize(
    ("change", "word"),
    [
        ({"token_ms": 100}, "200 to 30000"),
        ({"node": 9}, "not among the configured nodes"),
    ],
)
def test_a_wrong_configuration_says_what_is_wrong(change: dict[str, int], word: str) -> None:
    with pytest.raises(ValueError, match=word):
        EngineRig(**change)
