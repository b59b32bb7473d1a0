"""Provides an agreed membership and ordered messages on top of Corosync, as a state machine without I/O.

Each node runs one *engine* process with this state machine, and all engines join one Corosync process group (CPG). The
engine serves the manager. The manager hands it *submissions* (messages for all members), and gets back the delivered
messages and *views* (member lists on which the engines have agreed). A *ring* is one membership of Corosync itself.

Corosync provides an agreed order of messages and membership changes within a ring. This module adds the following:

* Corosync's membership changes in steps, each node may see different steps, and the quorum service reports a ring on a
  separate stream. So the engines agree after every change. Each *freezes* its view (stops delivering messages), waits
  for the quorum callback of the same ring, and multicasts its state (`EngineState`). The new view begins, at the same
  point of the order for all, when every member has sent its state after the same change, with the same ring and
  members.
* Every engine is in the group as long as it runs, and its state says whether it has a manager. So all engines know all
  views of a ring, and a view id (ring sequence, ring representative, number within the ring) is never reused.
* A node that was paused may have missed messages, although Corosync lets it rejoin. So a node counts as up to date
  (`transitional`) only with proof: the same previous view, and the same count and digest of delivered messages. All
  other nodes are synchronized again.
* Corosync may deliver in a new ring what was queued in the previous one. So each message names its view and is valid
  only there.
* An accepted multicast is only queued, so a submission is complete only when it is delivered back to its sender. If the
  ring stays the same, a message that was not delivered before the freeze reached nobody and is sent again. In a new
  ring its fate is unknown, and it is reported as lost.
* Corosync keeps a stalled engine in the group. An engine that does not answer is excluded by an ordered message until
  it is heard again.
* A Corosync that has just started is alone for a moment, even if its peers are up. A ring without quorum is not
  reported that early, because a node whose Corosync was killed would otherwise stop its services.

The start of a view depends only on the group's stream, which is the same for all nodes in a ring.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import assert_never

import msgspec

from quorate.core.corosync import messages
from quorate.core.corosync.interface import (
    CancelTimer,
    CancelWaitForAll,
    CorosyncFound,
    CorosyncLost,
    Effect,
    EngineReport,
    Event,
    GroupMessageReceived,
    GroupStreamDrained,
    JoinGroup,
    LeaveGroup,
    ManagerGone,
    ManagerRequest,
    ManagerRevived,
    MembersChanged,
    MulticastResult,
    ProcessPaused,
    QuorumChanged,
    RingId,
    SendMulticast,
    SetTimer,
    TimerFired,
    ToManager,
    TotemChanged,
)
from quorate.core.corosync.send_queue import SendQueue
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NO_VIEW, NodeId, ViewId
from quorate.model.settings.token_beyond_pace import pace_ms

SEND_BUFFER_BYTES = 32 * 1024 * 1024
# the successive pauses before a multicast that Corosync did not accept is retried
_BACK_OFF_NS = tuple(int(ms * MILLISECOND) for ms in (0.2, 0.5, 1, 2, 5, 10))
# an agreement that has not completed by then is restarted with an `AgreementRequest`
_AGREEMENT_RETRY_NS = 500 * MILLISECOND
_CONTROL_MAX = 64  # the most control packets that may be queued


class _PartialMessage(msgspec.Struct):
    """A long message whose last piece has not arrived yet."""

    number: int
    parts: list[bytes]
    size: int


class CorosyncGroup:
    """The engine's state machine: `handle` takes the events of `interface` and returns effects."""

    def __init__(self, node: NodeId, token_ms: int = 1000, first_number: int = 0) -> None:
        """`first_number` is the first view number in a ring for which no earlier view is known. It must exceed those of
        an earlier run.
        """
        self._node = node
        self._first_number = first_number
        self.epoch = 0  # the version number of the cluster settings in force
        self._set_timeouts(token_ms)
        self._now = 0
        self._effects: list[Effect] = []
        # After a pause of this process, the other nodes may only seem lost. A smaller ring is not announced before
        # this.
        self._pause_hold_until = 0
        self._startup_until = 0  # until then, the peers of a newly found Corosync may still join
        self._is_corosync_reachable = False
        self._quorum_ring: RingId | None = None
        self._quorate = False
        self._incarnation = 0  # identifies the run of the manager that asked to join; 0 if there is none
        self._is_manager_stalled = False  # the manager was removed from the group because it stopped responding
        self._agreement_request_count = 0
        self._refused_multicasts = 0  # consecutive multicasts that Corosync did not accept
        self.counters = dict.fromkeys(
            ("views", "delivered", "sent", "try_again", "dropped_other_view", "agreements_again", "refused"), 0
        )
        self._forget_group()
        self._forget_manager()

    def _set_timeouts(self, token_ms: int) -> None:
        # A pause sets `_pause_hold_until` this far ahead: Corosync may form a ring of its own first, and then merge it.
        self._pause_hold_ns = (token_ms + 2 * pace_ms(token_ms)) * MILLISECOND
        self._silence_limit_ns = max(token_ms + pace_ms(token_ms), 1000) * MILLISECOND

    def _forget_group(self) -> None:
        """Reset the group state for a new handle. Nothing from the previous stream is valid."""
        self._ring: RingId | None = None
        self._ring_nodes: tuple[int, ...] = ()
        self._members: tuple[int, ...] = ()  # engines in the group
        self._excluded_members: tuple[int, ...] = ()  # the members that do not answer
        self._change_id = 0  # identifies the last change; the same on all nodes that saw it
        self._member_states: dict[int, messages.EngineState] = {}
        self._latest_view_id = NO_VIEW
        self._is_frozen = True
        self._frozen_since = 0
        self._must_announce = False  # whether this node still has to announce its state
        self._assemblies: dict[int, _PartialMessage] = {}
        self._serials: dict[int, int] = {}  # serial of each sender's last message in this view
        self._sent_serial = 0
        self._control_queue: list[bytes] = []
        self._pending_multicast: bytes | None = None  # a multicast that Corosync has not accepted yet
        self._pending_is_control = False
        self._waiting_to_send = False
        # the last view that the engines agreed on, whether or not the manager is in it
        self._engine_view: group.View | None = None

    def _forget_manager(self) -> None:
        self.view: group.View | None = None  # the view that the manager is in
        self._previous_view_id = NO_VIEW
        self._delivered_count = 0
        self._digest = 0
        self._outgoing = SendQueue()
        self._reported_free_bytes: int | None = None
        if self._pending_multicast is not None and not self._pending_is_control:
            self._pending_multicast = None

    @property
    def ring_nodes(self) -> tuple[int, ...] | None:
        """The nodes in the ring, with or without a manager; None while there is no ring."""
        return None if self._ring is None else self._ring_nodes

    @property
    def is_quorate(self) -> bool:
        """Whether votequorum considers the current ring quorate."""
        return self._quorate

    def handle(self, event: Event, now: int) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[Event], now: int) -> list[Effect]:
        self._now = now
        for event in events:
            self._dispatch(event, now)
        self._send_next(now)
        effects, self._effects = self._effects, []
        return effects

    def _dispatch(self, event: Event, now: int) -> None:
        match event:
            case GroupMessageReceived(node=node, data=data):
                self._on_received(node, data)
            case GroupStreamDrained():  # no more events of the group's stream are waiting
                self._announce_state(now)
            case MulticastResult(accepted=accepted):
                self._on_sent(accepted, now)
            case ManagerRequest(request=request):
                self._on_request(request)
            case MembersChanged():
                self._on_members(event)
            case TotemChanged(ring=ring, nodes=nodes):
                self._on_ring(ring, nodes)
            case QuorumChanged():
                self._on_quorum(event, now)
            case TimerFired(name=name):
                self._on_timer(name, now)
            case ProcessPaused(gap_ms=gap_ms):
                self._report("paused", gap_ms=str(gap_ms))
                self._notify_manager(
                    group.Diagnosis(code="paused", peer=None, link=None, fields={"gap_ms": str(gap_ms)})
                )
                self._pause_hold_until = now + self._pause_hold_ns
            case CorosyncFound():
                self._is_corosync_reachable = True
                self._startup_until = now + self._silence_limit_ns
                self._forget_group()
                self._effects.append(JoinGroup())
            case CorosyncLost(cause=cause):
                self._on_corosync_lost(cause)
            case ManagerGone(cause=cause):
                self._report("manager-gone", cause=cause)
                self._leave(report_lost=False)
                self._is_manager_stalled = True
            case ManagerRevived():
                if self._is_manager_stalled:
                    self._notify_manager(group.EngineDied(cause="the manager stalled and was taken out; join again"))
                self._is_manager_stalled = False
            case _:
                assert_never(event)

    def _on_request(self, request: group.EngineRequest) -> None:
        match request:
            case group.JoinRequest(incarnation=incarnation):
                self._leave(report_lost=False)
                self._is_manager_stalled = False
                self._incarnation = incarnation or 1
                self._send_flow_control()
                self._request_agreement()
            case group.LeaveRequest():
                self._leave(report_lost=True)
            case group.SubmitRequest(token=token, payload=payload):
                self._submit(token, payload)
            case group.EngineStatusRequest():
                pass  # the I/O layer answers this, because it knows the links
            case group.PeerOffRequest():
                pass  # Corosync decides by itself when a node is lost
            case group.CancelWaitRequest():
                # Without a view, the request was meant for a Corosync that has exited since.
                if self.view is not None and self.view.is_quorum_vetoed:
                    self._effects.append(CancelWaitForAll())
            case group.ReconfigureRequest(settings=agreed):
                if agreed.epoch >= self.epoch:  # the I/O layer has already reconfigured Corosync
                    self.epoch = agreed.epoch
                    self._set_timeouts(agreed.token_ms)
                self._notify_manager(group.ReconfigureReply(epoch=self.epoch, problem=""))
            case _:
                assert_never(request)

    def _submit(self, token: int, payload: bytes) -> None:
        """Queue a submission. `token` is the manager's id for it, and is unrelated to Corosync's token."""
        if not self._incarnation:
            self._refuse(token, "left")
        elif len(payload) > group.MESSAGE_BYTES_MAX:
            self._refuse(token, "too-long")
        elif self._outgoing.queued_bytes + len(payload) > 2 * SEND_BUFFER_BYTES:
            self._refuse(token, "overflow")
        else:
            self._outgoing.put(token, payload)
            self._send_flow_control()

    def _refuse(self, token: int, cause: str) -> None:
        self.counters["refused"] += 1
        self._notify_manager(group.SubmissionLost(token=token, cause=cause))

    def _leave(self, report_lost: bool, cause: str = "left") -> None:
        """Take the manager out of the group from the next view on. It receives no more events.

        If `report_lost` is true, it is first notified that its pending submissions are lost.
        """
        if not self._incarnation:
            return
        if report_lost:
            for token in self._outgoing.abandon_all():
                self._notify_manager(group.SubmissionLost(token=token, cause=cause))
        self._incarnation = 0
        self._forget_manager()
        self._request_agreement()

    def _on_corosync_lost(self, cause: str) -> None:
        """Discard all state that came from Corosync. The manager joins again when it is notified."""
        self._is_corosync_reachable = False
        self._quorum_ring = None
        self._report("corosync-lost", cause=cause)
        self._end_session(cause)

    def _end_session(self, cause: str) -> None:
        self._forget_group()
        # "again" is the timer that restarts a stuck agreement
        self._effects += (CancelTimer(name="again"), LeaveGroup())
        if self._incarnation:
            self._leave(report_lost=True, cause="view-change")
            self._notify_manager(group.EngineDied(cause=cause))
        if self._is_corosync_reachable:
            self._effects.append(JoinGroup())

    def _on_members(self, event: MembersChanged) -> None:
        if self._node not in event.members:
            self._end_session("Corosync took this node's engine out of the group")
            return
        self._members = tuple(sorted(event.members))
        changed_nodes = {*event.left, *event.joined}
        self._excluded_members = tuple(node for node in self._excluded_members if node not in changed_nodes)
        for node in event.left:
            self._member_states.pop(node, None)
        self._freeze(f"members {self._members} {sorted(event.left)} {sorted(event.joined)}")

    def _on_ring(self, ring: RingId, nodes: tuple[int, ...]) -> None:
        if ring == self._ring:
            return
        # Right after this node joins the group, Corosync reports the current ring to it alone. All nodes must compute
        # the same `_change_id`, so this report must not count as a change.
        is_first = self._ring is None and self._change_id != 0
        self._ring = ring
        self._ring_nodes = tuple(sorted(nodes))
        self._member_states = {}
        self._excluded_members = ()
        self._freeze("" if is_first else f"ring {ring.sequence} {ring.node}")

    def _on_quorum(self, event: QuorumChanged, now: int) -> None:
        is_same_ring = event.ring == self._quorum_ring
        if event.quorate != self._quorate:
            if is_same_ring and not self._must_announce:
                self._request_agreement()
            self._report("votequorum", quorate=str(event.quorate).lower())
        self._quorum_ring = event.ring
        self._quorate = event.quorate
        self._announce_state(now)

    def _freeze(self, change: str) -> None:
        """Stop delivering in this view, and start agreeing on the next. `change` is the same text on all nodes that see
        the change.
        """
        if change:
            self._change_id = zlib.crc32(change.encode()) | 1 << 32
        if not self._is_frozen or not self._frozen_since:
            self._frozen_since = self._now
        self._is_frozen = True
        self._must_announce = True

    def _announce_state(self, now: int) -> None:
        """Multicast this node's state, once the quorum service has reported the same ring."""
        ring = self._ring
        if not self._must_announce or ring is None or self._quorum_ring != ring or self._node not in self._members:
            return
        former_nodes = self._engine_view.nodes if self._engine_view is not None else ()
        if now < self._pause_hold_until and not set(former_nodes) <= set(self._ring_nodes):
            self._effects.append(SetTimer(name="hold", at=self._pause_hold_until))
            return  # this node was paused, so the others are probably still there
        if (
            self._engine_view is None
            and now < self._startup_until
            and not self._quorate
            and not self._is_peer_waiting_for_view
        ):
            self._effects.append(SetTimer(name="hold", at=self._startup_until))
            return
        self._must_announce = False
        self._send_control(
            messages.EngineState(
                format=messages.FORMAT,
                ring_sequence=ring.sequence,
                ring_node=ring.node,
                change_id=self._change_id,
                members=self._participants,
                previous_view=self._previous_view_id,
                delivered_count=self._delivered_count,
                digest=self._digest,
                latest_view=self._latest_view_id,
                first_number=self._first_number,
                quorate=self._quorate,
                incarnation=self._incarnation,
            )
        )
        self._effects.append(SetTimer(name="again", at=now + _AGREEMENT_RETRY_NS))

    @property
    def _is_peer_waiting_for_view(self) -> bool:
        """Whether another engine in the ring had a view, so that its manager is waiting for the next."""
        return any(
            member_state.previous_view != NO_VIEW
            for node, member_state in self._member_states.items()
            if node != self._node
        )

    def _request_agreement(self, excluded: tuple[int, ...] = ()) -> None:
        """Ask all engines to agree on a view again, leaving out the nodes in `excluded`."""
        if self._ring is not None:
            self._agreement_request_count += 1
            self._send_control(
                messages.AgreementRequest(self._ring.sequence, self._ring.node, self._agreement_request_count, excluded)
            )

    def _on_timer(self, name: str, now: int) -> None:
        if name == "send":  # retry a multicast that Corosync did not accept
            self._waiting_to_send = False
        elif name == "hold":  # the announcement of this node's state was put off
            self._announce_state(now)
        elif name == "again" and self._is_frozen:
            # A message was missed, or a member does not answer. Try again.
            self.counters["agreements_again"] += 1
            silent_members: tuple[int, ...] = ()
            if now - self._frozen_since > self._silence_limit_ns:
                silent_members = tuple(member for member in self._members if member not in self._member_states)
            self._request_agreement(silent_members)
            self._effects.append(SetTimer(name="again", at=now + _AGREEMENT_RETRY_NS))

    def _on_agreement_request(self, node: int, request: messages.AgreementRequest) -> None:
        if self._ring != RingId(request.ring_sequence, request.ring_node) or not self._members:
            return
        self._excluded_members = tuple(sorted({*request.excluded_nodes} & {*self._members} - {node}))
        if not request.excluded_nodes:
            # a member that has not answered by the next agreement request counts as silent
            self._member_states = {}
        self._freeze(f"nudge {node} {request.serial}")
        if self._node in self._excluded_members:
            self._request_agreement()  # this node is late but alive

    @property
    def _participants(self) -> tuple[int, ...]:
        """The engines in the group that take part in the agreement: all but the excluded ones."""
        return tuple(member for member in self._members if member not in self._excluded_members)

    def _on_member_state(self, node: int, member_state: messages.EngineState) -> None:
        if self._ring is None or RingId(member_state.ring_sequence, member_state.ring_node) != self._ring:
            return
        if member_state.format != messages.FORMAT:
            self._report("version", peer=str(node), format=str(member_state.format))
            return
        self._member_states[node] = member_state
        if self._is_frozen:
            self._install_view()

    def _install_view(self) -> None:
        """Install the new view if all members have sent matching states."""
        participants = self._participants
        received_states = [self._member_states[member] for member in participants if member in self._member_states]
        matching_states = [
            member_state
            for member_state in received_states
            if member_state.change_id == self._change_id and member_state.members == participants
        ]
        if len(matching_states) < len(participants) or self._ring is None or self._node not in participants:
            return
        own_state = self._member_states[self._node]
        view_id = self._next_view_id(self._ring, matching_states)
        if view_id <= self._latest_view_id or view_id <= self._previous_view_id:
            self._end_session(
                f"Corosync's ring went back from {max(self._latest_view_id, self._previous_view_id)} to {view_id}"
            )
            return
        state_of = dict(zip(participants, matching_states, strict=True))
        members = tuple(member for member in participants if state_of[member].incarnation)
        self._latest_view_id = view_id
        self._is_frozen = False
        self._frozen_since = 0
        self._assemblies = {}
        self._serials = {}
        self._sent_serial = 0
        self._engine_view = group.View(
            id=view_id,
            nodes=tuple(NodeId(node) for node in self._ring_nodes),
            members=tuple(NodeId(node) for node in members),
            transitional=tuple(
                NodeId(node) for node in members if node == self._node or _is_transitional(state_of[node], own_state)
            ),
            is_quorum_vetoed=not all(member_state.quorate for member_state in matching_states),
        )
        self.counters["views"] += 1
        self._effects.append(CancelTimer(name="again"))
        if own_state.incarnation and own_state.incarnation == self._incarnation:
            self._begin_view(self._engine_view)

    def _next_view_id(self, ring: RingId, member_states: list[messages.EngineState]) -> ViewId:
        """Return the next view id. Numbering within a ring continues from the highest that any member knows."""
        # A `ViewId` is (`counter`, `coordinator`, `minor`): the ring's sequence, its representative, and the number
        # within the ring.
        known_numbers = [
            member_state.latest_view.minor
            for member_state in member_states
            if (member_state.latest_view.counter, member_state.latest_view.coordinator) == (ring.sequence, ring.node)
        ]
        number = (
            max(known_numbers) + 1
            if known_numbers
            else max(member_state.first_number for member_state in member_states)
        )
        return ViewId(ring.sequence, ring.node, number)

    def _begin_view(self, view: group.View) -> None:
        """Start a view for the manager, and notify it."""
        if (self._previous_view_id.counter, self._previous_view_id.coordinator) == (
            view.id.counter,
            view.id.coordinator,
        ):
            self._outgoing.requeue_in_flight()
        else:
            for token in self._outgoing.abandon_in_flight():
                self._notify_manager(group.SubmissionLost(token=token, cause="view-change"))
        if not self._pending_is_control:
            self._pending_multicast = None  # it belongs to the previous view
        self._previous_view_id = view.id
        self._delivered_count = self._digest = 0
        self.view = view
        self._report("view", id=str(view.id), members=" ".join(str(member) for member in view.members))
        self._notify_manager(group.ViewChanged(view=view))
        self._send_flow_control()

    def _on_received(self, node: int, data: bytes) -> None:
        try:
            packet = messages.decode(data)
        except msgspec.DecodeError:
            self._report("garbage", peer=str(node))
            return
        if node in self._excluded_members:  # it is answering again
            self._excluded_members = tuple(
                excluded_node for excluded_node in self._excluded_members if excluded_node != node
            )
            self._freeze(f"heard {node} {zlib.crc32(data)}")
        match packet:
            case messages.SubmissionPacket(view=view, serial=serial, pieces=pieces):
                self._on_data(node, view, serial, pieces)
            case messages.EngineState():
                self._on_member_state(node, packet)
            case messages.AgreementRequest():
                self._on_agreement_request(node, packet)
            case _:
                assert_never(packet)

    def _on_data(self, node: int, view: ViewId, serial: int, pieces: tuple[messages.SubmissionPiece, ...]) -> None:
        if self.view is None:
            return  # there is no manager to deliver to
        if self._is_frozen or view != self.view.id or node not in self.view.members:
            self.counters["dropped_other_view"] += 1
            return
        if serial != self._serials.get(node, 0) + 1:
            self._report("gap", peer=str(node), serial=str(serial))
            self._freeze("")
            self._request_agreement()
            return
        self._serials[node] = serial
        if node == self._node:
            self._outgoing.on_own_message_delivered()
        for piece in pieces:
            payload = self._reassemble(node, piece)
            if payload is None:
                continue
            token = self._outgoing.complete_submission(piece.number) if node == self._node else None
            self._delivered_count += 1
            self._digest = zlib.crc32(b"%d %d %d" % (node, piece.number, len(payload)), self._digest)
            self.counters["delivered"] += 1
            self._notify_manager(group.MessageDelivered(view=view, sender=NodeId(node), payload=payload, token=token))
        if node == self._node:
            self._send_flow_control()

    def _reassemble(self, node: int, piece: messages.SubmissionPiece) -> bytes | None:
        """Add a piece to the sender's message. Return the whole message if this was its last piece, or else None."""
        assembly = self._assemblies.get(node)
        if assembly is None or assembly.number != piece.number:
            if piece.is_last:
                self._assemblies.pop(node, None)
                return piece.payload
            assembly = self._assemblies[node] = _PartialMessage(piece.number, [], 0)
        assembly.parts.append(piece.payload)
        assembly.size += len(piece.payload)
        if assembly.size > group.MESSAGE_BYTES_MAX:
            del self._assemblies[node]
            self._report("garbage", peer=str(node))
            return None
        if not piece.is_last:
            return None
        del self._assemblies[node]
        return b"".join(assembly.parts)

    def _send_control(self, packet: messages.Packet) -> None:
        if len(self._control_queue) < _CONTROL_MAX:
            self._control_queue.append(messages.encode(packet))

    def _send_next(self, now: int) -> None:
        """Start the next multicast. Only one is pending at a time, and its `MulticastResult` event triggers the next."""
        if self._waiting_to_send or not self._members:
            return
        if self._pending_multicast is not None:
            pass  # Corosync did not accept it last time
        elif self._control_queue:
            self._pending_multicast = self._control_queue.pop(0)
            self._pending_is_control = True
        elif not self._is_frozen and self.view is not None and self._outgoing.may_send:
            self._sent_serial += 1
            data = messages.SubmissionPacket(self.view.id, self._sent_serial, self._outgoing.next_pieces())
            self._pending_multicast = messages.encode(data)
            self._pending_is_control = False
        if self._pending_multicast is not None:
            self._effects.append(SendMulticast(data=self._pending_multicast))

    def _on_sent(self, accepted: bool, now: int) -> None:
        if self._pending_multicast is None:
            return
        if accepted:
            self.counters["sent"] += 1
            self._refused_multicasts = 0
            self._pending_multicast = None
            return
        self.counters["try_again"] += 1
        self._waiting_to_send = True
        pause = _BACK_OFF_NS[min(self._refused_multicasts, len(_BACK_OFF_NS) - 1)]
        self._refused_multicasts += 1
        self._effects.append(SetTimer(name="send", at=now + pause))

    def _send_flow_control(self) -> None:
        """Report the free space in the send buffer to the manager, if it has changed significantly."""
        if not self._incarnation:
            return
        free_bytes = max(0, SEND_BUFFER_BYTES - self._outgoing.queued_bytes)
        reported_bytes = self._reported_free_bytes
        if (
            reported_bytes is None
            or (free_bytes == 0) != (reported_bytes == 0)
            or abs(free_bytes - reported_bytes) * 4 >= SEND_BUFFER_BYTES
        ):
            self._reported_free_bytes = free_bytes
            self._notify_manager(group.FlowControl(room_bytes=free_bytes))

    def _notify_manager(self, event: group.EngineEvent) -> None:
        self._effects.append(ToManager(event=event))

    def _report(self, code: str, **fields: str) -> None:
        self._effects.append(EngineReport(code=code, fields=tuple(sorted(fields.items()))))


def _is_transitional(peer_state: messages.EngineState, own_state: messages.EngineState) -> bool:
    """Return whether the other node was in the same previous view and delivered the same messages."""
    return (
        own_state.previous_view != NO_VIEW
        and peer_state.previous_view == own_state.previous_view
        and peer_state.delivered_count == own_state.delivered_count
        and peer_state.digest == own_state.digest
    )
