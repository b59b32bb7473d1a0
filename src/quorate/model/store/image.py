"""What a node's disk has of the store: the values, the log behind them, and the crew.

The *crew* are the disks that must have every acknowledged change. A disk has an identity of its own: a renamed node keeps it, and a
replaced disk is another one.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable

import msgspec

from .entries import Lease, Row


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
    rows: dict[bytes, Row] = {}
    leases: dict[int, Lease] = {}
    tail: tuple[bytes, ...] = ()
    accepted: int = 0
    restore: int = 0
    parts: int = 0
    coming: dict[bytes, bytes] = {}


class Mark(msgspec.Struct, frozen=True, kw_only=True):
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

_encoder = msgspec.msgpack.Encoder()
_image_decoder = msgspec.msgpack.Decoder(Image)
_record_decoder: msgspec.msgpack.Decoder[Record] = msgspec.msgpack.Decoder(Record)


def encode(value: Image | Record) -> bytes:
    return _encoder.encode(value)


def decode_image(data: bytes) -> Image:
    """Decode an image. Raises msgspec.MsgspecError."""
    return _image_decoder.decode(data)


def decode_record(data: bytes) -> Record:
    """Decode a record of the journal. Raises msgspec.MsgspecError."""
    return _record_decoder.decode(data)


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
