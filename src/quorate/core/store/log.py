"""The store's log on this node: the entries on disk, the writes in flight, and the committed state (the table).

An entry is saved when it is delivered, and applied when it is committed. After a disk error, the whole state is written
from memory to new files, because a second `fsync` of the same file may succeed although the data was lost.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

import msgspec

from quorate.model.store.entries import Added, Crew, Entry, Event, Image, Manned, chained, decode
from quorate.model.store.requests import Refused, TransactionDone

from .effects import Replace, Save
from .table import KeyTable

JOURNAL_BYTES_MAX = 4 * 1024 * 1024  # A larger journal is compacted by rewriting the whole state.
_RECORD_BYTES = 16


class Saving(msgspec.Struct, frozen=True, kw_only=True):
    """A disk write that is in flight."""

    length: int  # The length of the log including this write.
    began_at: int
    crew: Crew | None = None  # The in-sync replica set that the write saves.
    image: Image | None = None  # A state that replaces this node's, usually the other node's.
    is_all: bool = False  # The write is a `Replace`.


class StoreLog:
    """The log and the committed table of one node.

    `length` entries have been delivered, `saved` of them are on disk, and `count` are committed. `crew` is the in-sync
    replica set as saved on disk.
    """

    def __init__(self, image: Image) -> None:
        self._number = 0
        self.journal_bytes_max = JOURNAL_BYTES_MAX
        self.saves: dict[int, Saving] = {}
        self._take(image)

    def _take(self, image: Image) -> None:
        self.table = KeyTable(image)
        self.cluster, self.crew, self.accepted = image.cluster, image.crew, image.accepted
        self.count, self.digest = image.count, image.digest
        self._tail = deque(image.tail)
        self.saved = self.length
        self._journal_bytes = sum(map(len, self._tail))

    @property
    def length(self) -> int:
        return self.count + len(self._tail)

    @property
    def waits_since(self) -> int | None:
        """The start time of the oldest write in flight, or None."""
        return next((saving.began_at for saving in self.saves.values()), None)

    @property
    def has_crew_under_way(self) -> bool:
        """Whether a replica set is being saved. If so, `crew` is about to change, and the next set cannot be derived
        from it.
        """
        return any(saving.crew is not None for saving in self.saves.values())

    def image(self) -> Image:
        return self.table.image(
            cluster=self.cluster,
            crew=self.crew,
            count=self.count,
            digest=self.digest,
            tail=tuple(self._tail),
            accepted=self.accepted,
        )

    def uncommitted(self) -> Iterable[Entry]:
        return map(decode, self._tail)

    def append(self, entry: bytes, now: int) -> Save:
        self._tail.append(entry)
        self.digest = chained(self.digest, entry)
        self._journal_bytes += len(entry) + _RECORD_BYTES
        number = self._begin(Saving(length=self.length, began_at=now))
        return Save(number, (Added(self.length, entry),))

    def man(self, crew: Crew, now: int) -> Save:
        """Start saving a new in-sync replica set. It takes effect once it is on disk."""
        return Save(self._begin(Saving(length=self.length, began_at=now, crew=crew)), (Manned(crew),))

    def join(self, image: Image, now: int) -> Replace:
        """Start saving `image` in place of this node's state. It takes effect once it is on disk."""
        length = image.count + len(image.tail)
        return Replace(
            self._begin(Saving(length=length, began_at=now, image=image, crew=image.crew, is_all=True)), image
        )

    def rewrite(self, now: int) -> Replace:
        """Start writing the whole state to new files, including the data of all writes in flight."""
        crew = next((saving.crew for saving in reversed(self.saves.values()) if saving.crew is not None), None)
        self.saves.clear()
        self._journal_bytes = 0
        image = self.image() if crew is None else msgspec.structs.replace(self.image(), crew=crew)
        return Replace(self._begin(Saving(length=self.length, began_at=now, crew=crew, is_all=True)), image)

    @property
    def is_long(self) -> bool:
        """Whether the journal has exceeded its size limit and no write is in flight."""
        return self._journal_bytes > self.journal_bytes_max and not self.saves

    def give_up(self) -> None:
        """Forget the writes in flight. They are ignored even if they complete."""
        self.saves.clear()

    def done(self, number: int) -> Saving | None:
        """Record that a write has reached the disk, and return it. Return None if the write was abandoned."""
        saving = self.saves.pop(number, None)
        if saving is None:
            return None
        if saving.image is not None:
            self._take(saving.image)
        elif saving.crew is not None:
            self.crew = saving.crew
        self.saved = max(self.saved, saving.length)
        return saving

    def _begin(self, saving: Saving) -> int:
        self._number += 1
        self.saves[self._number] = saving
        return self._number

    def commit(self) -> tuple[Entry, TransactionDone | Refused, list[Event]]:
        """Apply the next uncommitted entry to the table. Return the entry, its result and the change events."""
        entry = decode(self._tail.popleft())
        self.count += 1
        return (entry, *self.table.apply(entry))
