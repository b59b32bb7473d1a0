"""The listening socket of the etcd gateway, which limits the connections per user.

On loopback, the kernel knows the user of a connection as soon as it is accepted.
"""

from __future__ import annotations

import contextlib
import pwd
import socket
from collections.abc import Collection, Iterable
from typing import Any

from quorate.host.sockets.admission import ConnectionQuota
from quorate.host.sockets.connections import socket_owner
from quorate.host.web.entrance import LimitedListener
from quorate.model.access.table import CONNECTIONS, GATEWAY

_CONNECTION_LIMIT = GATEWAY.limits[CONNECTIONS]
# All users who are not in the gateway's `allow` setting share this uid and its quota. Otherwise a user with a range of
# subordinate uids (/etc/subuid) would get a quota for each of them.
_OTHER_UID = -1


def find_uids(names: Iterable[str]) -> set[int]:
    """Return the uids of the named users that exist."""
    uids = set()
    for name in names:
        with contextlib.suppress(KeyError):  # a user who is created later counts as unknown until the gateway restarts
            uids.add(pwd.getpwnam(name).pw_uid)
    return uids


class PerUserListener(LimitedListener):
    """A listening socket that applies the gateway's per-user limits, even to connections that have sent nothing yet."""

    # The base class's own limits are set so high that the per-user limits always apply first.
    connections_max = each_max = 2 * (_CONNECTION_LIMIT.root + _CONNECTION_LIMIT.others)

    def __init__(self, listening_socket: socket.socket, allowed_uids: Collection[int]) -> None:
        super().__init__(
            listening_socket.family, listening_socket.type, listening_socket.proto, listening_socket.detach()
        )
        self._allowed_uids = {0, *allowed_uids}
        self._quota: ConnectionQuota[socket.socket] = ConnectionQuota(_CONNECTION_LIMIT)

    def accept(self) -> tuple[socket.socket, Any]:
        connection, address = super().accept()
        try:
            uid = socket_owner(address[:2], connection.getsockname()[:2])
        except OSError:
            uid = None
        self._quota.remove_closed(lambda tracked_socket: tracked_socket.fileno() < 0)
        if (
            evicted := self._quota.add(connection, uid if uid is not None and uid in self._allowed_uids else _OTHER_UID)
        ) is not None:
            with contextlib.suppress(OSError):  # the server reads EOF and closes the connection
                evicted.shutdown(socket.SHUT_RDWR)
        return connection, address
