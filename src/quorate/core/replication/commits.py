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
    entries.PeerLeaseExpired,
    entries.FailoverDecisionMade,
    entries.ShutdownDone,
)


class UncommittedEntry(msgspec.Struct):
    """An entry of this view that is applied but not committed yet."""

    index: int  # its position in the view's log
    entry: entries.Entry
    is_own: bool = msgspec.field(default=False, name="mine")  # this node submitted it
    changes_config: bool = msgspec.field(default=False, name="config")  # such an entry must reach the disks
    forced: bool = False  # the operator forced the change


class CommitTracker:
    """Counts how far the entries of a view are applied, acknowledged and committed. Indexes start at 1 in each view."""

    def __init__(self) -> None:
        self.applied_index = 0
        self.committed_index = 0  # All entries up to this one are committed or deferred.
        self.deferred: list[UncommittedEntry] = []  # The changes that wait for a disk while later entries commit.
        self._uncommitted: dict[int, UncommittedEntry] = {}
        self.received_indexes: dict[str, int] = {}  # by member: the last entry that it acknowledged as received
        self.durable_indexes: dict[str, int] = {}  # by member: the last entry that it acknowledged as on disk

    def add(self, uncommitted: UncommittedEntry) -> None:
        self._uncommitted[uncommitted.index] = uncommitted

    def on_ack(self, name: str, ack: entries.Ack) -> None:
        self.received_indexes[name] = max(self.received_indexes.get(name, 0), ack.received)
        self.durable_indexes[name] = max(self.durable_indexes.get(name, 0), ack.durable)

    @property
    def next_uncommitted(self) -> UncommittedEntry | None:
        """The next entry to commit, or None if all are committed."""
        return self._uncommitted.get(self.committed_index + 1)

    def acknowledged_by(self, uncommitted: UncommittedEntry, names: Collection[str]) -> tuple[str, ...]:
        """Return those of the named members that have acknowledged the entry: as on disk for a configuration change,
        otherwise as received.
        """
        progress = self.durable_indexes if uncommitted.changes_config else self.received_indexes
        return tuple(name for name in names if progress.get(name, 0) >= uncommitted.index)

    def commit(self, uncommitted: UncommittedEntry) -> None:
        if uncommitted.index > self.committed_index:
            self.committed_index = uncommitted.index
        else:
            self.deferred.remove(uncommitted)
        del self._uncommitted[uncommitted.index]

    def defer(self, uncommitted: UncommittedEntry) -> None:
        """Let the later entries pass this one, which stays uncommitted."""
        self.committed_index = uncommitted.index
        self.deferred.append(uncommitted)

    def have_all_received(self, names: Collection[str], index: int) -> bool:
        """Return whether all the named members have acknowledged receiving the entry at `index`."""
        return all(self.received_indexes.get(name, 0) >= index for name in names)

    def have_all_stored(self, names: Collection[str], index: int) -> bool:
        return all(self.durable_indexes.get(name, 0) >= index for name in names)

    def has_uncommitted_entry(self, request: str) -> bool:
        """Return whether an entry of this request is applied but not committed yet."""
        return self.find_uncommitted_index(request) > 0

    def find_uncommitted_index(self, request: str) -> int:
        """Return the index of this request's first entry that is applied but not committed, or 0."""
        slots = self._uncommitted.values()
        return next((slot.index for slot in slots if getattr(slot.entry, "request_id", "") == request), 0)

    @property
    def has_own_action_request(self) -> bool:
        """Whether a request of this node for an action is applied but not committed yet."""
        return any(slot.is_own and isinstance(slot.entry, entries.ActionRequest) for slot in self._uncommitted.values())

    @property
    def has_uncommitted_configuration(self) -> bool:
        """Whether a configuration change is applied but not committed yet."""
        return any(slot.changes_config for slot in self._uncommitted.values())


ACK_DELAY_NS = 20 * MILLISECOND  # receipt is acknowledged after this time if the disk has not answered by then
ACK_RETRY_NS = 50 * MILLISECOND  # the delay before a lost acknowledgement is sent again
ACK_TIMER = "replication-ack"
RECEIPT_DELAY_NS = 100 * MILLISECOND  # a pair acknowledges a burst of results this long after the last
RECEIPT_TIMER = "replication-receipt"


class AckScheduler:
    """Decides when this member sends an acknowledgement.

    Only one is in flight at a time, and it covers all earlier entries. A configuration change is acknowledged once:
    when it is on disk, or when the disk write is overdue. So a higher load leads to fewer acknowledgements, not more.
    """

    def __init__(self) -> None:
        self._sent_indexes = (0, 0)  # the (received, durable) indexes of the last acknowledgement
        self._is_in_flight = False
        self._is_wanted = False
        self._is_urgent = False  # the next one need not wait for the disk

    def request(self, *, is_urgent: bool) -> None:
        """Record that an entry needs this member's acknowledgement. With `is_urgent`, it does not wait for the disk."""
        self._is_wanted = True
        self._is_urgent = self._is_urgent or is_urgent

    @property
    def is_wanted(self) -> bool:
        """Whether something still has to be acknowledged."""
        return self._is_wanted

    def skip_disk_wait(self) -> None:
        """Let the next acknowledgement report what was received without waiting for the disk, which is late."""
        self._is_urgent = True

    def begin_if_due(self, received: int, durable: int) -> bool:
        """Return whether an acknowledgement with these indexes should be sent now. If so, it counts as in flight."""
        if (
            self._is_in_flight
            or not self._is_wanted
            or (received <= self._sent_indexes[0] and durable <= self._sent_indexes[1])
        ):
            return False
        if durable <= self._sent_indexes[1] and not self._is_urgent:
            return False  # the caller asks again when the disk write completes or the timer fires
        self._is_in_flight = True
        self._is_urgent = False
        self._sent_indexes = (received, durable)
        if received == durable:
            self._is_wanted = False
        return True

    def on_delivered(self) -> None:
        """Record that this member's own acknowledgement has been delivered."""
        self._is_in_flight = False

    def on_lost(self) -> None:
        """Record that the acknowledgement could not be sent. The next one is then due at once."""
        self._sent_indexes = (0, 0)
        self._is_in_flight = False
        self._is_wanted = self._is_urgent = True
