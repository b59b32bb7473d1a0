"""A store with clients of different users, shared by test_store_users.py and other test files."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from quorate.base import frames
from quorate.host import clock
from quorate.host.sockets import credentials
from quorate.model.access.rules import Role
from quorate.model.ids import SECOND
from quorate.model.store import requests
from quorate.model.store.entries import Put, Transaction
from quorate.store.programs import ClientServer

from .alone import Alone

ANNA, BERT, OUTSIDER = 60_001, 60_002, 60_003


class Client:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer, self._number = reader, writer, 0

    async def ask(self, request: Any, uid: int | None = None) -> Any:
        self._number += 1
        self.writer.write(frames.frame(requests.encode(requests.NumberedRequest(self._number, request, uid))))
        return await self.answer()

    async def answer(self) -> Any:
        return requests.decode_reply(await frames.read(self.reader, requests.FRAME_BYTES_MAX)).reply

    async def count_granted(
        self, make: Callable[[int], Any], before: Callable[[], None] = lambda: None, uid: int | None = None
    ) -> int:
        """Return how many requests succeed before the first refusal."""
        for count in range(20_000):
            before()
            if isinstance(await self.ask(make(count), uid), requests.RefusedReply | requests.UnavailableReply):
                return count
        raise AssertionError("there is no limit")


class Rig:
    """An open store with a frozen clock. The test chooses the UID of each client."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now = clock.now()
        self.role: Role | None = Role.MEMBER
        self._uids: dict[int, int] = {}
        self._clients: list[Client] = []
        self._tasks: list[asyncio.Task[None]] = []
        monkeypatch.setattr(clock, "now", lambda: self.now)
        monkeypatch.setattr(credentials, "peer_of", lambda connection: (1, self._uids[connection.fileno()], 1))
        monkeypatch.setattr(
            credentials, "is_in_group", lambda connection, *_: self._uids[connection.fileno()] != OUTSIDER
        )
        self.store = Alone()
        self.store.programs = ClientServer(
            self.store.node, "n2", self.store.happens, lambda request, writer: None, self._role_of
        )
        self.store.open()

    async def _role_of(self, uid: int) -> Role | None:
        return self.role

    def wait(self) -> None:
        self.now += SECOND // 20

    async def connect(self, uid: int, *, is_etcd: bool = False) -> Client:
        ours, theirs = socket.socketpair()
        self._uids[theirs.fileno()] = uid
        self._tasks.append(
            asyncio.create_task(self.store.programs.serve(*await asyncio.open_connection(sock=theirs), is_etcd=is_etcd))
        )
        self._clients.append(Client(*await asyncio.open_connection(sock=ours)))
        return self._clients[-1]

    def run(self, test: Callable[[], Awaitable[None]]) -> None:
        async def whole() -> None:
            try:
                await asyncio.wait_for(test(), 60)
            finally:
                for client in self._clients:
                    client.writer.close()
                await asyncio.gather(*self._tasks)
                await asyncio.sleep(0)

        asyncio.run(whole())


def put(number: int, count: int = 1, size: int = 0) -> requests.TransactionRequest:
    return requests.TransactionRequest(
        Transaction(then=tuple(Put(b"/%d/%d" % (number, place), bytes(size)) for place in range(count)))
    )
