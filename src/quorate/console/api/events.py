"""Server-sent events: `changed` with the ETag of the status. Who gets one reads anew, so no change can be missed."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing

import msgspec
from starlette.requests import Request
from starlette.responses import StreamingResponse

from ..cluster import Cluster, Refused

ALIVE_SECONDS = 15.0  # proxies cut what says nothing
RETRY_MS = 1_000


async def events(cluster: Cluster, request: Request) -> StreamingResponse:
    """The stream of events for a visitor. A refusal comes before the stream begins."""
    found = cluster.events(request.state.visitor)
    first = await anext(found)
    headers = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
    return StreamingResponse(_lines(first, found), headers=headers, media_type="text/event-stream")


async def _lines(first: str, found: AsyncIterator[str]) -> AsyncIterator[bytes]:
    yield f"retry: {RETRY_MS}\n\n".encode() + _event(first)
    async with aclosing(found):  # type: ignore[type-var]  # an asynchronous generator
        following = asyncio.ensure_future(anext(found))
        try:
            while True:
                done, _ = await asyncio.wait([following], timeout=ALIVE_SECONDS)
                if not done:
                    yield b":\n\n"
                    continue
                try:
                    yield _event(following.result())
                except (StopAsyncIteration, Refused):  # the visitor may not see the cluster any more
                    return
                following = asyncio.ensure_future(anext(found))
        finally:
            following.cancel()
            await asyncio.wait([following])


def _event(etag: str) -> bytes:
    return b"event: changed\ndata: " + msgspec.json.encode({"etag": etag}) + b"\n\n"
