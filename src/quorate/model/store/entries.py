"""The log entries of the two-node key-value store, the requests that they are made from, and the on-disk snapshot.

The terms are etcd's. A key has the revisions of its creation and of its last change. A transaction runs `then` if all
of `compare` is true, and `otherwise` if not. A *boot* is one run of a node's machine, identified by its boot id.

Both nodes apply the same entries in the same order. This format is also the on-disk format, so any change must increase
`ENTRY_FORMAT_VERSION`.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import Literal, Union

import msgspec

from quorate.model.encoding.decoding import decoded

ENTRY_FORMAT_VERSION = 1  # the newest entry format that this release supports
# A request must fit into one message of the cluster's messaging layer.
REQUEST_BYTES_MAX = 60 * 1024
KEYS_MAX, LEASES_MAX = 10_000, 1_000
BYTES_MAX = 4 * 1024 * 1024  # the most bytes that all keys and values may have together
OPERATIONS_MAX = 1024  # per transaction, including nested ones
NESTING_MAX = 8


class Lease(msgspec.Struct, frozen=True, array_like=True):
    """A lease on keys. It belongs to one boot of one node, and only that node renews it. If `ttl_ms` is 0, it does not
    expire with time.
    """

    number: int
    ttl_ms: int
    node: str
    boot_id: str = msgspec.field(name="boot")


class KeyValue(msgspec.Struct, frozen=True, array_like=True):
    """The value and metadata of a key."""

    value: bytes
    create_revision: int = msgspec.field(name="created")
    mod_revision: int = msgspec.field(name="changed")  # the revision of its last change
    version: int  # counts the changes since its creation
    lease: int = 0
    # The key has a lease, and was created by a transaction that required it to be absent (as a leader key is).
    is_won: bool = False


class KeyEvent(msgspec.Struct, frozen=True, array_like=True):
    """A change of a key. `row` is None if the key was deleted."""

    revision: int
    key: bytes
    row: KeyValue | None


class Compare(msgspec.Struct, frozen=True, array_like=True):
    """A transaction's test that a key has this value, creation revision or last-change revision. A missing key has
    revision 0.
    """

    key: bytes
    target: Literal["value", "created", "changed"] = msgspec.field(name="what")
    expected: bytes | int = msgspec.field(name="wanted")


class Put(msgspec.Struct, frozen=True, array_like=True, tag="put"):
    key: bytes
    value: bytes
    lease: int = 0


class Delete(msgspec.Struct, frozen=True, array_like=True, tag="delete"):
    """A request to delete a key or a range of keys."""

    key: bytes
    end: bytes = b""  # the exclusive end of the range; empty: only `key`; a zero byte: all keys from `key` on


class Transaction(msgspec.Struct, frozen=True, array_like=True, tag="txn"):
    compare: tuple[Compare, ...] = ()
    then: tuple[Union[Put, Delete, Transaction], ...] = ()
    otherwise: tuple[Union[Put, Delete, Transaction], ...] = ()


TransactionStep = Union[Put, Delete, Transaction]


def is_too_complex(transaction: Transaction) -> bool:
    """Return whether a transaction has too many operations or levels.

    Comparisons, both branches and nested transactions all count.
    """
    level, operations = [transaction], 0
    for _ in range(NESTING_MAX):
        steps = [step for nested in level for step in (*nested.then, *nested.otherwise)]
        operations += len(steps) + sum(len(nested.compare) for nested in level)
        level = [step for step in steps if isinstance(step, Transaction)]
    return operations > OPERATIONS_MAX or bool(level)


class TransactionEntry(msgspec.Struct, frozen=True, array_like=True, tag="change"):
    """An entry that runs a transaction. `leases` are the leases that it uses. The other node learns of a lease only
    this way.
    """

    transaction: Transaction = msgspec.field(name="do")
    leases: tuple[Lease, ...] = ()


class LeasesEnded(msgspec.Struct, frozen=True, array_like=True, tag="ended"):
    """An entry that ends leases and deletes their keys.

    It ends the leases in `numbers`. If `node` and `boot_id` are set, that node is known to have been powered off, and
    all leases that it granted under that boot id end too.
    """

    numbers: tuple[int, ...] = ()
    node: str = ""
    boot_id: str = msgspec.field(default="", name="boot")


class RestorePart(msgspec.Struct, frozen=True, array_like=True, tag="refill"):
    """An entry with one part of a backup that is being restored.

    With the last part, the values of all parts replace the keys without a lease, in a single revision.
    """

    restore_id: int = msgspec.field(name="restore")  # a random id; the parts of any other restore are dropped
    rows: tuple[tuple[bytes, bytes], ...]
    index: int = msgspec.field(name="place")  # the index of the part, from 0; none may be missing
    is_last: bool


StoreEntry = Union[TransactionEntry, LeasesEnded, RestorePart]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[StoreEntry] = msgspec.msgpack.Decoder(StoreEntry)


def encode(value: StoreEntry | StoreSnapshot | JournalRecord) -> bytes:
    return _encoder.encode(value)


def decode_entry(data: bytes) -> StoreEntry:
    """Decode an entry of the log. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)


def is_key_in_range(key: bytes, start: bytes, end: bytes) -> bool:
    """Return whether a key is in the range of a query or a `Delete`."""
    return key == start if not end else key >= start and (end == b"\0" or key < end)


# The store's on-disk state: the values, the log that follows them, and the in-sync replica set. The replica set
# consists of the disks that must have every acknowledged change. A disk has its own identity: it stays the same when
# the node is renamed, and changes when the disk is replaced.


class ReplicaSet(msgspec.Struct, frozen=True, array_like=True):
    """The in-sync replica set: the disks that hold the store's values."""

    generation: int = 0  # increases with each new replica set
    disks: tuple[str, ...] = ()  # sorted; empty on a disk that has never had the store's values


class StoreSnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """A snapshot of the whole store, as one disk has it."""

    store_id: int = msgspec.field(default=0, name="cluster")  # a random id that both disks share
    replica_set: ReplicaSet = msgspec.field(default=ReplicaSet(), name="crew")
    applied_count: int = msgspec.field(default=0, name="count")  # the number of entries applied to `rows` and `leases`
    digest: int = 0  # covers all entries up to the end of `tail`
    revision: int = 1
    rows: dict[bytes, KeyValue] = {}
    leases: dict[int, Lease] = {}
    tail: tuple[bytes, ...] = ()  # the later entries, which may not be committed yet
    loss_accepted_generation: int = msgspec.field(
        default=0, name="accepted"
    )  # the generation in which an operator last accepted a loss of data
    restore_id: int = msgspec.field(default=0, name="restore")  # the id of the restore in progress
    restore_part_count: int = msgspec.field(default=0, name="parts")  # how many of its parts have arrived
    restored_values: dict[bytes, bytes] = msgspec.field(default={}, name="coming")  # the values in those parts


class ContinuityMarker(msgspec.Struct, frozen=True, kw_only=True):
    """A marker file which says that this node has been fully in sync with the other node since it last booted.

    Such a node is called *unbroken*: it knows that the other node has not continued without it. The marker is in the
    run directory, so that a reboot removes it. It is valid only for this boot and generation.
    """

    boot_id: str = msgspec.field(name="boot")
    generation: int
    # the boot id of the other node that this node last synchronized with
    peer_boot: str = msgspec.field(default="", name="met")
    is_peer_gone: bool = msgspec.field(default=False, name="is_gone")  # that node has since left the store, or is off
    is_peer_off: bool = msgspec.field(default=False, name="is_off")  # that node was powered off or reset
    leases_in_doubt: tuple[int, ...] = ()  # that node may have logged the end of these leases
    # The committed and the acknowledged number of entries when that node was lost, if the two have not met since.
    position_at_loss: tuple[int, int] | None = None


class EntryRecord(msgspec.Struct, frozen=True, array_like=True, tag="entry"):
    """A journal record that holds the log entry with this number."""

    number: int
    entry: bytes


class ReplicaSetRecord(msgspec.Struct, frozen=True, array_like=True, tag="crew"):
    """A journal record that sets the in-sync replica set from here on."""

    replica_set: ReplicaSet = msgspec.field(name="crew")


JournalRecord = EntryRecord | ReplicaSetRecord

_snapshot_decoder = msgspec.msgpack.Decoder(StoreSnapshot)
_record_decoder: msgspec.msgpack.Decoder[JournalRecord] = msgspec.msgpack.Decoder(JournalRecord)


def decode_snapshot(data: bytes) -> StoreSnapshot:
    """Decode a snapshot. Raises msgspec.MsgspecError."""
    return decoded(_snapshot_decoder, data)


def decode_record(data: bytes) -> JournalRecord:
    """Decode a record of the journal. Raises msgspec.MsgspecError."""
    return decoded(_record_decoder, data)


def replay_journal(snapshot: StoreSnapshot, records: Iterable[JournalRecord]) -> StoreSnapshot:
    """Return the snapshot with the journal's records appended. Raises ValueError if an entry is missing."""
    tail, replica_set, digest = list(snapshot.tail), snapshot.replica_set, snapshot.digest
    for record in records:
        if isinstance(record, ReplicaSetRecord):
            replica_set = record.replica_set
            continue
        if record.number != snapshot.applied_count + len(tail) + 1:
            raise ValueError(f"entry {record.number} follows {snapshot.applied_count + len(tail)}")
        tail.append(record.entry)
        digest = extend_digest(digest, record.entry)
    return msgspec.structs.replace(snapshot, tail=tuple(tail), replica_set=replica_set, digest=digest)


def extend_digest(digest: int, entry: bytes) -> int:
    """Return the digest of a log after appending an entry.

    The digest covers all entries in order, so two logs with the same length and digest are equal.
    """
    return zlib.crc32(entry, digest)
