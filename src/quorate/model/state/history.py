"""The storage format of the configuration history, the list of all changes to the CIB's configuration.

Changes are replicated through a log, much as in Raft. A *lineage* corresponds to a Raft term, and a `Position` is a
lineage and an index in it. After a split, a node's configuration may have diverged from the cluster's. The node then
adopts the cluster's, and saves its own as a *fork* for the operator to review.

`host/manager/history` writes the history and `tools/history` reads it. This module does no I/O. A file is a sequence of
frames. Each has its own checksum, and starts with a marker by which the next frame is found after corruption. The first
record of a file is a complete configuration.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator, Sequence
from typing import Union

import msgspec

from quorate.model.encoding.blake2 import blake2b
from quorate.model.encoding.decoding import decoded
from quorate.model.encoding.untrusted import decode_json
from quorate.model.entries import Position
from quorate.model.sentences import Sentence, say
from quorate.model.text.patterns import lazy_pattern

# `Lineages` summarizes which changes a configuration contains, by recording how far it got in each lineage. A position
# alone does not show whether the newer of two configurations contains the older one. For example, two nodes may each
# run alone, one after the other. Both continue from the same number, so they can use one lineage number for different
# changes. Each lineage is therefore also identified by a digest of its first change. Only the last `LINEAGES_MAX`
# lineages with changes are kept, and nothing is known about older ones.

LINEAGES_MAX = 64
# Two partitions can make provisional changes in the same lineage, so each such change has an item of its own.
PROVISIONAL_ITEMS_MAX = 16  # Of one lineage, only the latest are kept.
_PROVISIONAL_PREFIX = "00000000"  # Their digests begin with this (docs/dev/stored-formats.md).
_LINEAGES_COMMENT = lazy_pattern(rb"<!-- quorate-lineages((?: \d{1,20}:[0-9a-f]{16}:\d{1,20})+) -->\s*")


class LineageProgress(msgspec.Struct, frozen=True, array_like=True):
    """How far a configuration got in one lineage."""

    lineage: int
    first_change_digest: str = msgspec.field(name="first")  # a digest that identifies the first change of the lineage
    index: int  # the last index reached

    @property
    def is_provisional(self) -> bool:
        return self.first_change_digest.startswith(_PROVISIONAL_PREFIX)


Lineages = tuple[LineageProgress, ...]


def with_change(lineages: Lineages, position: Position, request_id: str) -> Lineages:
    """Return the lineages after the change with the ID `request_id`, which led to `position`."""
    if lineages and lineages[-1].lineage == position.lineage:
        if lineages[-1].is_provisional:  # A forced change has followed, which confirms nothing.
            return with_provisional_change(lineages, position, request_id)
        return (*lineages[:-1], LineageProgress(position.lineage, lineages[-1].first_change_digest, position.index))
    return _with_item(lineages, position, request_id)


def with_fork(lineages: Lineages, position: Position, request_id: str) -> Lineages:
    """Return the lineages after a view's first change of a fork.

    It gets an item of its own, because absent nodes may have used its index, and later ones, for other changes.
    """
    if lineages and lineages[-1].is_provisional:
        return with_change(lineages, position, request_id)
    return _with_item(lineages, position, request_id)


def _with_item(lineages: Lineages, position: Position, request_id: str) -> Lineages:
    digest = blake2b(request_id.encode(), 8).hex()
    return (*lineages, LineageProgress(position.lineage, digest, position.index))[-LINEAGES_MAX:]


def with_provisional_change(lineages: Lineages, position: Position, request_id: str) -> Lineages:
    """Return the lineages after the provisional change with the ID `request_id`, which led to `position`."""
    digest = _PROVISIONAL_PREFIX + blake2b(request_id.encode(), 4).hex()
    extended = (*lineages, LineageProgress(position.lineage, digest, position.index))
    provisional = [item for item in extended if item.is_provisional and item.lineage == position.lineage]
    return tuple(item for item in extended if item not in provisional[:-PROVISIONAL_ITEMS_MAX])[-LINEAGES_MAX:]


def carry_over(lineages: Lineages, position: Position) -> Lineages:
    """Return the lineages with their last change repeated at `position`, so that it stays provisional there."""
    return (*lineages, LineageProgress(position.lineage, lineages[-1].first_change_digest, position.index))[
        -LINEAGES_MAX:
    ]


def without_provisional_changes(lineages: Lineages, position: Position) -> Position:
    """Return the position before the provisional changes. Those of earlier lineages have been confirmed."""
    if not lineages or lineages[-1].lineage != position.lineage or not lineages[-1].is_provisional:
        return position
    indexes = (item.index for item in lineages if item.lineage == position.lineage and not item.is_provisional)
    return Position(position.lineage, max(indexes, default=0))


def contains_all_changes(whole: Lineages, part: Lineages) -> bool | None:
    """Return whether `whole` contains all changes of `part`, or None if that is unknown."""
    if not whole or not part:
        return None
    last = part[-1]
    if last.is_provisional and any(item.first_change_digest == last.first_change_digest for item in whole):
        return True  # Either side may have carried it over into another lineage.
    matching = _find_lineage(whole, last)
    if matching is not None:
        return matching.index >= last.index
    return None if len(whole) == LINEAGES_MAX and last.lineage <= whole[0].lineage else False


def common_ancestor(ours: Lineages, theirs: Lineages) -> Position | None:
    """Return the last position that both histories contain, or None."""
    for progress in reversed(ours):
        matching = _find_lineage(theirs, progress)
        if matching is not None:
            return Position(progress.lineage, min(progress.index, matching.index))
    return None


def changes_since(lineages: Lineages, base: Position) -> int:
    """Return the number of changes after `base`, which must be part of this history."""
    last_indexes = {progress.lineage: progress.index for progress in lineages if progress.lineage >= base.lineage}
    return sum(index - (base.index if lineage == base.lineage else 0) for lineage, index in last_indexes.items())


def _find_lineage(lineages: Sequence[LineageProgress], target: LineageProgress) -> LineageProgress | None:
    return next(
        (
            progress
            for progress in lineages
            if (progress.lineage, progress.first_change_digest) == (target.lineage, target.first_change_digest)
        ),
        None,
    )


def format_lineages_comment(lineages: Lineages) -> bytes:
    entries = "".join(f" {progress.lineage}:{progress.first_change_digest}:{progress.index}" for progress in lineages)
    return f"<!-- quorate-lineages{entries} -->".encode() if lineages else b""


def parse_lineages_comment(document: bytes) -> Lineages:
    """Return the lineages from the comment in a stored configuration, or () if an earlier release wrote it."""
    start = document.rfind(b"<!-- quorate-lineages")
    match = _LINEAGES_COMMENT.fullmatch(document, start) if start >= 0 else None
    if match is None:
        return ()
    parts = (entry.split(":") for entry in match[1].decode().split())
    return tuple(LineageProgress(int(lineage), first, int(index)) for lineage, first, index in parts)


DIRECTORY = "history"  # in the state directory
FORKS_DIRECTORY = "forks"  # the directory next to the state's generation files
FILE_NAME = lazy_pattern(r"changes-(\d{8})")
FORK_NAME = lazy_pattern(r"(?:fork|odd)-[A-Za-z0-9._-]{1,100}")
LOSS_NOTE_SUFFIX = ".lost"  # the suffix of the file that holds a fork's `LostChangesNote`
# a transient node attribute: the names of the node's forks that nobody has reviewed
LOST_FORKS_ATTRIBUTE = "#configuration-lost"
REPORTED_FORKS_MAX = 5  # the most forks that the attribute names
RECORD_BYTES_MAX = 256 * 1024 * 1024
_FRAME_MARKER = b"\xffQH1"
_FRAME_HEADER = struct.Struct(">4sI8s")  # marker, payload length, payload digest


class HistorySnapshot(msgspec.Struct, frozen=True, kw_only=True, tag="whole"):
    """A record with the complete configuration, without status, as it was stored at the time `at`."""

    position: Position
    at: int  # wall seconds
    document: bytes
    lineages: Lineages = ()
    # The `entries.Change` that led to this configuration, without its XML. It is b"" if the configuration came from
    # another node or was found at start-up.
    change: bytes = b""
    # If this configuration replaced the node's own: the name of the fork in which the replaced one was saved.
    fork_name: str = msgspec.field(default="", name="fork")


class HistoryStep(msgspec.Struct, frozen=True, kw_only=True, tag="step"):
    """A record with one change to the preceding configuration, as an encoded `entries.Change`."""

    position: Position
    change: bytes


class UnreadableRecord(msgspec.Struct, frozen=True):
    """A placeholder for a record that cannot be read. `reason` is worded as the end of a sentence."""

    reason: Sentence


HistoryRecord = Union[HistorySnapshot, HistoryStep]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[HistoryRecord] = msgspec.msgpack.Decoder(HistoryRecord)


def encode_frame(record: HistoryRecord) -> bytes:
    data = zlib.compress(_encoder.encode(record), 6)
    return _FRAME_HEADER.pack(_FRAME_MARKER, len(data), _digest(data)) + data


def read_records(data: bytes) -> Iterator[HistoryRecord | UnreadableRecord]:
    """Yield the records of one file in order. An incomplete frame that a power failure left at the end is ignored."""
    return (record for record, _ in records_with_offsets(data))


def records_with_offsets(data: bytes) -> Iterator[tuple[HistoryRecord | UnreadableRecord, int]]:
    """Yield the records like `read_records`, each with the offset that follows it."""
    offset = 0
    while 0 <= offset < len(data):
        payload = _payload(data, offset)
        if payload is None:
            next_offset = _next_frame(data, offset + 1)
            if next_offset >= 0 or offset == 0:
                yield UnreadableRecord(say("history.damaged")), next_offset
            offset = next_offset
            continue
        offset += _FRAME_HEADER.size + len(payload)
        yield _decode_record(payload), offset


def _payload(data: bytes, offset: int) -> bytes | None:
    if len(data) - offset < _FRAME_HEADER.size:
        return None
    marker, size, digest = _FRAME_HEADER.unpack_from(data, offset)
    payload = data[offset + _FRAME_HEADER.size : offset + _FRAME_HEADER.size + size]
    return payload if marker == _FRAME_MARKER and len(payload) == size and _digest(payload) == digest else None


def _next_frame(data: bytes, start: int) -> int:
    """Return the offset of the next intact frame, or -1 if there is none."""
    offset = data.find(_FRAME_MARKER, start)
    while offset >= 0 and _payload(data, offset) is None:
        offset = data.find(_FRAME_MARKER, offset + 1)
    return offset


def _decode_record(payload: bytes) -> HistoryRecord | UnreadableRecord:
    decompressor = zlib.decompressobj()
    try:
        text = decompressor.decompress(payload, RECORD_BYTES_MAX)
        return decoded(_decoder, text)
    except zlib.error:
        return UnreadableRecord(say("history.damaged"))
    except msgspec.MsgspecError:  # the checksum is valid, so a newer release must have written it
        return UnreadableRecord(say("history.later-release"))


def _digest(data: bytes) -> bytes:
    return blake2b(data, 8)


class LostChangesNote(msgspec.Struct, frozen=True, kw_only=True):
    """A note that is stored next to a fork if the fork has changes that the cluster lacks."""

    replaced_at: int = msgspec.field(name="at")  # when the node's configuration was replaced, in wall-clock seconds
    common_position: Position | None = msgspec.field(default=None, name="base")  # the last position that both had
    reviewed_by: str = msgspec.field(default="", name="seen_by")  # the user who reviewed the fork


class FetchForkRequest(msgspec.Struct, frozen=True, kw_only=True, tag="take-fork"):
    """A request to another node for its fork `name`, which `reviewer` is reviewing.

    The reply is `ForkContents` or None.
    """

    name: str
    reviewer: str = msgspec.field(name="by")


class ForkContents(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration of a partition whose changes were discarded."""

    document: bytes  # the configuration that the node had
    base: bytes = b""  # the common ancestor of both partitions, if it is known


_fork_decoder: msgspec.msgpack.Decoder[ForkContents | None] = msgspec.msgpack.Decoder(ForkContents | None)


def decode_fork(data: bytes) -> ForkContents | None:
    """Decode a node's reply to `FetchForkRequest`. Raises msgspec.MsgspecError."""
    return decoded(_fork_decoder, data)


def encode_note(note: LostChangesNote) -> bytes:
    return msgspec.json.encode(note) + b"\n"


def parse_note(data: bytes) -> LostChangesNote:
    """Parse a note. An unreadable note counts as not reviewed."""
    try:
        return decode_json(data, LostChangesNote)
    except msgspec.MsgspecError:
        return LostChangesNote(replaced_at=0)
