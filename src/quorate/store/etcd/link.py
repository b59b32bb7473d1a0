"""The connection to this node's store: all clients share it.

It is made again when the store's process is replaced. A question that changes nothing is then asked again; a change that was under way may
have been done. Watches end, and their clients read everything anew.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path

import msgspec

from quorate import frames
from quorate.model.sentences import say
from quorate.model.store import requests

from .messages import unavailable

AGAIN_SECONDS = 0.2
PATIENCE_SECONDS = 2.0  # for a store that is being replaced
ANSWER_SECONDS = 8.0  # it answers after 3 s at the latest, and is ended where it hangs for so long
UNREAD_EVENTS_MAX = 10_000  # of one watch

Question = requests.Request | requests.Watch | requests.Unwatch


class _Broken(Exception):
    """The connection ended before the answer."""


class StoreLink:
    """The connection to the store's process. `run` keeps it until cancelled."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._writer: asyncio.StreamWriter | None = None
        self._connected = asyncio.Event()
        self._number = 0
        self._asked: dict[int, asyncio.Future[requests.Answered]] = {}
        self._watches: dict[int, asyncio.Queue[requests.Answered | None]] = {}

    async def run(self) -> None:
        while True:
            try:
                reader, self._writer = await asyncio.open_unix_connection(str(self._path))
                self._connected.set()
                while True:
                    self._take(requests.decode_answer(await frames.read(reader, requests.FRAME_BYTES_MAX)))
            except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
                pass  # the store's process is being replaced
            finally:
                self._break()
            await asyncio.sleep(AGAIN_SECONDS)

    def _take(self, answered: requests.Answered) -> None:
        if (asked := self._asked.pop(answered.number, None)) is not None:
            if not asked.done():
                asked.set_result(answered)
        elif (watch := self._watches.get(answered.number)) is not None:
            if watch.qsize() >= UNREAD_EVENTS_MAX:
                self._end(answered.number)
            else:
                watch.put_nowait(answered)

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
            watch.put_nowait(None)
        self._watches.clear()

    # ---- questions --------------------------------------------------------------------------------------------------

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
        told: asyncio.Queue[requests.Answered | None] = asyncio.Queue()
        self._watches[number] = told
        try:
            while (answered := await told.get()) is not None:
                yield answered
        finally:
            self._end(number)

    def _end(self, number: int) -> None:
        """End a watch."""
        if (watch := self._watches.pop(number, None)) is not None:
            watch.put_nowait(None)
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
