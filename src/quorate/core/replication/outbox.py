"""What this node says in its view: entries wait until it holds the state, and the engine has room for them."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.entries import Message
from quorate.model.ids import MILLISECOND, ViewId

from .envelopes import Envelopes, Received
from .output import Output

WAITING_MAX = 20_000  # entries kept until this node may send
FLOW_TIMER = "replication-flow"
FLOW_RETRY_NS = 20 * MILLISECOND  # before the engine is given more of what had to wait
FULL = "too many entries wait"
NO_ROOM = frozenset({FULL, "left", "overflow"})  # causes of a loss after which the same, said again at once, would be lost again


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
