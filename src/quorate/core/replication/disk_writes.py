"""Tracks a replica's disk writes in flight, and decides whether its disk is slow, stalled or failing.

A slow disk still gets every write, but the other members stop waiting for it. A stalled or failing disk gets no further
writes, so that no queue grows. It then has a *gap*, which `saving` closes with a full copy.

Source: docs/decisions/0771-a-node-without-a-disk-stays.md.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.agents.error_output import without_middle
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.state.disk_problems import SLOW, STALLED, is_unusable

SLOW_NS = 1_500 * MILLISECOND  # With the message that reports it, no other node waits for more than 2 s.
STALLED_NS = 5 * SECOND  # A busy disk completes some write in this time.
DISK_DEADLINE_NS = 30 * SECOND  # A disk that lags this far behind is stalled even if it makes progress.
CHECK_NS = 500 * MILLISECOND
RETRY_NS = 2 * SECOND
DISK_TIMER = "replication-disk"
ERROR_CHARACTERS_MAX = 400


class DiskWrites:
    """Tracks the disk writes in flight, each identified by a key. The keys of the log's own writes are positive.

    Some methods return timers or reports. The caller passes those on to the driver, which executes effects.
    """

    def __init__(self) -> None:
        self.problem = ""  # See `model/state/disk_problems`. It lasts until the disk has everything.
        self.is_suspended = False  # New writes are dropped.
        self.has_gap = False  # A write has failed or was dropped, and no full copy has been issued since.
        self._next_key = 1
        self._started_at: dict[int, int] = {}  # Every write in flight, oldest first: key -> start time in ns.
        self._pending_journal_records: dict[int, int] = {}  # This view's journal records in flight: key -> entry index.
        self._missing_index = 0  # The first entry of this view whose record has failed or was dropped, or 0.
        # How long no write has finished. It is counted in checks, so that a pause of this process does not add to it.
        self._silent_ns = 0
        self._shortage = ""  # The last reported low-space message.

    def allocate_key(self) -> int:
        self._next_key += 1
        return self._next_key - 1

    def begin_write(self, key: int, now: int) -> tuple[fx.SetTimer, ...]:
        """Register a write that is due now, and return the timer to set. The caller drops it if `is_suspended`."""
        if self.is_suspended:
            self.has_gap = True
            return ()
        timer = () if self._started_at else (fx.SetTimer(name=DISK_TIMER, at=now + SLOW_NS),)
        self._started_at[key] = now
        return timer

    def note_journal_record(self, key: int, index: int) -> None:
        """Note that the write `key` is the journal's record of entry `index` of this view."""
        if self.is_suspended:
            self._missing_index = self._missing_index or index
        else:
            self._pending_journal_records[key] = index

    def finish_write(self, key: int) -> bool:
        """Note that a write has ended. Return whether it was a journal record of this view."""
        self._started_at.pop(key, None)
        self._silent_ns = 0
        return self._pending_journal_records.pop(key, None) is not None

    def note_failure(self, error: str) -> None:
        """Note that a write has failed. No record in flight counts any more, whatever its own result."""
        if self.problem in ("", SLOW, STALLED):
            self.problem = without_middle(error, ERROR_CHARACTERS_MAX)
        self.is_suspended = self.has_gap = True
        self._missing_index, self._pending_journal_records = self._first_unsaved_index(), {}

    def resume(self) -> None:
        """Accept writes again. The first must be a full copy."""
        self.is_suspended = self.has_gap = False

    def note_recovery(self) -> None:
        self.problem, self.is_suspended, self._missing_index = "", False, 0

    def leave_view(self) -> None:
        self._pending_journal_records, self._missing_index = {}, 0

    @property
    def is_idle(self) -> bool:
        return not self._started_at

    @property
    def has_whole_log(self) -> bool:
        """Whether all of the log's writes have reached the disk."""
        return not self.has_gap and not any(key > 0 for key in self._started_at)

    def is_in_flight(self, key: int) -> bool:
        return key in self._started_at

    @property
    def has_pending_journal_records(self) -> bool:
        return bool(self._pending_journal_records)

    def durable_index(self, index: int) -> int:
        """Return the highest index, at most `index`, up to which all entries are on disk."""
        if not self._pending_journal_records and not self._missing_index:
            return index
        return self._first_unsaved_index() - 1

    def _first_unsaved_index(self) -> int:
        return min(filter(None, (self._missing_index, *self._pending_journal_records.values())), default=0)

    @property
    def is_low_on_space(self) -> bool:
        """Whether the disk was low on space at the last report."""
        return bool(self._shortage)

    def note_shortage(self, shortage: str) -> tuple[fx.Report, ...]:
        """Note whether the disk is low on space, and return a report if that has changed.

        `shortage` says how little space is left. It is empty if there is enough.
        """
        if shortage == self._shortage:
            return ()
        self._shortage = shortage
        code, severity = ("storage-low", "error") if shortage else ("storage-room", "notice")
        return (fx.Report(severity=severity, code=code, fields={"text": shortage}),)

    def lag_ns(self, now: int) -> int:
        """Return the age of the oldest write in flight, or 0."""
        return now - next(iter(self._started_at.values()), now)

    def check_progress(self, now: int) -> tuple[fx.SetTimer, ...]:
        """Judge the writes in flight when `DISK_TIMER` fires, and return the timer to set."""
        if self.is_idle:
            return ()
        lag_ns = self.lag_ns(now)
        if not self.problem and lag_ns < SLOW_NS:
            return (fx.SetTimer(name=DISK_TIMER, at=now + SLOW_NS - lag_ns),)
        if not self.problem:
            self.problem, self._silent_ns = SLOW, SLOW_NS
        else:
            self._silent_ns += CHECK_NS
            if self._silent_ns >= STALLED_NS or lag_ns >= DISK_DEADLINE_NS:
                self.problem = self.problem if is_unusable(self.problem) else STALLED
                self.is_suspended = True
        return (fx.SetTimer(name=DISK_TIMER, at=now + (RETRY_NS if self.is_suspended else CHECK_NS)),)
