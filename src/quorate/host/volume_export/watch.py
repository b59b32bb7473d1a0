"""What the keeper sees once a second of all fronts: paths, connections, copies of journals. Tests give their own."""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence

import msgspec

from quorate.core.volume_export.clients import Clients
from quorate.host.sockets.connections import TcpConnection, connections
from quorate.model.ids import MILLISECOND

from .device import flowing
from .requests import CLIENT_PORT, Volume
from .system import System

BORROWER_NS = 1500 * MILLISECOND  # a controller that borrows says something every second


class Seen(msgspec.Struct, frozen=True, kw_only=True):
    """What was seen of all fronts. `flows`: device -> whether its path works."""

    flows: Mapping[str, bool] = {}
    connections: Sequence[TcpConnection] = ()


class Sight:
    def __init__(self, system: System) -> None:
        self._system = system

    def paths(self) -> Mapping[str, bool]:
        """Whether the path of each front works. Raises StepFailed."""
        return flowing(self._system)

    def connections(self, ports: frozenset[int]) -> Sequence[TcpConnection]:
        """The TCP connections to these ports. Raises OSError."""
        return connections(ports)


class Callers:
    """Who is connected to one front's targets. All fronts of a node share its ports, so a client that leaves one of them counts for
    all: then a hold ends with a new login that was not needed.

    Called by the keeper and by the front's worker."""

    def __init__(self, sight: Sight, volume: Volume, node: str) -> None:
        self._sight = sight
        silence = volume.client_silence_ms * MILLISECOND
        self._borrower_silence = max(silence // 2, BORROWER_NS)
        self._clients = Clients(silence)
        self._lock = threading.Lock()
        self._outer = frozenset(port_of(portal, CLIENT_PORT) for portal in volume.portals.get(node, ()))
        self._inner = port_of(volume.inner.get(node, ""), 0)

    def look(self, now: int, *, flows: bool) -> tuple[bool, bool]:
        """Whether a client was lost, and whether the borrower is silent. Raises OSError."""
        found = self._sight.connections(self._outer | {self._inner})
        clients = {f"{each.port} {each.peer}": each.silent_ns for each in found if each.port in self._outer}
        borrowers = [each.silent_ns for each in found if each.port == self._inner]
        with self._lock:
            client_lost = self._clients.look(clients, now, flows=flows)
        return client_lost, bool(borrowers) and min(borrowers) >= self._borrower_silence

    def forget(self) -> None:
        with self._lock:
            self._clients.forget()


def port_of(portal: str, default: int) -> int:
    """The port of ADDRESS:PORT."""
    port = portal.rpartition(":")[2]
    return int(port) if port.isdigit() else default
