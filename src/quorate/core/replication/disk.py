"""What this node's disk has been given and has not answered: how far the view's entries are durable, and a disk that hangs."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.ids import SECOND

DISK_DEADLINE_NS = 30 * SECOND  # a write that takes longer will not come back
DISK_TIMER = "replication-disk"


class DiskWrites:
    """Keys tell the disk's answers apart. What is returned beside a result is for the driver."""

    def __init__(self) -> None:
        self._next_key = 1
        self._since: dict[int, int] = {}  # every write under way: key -> ns since when, oldest first
        self._records: dict[int, int] = {}  # journal records of this view under way: key -> the entry's index
        self._doubted = 0  # key of a write that was late when last looked at
        self._shortage = ""  # of room, as last told

    def begin(self, now: int) -> tuple[int, tuple[fx.SetTimer, ...]]:
        """The key of a write that is given to the disk now."""
        key = self._next_key
        self._next_key += 1
        timer = () if self._since else (fx.SetTimer(name=DISK_TIMER, at=now + DISK_DEADLINE_NS),)
        self._since[key] = now
        return key, timer

    def holds(self, key: int, index: int) -> None:
        """Note that the write `key` is the journal's record of entry `index` of this view."""
        self._records[key] = index

    def end(self, key: int) -> bool:
        """The disk has answered. Whether this was a record of this view."""
        self._since.pop(key, None)
        return self._records.pop(key, None) is not None

    def leave_view(self) -> None:
        self._records = {}

    @property
    def has_records(self) -> bool:
        return bool(self._records)

    def durable(self, index: int) -> int:
        """The last entry up to `index` that is on disk with all before it."""
        return min(self._records.values()) - 1 if self._records else index

    @property
    def is_short(self) -> bool:
        """Whether the disk is short of room, by the last report."""
        return bool(self._shortage)

    def note_shortage(self, text: str) -> tuple[fx.Report, ...]:
        """Note whether the disk is short of room, and report a change. `text` says how little room there is, and is empty when there is
        enough."""
        if text == self._shortage:
            return ()
        self._shortage = text
        code, severity = ("storage-low", "error") if text else ("storage-room", "notice")
        return (fx.Report(severity=severity, code=code, fields={"text": text}),)

    def watch(self, now: int) -> tuple[int, tuple[fx.SetTimer, ...]]:
        """Check at DISK_TIMER whether the disk hangs. Returns the seconds for which the oldest write has had no answer (0 while one may
        still come), and the timer to set."""
        key, oldest = next(iter(self._since.items()), (0, now))
        if not key:
            return 0, ()
        if now < oldest + DISK_DEADLINE_NS:
            return 0, (fx.SetTimer(name=DISK_TIMER, at=oldest + DISK_DEADLINE_NS),)
        if self._doubted != key:  # after a pause of this process the answer may stand behind this timer
            self._doubted = key
            return 0, (fx.SetTimer(name=DISK_TIMER, at=now + SECOND),)
        return (now - oldest) // SECOND, ()
