"""The peer RPC service's side of console authentication, without a manager, for tests of the console's login."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base.frames import frame
from quorate.console.access.entry import SessionAuthenticator
from quorate.host.linux.accounts import NoSuchUser
from quorate.host.places import Places
from quorate.model.messages import console_logins, protocol
from quorate.model.state.console import REGISTRY_FILE, Book, TokenScope
from quorate.peer_requests.visitors.console_socket import ConsoleSocket
from quorate.peer_requests.visitors.judge import Authenticator, UserGroupCache
from quorate.peer_requests.visitors.node_queries import NodeQueries


class Courier:
    """The real authenticator and its socket handler. `users` maps accounts to groups; if it is None, all users
    exist.
    """

    def __init__(self, directory: Path, now: Callable[[], int], *, is_plain: bool = False) -> None:
        self.users: dict[str, tuple[str, ...]] | None = None
        self.complaints: list[str] = []
        self.where = Places(run=directory, state_dir=directory)
        accounts = UserGroupCache(self._groups_of, lambda: now() * 10**9)
        self.judge = Authenticator(self.where, is_plain_http=is_plain, now=now, accounts=accounts)
        self.porter = ConsoleSocket(
            self.judge,
            self.where.manager_socket,
            self.complaints.append,
            NodeQueries(directory, str(directory / "log"), "n1", directory, directory / "no-doctor.toml"),
        )

    def _groups_of(self, user: str) -> tuple[str, ...]:
        if self.users is None:
            return ()
        if user not in self.users:
            raise NoSuchUser
        return self.users[user]

    def say(self, book: Book) -> None:
        """Write the registry that the cluster has agreed on."""
        self.where.console_dir.mkdir(exist_ok=True)
        new = self.where.console_dir / "new"
        new.write_bytes(msgspec.json.encode(book))
        new.replace(self.where.console_dir / REGISTRY_FILE)

    async def ask(self, request: console_logins.Request) -> protocol.Answer:
        """Send a request as the console does over its socket, and return the reply."""
        client_end, server_end = socket.socketpair()
        handler = asyncio.create_task(self.porter.on_connection(*await asyncio.open_unix_connection(sock=server_end)))
        reader, writer = await asyncio.open_unix_connection(sock=client_end)
        writer.write(frame(console_logins.encode(request)))
        try:
            return protocol.decode_answer(await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big")))
        finally:
            writer.close()
            await handler

    def cookie(self, entry: SessionAuthenticator, user: str, scope: TokenScope = "configure") -> str:
        """Log in as this user and return the browser's session cookie."""
        code = self.judge.create_login_code(user, scope, "root")
        return asyncio.run(entry.redeem_link(code)).partition(";")[0]
