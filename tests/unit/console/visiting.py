"""The courier's part in a visit of the console: its own porter, without a manager, for tests of the door."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base.frames import frame
from quorate.console.access.entry import SessionAuthenticator
from quorate.host.accounts import NoSuchUser
from quorate.host.places import Places
from quorate.model.messages import protocol, visits
from quorate.model.state.console import REGISTRY_FILE, Book, TokenScope
from quorate.peer_requests.visitors.console_socket import ConsoleSocket
from quorate.peer_requests.visitors.judge import Authenticator, UserGroupCache


class Courier:
    """`users`: who has an account, with his groups; None: everybody."""

    def __init__(self, directory: Path, now: Callable[[], int], *, is_plain: bool = False) -> None:
        self.users: dict[str, tuple[str, ...]] | None = None
        self.complaints: list[str] = []
        self.where = Places(run=directory, state_dir=directory)
        accounts = UserGroupCache(self._groups_of, lambda: now() * 10**9)
        self.judge = Authenticator(self.where, is_plain_http=is_plain, now=now, accounts=accounts)
        self.porter = ConsoleSocket(self.judge, self.where.manager_socket, self.complaints.append)

    def _groups_of(self, user: str) -> tuple[str, ...]:
        if self.users is None:
            return ()
        if user not in self.users:
            raise NoSuchUser
        return self.users[user]

    def say(self, book: Book) -> None:
        """What the cluster has agreed on."""
        self.where.console_dir.mkdir(exist_ok=True)
        new = self.where.console_dir / "new"
        new.write_bytes(msgspec.json.encode(book))
        new.replace(self.where.console_dir / REGISTRY_FILE)

    async def ask(self, request: visits.Request) -> protocol.Answer:
        """As the console does over its socket."""
        near, far = socket.socketpair()
        porter = asyncio.create_task(self.porter.on_connection(*await asyncio.open_unix_connection(sock=far)))
        reader, writer = await asyncio.open_unix_connection(sock=near)
        writer.write(frame(visits.encode(request)))
        try:
            return protocol.decode_answer(await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big")))
        finally:
            writer.close()
            await porter

    def cookie(self, entry: SessionAuthenticator, user: str, scope: TokenScope = "configure") -> str:
        """Of a browser that this user has opened."""
        code = self.judge.create_login_code(user, scope, "root")
        return asyncio.run(entry.redeem_link(code)).partition(";")[0]
