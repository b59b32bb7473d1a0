"""The etcd gateway's connection to this node's replicated key-value store. All clients of the gateway (the process that
serves etcd's API) share it.

The connection is reopened when the store process is replaced. A request that is safe to repeat is then sent again, but
a change that was in flight may or may not have been applied. Watches end, and their clients read everything again.

The gateway reads only one batch of watch events per iteration of the event loop, and the rest waits in the store.
Events that clients have not read yet may take up `UNREAD_BYTES_MAX` in total. Beyond that, the watch with the largest
backlog is cancelled.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.model.sentences import say
from quorate.model.store import requests

from .messages import unavailable_error

RECONNECT_DELAY_SECONDS = 0.2
CONNECT_TIMEOUT_SECONDS = 2.0  # how long to wait for a store that is being replaced
ANSWER_TIMEOUT_SECONDS = 8.0  # the store replies within 3 s, and is killed if it hangs for this long
UNREAD_BYTES_MAX = 32 * 1024 * 1024  # for all watches together
_FRAME_OVERHEAD_BYTES = 64  # counted for each queued frame

AnyRequest = requests.StoreRequest | requests.WatchRequest | requests.CancelWatchRequest


class _ConnectionClosed(Exception):
    """The connection closed before the reply arrived."""


class _Backlog:
    """The encoded replies to a watch that its client has not consumed yet. None marks the end."""

    def __init__(self) -> None:
        self._frames: asyncio.Queue[bytes | None] = asyncio.Queue()
        self.size = 0

    def put(self, frame: bytes | None) -> None:
        self.size += _FRAME_OVERHEAD_BYTES + len(frame or b"")
        self._frames.put_nowait(frame)

    async def get(self) -> bytes | None:
        frame = await self._frames.get()
        self.size -= _FRAME_OVERHEAD_BYTES + len(frame or b"")
        return frame

    def clear(self) -> None:
        while not self._frames.empty():
            self._frames.get_nowait()
        self.size = 0


class StoreLink:
    """The connection to the store process. `run` keeps it open until cancelled."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._writer: asyncio.StreamWriter | None = None
        self._connected = asyncio.Event()
        self._last_request_number = 0
        self._pending: dict[int, asyncio.Future[requests.NumberedReply]] = {}
        self._watches: dict[int, _Backlog] = {}

    async def run(self) -> None:
        while True:
            try:
                reader, self._writer = await asyncio.open_unix_connection(str(self._path))
                self._connected.set()
                while True:
                    if self._dispatch(await frames.read(reader, requests.FRAME_BYTES_MAX)):
                        await asyncio.sleep(0)
            except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
                pass  # the store process is being replaced
            finally:
                self._disconnect()
            await asyncio.sleep(RECONNECT_DELAY_SECONDS)

    def _dispatch(self, frame: bytes) -> bool:
        """Pass a reply to the request or the watch that waits for it. Return whether it was for a watch."""
        envelope = requests.decode_reply(frame)
        if (future := self._pending.pop(envelope.number, None)) is not None:
            if not future.done():
                future.set_result(envelope)
        elif (watch := self._watches.get(envelope.number)) is not None:
            watch.put(frame)
            while sum(backlog.size for backlog in self._watches.values()) > UNREAD_BYTES_MAX:
                self._cancel_slowest_watch(envelope)
            return True
        return False

    def _cancel_slowest_watch(self, latest_reply: requests.NumberedReply) -> None:
        number, watch = max(self._watches.items(), key=lambda item: item[1].size)
        watch.clear()
        watch.put(
            requests.encode(
                msgspec.structs.replace(latest_reply, number=number, reply=requests.WatchEnded(latest_reply.revision))
            )
        )
        self._end_watch(number)

    def _disconnect(self) -> None:
        self._connected.clear()
        if self._writer is not None:
            self._writer.close()
            self._writer = None
        pending, self._pending = self._pending, {}
        for future in pending.values():
            if not future.done():
                future.set_exception(_ConnectionClosed())
        for watch in self._watches.values():
            watch.put(None)
        self._watches.clear()

    async def send_request(self, request: requests.StoreRequest, uid: int | None = None) -> requests.NumberedReply:
        """Send a request on behalf of the user `uid`, and return the reply. Raises EtcdError if the store does not
        reply.
        """
        may_repeat = isinstance(request, requests.ReadRequest | requests.GrantLeaseRequest | requests.RenewLeaseRequest)
        for _ in range(2 if may_repeat else 1):
            try:
                return await self._await_reply(await self._send(request, uid))
            except (_ConnectionClosed, TimeoutError):
                continue
        reason = say("store.not-now")
        # "may-count": the change may have been applied although no reply came.
        raise unavailable_error(reason if may_repeat else say("store.may-count", why=reason))

    async def _await_reply(self, number: int) -> requests.NumberedReply:
        reply_future: asyncio.Future[requests.NumberedReply] = asyncio.get_running_loop().create_future()
        self._pending[number] = reply_future
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_SECONDS):
                return await reply_future
        finally:
            self._pending.pop(number, None)

    async def watch(
        self, request: requests.WatchRequest, uid: int | None = None
    ) -> AsyncGenerator[requests.NumberedReply, None]:
        """Yield all replies of the store to a watch.

        The stream ends when events may have been missed. Raises EtcdError if the watch cannot start.
        """
        number = await self._send(request, uid)
        self._watches[number] = backlog = _Backlog()
        try:
            while (frame := await backlog.get()) is not None:
                yield requests.decode_reply(frame)
                if backlog.size:
                    await asyncio.sleep(0)  # a client that catches up must not monopolise the event loop
        finally:
            self._end_watch(number)

    def _end_watch(self, number: int) -> None:
        """End a watch, and tell the store to stop sending its events."""
        if (watch := self._watches.pop(number, None)) is not None:
            watch.put(None)
            self._write(requests.CancelWatchRequest(number))

    async def _send(self, request: AnyRequest, uid: int | None) -> int:
        """Wait for the connection, send a request, and return its number. Raises EtcdError.

        Another task reads the replies, so the reply cannot arrive before the caller waits for it.
        """
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
                await self._connected.wait()
        except TimeoutError:
            raise unavailable_error(say("store.not-now")) from None
        return self._write(request, uid)

    def _write(self, request: AnyRequest, uid: int | None = None) -> int:
        self._last_request_number += 1
        if self._writer is not None:
            self._writer.write(
                frames.frame(requests.encode(requests.NumberedRequest(self._last_request_number, request, uid)))
            )
        return self._last_request_number
