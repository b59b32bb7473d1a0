"""Frames, in which all processes of quorate exchange messages over streams: four bytes of length, big endian, then the value.

`read` and `receive` wait for a whole frame. `FrameReader` takes bytes as they come and gives whole frames; `FrameWriter` holds what the
other side has not read yet, up to a bound. Neither of these two blocks.
"""

from __future__ import annotations

import os
import socket
import struct
from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # commands that ask once need no event loop
    from asyncio import StreamReader

HEADER_BYTES = 4
_HEADER = struct.Struct(">I")
_READ_BYTES = 64 * 1024  # more than malloc takes from its arenas would cost a mapping for each read
_JOIN_BYTES = 64 * 1024


class FrameTooLong(OSError, ValueError):
    """The other side announced or queued more than is allowed."""


def frame(data: bytes) -> bytes:
    return _HEADER.pack(len(data)) + data


async def read(reader: StreamReader, longest: int) -> bytes:
    """Read one frame. Raises FrameTooLong, before anything of it is read; IncompleteReadError; OSError."""
    return await reader.readexactly(await read_length(reader, longest))


async def read_length(reader: StreamReader, longest: int) -> int:
    """Read the length of the next frame, for a caller that decides by it whether to read on. Raises as `read` does."""
    return _length(await reader.readexactly(HEADER_BYTES), longest)


def receive(connection: socket.socket, longest: int) -> bytes:
    """Read one frame from a blocking socket. Raises FrameTooLong, EOFError when the other side ends the connection, and OSError."""
    return _exactly(connection, _length(_exactly(connection, HEADER_BYTES), longest))


def _length(header: bytes, longest: int) -> int:
    (length,) = _HEADER.unpack(header)
    if length > longest:
        raise FrameTooLong(f"a frame of {length} bytes; at most {longest} are allowed")
    return int(length)


def _exactly(connection: socket.socket, count: int) -> bytes:
    pieces = bytearray()
    while len(pieces) < count:
        piece = connection.recv(min(count - len(pieces), 1 << 20))
        if not piece:
            raise EOFError("the connection ended")
        pieces += piece
    return bytes(pieces)


class FrameReader:
    """Cuts a stream of bytes into frames. `complete`: how many frames have been so far."""

    def __init__(self, frame_bytes_max: int) -> None:
        self._limit = frame_bytes_max
        self._buffer = bytearray()
        self.complete = 0

    @property
    def held(self) -> int:
        """Bytes of a frame that is not complete."""
        return len(self._buffer)

    def feed(self, data: bytes) -> list[bytes]:
        """The frames that are complete now. Raises FrameTooLong."""
        buffer = self._buffer
        buffer += data
        frames: list[bytes] = []
        at = 0
        while len(buffer) - at >= HEADER_BYTES:
            (length,) = _HEADER.unpack_from(buffer, at)
            if length > self._limit:
                raise FrameTooLong(f"a frame of {length} bytes; at most {self._limit} are allowed")
            end = at + HEADER_BYTES + length
            if len(buffer) < end:
                break
            with memoryview(buffer) as whole:  # a slice of the buffer itself would be one copy more
                frames.append(bytes(whole[at + HEADER_BYTES : end]))
            at = end
        if at:
            del buffer[:at]
            self.complete += len(frames)
        return frames


class FrameWriter:
    """Bytes that wait for a non-blocking descriptor. `pending` is their number."""

    def __init__(self, pending_bytes_max: int) -> None:
        self._limit = pending_bytes_max
        self._chunks: deque[bytes | memoryview] = deque()
        self.pending = 0

    def put(self, data: bytes) -> None:
        """Queue a frame for sending. Raises FrameTooLong when the other side does not drain."""
        size = len(data) + HEADER_BYTES
        if self.pending + size > self._limit:
            raise FrameTooLong(f"{self.pending + size} bytes wait for a reader; at most {self._limit} are allowed")
        self.pending += size
        if len(data) < _JOIN_BYTES:
            self._chunks.append(_HEADER.pack(len(data)) + data)
        else:
            self._chunks += (_HEADER.pack(len(data)), data)

    def flush(self, descriptor: int) -> bool:
        """Write what fits; True if nothing is left. Raises OSError when the other side is gone."""
        chunks = self._chunks
        while chunks:
            chunk = chunks.popleft()
            while chunks and len(chunk) + len(chunks[0]) <= _JOIN_BYTES:
                joined = [chunk]
                size = len(chunk)
                while chunks and size + len(chunks[0]) <= _JOIN_BYTES:
                    size += len(chunks[0])
                    joined.append(chunks.popleft())
                chunk = b"".join(joined)
            try:
                written = os.write(descriptor, chunk)
            except BlockingIOError:
                written = 0
            self.pending -= written
            if written < len(chunk):
                chunks.appendleft(memoryview(chunk)[written:])
                return False
        return True


def read_available(connection: socket.socket) -> bytes | None:
    """What has arrived, b"" at the end of the stream, None if nothing waits."""
    try:
        return connection.recv(_READ_BYTES)
    except BlockingIOError:
        return None
    except ConnectionResetError:
        return b""
