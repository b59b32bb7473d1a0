"""The key-value store's log on this node: the entries on disk, the writes in flight, and the committed state (the
table).

The store is replicated between two nodes. An entry is written to disk when it arrives (is delivered), and applied to
the table when it is committed. An image is a snapshot of the whole state. The replica set names the disks that must
have every committed entry. This module does no I/O: its methods return write instructions, which the caller executes.

After a disk error, the whole state is written from memory to new files, because a second `fsync` of the same file may
succeed although the data was lost.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

import msgspec

from quorate.model.store.entries import (
    EntryRecord,
    KeyEvent,
    ReplicaSet,
    ReplicaSetRecord,
    StoreEntry,
    StoreSnapshot,
    TransactionEntry,
    decode_entry,
    extend_digest,
)
from quorate.model.store.requests import RefusedReply, TransactionDone

from .effects import AppendToJournal, RewriteStoreFiles
from .table import KeyTable

JOURNAL_BYTES_MAX = 4 * 1024 * 1024  # A larger journal is compacted by rewriting the whole state.
_RECORD_BYTES = 16


class PendingWrite(msgspec.Struct, frozen=True, kw_only=True):
    """A disk write that is in flight."""

    length: int  # The length of the log including this write.
    started_at: int
    replica_set: ReplicaSet | None = None  # The in-sync replica set that the write saves.
    image: StoreSnapshot | None = None  # A state that replaces this node's, usually the other node's.
    is_full_rewrite: bool = False  # The write is a `RewriteStoreFiles`.


class StoreLog:
    """The log and the committed table of one node.

    `length` entries have been delivered, `saved_count` of them are on disk, and `committed_count` are committed.
    The other node may have committed `offered_count` entries, because this one has acknowledged them or has described
    them in a hello. `replica_set` is the in-sync replica set as saved on disk.
    """

    def __init__(self, image: StoreSnapshot) -> None:
        self._last_write_number = 0
        self.journal_bytes_max = JOURNAL_BYTES_MAX
        self.pending_writes: dict[int, PendingWrite] = {}
        self._load_image(image)

    def _load_image(self, image: StoreSnapshot) -> None:
        self.table = KeyTable(image)
        # `store_id` is random. `loss_accepted_generation` is the replica set generation in which an operator last
        # accepted a loss of data.
        self.store_id, self.replica_set, self.loss_accepted_generation = (
            image.store_id,
            image.replica_set,
            image.loss_accepted_generation,
        )
        self.committed_count, self.digest = image.applied_count, image.digest
        self._uncommitted_tail = deque(image.tail)  # The encoded entries that are not committed yet.
        self.saved_count = self.offered_count = self.length
        self._journal_bytes = sum(map(len, self._uncommitted_tail))

    @property
    def length(self) -> int:
        return self.committed_count + len(self._uncommitted_tail)

    @property
    def oldest_write(self) -> PendingWrite | None:
        """The oldest write in flight, or None."""
        return next(iter(self.pending_writes.values()), None)

    @property
    def is_saving_replica_set(self) -> bool:
        """Whether a new replica set is being saved, which means that `replica_set` is about to change."""
        return any(write.replica_set is not None for write in self.pending_writes.values())

    def image(self) -> StoreSnapshot:
        return self.table.image(
            cluster=self.store_id,
            replica_set=self.replica_set,
            count=self.committed_count,
            digest=self.digest,
            tail=tuple(self._uncommitted_tail),
            loss_accepted_generation=self.loss_accepted_generation,
        )

    def uncommitted_entries(self) -> Iterable[StoreEntry]:
        return map(decode_entry, self._uncommitted_tail)

    def uncommitted_lease_ids(self) -> set[int]:
        """Return the IDs of the leases that the uncommitted entries use."""
        transactions = (entry for entry in self.uncommitted_entries() if isinstance(entry, TransactionEntry))
        return {lease.number for entry in transactions for lease in entry.leases}

    def append(self, entry: bytes, now: int) -> AppendToJournal:
        self._uncommitted_tail.append(entry)
        self.digest = extend_digest(self.digest, entry)
        self._journal_bytes += len(entry) + _RECORD_BYTES
        number = self._register_write(PendingWrite(length=self.length, started_at=now))
        return AppendToJournal(number, (EntryRecord(self.length, entry),))

    def save_replica_set(self, replica_set: ReplicaSet, now: int) -> AppendToJournal:
        """Start saving a new in-sync replica set. It takes effect once it is on disk."""
        return AppendToJournal(
            self._register_write(PendingWrite(length=self.length, started_at=now, replica_set=replica_set)),
            (ReplicaSetRecord(replica_set),),
        )

    def replace_state(self, image: StoreSnapshot, now: int) -> RewriteStoreFiles:
        """Start saving `image` in place of this node's state. It takes effect once it is on disk."""
        length = image.applied_count + len(image.tail)
        return RewriteStoreFiles(
            self._register_write(
                PendingWrite(
                    length=length, started_at=now, image=image, replica_set=image.replica_set, is_full_rewrite=True
                )
            ),
            image,
        )

    def rewrite(self, now: int) -> RewriteStoreFiles:
        """Start writing the whole state to new files, including the data of all writes in flight."""
        replica_set = next(
            (write.replica_set for write in reversed(self.pending_writes.values()) if write.replica_set is not None),
            None,
        )
        self.pending_writes.clear()
        self._journal_bytes = 0
        image = self.image() if replica_set is None else msgspec.structs.replace(self.image(), replica_set=replica_set)
        return RewriteStoreFiles(
            self._register_write(
                PendingWrite(length=self.length, started_at=now, replica_set=replica_set, is_full_rewrite=True)
            ),
            image,
        )

    @property
    def needs_compaction(self) -> bool:
        """Whether the journal has exceeded its size limit and no write is in flight."""
        return self._journal_bytes > self.journal_bytes_max and not self.pending_writes

    def abandon_writes(self) -> None:
        """Forget the writes in flight. They are ignored even if they complete."""
        self.pending_writes.clear()

    def on_write_completed(self, number: int) -> PendingWrite | None:
        """Record that a write has reached the disk, and return it. Return None if the write was abandoned."""
        write = self.pending_writes.pop(number, None)
        if write is None:
            return None
        if write.image is not None:
            self._load_image(write.image)
        elif write.replica_set is not None:
            self.replica_set = write.replica_set
        self.saved_count = max(self.saved_count, write.length)
        return write

    def _register_write(self, write: PendingWrite) -> int:
        self._last_write_number += 1
        self.pending_writes[self._last_write_number] = write
        return self._last_write_number

    def commit(self) -> tuple[StoreEntry, TransactionDone | RefusedReply, list[KeyEvent]]:
        """Apply the next uncommitted entry to the table. Return the entry, its result and the change events."""
        entry = decode_entry(self._uncommitted_tail.popleft())
        self.committed_count += 1
        return (entry, *self.table.apply(entry))
