"""The history of the configuration as it is stored: records, their frames, the notes beside forks, and lineages.

`host/manager/writer` writes it, `tools/history` reads it; nothing is opened here. A file is a row of frames, each with its own
checksum behind a mark by which the next one is found when one is damaged. The first record of a file is a whole
configuration.
"""

from __future__ import annotations

import hashlib
import struct
import zlib
from collections.abc import Iterator, Sequence
from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.entries import Position
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence, say
from quorate.model.untrusted import decode_json

# Which changes a configuration has behind it, in a few numbers: how far it came in each lineage.
# A position alone does not tell whether the newer of two configurations holds what the older one has: two nodes that were alone one after
# the other count from the same epoch. So each lineage is marked by its first change. Bounded: the last `LINEAGES_MAX` in which something
# changed; of what is older nothing is said.

LINEAGES_MAX = 64
_COMMENT = lazy_pattern(rb"<!-- quorate-lineages((?: \d+:[0-9a-f]{16}:\d+)+) -->\s*")


class Reach(msgspec.Struct, frozen=True, array_like=True):
    """How far a configuration came in one lineage. In `lineage`, whose first change bears the mark `first`, it came as far as `index`."""

    lineage: int
    first: str
    index: int


Reaches = tuple[Reach, ...]


def noted(known: Reaches, position: Position, request: str) -> Reaches:
    """The reaches after the change `request`, which led to `position`."""
    if known and known[-1].lineage == position.lineage:
        return (*known[:-1], Reach(position.lineage, known[-1].first, position.index))
    mark = hashlib.blake2b(request.encode(), digest_size=8).hexdigest()
    return (*known, Reach(position.lineage, mark, position.index))[-LINEAGES_MAX:]


def includes(whole: Reaches, part: Reaches) -> bool | None:
    """Whether all changes of `part` are in `whole`; None: that is not known."""
    if not whole or not part:
        return None
    last = part[-1]
    found = _same(whole, last)
    if found is not None:
        return found.index >= last.index
    return None if len(whole) == LINEAGES_MAX and last.lineage < whole[0].lineage else False


def parted_at(one: Reaches, other: Reaches) -> Position | None:
    """The last position that both have behind them."""
    for reach in reversed(one):
        found = _same(other, reach)
        if found is not None:
            return Position(reach.lineage, min(reach.index, found.index))
    return None


def changes_since(reaches: Reaches, base: Position) -> int:
    """How many there are after `base`, which it has behind it."""
    return sum(
        each.index - (base.index if each.lineage == base.lineage else 0)
        for each in reaches
        if each.lineage >= base.lineage
    )


def _same(reaches: Sequence[Reach], wanted: Reach) -> Reach | None:
    return next((each for each in reaches if (each.lineage, each.first) == (wanted.lineage, wanted.first)), None)


def comment(reaches: Reaches) -> bytes:
    words = "".join(f" {each.lineage}:{each.first}:{each.index}" for each in reaches)
    return f"<!-- quorate-lineages{words} -->".encode() if reaches else b""


def in_comment(document: bytes) -> Reaches:
    """The reaches in the comment of a stored configuration; nothing where an earlier version has written it."""
    start = document.rfind(b"<!-- quorate-lineages")
    match = _COMMENT.fullmatch(document, start) if start >= 0 else None
    if match is None:
        return ()
    parts = (word.split(":") for word in match[1].decode().split())
    return tuple(Reach(int(lineage), first, int(index)) for lineage, first, index in parts)


DIRECTORY = "history"  # in the state directory
FORKS = "forks"  # beside the state's generations
FILE_NAME = lazy_pattern(r"changes-(\d{8})")
FORK_NAME = lazy_pattern(r"(?:fork|odd)-[A-Za-z0-9._-]{1,100}")
NOTE_SUFFIX = ".lost"
LOST = "#configuration-lost"  # transient attribute of a node: forks of its own that nobody has looked at, by name
LOST_TOLD_MAX = 5
RECORD_BYTES_MAX = 256 * 1024 * 1024
_MARK = b"\xffQH1"
_HEAD = struct.Struct(">4sI8s")  # mark, bytes that follow, their digest


class Whole(msgspec.Struct, frozen=True, kw_only=True, tag="whole"):
    """The configuration as it was stored at `at`, without status. `change`: the `entries.Change` that led to it, without its XML;
    b"": it came from another node, or was found at a start. `fork`: as what this node's own was kept when it gave way to this one."""

    position: Position
    at: int  # wall seconds
    document: bytes
    lineages: Reaches = ()
    change: bytes = b""
    fork: str = ""


class HistoryStep(msgspec.Struct, frozen=True, kw_only=True, tag="step"):
    """One change of what stands before it: an encoded `entries.Change`."""

    position: Position
    change: bytes


class Unreadable(msgspec.Struct, frozen=True):
    """What stands in place of a record that cannot be read. `why`: the end of a sentence."""

    why: Sentence


Record = Union[Whole, HistoryStep]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Record] = msgspec.msgpack.Decoder(Record)


def frame(record: Record) -> bytes:
    data = zlib.compress(_encoder.encode(record), 6)
    return _HEAD.pack(_MARK, len(data), _digest(data)) + data


def records(data: bytes) -> Iterator[Record | Unreadable]:
    """The records of one file, in order. What a power cut left unfinished at the end is no record."""
    return (record for record, _ in placed(data))


def placed(data: bytes) -> Iterator[tuple[Record | Unreadable, int]]:
    """The same, each with the place behind it."""
    at = 0
    while 0 <= at < len(data):
        payload = _payload(data, at)
        if payload is None:
            following = _next_frame(data, at + 1)
            if following >= 0 or at == 0:
                yield Unreadable(say("history.damaged")), following
            at = following
            continue
        at += _HEAD.size + len(payload)
        yield _record(payload), at


def _payload(data: bytes, at: int) -> bytes | None:
    if len(data) - at < _HEAD.size:
        return None
    mark, size, digest = _HEAD.unpack_from(data, at)
    payload = data[at + _HEAD.size : at + _HEAD.size + size]
    return payload if mark == _MARK and len(payload) == size and _digest(payload) == digest else None


def _next_frame(data: bytes, start: int) -> int:
    """Where the next whole frame begins; -1 if there is none."""
    at = data.find(_MARK, start)
    while at >= 0 and _payload(data, at) is None:
        at = data.find(_MARK, at + 1)
    return at


def _record(payload: bytes) -> Record | Unreadable:
    unpacking = zlib.decompressobj()
    try:
        text = unpacking.decompress(payload, RECORD_BYTES_MAX)
        return decoded(_decoder, text)
    except zlib.error:
        return Unreadable(say("history.damaged"))
    except msgspec.MsgspecError:  # the checksum holds, so it was written like this
        return Unreadable(say("history.later-release"))


def _digest(data: bytes) -> bytes:
    return hashlib.blake2b(data, digest_size=8).digest()


class LossNote(msgspec.Struct, frozen=True, kw_only=True):
    """The note about a fork with changes that the cluster does not have. `base`: the last position that both had. `seen_by`: who has
    looked."""

    at: int  # wall seconds at which it gave way
    base: Position | None = None
    seen_by: str = ""


class TakeFork(msgspec.Struct, frozen=True, kw_only=True, tag="take-fork"):
    """Asked of a node's courier: a fork by its name, which `by` looks at. Answer: `Fork`, or None."""

    name: str
    by: str


class Fork(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration of a side that gave way. `document`: what the node had. `base`: the configuration from which both sides went on, if
    it is known."""

    document: bytes
    base: bytes = b""


_forks: msgspec.msgpack.Decoder[Fork | None] = msgspec.msgpack.Decoder(Fork | None)


def decode_fork(data: bytes) -> Fork | None:
    """Decode a node's answer to `TakeFork`. Raises msgspec.MsgspecError."""
    return decoded(_forks, data)


def note_text(note: LossNote) -> bytes:
    return msgspec.json.encode(note) + b"\n"


def parse_note(data: bytes) -> LossNote:
    """Read a note. What cannot be read counts as not looked at."""
    try:
        return decode_json(data, LossNote)
    except msgspec.MsgspecError:
        return LossNote(at=0)
