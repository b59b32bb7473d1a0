"""A value in shared memory that one process writes and others read without a lock.

The file has two slots, which the writer uses alternately. Each has a sequence number and a checksum, so a reader gets
the latest complete value even if the writer is stopped or killed during a write. The file stays in place when its
writer is replaced, because readers map it only once.
"""

from __future__ import annotations

import mmap
import os
import struct
import sys
import zlib
from pathlib import Path
from typing import Generic, TypeVar

import msgspec

from quorate.base.shortages import is_shortage
from quorate.host import run_reserve
from quorate.model.encoding.decoding import decoded

# The largest value that is shared this way holds the watchdog's settings. It needs less than 3,000 bytes even in a
# cluster of 32 nodes with 8 external tie-breakers.
SLOT_BYTES = 8192
_HEADER = struct.Struct("=IQI")  # checksum of all that follows, sequence number, length
_CHECKSUM_BYTES = 4
_READS_MAX = 3  # a read is retried if the writer overwrites the slot meanwhile

Value = TypeVar("Value", bound=msgspec.Struct)


def _read_latest(memory: mmap.mmap) -> tuple[int, bytes]:
    """Return the sequence number and the payload of the latest intact slot, or (0, b"") if there is none."""
    latest = (0, b"")
    for start in (0, SLOT_BYTES):
        _, _, length = _HEADER.unpack(memory[start : start + _HEADER.size])
        slot = memory[start : start + min(SLOT_BYTES, _HEADER.size + length)]
        checksum, sequence, _ = _HEADER.unpack_from(slot)
        if sequence > latest[0] and zlib.crc32(slot[_CHECKSUM_BYTES:]) == checksum:
            latest = (sequence, slot[_HEADER.size :])
    return latest


class RecordWriter:
    """The writer's end. The constructor raises OSError."""

    def __init__(self, path: Path) -> None:
        # If /run is full, `create_using_reserve` deletes a spare file that was reserved for this case, and retries.
        descriptor = run_reserve.create_using_reserve(
            path, lambda: os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
        )
        try:
            # Allocate now, so that a full file system cannot kill the writer later with SIGBUS.
            run_reserve.create_using_reserve(path, lambda: os.posix_fallocate(descriptor, 0, 2 * SLOT_BYTES))
            self._memory = mmap.mmap(descriptor, 2 * SLOT_BYTES)
        finally:
            os.close(descriptor)
        self._sequence = 0

    def write(self, value: msgspec.Struct) -> None:
        """Publish the value. The first write continues the sequence of the previous writer, which may have been active
        until now.
        """
        payload = msgspec.msgpack.encode(value)
        if _HEADER.size + len(payload) > SLOT_BYTES:
            raise ValueError(f"a shared record of {len(payload)} bytes does not fit its slot")
        self._sequence = (self._sequence or _read_latest(self._memory)[0]) + 1
        body = _HEADER.pack(0, self._sequence, len(payload))[_CHECKSUM_BYTES:] + payload
        start = self._sequence % 2 * SLOT_BYTES
        self._memory[start : start + _CHECKSUM_BYTES + len(body)] = (
            zlib.crc32(body).to_bytes(_CHECKSUM_BYTES, sys.byteorder) + body
        )


class RecordReader(Generic[Value]):
    """A reader's end. The file need not exist yet."""

    def __init__(self, path: Path, value_type: type[Value]) -> None:
        self._path = path
        self._decoder = msgspec.msgpack.Decoder(value_type)
        self._memory: mmap.mmap | None = None
        self._sequence = 0
        self._value: Value | None = None

    def read(self) -> Value | None:
        """Return the latest value, or None if none has been written."""
        if self._memory is None:
            try:
                with open(self._path, "rb") as file:
                    self._memory = mmap.mmap(file.fileno(), 2 * SLOT_BYTES, access=mmap.ACCESS_READ)
            # the file does not exist, or its writer is just creating it
            except (FileNotFoundError, ValueError):
                return None
            except OSError as error:
                if not is_shortage(error):
                    raise
                return None
        for _ in range(_READS_MAX):
            sequence, payload = _read_latest(self._memory)
            if sequence > self._sequence:
                self._sequence, self._value = sequence, decoded(self._decoder, payload)
            if sequence == self._sequence:
                break
        return self._value
