"""Determines the role of a socket's peer, and enforces the connection limits.

The rules come from the authorization table in `model/access`, which says who may send what to each of a node's sockets.
"""

from __future__ import annotations

import os
import socket
from collections import Counter
from collections.abc import Callable, Hashable
from typing import Generic, TypeVar

from quorate.model.access.rules import Limit, Listener, Role

from . import credentials

_Connection = TypeVar("_Connection", bound=Hashable)


def is_root(uid: int) -> bool:
    """Return whether a user has root's role: root, or the user who runs this process."""
    return uid in (0, os.geteuid())


def role_of(connection: socket.socket, client_gid: int | None = None) -> Role:
    """Return the role of a Unix socket's peer.

    `client_gid` is the GID of haclient. A member of that group gets the role RESTRICTED, which means that ACLs limit
    it. The caller may refine that later.
    """
    _, uid, gid = credentials.peer_of(connection)
    if is_root(uid):
        return Role.ROOT
    return Role.RESTRICTED if credentials.is_in_group(connection, gid, client_gid) else Role.OTHER


def is_allowed(listener: Listener, connection: socket.socket, request: object) -> bool:
    """Return whether the peer of a Unix socket that is not open to haclient may send a request."""
    return listener.allows(role_of(connection), request)


class ConnectionQuota(Generic[_Connection]):
    """Counts the connections of a socket by user. Root has its own pool, and all other users share one.

    When the shared pool is full, the user with the most connections loses the newest one, so that no user can lock
    another out.
    """

    def __init__(self, limit: Limit) -> None:
        self._limit = limit
        # The UID of each connection, oldest first. Root's role is stored as 0.
        self._users: dict[_Connection, int] = {}

    def add(self, connection: _Connection, uid: int) -> _Connection | None:
        """Count a new connection. Return the connection to close to stay within the limits, which may be the new one,
        or None.
        """
        counts = Counter(self._users.values())
        # `each` is the limit for one user other than root, and `others` is the limit for all such users together.
        if counts[uid] >= (self._limit.each if uid else self._limit.root):
            return connection
        del counts[0]
        evicted = None
        if uid and counts.total() >= self._limit.others:
            top_uid, count = counts.most_common(1)[0]
            if count <= counts[uid] + 1:
                return connection
            evicted = next(candidate for candidate, user in reversed(self._users.items()) if user == top_uid)
            del self._users[evicted]
        self._users[connection] = uid
        return evicted

    def remove(self, connection: _Connection) -> None:
        self._users.pop(connection, None)

    def remove_closed(self, is_closed: Callable[[_Connection], bool]) -> None:
        self._users = {connection: uid for connection, uid in self._users.items() if not is_closed(connection)}
