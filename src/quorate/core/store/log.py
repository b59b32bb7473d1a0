"""The log of the store on this node: what is on its disk, what is on its way there, and what is committed (the table).

An entry is saved when it arrives, and applied when it is committed. After an error of the disk, all is written from memory into new
files: a second `fsync` of the same file may succeed without the data.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

import msgspec

from quorate.model.store.entries import Added, Crew, Entry, Event, Image, Manned, chained, decode
from quorate.model.store.requests import Refused, TransactionDone

from .effects import Replace, Save
from .table import KeyTable

JOURNAL_BYTES_MAX = 4 * 1024 * 1024  # then all is written anew
_RECORD_BYTES = 16


class Saving(msgspec.Struct, frozen=True, kw_only=True):
    """A write that is on its way to the disk. `length` is that of the log with it. `image` is another node's state. `is_all`: the write is
    a `Replace`."""

    length: int
    began_at: int
    crew: Crew | None = None
    image: Image | None = None
    is_all: bool = False


class StoreLog:
    """`length` entries have arrived, `saved` of them are on this disk, and `count` are committed. `crew`: as it is on the disk."""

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
        """Since when the disk has owed an answer."""
        return next((saving.began_at for saving in self.saves.values()), None)

    @property
    def has_crew_under_way(self) -> bool:
        """Whether a crew is being saved. Then `crew` is about to change, and no next one can be made from it."""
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
        """The crew counts when it is saved."""
        return Save(self._begin(Saving(length=self.length, began_at=now, crew=crew)), (Manned(crew),))

    def join(self, image: Image, now: int) -> Replace:
        """Begin to save another node's state in place of this one's. It counts when it is saved."""
        length = image.count + len(image.tail)
        return Replace(
            self._begin(Saving(length=length, began_at=now, image=image, crew=image.crew, is_all=True)), image
        )

    def rewrite(self, now: int) -> Replace:
        """Everything that was on its way, too."""
        crew = next((saving.crew for saving in reversed(self.saves.values()) if saving.crew is not None), None)
        self.saves.clear()
        self._journal_bytes = 0
        image = self.image() if crew is None else msgspec.structs.replace(self.image(), crew=crew)
        return Replace(self._begin(Saving(length=self.length, began_at=now, crew=crew, is_all=True)), image)

    @property
    def is_long(self) -> bool:
        """The journal should begin anew."""
        return self._journal_bytes > self.journal_bytes_max and not self.saves

    def give_up(self) -> None:
        """What is on its way does not count any more, whether or not it arrives."""
        self.saves.clear()

    def done(self, number: int) -> Saving | None:
        """Note that a write has reached the disk, and return it. Returns None if nobody waits for it any more."""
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
        """The next entry."""
        entry = decode(self._tail.popleft())
        self.count += 1
        return (entry, *self.table.apply(entry))
