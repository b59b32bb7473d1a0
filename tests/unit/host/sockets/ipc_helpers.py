"""An IPC server with test clients, shared by test_ipc.py and other test files."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path

from quorate.base import frames
from quorate.core import events
from quorate.host.log import Log
from quorate.host.sockets import ipc
from quorate.model.messages import protocol
from tests.waiting import PATIENCE_SECONDS


class House:
    """An `IpcServer` with the events that it has posted."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "manager.sock"
        self.events: list[events.Event] = []
        self.log = directory / "log"
        self.clients: list[Client] = []
        self.server = ipc.IpcServer(self.path, self.events.append, Log("n", "m", str(self.log)))

    def client(self) -> Client:
        self.clients.append(Client(self.path))
        return self.clients[-1]


class Client:
    def __init__(self, path: Path) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(str(path))
        self.socket.setblocking(False)
        self.reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)

    def ask(self, request: protocol.Request) -> None:
        self.socket.send(frames.frame(protocol.encode(request)))

    async def answer(self) -> protocol.Answer:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while True:
                data = await asyncio.get_running_loop().sock_recv(self.socket, 65536)
                assert data, "cut"
                for one in self.reader.feed(data):
                    return protocol.decode_answer(one)

    async def is_cut(self) -> bool:
        async with asyncio.timeout(PATIENCE_SECONDS):
            try:
                while await asyncio.get_running_loop().sock_recv(self.socket, 1 << 20):
                    pass
            except ConnectionResetError:
                return True
        return True


def inside(test: Callable[[House], Awaitable[None]], directory: Path) -> None:
    async def main() -> None:
        house = House(directory)
        try:
            await test(house)
        finally:
            house.server.close()
            for client in house.clients:
                client.socket.close()

    asyncio.run(main())


def asked(house: House) -> list[events.Asked]:
    return [event for event in house.events if isinstance(event, events.Asked)]
