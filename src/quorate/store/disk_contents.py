"""Computes what this node's disk holds while its store does not know which journal entries are committed.

After a boot, the store's table is only the last snapshot. An operator who must choose between two disks needs figures
that include the journal. They are computed on a copy, from which no client is ever served.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.host import clock
from quorate.model.ids import MILLISECOND
from quorate.model.store.entries import StoreEntry, decode_entry
from quorate.store.core.log import StoreLog
from quorate.store.core.table import KeyTable

SLICE_NS = 100 * MILLISECOND  # One request applies entries for this long, so that a long journal stalls nothing.


class DiskContents:
    """A copy of the table with the journal applied. It is kept until the log changes."""

    def __init__(self) -> None:
        self._position: tuple[int, int, int] | None = None
        self._progress: tuple[KeyTable, Iterator[StoreEntry]] | None = None

    def count(self, log: StoreLog) -> tuple[KeyTable, bool]:
        """Return the table, and whether it includes the whole journal. If not, the next call continues."""
        if log.committed_count == log.length:
            self._progress = None
            return log.table, True
        position = (log.store_id, log.length, log.digest)
        if self._progress is None or position != self._position:
            image = log.image()
            self._position, self._progress = position, (KeyTable(image), map(decode_entry, image.tail))
        table, entries = self._progress
        deadline = clock.now() + SLICE_NS
        for entry in entries:
            table.apply(entry)
            if clock.now() >= deadline:
                return table, False
        return table, True
