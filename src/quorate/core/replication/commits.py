"""Tracks the progress of the log entries in one view (agreed membership), and decides when this member sends an
acknowledgement.

An entry is applied on this node, then acknowledged by the members as received or as written to disk, and finally
committed. `entry_log` has the rule for committing.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.model import entries
from quorate.model.ids import MILLISECOND

# The entries that are committed only after they have been acknowledged.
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
    """An entry of this view that is applied but not committed yet."""

    index: int  # its position in the view's log
    entry: entries.Entry
    mine: bool = False  # this node submitted it
    config: bool = False  # such an entry must reach the disks
    forced: bool = False  # the operator forced the change


class Commits:
    """Counts how far the entries of a view are applied, acknowledged and committed. Indexes start at 1 in each view."""

    def __init__(self) -> None:
        self.index = 0
        self.committed = 0
        self._slots: dict[int, Slot] = {}
        self.received: dict[str, int] = {}  # by member: the last entry that it acknowledged as received
        self.durable: dict[str, int] = {}  # by member: the last entry that it acknowledged as on disk

    def add(self, slot: Slot) -> None:
        self._slots[slot.index] = slot

    def on_ack(self, name: str, ack: entries.Ack) -> None:
        self.received[name] = max(self.received.get(name, 0), ack.received)
        self.durable[name] = max(self.durable.get(name, 0), ack.durable)

    @property
    def next_slot(self) -> Slot | None:
        """The next entry to commit, or None if all are committed."""
        return self._slots.get(self.committed + 1)

    def acknowledged_by(self, slot: Slot, names: Collection[str]) -> tuple[str, ...]:
        """Return those of the named members that have acknowledged the entry: as on disk for a configuration change,
        otherwise as received.
        """
        progress = self.durable if slot.config else self.received
        return tuple(name for name in names if progress.get(name, 0) >= slot.index)

    def commit(self, slot: Slot) -> None:
        self.committed = slot.index
        del self._slots[slot.index]

    def have_all_received(self, names: Collection[str], index: int) -> bool:
        """Return whether all the named members have acknowledged receiving the entry at `index`."""
        return all(self.received.get(name, 0) >= index for name in names)

    def has_uncommitted_entry(self, request: str) -> bool:
        """Return whether an entry of this request is applied but not committed yet."""
        return any(getattr(slot.entry, "request", "") == request for slot in self._slots.values())

    @property
    def has_uncommitted_configuration(self) -> bool:
        """Whether a configuration change is applied but not committed yet."""
        return any(slot.config for slot in self._slots.values())


ACK_DELAY_NS = 20 * MILLISECOND  # receipt is acknowledged after this time if the disk has not answered by then
ACK_RETRY_NS = 50 * MILLISECOND  # the delay before an acknowledgement that the engine lost is sent again
ACK_TIMER = "replication-ack"


class Acknowledgements:
    """Decides when this member sends an acknowledgement.

    Only one is in flight at a time, and it covers all earlier entries. A configuration change is acknowledged once:
    when it is on disk, or when the disk write is overdue. So a higher load leads to fewer acknowledgements, not more.
    """

    def __init__(self) -> None:
        self._sent = (0, 0)  # the (received, durable) indexes of the last acknowledgement
        self._is_in_flight = False
        self._is_wanted = False
        self._is_urgent = False  # the next one need not wait for the disk

    def request(self, *, is_urgent: bool) -> None:
        """Record that an entry needs this member's acknowledgement. With `is_urgent`, it does not wait for the disk."""
        self._is_wanted = True
        self._is_urgent = self._is_urgent or is_urgent

    def skip_disk_wait(self) -> None:
        """Let the next acknowledgement report what was received without waiting for the disk, which is late."""
        self._is_urgent = True

    def begin_if_due(self, received: int, durable: int) -> bool:
        """Return whether an acknowledgement with these indexes should be sent now. If so, it counts as in flight."""
        if self._is_in_flight or not self._is_wanted or (received <= self._sent[0] and durable <= self._sent[1]):
            return False
        if durable <= self._sent[1] and not self._is_urgent:
            return False  # this is called again when the disk write completes or the timer fires
        self._is_in_flight = True
        self._is_urgent = False
        self._sent = (received, durable)
        if received == durable:
            self._is_wanted = False
        return True

    def on_delivered(self) -> None:
        """Record that this member's own acknowledgement has been delivered."""
        self._is_in_flight = False

    def on_lost(self) -> None:
        """Record that the engine could not send the acknowledgement, so that everything is acknowledged again."""
        self._sent = (0, 0)
        self._is_in_flight = False
        self._is_wanted = self._is_urgent = True
