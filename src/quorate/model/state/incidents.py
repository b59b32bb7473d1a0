"""The file `incidents` in the state directory, which holds the incident record.

It consists of a line with the format's number, and of msgpack that zlib has compressed and given a checksum.
"""

from __future__ import annotations

import zlib

import msgspec

from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.incidents import Fact, Incident, Placement

FILE_NAME = "incidents"
FORMAT = 1
BYTES_MAX = 4 * 1024 * 1024  # Nothing larger is read or unpacked.
_HEADER = b"quorate-incidents %d\n" % FORMAT


class FormerBoot(msgspec.Struct, frozen=True, kw_only=True):
    """What ran when a node went down. If all nodes went down, those services were interrupted."""

    epoch: int = 0
    alive_at: int = 0
    restarted_at: int = 0
    running: tuple[Placement, ...] = ()
    has_left: bool = False  # As in `StoredRecord`.


class StoredRecord(msgspec.Struct, frozen=True, kw_only=True):
    """The record as a node stores it, and as it sends it to the other members."""

    incidents: tuple[Incident, ...] = ()  # Oldest first.
    at: int = 0  # The node's wall-clock time.
    boot_id: str = ""
    epoch: int = 0  # The epoch of the last view.
    running: tuple[Placement, ...] = ()
    # The node has left the cluster cleanly. `running` is then what nodes have left running, as in maintenance.
    has_left: bool = False
    triggers: tuple[Fact, ...] = ()  # Recent facts that may yet turn out to be the cause of an incident.
    former_boot: FormerBoot | None = None  # It is set until the node knows whether the cluster ran without it.


def encode_record(record: StoredRecord) -> bytes:
    return _HEADER + zlib.compress(msgspec.msgpack.encode(record), 1)


def decode_record(data: bytes) -> StoredRecord | None:
    """Return the record, or None if the data is damaged or has another format."""
    if not data.startswith(_HEADER):
        return None
    stream = zlib.decompressobj()
    try:
        content = stream.decompress(data[len(_HEADER) :], BYTES_MAX)
        record = decode_msgpack(content, StoredRecord)
    except (zlib.error, msgspec.MsgspecError):
        return None
    return record if stream.eof and all(incident.id and incident.facts for incident in record.incidents) else None
