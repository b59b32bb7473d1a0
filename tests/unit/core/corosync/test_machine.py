"""Step-by-step tests of the Corosync engine's state machine: when a view begins, and what happens to submissions."""

from __future__ import annotations

from quorate.core import engine
from quorate.core.corosync import messages as packets
from quorate.core.corosync.interface import (
    CorosyncFound,
    CorosyncLost,
    Effect,
    Event,
    GroupMessageReceived,
    GroupStreamDrained,
    JoinGroup,
    ManagerRequest,
    MembersChanged,
    MulticastResult,
    ProcessPaused,
    QuorumChanged,
    RingId,
    SendMulticast,
    TimerFired,
    ToManager,
    TotemChanged,
)
from quorate.core.corosync.machine import CorosyncGroup
from quorate.core.corosync.send_queue import MESSAGE_BYTES, SendQueue
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId, ViewId
from tests.rig import Rig

RING = RingId(8, 1)


class CorosyncRig(Rig):
    """Runs node 1 alone on a fake Corosync that echoes what it is sent."""

    TIMER_FIRED = engine.TimerFired

    def __init__(self) -> None:
        super().__init__()
        self.machine = CorosyncGroup(NodeId(1))
        self.told: list[group.EngineEvent] = []
        self.sent: list[bytes] = []
        self.takes = True
        self._waiting: list[Event] = []
        self.does(CorosyncFound())

    def handle(self, event: Event) -> list[Effect]:
        return self.machine.handle(event, self.now)

    def carry_out(self, effect: Effect) -> None:
        if isinstance(effect, ToManager):
            self.told.append(effect.event)
        elif isinstance(effect, SendMulticast):
            if self.takes:
                self.sent.append(effect.data)
            self._waiting.append(MulticastResult(accepted=self.takes))

    def does(self, *events: Event) -> list[Effect]:
        """Handle these events, and then Corosync's replies to what was sent."""
        effects: list[Effect] = []
        self._waiting += events
        while self._waiting:
            effects += self.give(self._waiting.pop(0))
        return effects

    def back(self) -> None:
        """Deliver all sent messages back to the node."""
        while self.sent:
            self.does(GroupMessageReceived(node=1, data=self.sent.pop(0)))
            self.does(GroupStreamDrained())

    def joins(self, *nodes: int) -> None:
        self.does(ManagerRequest(request=group.JoinRequest(incarnation=5)))
        self.does(
            MembersChanged(members=(1,), joined=(1,)),
            TotemChanged(ring=RING, nodes=nodes or (1,)),
            GroupStreamDrained(),
        )

    def views(self) -> list[group.View]:
        return [event.view for event in self.told if isinstance(event, group.ViewChanged)]

    def lost(self) -> list[tuple[int, str]]:
        return [(event.token, event.cause) for event in self.told if isinstance(event, group.SubmissionLost)]


def quorum(ring: RingId = RING) -> QuorumChanged:
    return QuorumChanged(ring=ring, nodes=(1,), quorate=True)


def test_no_view_before_quorum_has_been_reported_for_the_ring() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.back()
    rig.does(quorum(RingId(4, 1)))
    rig.back()
    assert rig.views() == []
    rig.does(quorum())
    rig.back()
    assert [view.id for view in rig.views()] == [ViewId(8, 1, 0)]
    assert rig.views()[0].members == (1,) and rig.views()[0].transitional == (1,)


def test_a_corosync_that_has_just_started_is_alone_without_quorum_for_a_moment() -> None:
    """Its peers were killed along with it and return in a moment, so the node must not stop its services."""
    rig = CorosyncRig()
    rig.joins()
    rig.does(QuorumChanged(ring=RING, nodes=(1,), quorate=False))
    rig.back()
    assert rig.views() == []
    rig.now = SECOND // 2
    rig.does(
        TotemChanged(ring=RingId(12, 1), nodes=(1, 2)), QuorumChanged(ring=RingId(12, 1), nodes=(1, 2), quorate=True)
    )
    rig.back()
    assert [(view.id, view.is_quorum_vetoed) for view in rig.views()] == [(ViewId(12, 1, 0), False)]


def test_a_node_that_stays_alone_gets_a_view_of_its_own() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(QuorumChanged(ring=RING, nodes=(1,), quorate=False))
    rig.now = 2 * SECOND
    rig.does(TimerFired(name="hold"))
    rig.back()
    assert [view.is_quorum_vetoed for view in rig.views()] == [True]


def test_a_view_waits_for_the_state_of_every_engine() -> None:
    rig = CorosyncRig()
    rig.joins(1, 2)
    rig.does(quorum())
    rig.does(MembersChanged(members=(1, 2), joined=(2,)), GroupStreamDrained())
    rig.back()
    assert rig.views() == []


def test_queued_is_not_delivered() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum())
    rig.back()
    rig.does(ManagerRequest(request=group.SubmitRequest(token=1, payload=b"x")))
    assert rig.sent and not any(isinstance(event, group.MessageDelivered) for event in rig.told)
    rig.back()
    assert [event.token for event in rig.told if isinstance(event, group.MessageDelivered)] == [1]


def test_in_a_new_ring_sent_messages_have_an_unknown_outcome_and_the_rest_continues() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum())
    rig.back()
    rig.does(ManagerRequest(request=group.SubmitRequest(token=1, payload=b"sent")))
    former = rig.sent.pop()
    rig.does(TotemChanged(ring=RingId(12, 1), nodes=(1,)))
    rig.does(ManagerRequest(request=group.SubmitRequest(token=2, payload=b"waits")))
    rig.does(GroupMessageReceived(node=1, data=former))  # Corosync sent it in the new ring
    rig.does(quorum(RingId(12, 1)))
    rig.back()
    assert rig.lost() == [(1, "view-change")]
    assert [event.payload for event in rig.told if isinstance(event, group.MessageDelivered)] == [b"waits"]


def test_in_the_same_ring_a_message_is_resent() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum())
    rig.back()
    rig.does(ManagerRequest(request=group.SubmitRequest(token=1, payload=b"x")))
    former = rig.sent.pop()
    rig.does(MembersChanged(members=(1, 2), joined=(2,)), GroupMessageReceived(node=1, data=former))
    rig.does(MembersChanged(members=(1,), left=(2,)), GroupStreamDrained())
    rig.back()
    assert rig.lost() == [] and rig.views()[-1].id.minor == rig.views()[-2].id.minor + 1
    assert [event.token for event in rig.told if isinstance(event, group.MessageDelivered)] == [1]


def test_try_again_is_retried_with_growing_delays() -> None:
    rig = CorosyncRig()
    rig.takes = False
    rig.joins()
    waits = []
    for effects in (rig.does(quorum()), rig.does(TimerFired(name="send")), rig.does(TimerFired(name="send"))):
        waits += [effect.at for effect in effects if type(effect).__name__ == "SetTimer" and effect.name == "send"]  # type: ignore[union-attr]
    assert waits == sorted(waits) and len(set(waits)) == 3
    rig.takes = True
    rig.does(TimerFired(name="send"))
    rig.back()
    assert rig.views()


def test_the_death_of_corosync_is_reported_and_the_machine_starts_over() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum())
    rig.back()
    rig.does(ManagerRequest(request=group.SubmitRequest(token=1, payload=b"x")))
    rig.does(CorosyncLost(cause="gone"))
    assert rig.lost() == [(1, "view-change")] and isinstance(rig.told[-1], group.EngineDied)
    rig.does(ManagerRequest(request=group.SubmitRequest(token=2, payload=b"y")))
    assert rig.lost()[-1] == (2, "left")
    assert any(isinstance(effect, JoinGroup) for effect in rig.does(CorosyncFound()))


def test_a_node_that_was_paused_does_not_believe_that_the_others_are_gone() -> None:
    rig = CorosyncRig()
    rig.joins(1, 2)
    rig.does(quorum())
    rig.back()
    assert rig.views()[-1].nodes == (1, 2)
    rig.now = 9 * SECOND
    rig.does(ProcessPaused(gap_ms=5000), TotemChanged(ring=RingId(12, 1), nodes=(1,)), quorum(RingId(12, 1)))
    rig.back()
    assert len(rig.views()) == 1
    rig.now += 3 * SECOND
    rig.does(TimerFired(name="hold"))
    rig.back()
    assert rig.views()[-1].nodes == (1,)


def test_a_gap_in_the_stream_is_noticed() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum())
    rig.back()
    view = rig.views()[-1].id
    lost = packets.encode(packets.SubmissionPacket(view, 2, (packets.SubmissionPiece(2, True, b"second"),)))
    rig.does(GroupMessageReceived(node=1, data=lost), GroupStreamDrained())
    rig.back()
    assert not any(isinstance(event, group.MessageDelivered) for event in rig.told)
    assert rig.views()[-1].id > view


def test_garbage_is_survived() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum(), GroupMessageReceived(node=7, data=b"\xff\x00nonsense"))
    rig.back()
    assert rig.views()


def test_long_submissions_are_fragmented_and_small_ones_are_batched() -> None:
    outgoing = SendQueue()
    outgoing.put(1, bytes(3 * MESSAGE_BYTES))
    for token in range(2, 30):
        outgoing.put(token, b"small")
    messages = []
    while outgoing.may_send:
        messages.append(outgoing.next_pieces())
        outgoing.on_own_message_delivered()
    assert all(sum(len(piece.payload) for piece in message) <= MESSAGE_BYTES for message in messages)
    assert (
        sum(len(piece.payload) for message in messages for piece in message if piece.number == 1) == 3 * MESSAGE_BYTES
    )
    assert len(messages) <= 5
    assert outgoing.abandon_in_flight() == list(range(1, 30)) and outgoing.queued_bytes == 0


def test_no_quorum_from_votequorum_is_a_veto_in_the_view() -> None:
    rig = CorosyncRig()
    rig.joins()
    rig.does(quorum())
    rig.back()
    assert not rig.views()[-1].is_quorum_vetoed
    rig.does(QuorumChanged(ring=RING, nodes=(1,), quorate=False))
    rig.back()
    assert rig.views()[-1].is_quorum_vetoed
    rig.does(quorum())
    rig.back()
    assert not rig.views()[-1].is_quorum_vetoed and len(rig.views()) == 3
