"""The connection to this node's store: all clients share it.

It is made again when the store's process is replaced. A question that changes nothing is then asked again; a change that was under way may
have been done. Watches end, and their clients read everything anew.

Events are taken one answer in each turn of the event loop, so the store keeps what this process cannot send on yet. What the clients have
not read is bounded for all watches together: beyond that, the watch with the most is cancelled.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.model.sentences import say
from quorate.model.store import requests

from .messages import unavailable

AGAIN_SECONDS = 0.2
PATIENCE_SECONDS = 2.0  # for a store that is being replaced
ANSWER_SECONDS = 8.0  # it answers after 3 s at the latest, and is ended where it hangs for so long
UNREAD_BYTES_MAX = 32 * 1024 * 1024  # of all watches together
_FRAME_BYTES = 64  # what a queued frame counts beside its length

Question = requests.Request | requests.Watch | requests.Unwatch


class _Broken(Exception):
    """The connection ended before the answer."""


class _Backlog:
    """The encoded answers to a watch that its client has not taken yet. None follows the last one."""

    def __init__(self) -> None:
        self._frames: asyncio.Queue[bytes | None] = asyncio.Queue()
        self.size = 0

    def put(self, frame: bytes | None) -> None:
        self.size += _FRAME_BYTES + len(frame or b"")
        self._frames.put_nowait(frame)

    async def get(self) -> bytes | None:
        frame = await self._frames.get()
        self.size -= _FRAME_BYTES + len(frame or b"")
        return frame

    def clear(self) -> None:
        while not self._frames.empty():
            self._frames.get_nowait()
        self.size = 0


class StoreLink:
    """The connection to the store's process. `run` keeps it until cancelled."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._writer: asyncio.StreamWriter | None = None
        self._connected = asyncio.Event()
        self._number = 0
        self._asked: dict[int, asyncio.Future[requests.Answered]] = {}
        self._watches: dict[int, _Backlog] = {}

    async def run(self) -> None:
        while True:
            try:
                reader, self._writer = await asyncio.open_unix_connection(str(self._path))
                self._connected.set()
                while True:
                    if self._take(await frames.read(reader, requests.FRAME_BYTES_MAX)):
                        await asyncio.sleep(0)
            except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
                pass  # the store's process is being replaced
            finally:
                self._break()
            await asyncio.sleep(AGAIN_SECONDS)

    def _take(self, frame: bytes) -> bool:
        """Pass an answer to whoever waits for it, and return whether that is a watch."""
        answered = requests.decode_answer(frame)
        if (asked := self._asked.pop(answered.number, None)) is not None:
            if not asked.done():
                asked.set_result(answered)
        elif (watch := self._watches.get(answered.number)) is not None:
            watch.put(frame)
            while sum(backlog.size for backlog in self._watches.values()) > UNREAD_BYTES_MAX:
                self._cancel_slowest(answered)
            return True
        return False

    def _cancel_slowest(self, latest: requests.Answered) -> None:
        number, watch = max(self._watches.items(), key=lambda item: item[1].size)
        watch.clear()
        watch.put(
            requests.encode(msgspec.structs.replace(latest, number=number, answer=requests.WatchEnded(latest.revision)))
        )
        self._end(number)

    def _break(self) -> None:
        self._connected.clear()
        if self._writer is not None:
            self._writer.close()
            self._writer = None
        asked, self._asked = self._asked, {}
        for each in asked.values():
            if not each.done():
                each.set_exception(_Broken())
        for watch in self._watches.values():
            watch.put(None)
        self._watches.clear()

    async def ask(self, request: requests.Request, uid: int | None = None) -> requests.Answered:
        """Ask the store for the user `uid`, and return its answer. Raises Refusal where the store does not answer."""
        may_repeat = isinstance(request, requests.Read | requests.Grant | requests.Renew)
        for _ in range(2 if may_repeat else 1):
            try:
                return await self._answer(await self._send(request, uid))
            except (_Broken, TimeoutError):
                continue
        why = say("store.not-now")
        raise unavailable(why if may_repeat else say("store.may-count", why=why))

    async def _answer(self, number: int) -> requests.Answered:
        answer: asyncio.Future[requests.Answered] = asyncio.get_running_loop().create_future()
        self._asked[number] = answer
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                return await answer
        finally:
            self._asked.pop(number, None)

    async def watch(self, request: requests.Watch, uid: int | None = None) -> AsyncGenerator[requests.Answered, None]:
        """All that the store tells of a watch. It ends where something may be missing, and raises Refusal where it cannot begin."""
        number = await self._send(request, uid)
        self._watches[number] = backlog = _Backlog()
        try:
            while (frame := await backlog.get()) is not None:
                yield requests.decode_answer(frame)
                if backlog.size:
                    await asyncio.sleep(0)  # a client that catches up does not get the whole turn
        finally:
            self._end(number)

    def _end(self, number: int) -> None:
        """End a watch."""
        if (watch := self._watches.pop(number, None)) is not None:
            watch.put(None)
            self._write(requests.Unwatch(number))

    async def _send(self, request: Question, uid: int | None) -> int:
        """The answer cannot come before the caller waits for it: it is read by another task. Raises Refusal."""
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                await self._connected.wait()
        except TimeoutError:
            raise unavailable(say("store.not-now")) from None
        return self._write(request, uid)

    def _write(self, request: Question, uid: int | None = None) -> int:
        self._number += 1
        if self._writer is not None:
            self._writer.write(frames.frame(requests.encode(requests.StoreQuestion(self._number, request, uid))))
        return self._number
