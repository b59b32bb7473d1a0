"""The framing that all quorate processes use for messages on streams: a four-byte big-endian length, then the payload.

`read` and `receive` wait for a complete frame. `FrameReader` accepts bytes as they arrive and returns complete frames.
`FrameWriter` buffers what the peer has not read yet, up to a limit. Neither class blocks.
"""

from __future__ import annotations

import os
import socket
import struct
from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # Commands that send a single request need no event loop.
    from asyncio import StreamReader

HEADER_BYTES = 4
_HEADER = struct.Struct(">I")
_READ_BYTES = 64 * 1024  # With a larger buffer, malloc would call mmap for each read.
_JOIN_BYTES = 64 * 1024  # smaller chunks are joined, to save system calls


class FrameTooLong(OSError, ValueError):
    """A frame that the peer announced, or the data queued for the peer, exceeds the limit."""


def frame(data: bytes) -> bytes:
    return _HEADER.pack(len(data)) + data


async def read(reader: StreamReader, max_bytes: int) -> bytes:
    """Read one frame. Raises FrameTooLong (before reading any of the payload), IncompleteReadError or OSError."""
    return await reader.readexactly(await read_length(reader, max_bytes))


async def read_length(reader: StreamReader, max_bytes: int) -> int:
    """Read only the length of the next frame, so that the caller can decide whether to read on. Raises the same as
    `read`.
    """
    return _parse_length(await reader.readexactly(HEADER_BYTES), max_bytes)


def receive(connection: socket.socket, max_bytes: int) -> bytes:
    """Read one frame from a blocking socket. Raises FrameTooLong, EOFError if the peer closes the connection, or
    OSError.
    """
    return _receive_exactly(connection, _parse_length(_receive_exactly(connection, HEADER_BYTES), max_bytes))


def _parse_length(header: bytes, max_bytes: int) -> int:
    (length,) = _HEADER.unpack(header)
    if length > max_bytes:
        raise FrameTooLong(f"a frame of {length} bytes; at most {max_bytes} are allowed")
    return int(length)


def _receive_exactly(connection: socket.socket, count: int) -> bytes:
    data = bytearray()
    while len(data) < count:
        chunk = connection.recv(min(count - len(data), 1 << 20))
        if not chunk:
            raise EOFError("the connection ended")
        data += chunk
    return bytes(data)


class FrameReader:
    """Splits a byte stream into frames."""

    def __init__(self, frame_bytes_max: int) -> None:
        self._limit = frame_bytes_max
        self._buffer = bytearray()
        self.complete = 0  # the number of complete frames so far

    @property
    def held(self) -> int:
        """The number of buffered bytes, which belong to an incomplete frame."""
        return len(self._buffer)

    def feed(self, data: bytes) -> list[bytes]:
        """Add bytes from the stream, and return the frames that they complete. Raises FrameTooLong."""
        buffer = self._buffer
        buffer += data
        frames: list[bytes] = []
        offset = 0
        while len(buffer) - offset >= HEADER_BYTES:
            (length,) = _HEADER.unpack_from(buffer, offset)
            if length > self._limit:
                raise FrameTooLong(f"a frame of {length} bytes; at most {self._limit} are allowed")
            end = offset + HEADER_BYTES + length
            if len(buffer) < end:
                break
            with memoryview(buffer) as view:  # Slicing the buffer itself would make an extra copy.
                frames.append(bytes(view[offset + HEADER_BYTES : end]))
            offset = end
        if offset:
            del buffer[:offset]
            self.complete += len(frames)
        return frames


class FrameWriter:
    """The output buffer for a non-blocking descriptor."""

    def __init__(self, pending_bytes_max: int) -> None:
        self._limit = pending_bytes_max
        self._chunks: deque[bytes | memoryview] = deque()
        self.pending = 0  # the number of bytes that are queued and not written yet

    def put(self, data: bytes) -> None:
        """Queue a frame for sending. Raises FrameTooLong if the buffer is full because the peer is not reading."""
        size = len(data) + HEADER_BYTES
        if self.pending + size > self._limit:
            raise FrameTooLong(f"{self.pending + size} bytes wait for a reader; at most {self._limit} are allowed")
        self.pending += size
        if len(data) < _JOIN_BYTES:
            self._chunks.append(_HEADER.pack(len(data)) + data)
        else:
            self._chunks += (_HEADER.pack(len(data)), data)

    def flush(self, descriptor: int) -> bool:
        """Write as much as possible, and return True if nothing is left. Raises OSError if the peer has closed the
        connection.
        """
        chunks = self._chunks
        while chunks:
            chunk = chunks.popleft()
            while chunks and len(chunk) + len(chunks[0]) <= _JOIN_BYTES:
                small_chunks = [chunk]
                size = len(chunk)
                while chunks and size + len(chunks[0]) <= _JOIN_BYTES:
                    size += len(chunks[0])
                    small_chunks.append(chunks.popleft())
                chunk = b"".join(small_chunks)
            try:
                written_bytes = os.write(descriptor, chunk)
            except BlockingIOError:
                written_bytes = 0
            self.pending -= written_bytes
            if written_bytes < len(chunk):
                chunks.appendleft(memoryview(chunk)[written_bytes:])
                return False
        return True


def read_available(connection: socket.socket) -> bytes | None:
    """Return the bytes that have arrived, b"" at the end of the stream, or None if there are none yet."""
    try:
        return connection.recv(_READ_BYTES)
    except BlockingIOError:
        return None
    except ConnectionResetError:
        return b""
