"""The gateway's listening socket. On loopback the kernel knows the user of a connection at once, so connections are counted by user."""

from __future__ import annotations

import contextlib
import pwd
import socket
from collections.abc import Collection, Iterable
from typing import Any

from quorate.host.sockets.admission import ConnectionQuota
from quorate.host.sockets.connections import user_at
from quorate.host.web.entrance import Entrance
from quorate.model.access.table import CONNECTIONS, GATEWAY

_LIMIT = GATEWAY.limits[CONNECTIONS]
_STRANGER = -1  # all users outside `allow` count as this one, because a person with subordinate uids has thousands


def find_uids(names: Iterable[str]) -> set[int]:
    """Return the uids of those users who exist."""
    uids = set()
    for name in names:
        with contextlib.suppress(
            KeyError
        ):  # a user who is created later counts as a stranger until the gateway's next start
            uids.add(pwd.getpwnam(name).pw_uid)
    return uids


class UserEntrance(Entrance):
    """An entrance that applies the gateway's limits for each user, also to connections that have sent nothing yet."""

    connections_max = each_max = 2 * (_LIMIT.root + _LIMIT.others)  # never reached: the limits for each user come first

    def __init__(self, listening: socket.socket, allowed: Collection[int]) -> None:
        super().__init__(listening.family, listening.type, listening.proto, listening.detach())
        self._known = {0, *allowed}
        self._quota: ConnectionQuota[socket.socket] = ConnectionQuota(_LIMIT)

    def accept(self) -> tuple[socket.socket, Any]:
        connection, address = super().accept()
        try:
            uid = user_at(address[:2], connection.getsockname()[:2])
        except OSError:
            uid = None
        self._quota.remove_closed(lambda other: other.fileno() < 0)
        if (
            evicted := self._quota.add(connection, uid if uid is not None and uid in self._known else _STRANGER)
        ) is not None:
            with contextlib.suppress(OSError):  # the server reads the end of it, and closes it
                evicted.shutdown(socket.SHUT_RDWR)
        return connection, address
