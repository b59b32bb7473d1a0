"""Sends and receives this node's messages for the replicated log.

`Outbox` queues entries until this node is synced and the engine (the membership and messaging process) has room for
them. `MessageCodec` splits long messages and reassembles them. Each message is valid only in the view (agreed
membership) that it was sent in.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.entries import Message, MessageFragment, Snapshot
from quorate.model.ids import MILLISECOND, ViewId

QUEUED_ENTRIES_MAX = 20_000  # the most entries that are queued until this node may send
FLOW_TIMER = "replication-flow"
FLOW_RETRY_NS = 20 * MILLISECOND  # the delay before more queued entries are given to the engine
QUEUE_FULL_CAUSE = "too many entries wait"  # the cause of an entry's loss when the queue is full
# If an entry was lost for one of these reasons, an immediate retry would fail too.
NO_ROOM_CAUSES = frozenset({QUEUE_FULL_CAUSE, "left", "overflow"})


class Outbox:
    """Sends this node's messages in its view, and queues the entries that must wait."""

    def __init__(self, outputs: list[ManagerOutput]) -> None:
        self._outputs = outputs  # the replica's list of outputs, to which effects are appended
        self._codec = MessageCodec()
        self.queued_entries: list[entries.Entry] = []
        # How many bytes the engine could still accept at its last report. 0 means try again later, and None means no
        # report yet.
        self.room_bytes: int | None = None

    def send(self, view: ViewId, message: Message) -> None:
        self._outputs.extend(self._codec.build_submissions(view, message))

    @property
    def can_send_now(self) -> bool:
        """Whether an entry can be sent at once: no others are queued, and the engine has room."""
        return not self.queued_entries and self.room_bytes != 0

    @property
    def has_action_request_in_flight(self) -> bool:
        return self._codec.has_action_request_in_flight

    def enqueue(self, entry: entries.Entry) -> list[ManagerOutput]:
        """Queue an entry until it can be sent. If the queue is full, return the event that reports the entry as lost."""
        if len(self.queued_entries) >= QUEUED_ENTRIES_MAX:
            return [ev.EntryLost(entry=entry, cause=QUEUE_FULL_CAUSE)]
        self.queued_entries.append(entry)
        return []

    def send_queued(self, view: ViewId, now: int) -> None:
        """Send the queued entries in order, as many as the engine has room for. Set a timer for the rest."""
        if self.room_bytes == 0:
            return
        sent_bytes = 0
        while self.queued_entries and (self.room_bytes is None or sent_bytes < self.room_bytes):
            previous_length = len(self._outputs)
            self.send(view, self.queued_entries.pop(0))
            sent_bytes += sum(_submitted_bytes(effect) for effect in self._outputs[previous_length:])
        if self.queued_entries:
            self._outputs.append(fx.SetTimer(name=FLOW_TIMER, at=now + FLOW_RETRY_NS))

    def abandon_view(self) -> list[entries.Entry]:
        """Handle the end of the view, and return the entries that are lost with it. The others stay queued for the next
        view.
        """
        lost_entries = [
            *self._codec.abandon_view(),
            *(entry for entry in self.queued_entries if entries.is_view_bound(entry)),
        ]
        self.queued_entries = [entry for entry in self.queued_entries if not entries.is_view_bound(entry)]
        return lost_entries

    def pop_lost_message(self, token: int) -> Message | None:
        """Forget and return the message whose submission the engine has lost."""
        return self._codec.pop_lost_message(token)

    def receive(self, event: group.MessageDelivered, view: ViewId | None) -> DeliveryResult:
        return self._codec.receive(event, view)


def _submitted_bytes(output: ManagerOutput) -> int:
    if isinstance(output, fx.ToEngine) and isinstance(output.request, group.SubmitRequest):
        return len(output.request.payload)
    return 0


# Each message is wrapped in an envelope that names its view, and is split into parts if it is long. Each submission to
# the engine has a number (`token`), which the engine quotes when it reports the delivery or loss.
# The code below splits and reassembles messages, and tracks which of this node's messages are in flight. It does not
# interpret a message or handle its loss. A message has at most `MESSAGE_PARTS_MAX` parts, and only one message per
# sender is reassembled at a time.

PART_BYTES = 48 * 1024  # every engine can carry at least 60 KiB in one message
MESSAGE_PARTS_MAX = 1_400  # 64 MiB


class DeliveryResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one delivery by the engine."""

    message: Message | None = None  # a complete message for this view, or None
    stale_own_message: Message | None = None  # this node's own message, if it was delivered in the wrong view
    decode_error: str = ""  # why the payload could not be decoded


class MessageCodec:
    """Encodes messages for the engine, tracks those in flight, and decodes and reassembles deliveries."""

    def __init__(self) -> None:
        self._next_token = 1
        self._next_message_number = 1
        # The messages in flight, by token. A split message is stored under the token of its last part.
        self._in_flight: dict[int, Message] = {}
        # The messages being reassembled, by sender: (message number, part count, data so far).
        self._partial_messages: dict[int, tuple[int, int, list[bytes]]] = {}

    @property
    def has_action_request_in_flight(self) -> bool:
        return any(isinstance(message, entries.ActionRequest) for message in self._in_flight.values())

    def build_submissions(self, view: ViewId, message: Message) -> list[fx.ToEngine]:
        """Return the submissions that carry the message, in order."""
        payload = entries.encode(view, message)
        bulk = isinstance(message, Snapshot)  # set for all parts or none, because they must stay in order
        if len(payload) <= PART_BYTES:
            return [self._submit(message, payload, bulk or isinstance(message, entries.IncidentsShared))]
        number = self._next_message_number
        self._next_message_number += 1
        count = -(-len(payload) // PART_BYTES)
        submissions = []
        for i in range(count):
            part = MessageFragment(
                message=number, number=i, count=count, data=payload[i * PART_BYTES : (i + 1) * PART_BYTES]
            )
            submissions.append(self._submit(message if i == count - 1 else part, entries.encode(view, part), bulk))
        return submissions

    def _submit(self, message: Message, payload: bytes, bulk: bool) -> fx.ToEngine:
        token = self._next_token
        self._next_token += 1
        self._in_flight[token] = message
        return fx.ToEngine(request=group.SubmitRequest(token=token, payload=payload, bulk=bulk))

    def pop_lost_message(self, token: int) -> Message | None:
        """Forget and return the message, or message part, whose submission was lost."""
        return self._in_flight.pop(token, None)

    def abandon_view(self) -> list[entries.Entry]:
        """Handle the end of the view: discard the partly received messages, and return the entries that were in flight."""
        entries_sent = [message for message in self._in_flight.values() if isinstance(message, entries.ENTRY_TYPES)]
        self._in_flight = {}
        self._partial_messages = {}
        return entries_sent

    def receive(self, event: group.MessageDelivered, view: ViewId | None) -> DeliveryResult:
        own_message = None if event.token is None else self._in_flight.pop(event.token, None)
        try:
            envelope = entries.decode(event.payload)
        except msgspec.MsgspecError as error:
            return DeliveryResult(decode_error=str(error))
        if view is None or envelope.view != view:
            return DeliveryResult(stale_own_message=own_message)
        if not isinstance(envelope.message, MessageFragment):
            return DeliveryResult(message=envelope.message)
        return self._assemble(event.sender, envelope.message)

    def _assemble(self, sender: int, part: MessageFragment) -> DeliveryResult:
        if not 0 < part.count <= MESSAGE_PARTS_MAX:
            return DeliveryResult(decode_error=f"a message of {part.count} parts")
        if part.number == 0:
            self._partial_messages[sender] = (part.message, part.count, [])
        partial_message = self._partial_messages.get(sender)
        if partial_message is None or partial_message[0] != part.message or len(partial_message[2]) != part.number:
            return DeliveryResult()  # the rest of a message that began in another view
        partial_message[2].append(part.data)
        if len(partial_message[2]) < partial_message[1]:
            return DeliveryResult()
        del self._partial_messages[sender]
        try:
            message = entries.decode(b"".join(partial_message[2])).message
        except msgspec.MsgspecError as error:
            return DeliveryResult(decode_error=str(error))
        return (
            DeliveryResult(decode_error="a part within a part")
            if isinstance(message, MessageFragment)
            else DeliveryResult(message=message)
        )
