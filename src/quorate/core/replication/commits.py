"""How far the entries of a view are: applied here, received and on disk at the other members, committed; and when this member acknowledges
how far it is.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.model import entries
from quorate.model.ids import MILLISECOND

NEEDS_ACK = (
    entries.Change,
    entries.ActionRequest,
    entries.ActionCancel,
    entries.FenceRequest,
    entries.FenceResult,
    entries.ManagerLapsed,
    entries.PeerLapsed,
    entries.TakeoverWord,
    entries.ShutdownDone,
)


class Slot(msgspec.Struct):
    """An entry of this view that is applied and not yet committed. `index`: its number in the view."""

    index: int
    entry: entries.Entry
    mine: bool = False
    config: bool = False
    forced: bool = False


class Commits:
    """Counts how far the entries of a view are applied, acknowledged and committed. `index` is the last entry that was applied, `committed`
    the last that is committed. They count from 1 in each view."""

    def __init__(self) -> None:
        self.index = 0
        self.committed = 0
        self._slots: dict[int, Slot] = {}
        self.received: dict[str, int] = {}  # the last entry, by member, as that has said
        self.durable: dict[str, int] = {}

    def add(self, slot: Slot) -> None:
        self._slots[slot.index] = slot

    def acknowledged(self, name: str, ack: entries.Ack) -> None:
        self.received[name] = max(self.received.get(name, 0), ack.received)
        self.durable[name] = max(self.durable.get(name, 0), ack.durable)

    @property
    def next(self) -> Slot | None:
        """What is to be committed before anything else."""
        return self._slots.get(self.committed + 1)

    def having(self, slot: Slot, names: Collection[str]) -> tuple[str, ...]:
        """Who of them has it: on disk, if it is the configuration's."""
        counted = self.durable if slot.config else self.received
        return tuple(name for name in names if counted.get(name, 0) >= slot.index)

    def commit(self, slot: Slot) -> None:
        self.committed = slot.index
        del self._slots[slot.index]

    def all_have(self, names: Collection[str], index: int) -> bool:
        """Whether all of them have said that they received that entry."""
        return all(self.received.get(name, 0) >= index for name in names)

    def awaits(self, request: str) -> bool:
        """Whether something that was applied for this request waits for commitment."""
        return any(getattr(slot.entry, "request", "") == request for slot in self._slots.values())

    @property
    def awaits_configuration(self) -> bool:
        return any(slot.config for slot in self._slots.values())


ACK_DELAY_NS = 20 * MILLISECOND  # what came is told after this, if the disk has not answered before
ACK_RETRY_NS = 50 * MILLISECOND  # before one is said again that the engine lost
ACK_TIMER = "replication-ack"


class Acknowledgements:
    """One is under way at a time, and a change of the configuration is acknowledged once, when it is on disk (or late):
    load makes acknowledgements fewer, not more."""

    def __init__(self) -> None:
        self._sent = (0, 0)  # received, durable
        self._is_under_way = False
        self._is_wanted = False
        self._hurries = False  # it need not wait for the disk

    def want(self, *, hurries: bool) -> None:
        """Somebody waits for this member's word."""
        self._is_wanted = True
        self._hurries = self._hurries or hurries

    def hurry(self) -> None:
        """The disk is late: what has been received is told without it."""
        self._hurries = True

    def take(self, received: int, durable: int) -> bool:
        """Whether one is due that says so much; it counts as under way then."""
        if self._is_under_way or not self._is_wanted or (received <= self._sent[0] and durable <= self._sent[1]):
            return False
        if durable <= self._sent[1] and not self._hurries:
            return False  # the disk's answer, or the timer, brings us here again
        self._is_under_way = True
        self._hurries = False
        self._sent = (received, durable)
        if received == durable:
            self._is_wanted = False
        return True

    def arrived(self) -> None:
        self._is_under_way = False

    def lost(self) -> None:
        """The engine could not send it: all of it is to be said again."""
        self._sent = (0, 0)
        self._is_under_way = False
        self._is_wanted = self._hurries = True
