"""Relays an operator's answer to an alert, such as "fail over now", to the manager.

The operator clicks a link in the alert, which sends a signed token to a small web server, the receiver
(`host/alerts/receiver`). The receiver faces the network and has no privileges. So it passes the token to the socket in
this module, which is served by the peer RPC service (a root process next to the manager).

This module decides nothing. It forwards only the token, and the manager checks the token's signature. Each connection
carries one request and one reply, each prefixed with its length.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.host.alerts.answering import MANAGER_SECONDS, QUESTION_BYTES_MAX, SOCKET
from quorate.host.process import unprivileged
from quorate.host.sockets import listen, manager_client
from quorate.model.access.rules import Role
from quorate.model.access.table import ANSWERS_BACKEND, CONNECTIONS
from quorate.model.alerts import answers
from quorate.model.messages import protocol

CONNECTIONS_MAX = ANSWERS_BACKEND.limits[CONNECTIONS].others
REPLY_BYTES_MAX = 64 * 1024
REQUEST_TIMEOUT_SECONDS = 5.0


class AnswerSocket:
    """The socket on which the peer RPC service accepts answers from the receiver."""

    def __init__(self, manager_socket: Path) -> None:
        self._manager_socket = manager_socket
        self._connection_count = 0

    async def open(self, run_directory: Path) -> asyncio.Server:
        """Listen in the run directory. Only the receiver's user and root can connect."""
        path = run_directory / SOCKET
        listener = listen(path, 0o600, backlog=CONNECTIONS_MAX)
        if os.geteuid() == 0:
            os.chown(path, unprivileged.account(answers.USER)[0], -1)
        return await asyncio.start_unix_server(self.on_connection, sock=listener)

    async def on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connection_count += 1
        try:
            if self._connection_count <= CONNECTIONS_MAX:
                async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                    request = protocol.decode_request(await frames.read(reader, QUESTION_BYTES_MAX))
                if ANSWERS_BACKEND.allows(Role.SERVICE, request) and isinstance(
                    request, protocol.AnswerGiven | protocol.AnswerQuery
                ):
                    sanitized_request = type(request)(serial=request.serial, token=request.token, client="answers")
                    async with asyncio.timeout(MANAGER_SECONDS):
                        writer.write(
                            frames.frame(
                                await manager_client.ask_raw(self._manager_socket, sanitized_request, REPLY_BYTES_MAX)
                            )
                        )
                        await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The receiver tells its client that there was no reply.
        finally:
            self._connection_count -= 1
            with contextlib.suppress(OSError):
                writer.close()
