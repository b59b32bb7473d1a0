"""Encodes and decodes the files that hold the replicated state: `cib-N.xml`, `journal-N` and `promise`.

The CIB is replicated through a log, much as in Raft. `cib-N.xml` is a snapshot of the CIB, called *generation* N.
`journal-N` has the log records since that snapshot.

Each agreed membership has a number, its *epoch*. If that membership may change the configuration, its epoch is also
called a *lineage*, which is comparable to a Raft term. A position in the log consists of a lineage and an index. The
file `promise` holds the highest epoch that the node has promised to follow, like a Paxos acceptor's promise.

`host/manager/storage` writes the files and handles corruption. `quorate doctor` reads them when the manager is not
running. This module does no I/O. A file without a valid checksum is rejected.
"""

from __future__ import annotations

import hashlib
import struct

import msgspec

from quorate.model.encoding.blake2 import blake2b
from quorate.model.entries import Position
from quorate.model.text.patterns import lazy_pattern

RECORD_BYTES_MAX = 256 * 1024 * 1024
NO_POSITION = Position(0, 0)
_DIGEST_BYTES = 16
_RECORD_HEADER = struct.Struct(">IQQ")  # data length, lineage, index
_JOURNAL_HEADER = struct.Struct(">8sQQQ")  # magic, generation, position that the journal follows
_MAGIC = b"quorate1"
JOURNAL_HEADER_BYTES = _JOURNAL_HEADER.size + _DIGEST_BYTES
_RECORD_HEADER_BYTES = _RECORD_HEADER.size + _DIGEST_BYTES
GENERATION_NAME = lazy_pattern(r"cib-(\d+)\.xml")
JOURNAL_NAME = lazy_pattern(r"journal-(\d+)")
# A 64-bit number has at most 20 digits. Without that limit, `int` would raise on thousands of digits before the
# checksum could reveal the corruption.
_TRAILER = lazy_pattern(
    rb"<!-- quorate-state generation=(\d{1,20}) promised=(\d{1,20}) lineage=(\d{1,20}) index=(\d{1,20}) bytes=(\d{1,20})"
    rb" sha256=([0-9a-f]{64}) -->\n"
)
_PROMISE = lazy_pattern(
    rb"promised=(\d{1,20}) lineage=(\d{1,20}) generation=(\d{1,20}) journal=(\d{1,20})(?: dirty=([01]) forked=((?:[0-9a-f]{2})*))?"
    rb" sha256=([0-9a-f]{64})\n"
)


class CibGeneration(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of `cib-N.xml`: a snapshot of the CIB, with its log position and the promised epoch."""

    number: int
    promised_epoch: int
    position: Position
    xml: bytes


class EpochPromise(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of the `promise` file."""

    promised_epoch: int = 0
    lineage: int = 0  # the lineage that the stored state belongs to
    generation: int = 0  # the current generation when this was written
    journal_bytes: int = 0  # the length of the journal when this was written
    is_dirty: bool = False  # the stored state has changes that were never committed
    # Set if the stored state is a fork: a saved configuration that diverged from the cluster's.
    fork_name: str = ""


class JournalContents(msgspec.Struct, frozen=True, kw_only=True):
    """The valid part of a journal file."""

    base_position: Position  # The position that the journal follows.
    records: tuple[tuple[Position, bytes], ...]
    valid_bytes: int
    file_bytes: int
    is_damaged: bool  # invalid data follows, and an interrupted write does not explain it


def encode_generation(number: int, promised_epoch: int, position: Position, xml: bytes) -> bytes:
    """Return the contents of `cib-N.xml`: the XML, followed by a comment with the metadata and a checksum."""
    body = xml if xml.endswith(b"\n") else xml + b"\n"
    fields = f"generation={number} promised={promised_epoch} lineage={position.lineage} index={position.index}"
    fields += f" bytes={len(xml)}"
    digest = hashlib.sha256(xml + fields.encode()).hexdigest()
    return body + f"<!-- quorate-state {fields} sha256={digest} -->\n".encode()


def decode_generation(number: int, data: bytes) -> CibGeneration | None:
    """Decode the contents of the file of generation `number`. Return None if they are corrupt."""
    start = data.rfind(b"<!-- quorate-state ")
    match = _TRAILER.fullmatch(data, start) if start >= 0 else None
    if match is None:
        return None
    xml = data[: int(match[5])]
    position = Position(int(match[3]), int(match[4]))
    if int(match[1]) != number or encode_generation(number, int(match[2]), position, xml) != data:
        return None
    return CibGeneration(number=number, promised_epoch=int(match[2]), position=position, xml=xml)


def encode_promise(promise: EpochPromise) -> bytes:
    fields = f"promised={promise.promised_epoch} lineage={promise.lineage}"
    fields += f" generation={promise.generation} journal={promise.journal_bytes}"
    if promise.is_dirty or promise.fork_name:
        fields += f" dirty={int(promise.is_dirty)} forked={promise.fork_name.encode().hex()}"
    return f"{fields} sha256={hashlib.sha256(fields.encode()).hexdigest()}\n".encode()


def parse_promise(data: bytes) -> EpochPromise | None:
    match = _PROMISE.fullmatch(data)
    if match is None:
        return None
    promise = EpochPromise(
        promised_epoch=int(match[1]),
        lineage=int(match[2]),
        generation=int(match[3]),
        journal_bytes=int(match[4]),
        is_dirty=match[5] == b"1",
        fork_name=bytes.fromhex((match[6] or b"").decode()).decode(errors="replace"),
    )
    return promise if encode_promise(promise) == data else None


def _digest(generation: int, *parts: bytes) -> bytes:
    return blake2b(b"".join((generation.to_bytes(8, "big"), *parts)), _DIGEST_BYTES)


def journal_header(generation: int, position: Position) -> bytes:
    header = _JOURNAL_HEADER.pack(_MAGIC, generation, position.lineage, position.index)
    return header + _digest(generation, header)


def encode_record(generation: int, position: Position, data: bytes) -> bytes:
    header = _RECORD_HEADER.pack(len(data), position.lineage, position.index)
    return header + _digest(generation, header, data) + data


def parse_journal(generation: int, data: bytes) -> JournalContents:
    size = len(data)
    if size < JOURNAL_HEADER_BYTES or data[_JOURNAL_HEADER.size : JOURNAL_HEADER_BYTES] != _digest(
        generation, data[: _JOURNAL_HEADER.size]
    ):
        # The header is written with the file in one atomic rename, so a bad header means corruption.
        return JournalContents(base_position=NO_POSITION, records=(), valid_bytes=0, file_bytes=size, is_damaged=True)
    _, _, lineage, index = _JOURNAL_HEADER.unpack_from(data)
    records: list[tuple[Position, bytes]] = []
    offset, is_damaged = JOURNAL_HEADER_BYTES, False
    while offset < size:
        end = offset + _RECORD_HEADER_BYTES
        if end > size:
            break
        header = data[offset : offset + _RECORD_HEADER.size]
        length, record_lineage, record_index = _RECORD_HEADER.unpack(header)
        record = data[end : end + length]
        if length > RECORD_BYTES_MAX or _digest(generation, header, record) != data[offset + _RECORD_HEADER.size : end]:
            # An interrupted write extends to the end of the file, where the file system may have left zeros.
            is_damaged = end + length < size and any(data[offset:])
            break
        records.append((Position(record_lineage, record_index), record))
        offset = end + length
    return JournalContents(
        base_position=Position(lineage, index),
        records=tuple(records),
        valid_bytes=offset,
        file_bytes=size,
        is_damaged=is_damaged,
    )
