"""Who may be connected to a server. Strangers compete only with strangers: who has proved who he is keeps his place."""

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

SILENT_NS = 10 * SECOND  # for so long a stranger may say nothing, the handshake of TLS included
STRANGERS_PART = 4  # of all places, strangers have at least one in so many
AT_ONCE = 8  # let in before those who are there are read again
_KNOWN_AS = "known-as"  # in the state of a request


class _Guest(msgspec.Struct, eq=False):
    """A connection that was let in. `client`: who it is, once that is proved. `is_asking`: the head of a request has come, and not all of
    its answer has gone."""

    connection: socket.socket
    host: str
    network: str
    since: int
    client: str = ""
    is_heard: bool = False
    is_asking: bool = False

    def end(self) -> None:
        with contextlib.suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)


class Entrance(socket.socket):
    """A listening socket that lets in `connections_max` at most, and `each_max` strangers of one address.

    For one stranger more, the network that has most strangers loses its oldest: one that asks nothing, unless more of them are asking. So
    nobody is kept out by those who say nothing, nor by those who never begin the handshake of TLS, and who has asked something keeps his
    place until it is known who he is. One who is known loses his place only where known clients have taken nearly all: then the
    client that has most loses his oldest connection.
    """

    connections_max = 0
    each_max = 0

    def __init__(self, *given: int) -> None:
        super().__init__(*given)
        self._guests: dict[Any, _Guest] = {}  # by the other end's address and port; the oldest first
        self._let_in_now = 0

    def accept(self) -> tuple[socket.socket, Any]:
        """An event loop accepts until nobody waits, and reads nobody meanwhile: so it is told after some that nobody waits."""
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
        """A whole head of a request has come from there."""
        if (guest := self._guests.get(address)) is not None:
            guest.is_heard = guest.is_asking = True

    def answered(self, address: object) -> None:
        """Note that all requests from this address have been answered."""
        if (guest := self._guests.get(address)) is not None:
            guest.is_asking = False

    def know(self, address: object, client: str) -> None:
        """Who is connected from there has proved who he is."""
        if (guest := self._guests.get(address)) is not None:
            guest.client = client

    def tend(self) -> None:
        """End those who say nothing."""
        latest = clock.now() - SILENT_NS
        for address, guest in list(self._guests.items()):
            if not guest.is_heard and guest.since < latest:
                guest.end()
                del self._guests[address]

    def _present(self) -> list[_Guest]:
        self._guests = {
            address: guest for address, guest in self._guests.items() if guest.connection.fileno() >= 0
        }  # others are closed
        return list(self._guests.values())

    def _end_stranger(self, crowd: list[_Guest]) -> None:
        idle = [guest for guest in crowd if not guest.is_asking]
        asking = [guest for guest in crowd if guest.is_asking]
        self._end((idle if len(idle) >= len(asking) else asking)[0])

    def _end(self, ended: _Guest) -> None:
        ended.end()
        self._guests = {address: guest for address, guest in self._guests.items() if guest is not ended}


def bind(address: str, port: int, connections_max: int = 0, each_max: int = 0) -> Entrance:
    """An entrance as `let_in` makes it, on a new socket. Raises `OSError`."""
    return let_in(bound(address, port), connections_max, each_max)


def let_in(listening: socket.socket, connections_max: int, each_max: int = 0) -> Entrance:
    """An entrance on a socket that listens already. `each_max`: of one address; 0: as many as there may be."""
    entrance = Entrance(listening.family, listening.type, listening.proto, listening.detach())
    entrance.connections_max = connections_max
    entrance.each_max = each_max or connections_max
    return entrance


def offer(state: MutableMapping[str, Any], entrances: list[Entrance], address: object) -> None:
    """Put the way to the entrances into the state of a request, so that `greet` finds it."""

    def known_as(client: str) -> None:
        for entrance in entrances:
            entrance.know(address, client)

    state[_KNOWN_AS] = known_as


def greet(scope: MutableMapping[str, Any], client: str) -> None:
    """The connection of this request is that of a client who has proved who he is, and has a place of his own from now on."""
    if (known_as := scope.get("state", {}).get(_KNOWN_AS)) is not None:
        known_as(client)
