"""What this node says in its view: entries wait until it holds the state, and the engine has room for them."""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.entries import Message, Part, Snapshot
from quorate.model.ids import MILLISECOND, ViewId

WAITING_MAX = 20_000  # entries kept until this node may send
FLOW_TIMER = "replication-flow"
FLOW_RETRY_NS = 20 * MILLISECOND  # before the engine is given more of what had to wait
FULL = "too many entries wait"
NO_ROOM = frozenset(
    {FULL, "left", "overflow"}
)  # causes of a loss after which the same, said again at once, would be lost again


class Outbox:
    """Sends this node's messages in its view, and keeps the entries that must wait. `room` is how many bytes the engine still took when it
    told last; 0: try again later."""

    def __init__(self, out: list[Output]) -> None:
        self._out = out
        self._courier = Envelopes()
        self.waiting: list[entries.Entry] = []
        self.room: int | None = None

    def send(self, view: ViewId, message: Message) -> None:
        self._out.extend(self._courier.send(view, message))

    @property
    def is_free(self) -> bool:
        """An entry need not wait for others, nor for the engine."""
        return not self.waiting and self.room != 0

    def keep(self, entry: entries.Entry) -> list[Output]:
        """Keep an entry until it can be sent. If too many wait, it is lost, and that is told."""
        if len(self.waiting) >= WAITING_MAX:
            return [ev.EntryLost(entry=entry, cause=FULL)]
        self.waiting.append(entry)
        return []

    def send_waiting(self, view: ViewId, now: int) -> None:
        """Send the waiting entries in order: as many as the engine has room for, the rest a moment later."""
        if self.room == 0:
            return
        sent = 0
        while self.waiting and (self.room is None or sent < self.room):
            before = len(self._out)
            self.send(view, self.waiting.pop(0))
            sent += sum(_submitted_bytes(effect) for effect in self._out[before:])
        if self.waiting:
            self._out.append(fx.SetTimer(name=FLOW_TIMER, at=now + FLOW_RETRY_NS))

    def abandon(self) -> list[entries.Entry]:
        """The view is over: entries that are lost with it. The others wait for the next."""
        lost = [*self._courier.abandon(), *(entry for entry in self.waiting if entries.is_of_its_view(entry))]
        self.waiting = [entry for entry in self.waiting if not entries.is_of_its_view(entry)]
        return lost

    def lost(self, token: int) -> Message | None:
        """The message whose submission the engine has lost."""
        return self._courier.lost(token)

    def receive(self, event: group.Delivered, view: ViewId | None) -> Received:
        return self._courier.receive(event, view)


def _submitted_bytes(output: Output) -> int:
    if isinstance(output, fx.ToEngine) and isinstance(output.request, group.Submit):
        return len(output.request.payload)
    return 0


# Messages of the log as the engine carries them: in envelopes, cut where they are long, with a token each.
# Decided here: how a message is cut and put together again, and which of this node's messages are on their way. Not decided here: what a
# message means, what follows from its loss. Bounds: a message of `MESSAGE_PARTS_MAX` parts; for each sender one message is being put
# together.

PART_BYTES = 48 * 1024  # an engine carries at least 60 KiB at once
MESSAGE_PARTS_MAX = 1_400  # 64 MiB


class Received(msgspec.Struct, frozen=True, kw_only=True):
    """What one delivery brought. `message`: whole and meant for this view, else None. `void`: this node's own message,
    delivered in a view for which it was not meant. `fault`: why it could not be read."""

    message: Message | None = None
    void: Message | None = None
    fault: str = ""


class Envelopes:
    def __init__(self) -> None:
        self._next_token = 1
        self._next_number = 1
        self._sent: dict[int, Message] = {}  # token -> message on its way; of a cut one the last part has its token
        self._parts: dict[int, tuple[int, int, list[bytes]]] = {}  # sender -> message's number, count, data so far

    def send(self, view: ViewId, message: Message) -> list[fx.ToEngine]:
        """The submissions that carry the message, in order."""
        payload = entries.encode(view, message)
        bulk = isinstance(message, Snapshot)  # all parts or none: they must keep their order
        if len(payload) <= PART_BYTES:
            return [self._submit(message, payload, bulk)]
        number = self._next_number
        self._next_number += 1
        count = -(-len(payload) // PART_BYTES)
        out = []
        for i in range(count):
            part = Part(message=number, number=i, count=count, data=payload[i * PART_BYTES : (i + 1) * PART_BYTES])
            out.append(self._submit(message if i == count - 1 else part, entries.encode(view, part), bulk))
        return out

    def _submit(self, message: Message, payload: bytes, bulk: bool) -> fx.ToEngine:
        token = self._next_token
        self._next_token += 1
        self._sent[token] = message
        return fx.ToEngine(request=group.Submit(token=token, payload=payload, bulk=bulk))

    def lost(self, token: int) -> Message | None:
        """The message (or part of one) whose submission was lost."""
        return self._sent.pop(token, None)

    def abandon(self) -> list[entries.Entry]:
        """The view is over: forget what is half here, and give back the entries that were on their way."""
        entries_sent = [message for message in self._sent.values() if isinstance(message, entries.ENTRY_TYPES)]
        self._sent = {}
        self._parts = {}
        return entries_sent

    def receive(self, event: group.Delivered, view: ViewId | None) -> Received:
        own = None if event.token is None else self._sent.pop(event.token, None)
        try:
            envelope = entries.decode(event.payload)
        except msgspec.MsgspecError as error:
            return Received(fault=str(error))
        if view is None or envelope.view != view:
            return Received(void=own)
        if not isinstance(envelope.message, Part):
            return Received(message=envelope.message)
        return self._assemble(event.sender, envelope.message)

    def _assemble(self, sender: int, part: Part) -> Received:
        if not 0 < part.count <= MESSAGE_PARTS_MAX:
            return Received(fault=f"a message of {part.count} parts")
        if part.number == 0:
            self._parts[sender] = (part.message, part.count, [])
        current = self._parts.get(sender)
        if current is None or current[0] != part.message or len(current[2]) != part.number:
            return Received()  # the rest of a message whose beginning was in another view
        current[2].append(part.data)
        if len(current[2]) < current[1]:
            return Received()
        del self._parts[sender]
        try:
            message = entries.decode(b"".join(current[2])).message
        except msgspec.MsgspecError as error:
            return Received(fault=str(error))
        return Received(fault="a part within a part") if isinstance(message, Part) else Received(message=message)
