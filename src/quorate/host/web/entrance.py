"""A listening socket that limits the connections to an HTTP server.

Anonymous clients compete for connections only with each other, so that a client that has authenticated keeps its
connection.
"""

from __future__ import annotations

import contextlib
import socket
from collections import Counter
from collections.abc import MutableMapping
from typing import Any

import msgspec

from quorate.host import clock
from quorate.host.sockets.listening import bound
from quorate.model.ids import SECOND

from .access import network_of

SILENCE_TIMEOUT_NS = 10 * SECOND  # How long an anonymous client may stay silent, including the TLS handshake.
ANONYMOUS_SHARE_DIVISOR = 4  # Anonymous clients get at least one in this many connection slots.
ACCEPT_BATCH = 8  # How many connections are accepted before the existing ones are read again.
_SET_CLIENT_KEY = "known-as"  # A key in the ASGI state of a request.


class _Connection(msgspec.Struct, eq=False):
    """An accepted connection."""

    connection: socket.socket
    host: str
    network: str
    accepted_at: int
    client: str = ""  # The client's identity, once it has authenticated.
    has_sent_request: bool = False
    has_pending_request: bool = (
        False  # The head of a request has arrived, and the response has not been sent completely.
    )

    def shut_down(self) -> None:
        with contextlib.suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)


class LimitedListener(socket.socket):
    """A listening socket that admits at most `connections_max` connections, and at most `each_max` anonymous ones from
    one address.

    When it is full, it evicts an anonymous connection from the network that has the most of them. It picks the oldest
    idle one, or the oldest busy one if most have a request pending. So clients that stay silent or never start the TLS
    handshake cannot lock anyone out. A client that has sent a request normally keeps its connection long enough to
    authenticate.

    An authenticated client loses a connection only if authenticated clients hold nearly all slots. Then the client with
    the most connections loses its oldest.
    """

    connections_max = 0
    each_max = 0  # The most anonymous connections from one address.

    def __init__(self, *args: int) -> None:
        super().__init__(*args)
        self._connections: dict[Any, _Connection] = {}  # By the peer's address and port, oldest first.
        self._accepted_in_batch = 0

    def accept(self) -> tuple[socket.socket, Any]:
        """Accept a connection, and close another if a limit is reached.

        The event loop keeps accepting until the backlog is empty, and reads nothing meanwhile. To give existing
        connections a turn, this raises BlockingIOError after each batch, as if the backlog were empty.
        """
        if self._accepted_in_batch >= ACCEPT_BATCH and not self.getblocking():
            self._accepted_in_batch = 0
            raise BlockingIOError
        connection, address = super().accept()
        self._accepted_in_batch += 1
        peer = address[:2]
        self._connections.pop(peer, None)
        entries = self._open_connections()
        anonymous_counts = Counter(entry.network for entry in entries if not entry.client)
        client_counts = Counter(entry.client for entry in entries if entry.client)
        if (
            len(from_same_host := [entry for entry in entries if entry.host == address[0] and not entry.client])
            >= self.each_max
        ):
            self._evict_anonymous(from_same_host)
        elif len(entries) >= self.connections_max:
            if client_counts and anonymous_counts.total() < max(1, self.connections_max // ANONYMOUS_SHARE_DIVISOR):
                busiest_client = client_counts.most_common(1)[0][0]
                self._evict(next(entry for entry in entries if entry.client == busiest_client))
            else:
                busiest_network = anonymous_counts.most_common(1)[0][0]
                self._evict_anonymous(
                    [entry for entry in entries if entry.network == busiest_network and not entry.client]
                )
        self._connections[peer] = _Connection(connection, address[0], network_of(address[0]), clock.now())
        return connection, address

    def on_request_head(self, address: object) -> None:
        """Record that the complete head of a request has arrived from this address."""
        if (entry := self._connections.get(address)) is not None:
            entry.has_sent_request = entry.has_pending_request = True

    def on_response_sent(self, address: object) -> None:
        """Record that all requests from this address have been answered."""
        if (entry := self._connections.get(address)) is not None:
            entry.has_pending_request = False

    def set_client(self, address: object, client: str) -> None:
        """Record that the connection from this address has authenticated as `client`."""
        if (entry := self._connections.get(address)) is not None:
            entry.client = client

    def close_silent(self) -> None:
        """Close the connections that have sent no request within `SILENCE_TIMEOUT_NS`."""
        cutoff = clock.now() - SILENCE_TIMEOUT_NS
        for address, entry in list(self._connections.items()):
            if not entry.has_sent_request and entry.accepted_at < cutoff:
                entry.shut_down()
                del self._connections[address]

    def _open_connections(self) -> list[_Connection]:
        self._connections = {
            address: entry for address, entry in self._connections.items() if entry.connection.fileno() >= 0
        }  # The others have been closed.
        return list(self._connections.values())

    def _evict_anonymous(self, candidates: list[_Connection]) -> None:
        idle_connections = [entry for entry in candidates if not entry.has_pending_request]
        busy_connections = [entry for entry in candidates if entry.has_pending_request]
        self._evict((idle_connections if len(idle_connections) >= len(busy_connections) else busy_connections)[0])

    def _evict(self, evicted: _Connection) -> None:
        evicted.shut_down()
        self._connections = {address: entry for address, entry in self._connections.items() if entry is not evicted}


def bind(address: str, port: int, connections_max: int = 0, per_address_max: int = 0) -> LimitedListener:
    """Return a `LimitedListener` on a new socket, with the limits described in `limit_listener`. Raises `OSError`."""
    return limit_listener(bound(address, port), connections_max, per_address_max)


def limit_listener(plain_socket: socket.socket, connections_max: int, per_address_max: int = 0) -> LimitedListener:
    """Turn a listening socket into a `LimitedListener`. `per_address_max` limits the anonymous connections of one
    address; 0 means `connections_max`.
    """
    listener = LimitedListener(plain_socket.family, plain_socket.type, plain_socket.proto, plain_socket.detach())
    listener.connections_max = connections_max
    listener.each_max = per_address_max or connections_max
    return listener


def attach_listeners(state: MutableMapping[str, Any], listeners: list[LimitedListener], address: object) -> None:
    """Store a callback to the listeners in the state of a request, for `mark_authenticated` to use."""

    def record_client(client: str) -> None:
        for listener in listeners:
            listener.set_client(address, client)

    state[_SET_CLIENT_KEY] = record_client


def mark_authenticated(scope: MutableMapping[str, Any], client: str) -> None:
    """Mark the connection of this request as belonging to an authenticated client, so that anonymous clients no longer
    displace it.
    """
    if (record_client := scope.get("state", {}).get(_SET_CLIENT_KEY)) is not None:
        record_client(client)
