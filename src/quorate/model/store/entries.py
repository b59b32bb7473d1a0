"""The entries of the store's log, the requests from which they are made, and the image that a node's disk has of both log and values.

The words are etcd's: a key has the revision of its creation and of its last change, and a transaction does `then` if all of `compare`
holds, else `otherwise`. Both nodes apply the same entries in the same order, so this format is also the format on disk: a change of it
needs a new number in `RULES`.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import Literal, Union

import msgspec

from quorate.model.decoding import decoded

RULES = 1  # the newest kind of entries that this release knows
REQUEST_BYTES_MAX = 60 * 1024  # so that it is one message of the engine
KEYS_MAX, LEASES_MAX = 10_000, 1_000
BYTES_MAX = 4 * 1024 * 1024
OPERATIONS_MAX = 1024  # of a transaction and all that are nested in it
NESTING_MAX = 8


class Lease(msgspec.Struct, frozen=True, array_like=True):
    """A lease on keys. It belongs to one boot of one node, which renews it alone. `ttl_ms` 0: no clock ends it."""

    number: int
    ttl_ms: int
    node: str
    boot: str


class KeyValue(msgspec.Struct, frozen=True, array_like=True):
    """What a key has. `created` and `changed` are revisions; `version` counts the changes since the creation. `is_won`: it has a lease, and
    was created by a transaction that asked for its absence."""

    value: bytes
    created: int
    changed: int
    version: int
    lease: int = 0
    is_won: bool = False


class Event(msgspec.Struct, frozen=True, array_like=True):
    """A key has changed. `row` None: it is gone."""

    revision: int
    key: bytes
    row: KeyValue | None


class Compare(msgspec.Struct, frozen=True, array_like=True):
    """Whether a key has this value, or this revision of its creation or last change (0: there is no such key)."""

    key: bytes
    what: Literal["value", "created", "changed"]
    wanted: bytes | int


class Put(msgspec.Struct, frozen=True, array_like=True, tag="put"):
    key: bytes
    value: bytes
    lease: int = 0


class Delete(msgspec.Struct, frozen=True, array_like=True, tag="delete"):
    """Delete a key or a range of keys. `end`: the first key behind the range; empty: this key alone; a zero byte: all from `key` on."""

    key: bytes
    end: bytes = b""


class Transaction(msgspec.Struct, frozen=True, array_like=True, tag="txn"):
    compare: tuple[Compare, ...] = ()
    then: tuple[Union[Put, Delete, Transaction], ...] = ()
    otherwise: tuple[Union[Put, Delete, Transaction], ...] = ()


Step = Union[Put, Delete, Transaction]


def is_too_complex(transaction: Transaction) -> bool:
    """Return whether a transaction has too many operations or levels. Comparisons, both branches and nested transactions all count."""
    level, operations = [transaction], 0
    for _ in range(NESTING_MAX):
        steps = [step for nested in level for step in (*nested.then, *nested.otherwise)]
        operations += len(steps) + sum(len(nested.compare) for nested in level)
        level = [step for step in steps if isinstance(step, Transaction)]
    return operations > OPERATIONS_MAX or bool(level)


class Transacted(msgspec.Struct, frozen=True, array_like=True, tag="change"):
    """An entry that runs a transaction. `leases`: those that it uses. The other node knows a lease only from here."""

    do: Transaction
    leases: tuple[Lease, ...] = ()


class LeasesEnded(msgspec.Struct, frozen=True, array_like=True, tag="ended"):
    """An entry by which these leases end, and their keys go. `node`, `boot`: all of this boot, which is off."""

    numbers: tuple[int, ...] = ()
    node: str = ""
    boot: str = ""


class Refill(msgspec.Struct, frozen=True, array_like=True, tag="refill"):
    """A part of the values of a backup. With the last part they all take the place of the keys without a lease, in one revision. `restore`:
    a random number; parts of another one are dropped. `place`: from 0; none may be missing."""

    restore: int
    rows: tuple[tuple[bytes, bytes], ...]
    place: int
    is_last: bool


Entry = Union[Transacted, LeasesEnded, Refill]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Entry] = msgspec.msgpack.Decoder(Entry)


def encode(value: Entry | Image | Record) -> bytes:
    return _encoder.encode(value)


def decode(data: bytes) -> Entry:
    """Decode an entry of the log. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)


def is_within(key: bytes, start: bytes, end: bytes) -> bool:
    """Whether a key is in the range of a question or a `Delete`."""
    return key == start if not end else key >= start and (end == b"\0" or key < end)


# What a node's disk has of the store: the values, the log behind them, and the crew.
# The *crew* are the disks that must have every acknowledged change. A disk has an identity of its own: a renamed node keeps it, and a
# replaced disk is another one.


class Crew(msgspec.Struct, frozen=True, array_like=True):
    """The disks that hold the store's values. `generation` grows with each new crew. `disks`: sorted; none on a disk that has never had the
    store's values."""

    generation: int = 0
    disks: tuple[str, ...] = ()


class Image(msgspec.Struct, frozen=True, kw_only=True):
    """The whole store as one disk has it. `cluster`: a random number that both disks have. `count` entries are in `rows` and `leases`;
    `tail` are those behind them, which may not count yet. `digest`: over all entries up to the end of `tail`. `accepted`: the generation in
    which a person accepted a loss last. `restore`, `parts`, `coming`: the number of a restore that is under way, how many parts have come,
    and their values."""

    cluster: int = 0
    crew: Crew = Crew()
    count: int = 0
    digest: int = 0
    revision: int = 1
    rows: dict[bytes, KeyValue] = {}
    leases: dict[int, Lease] = {}
    tail: tuple[bytes, ...] = ()
    accepted: int = 0
    restore: int = 0
    parts: int = 0
    coming: dict[bytes, bytes] = {}


class UnbrokenMark(msgspec.Struct, frozen=True, kw_only=True):
    """The mark that this node is unbroken. It is in the run directory, so that it is gone with the boot. It counts only for this boot and
    generation. `met`: the boot of the other node which it met last; `is_gone`: that one has stepped aside since, or `is_off`."""

    boot: str
    generation: int
    met: str = ""
    is_gone: bool = False
    is_off: bool = False


class Added(msgspec.Struct, frozen=True, array_like=True, tag="entry"):
    """A record of the journal: the entry with this number."""

    number: int
    entry: bytes


class Manned(msgspec.Struct, frozen=True, array_like=True, tag="crew"):
    """A record of the journal: from here on, this is the crew."""

    crew: Crew


Record = Added | Manned

_image_decoder = msgspec.msgpack.Decoder(Image)
_record_decoder: msgspec.msgpack.Decoder[Record] = msgspec.msgpack.Decoder(Record)


def decode_image(data: bytes) -> Image:
    """Decode an image. Raises msgspec.MsgspecError."""
    return decoded(_image_decoder, data)


def decode_record(data: bytes) -> Record:
    """Decode a record of the journal. Raises msgspec.MsgspecError."""
    return decoded(_record_decoder, data)


def replayed(image: Image, records: Iterable[Record]) -> Image:
    """The image with what the journal has behind it. Raises ValueError where an entry is missing."""
    tail, crew, digest = list(image.tail), image.crew, image.digest
    for record in records:
        if isinstance(record, Manned):
            crew = record.crew
            continue
        if record.number != image.count + len(tail) + 1:
            raise ValueError(f"entry {record.number} follows {image.count + len(tail)}")
        tail.append(record.entry)
        digest = chained(digest, record.entry)
    return msgspec.structs.replace(image, tail=tuple(tail), crew=crew, digest=digest)


def chained(digest: int, entry: bytes) -> int:
    """The digest of a log with one more entry. It is over all entries in their order: two logs of equal length and digest are equal."""
    return zlib.crc32(entry, digest)
