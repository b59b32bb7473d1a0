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
from quorate.host.listening import bound
from quorate.model.ids import SECOND

from .access import network_of

SILENT_NS = 10 * SECOND  # How long an anonymous client may stay silent, including the TLS handshake.
STRANGERS_PART = 4  # Anonymous clients get at least one in this many connection slots.
AT_ONCE = 8  # How many connections are accepted before the existing ones are read again.
_KNOWN_AS = "known-as"  # A key in the ASGI state of a request.


class _Guest(msgspec.Struct, eq=False):
    """An accepted connection."""

    connection: socket.socket
    host: str
    network: str
    since: int
    client: str = ""  # The client's identity, once it has authenticated.
    is_heard: bool = False
    is_asking: bool = False  # The head of a request has arrived, and the response has not been sent completely.

    def end(self) -> None:
        with contextlib.suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)


class Entrance(socket.socket):
    """A listening socket that admits at most `connections_max` connections, and at most `each_max` anonymous ones from
    one address.

    To admit one more, the network with the most anonymous connections loses its oldest idle one, or its oldest busy one
    if most of them have a request pending. So clients that stay silent or never start the TLS handshake cannot lock
    anyone out, and a client that has sent a request keeps its connection until it is identified.

    An authenticated client loses a connection only if authenticated clients hold nearly all slots. Then the client with
    the most connections loses its oldest.
    """

    connections_max = 0
    each_max = 0

    def __init__(self, *given: int) -> None:
        super().__init__(*given)
        self._guests: dict[Any, _Guest] = {}  # By the peer's address and port, oldest first.
        self._let_in_now = 0

    def accept(self) -> tuple[socket.socket, Any]:
        """Accept a connection, and close another if a limit is reached.

        An event loop accepts until the backlog is empty, and reads nothing meanwhile. So after each batch this reports
        an empty backlog.
        """
        if self._let_in_now >= AT_ONCE and not self.getblocking():
            self._let_in_now = 0
            raise BlockingIOError
        connection, address = super().accept()
        self._let_in_now += 1
        place = address[:2]
        self._guests.pop(place, None)
        guests = self._present()
        strangers = Counter(guest.network for guest in guests if not guest.client)
        known = Counter(guest.client for guest in guests if guest.client)
        if (
            len(neighbours := [guest for guest in guests if guest.host == address[0] and not guest.client])
            >= self.each_max
        ):
            self._end_stranger(neighbours)
        elif len(guests) >= self.connections_max:
            if known and strangers.total() < max(1, self.connections_max // STRANGERS_PART):
                busiest = known.most_common(1)[0][0]
                self._end(next(guest for guest in guests if guest.client == busiest))
            else:
                crowd = strangers.most_common(1)[0][0]
                self._end_stranger([guest for guest in guests if guest.network == crowd and not guest.client])
        self._guests[place] = _Guest(connection, address[0], network_of(address[0]), clock.now())
        return connection, address

    def heard(self, address: object) -> None:
        """Record that the complete head of a request has arrived from this address."""
        if (guest := self._guests.get(address)) is not None:
            guest.is_heard = guest.is_asking = True

    def answered(self, address: object) -> None:
        """Record that all requests from this address have been answered."""
        if (guest := self._guests.get(address)) is not None:
            guest.is_asking = False

    def know(self, address: object, client: str) -> None:
        """Record that the connection from this address has authenticated as `client`."""
        if (guest := self._guests.get(address)) is not None:
            guest.client = client

    def tend(self) -> None:
        """Close the connections that have sent no request within `SILENT_NS`."""
        latest = clock.now() - SILENT_NS
        for address, guest in list(self._guests.items()):
            if not guest.is_heard and guest.since < latest:
                guest.end()
                del self._guests[address]

    def _present(self) -> list[_Guest]:
        self._guests = {
            address: guest for address, guest in self._guests.items() if guest.connection.fileno() >= 0
        }  # The others have been closed.
        return list(self._guests.values())

    def _end_stranger(self, crowd: list[_Guest]) -> None:
        idle = [guest for guest in crowd if not guest.is_asking]
        asking = [guest for guest in crowd if guest.is_asking]
        self._end((idle if len(idle) >= len(asking) else asking)[0])

    def _end(self, ended: _Guest) -> None:
        ended.end()
        self._guests = {address: guest for address, guest in self._guests.items() if guest is not ended}


def bind(address: str, port: int, connections_max: int = 0, each_max: int = 0) -> Entrance:
    """Return a `LimitedListener` on a new socket, with the limits described in `let_in`. Raises `OSError`."""
    return let_in(bound(address, port), connections_max, each_max)


def let_in(listening: socket.socket, connections_max: int, each_max: int = 0) -> Entrance:
    """Wrap a socket that is already listening. `per_address_max` limits the anonymous connections of one address; 0
    means `connections_max`.
    """
    entrance = Entrance(listening.family, listening.type, listening.proto, listening.detach())
    entrance.connections_max = connections_max
    entrance.each_max = each_max or connections_max
    return entrance


def offer(state: MutableMapping[str, Any], entrances: list[Entrance], address: object) -> None:
    """Store a callback to the listeners in the state of a request, for `mark_authenticated` to use."""

    def known_as(client: str) -> None:
        for entrance in entrances:
            entrance.know(address, client)

    state[_KNOWN_AS] = known_as


def greet(scope: MutableMapping[str, Any], client: str) -> None:
    """Mark the connection of this request as belonging to an authenticated client, so that anonymous clients no longer
    displace it.
    """
    if (known_as := scope.get("state", {}).get(_KNOWN_AS)) is not None:
        known_as(client)
