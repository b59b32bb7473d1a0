"""The client by which the processes of a node and their commands ask its manager: one connection for one request.

Nothing is asked twice here. Commands that must outlast a restart of the manager, and make a change exactly once, use `tools.client`.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import TYPE_CHECKING

from quorate.base import frames
from quorate.host.sockets.exchange import exchange
from quorate.model.messages import protocol

if TYPE_CHECKING:
    from asyncio import StreamReader


def ask(path: Path, request: protocol.Request, seconds: float) -> protocol.Answer | None:
    """The manager's answer; None when it ended before it answered, or was silent for `seconds`. `path`: its socket. Raises NotRunning."""
    try:
        answer = exchange(path, protocol.encode(request), longest=protocol.FRAME_BYTES_MAX, seconds=seconds)
    except (TimeoutError, ConnectionError):
        return None
    return None if answer is None else protocol.decode_answer(answer)


async def ask_async(path: Path, request: protocol.Request) -> protocol.Answer | None:
    """The manager's answer, in an event loop; None when it ended before it answered. The caller limits the time. Raises OSError,
    ValueError."""
    try:
        return protocol.decode_answer(await pass_on(path, request))
    except EOFError:
        return None


async def pass_on(path: Path, request: protocol.Request, longest: int = protocol.FRAME_BYTES_MAX) -> bytes:
    """The manager's answer as it came, for who only hands it to another process. The caller limits the time. Raises as `frames.read`."""
    async with answers_to(path, request) as reader:
        return await frames.read(reader, longest)


async def next_answer(reader: StreamReader) -> protocol.Answer:
    """Read the next answer from the stream of `answers_to`. Raises OSError, EOFError, ValueError."""
    return protocol.decode_answer(await frames.read(reader, protocol.FRAME_BYTES_MAX))


@contextlib.asynccontextmanager
async def answers_to(path: Path, request: protocol.Request) -> AsyncIterator[StreamReader]:
    """The stream of frames that answer a request: many for a subscription. Raises OSError."""
    import asyncio  # commands that ask once start faster without it

    reader, writer = await asyncio.open_unix_connection(path)
    try:
        writer.write(frames.frame(protocol.encode(request)))
        await writer.drain()
        yield reader
    finally:
        writer.close()
