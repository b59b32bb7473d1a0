"""The client with which a node's processes and commands send requests to its manager, using one connection per request.

No request is retried here. Commands that must survive a restart of the manager, and make a change exactly once, use
`tools.client`.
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


def ask(path: Path, request: protocol.Request, timeout_s: float) -> protocol.Answer | None:
    """Send a request to the manager's socket at `path`, and return the answer.

    Return None if the manager exits before it answers, or is silent for `timeout_s`. Raises NotRunning.
    """
    try:
        answer = exchange(path, protocol.encode(request), max_bytes=protocol.FRAME_BYTES_MAX, seconds=timeout_s)
    except (TimeoutError, ConnectionError):
        return None
    return None if answer is None else protocol.decode_answer(answer)


async def ask_async(path: Path, request: protocol.Request) -> protocol.Answer | None:
    """Send a request and return the answer, or None if the manager exits before it answers.

    The caller sets the time limit. Raises OSError, ValueError.
    """
    try:
        return protocol.decode_answer(await ask_raw(path, request))
    except EOFError:
        return None


async def ask_raw(path: Path, request: protocol.Request, max_bytes: int = protocol.FRAME_BYTES_MAX) -> bytes:
    """Send a request and return the answer undecoded, for callers that only forward it to another process.

    The caller sets the time limit. Raises as `frames.read` does.
    """
    async with answers_to(path, request) as reader:
        return await frames.read(reader, max_bytes)


async def next_answer(reader: StreamReader) -> protocol.Answer:
    """Read the next answer from the stream of `answers_to`. Raises OSError, EOFError, ValueError."""
    return protocol.decode_answer(await frames.read(reader, protocol.FRAME_BYTES_MAX))


@contextlib.asynccontextmanager
async def answers_to(path: Path, request: protocol.Request) -> AsyncIterator[StreamReader]:
    """Send a request and yield the stream of answer frames. A subscription has many. Raises OSError."""
    import asyncio  # imported late, so that commands that send one request start faster

    reader, writer = await asyncio.open_unix_connection(path)
    try:
        writer.write(frames.frame(protocol.encode(request)))
        await writer.drain()
        yield reader
    finally:
        writer.close()
