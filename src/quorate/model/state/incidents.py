"""The file `incidents` in the state directory, which holds the incident record.

It consists of a line with the format's number, and of msgpack that zlib has compressed and given a checksum.
"""

from __future__ import annotations

import zlib

import msgspec

from quorate.model.incidents import Incident
from quorate.model.untrusted import decode_msgpack

FILE_NAME = "incidents"
FORMAT = 1
BYTES_MAX = 4 * 1024 * 1024  # Nothing larger is read or unpacked.
_HEADER = b"quorate-incidents %d\n" % FORMAT


class StoredRecord(msgspec.Struct, frozen=True, kw_only=True):
    incidents: tuple[Incident, ...] = ()  # Oldest first.


def encode_record(record: StoredRecord) -> bytes:
    return _HEADER + zlib.compress(msgspec.msgpack.encode(record), 1)


def decode_record(data: bytes) -> StoredRecord | None:
    """Return the record, or None if the data is damaged or has another format."""
    if not data.startswith(_HEADER):
        return None
    stream = zlib.decompressobj()
    try:
        content = stream.decompress(data[len(_HEADER) :], BYTES_MAX)
        return decode_msgpack(content, StoredRecord) if stream.eof else None
    except (zlib.error, msgspec.MsgspecError):
        return None
