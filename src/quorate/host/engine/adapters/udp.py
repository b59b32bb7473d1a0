"""A heartbeat link over UDP unicast for the engine (the membership and messaging process), with one socket bound to
this node's address and port.

If the address disappears later, the socket stays valid: sends fail until it returns, and nothing is received. The
socket is therefore kept, and each failed send is reported as a fault of the link.

All nodes send from the link's port. The engine keeps that port bound, so no other program on a node can send from it. A
datagram from another port may still be genuine, because a router may rewrite ports. Such datagrams are accepted, but
rate-limited so that they cannot crowd out the normal traffic.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Mapping, Sequence

from quorate.host import clock
from quorate.host.sockets import listening
from quorate.model.ids import SECOND

from . import Link, LinkError

_RECEIVE_BUFFER = 4 * 1024 * 1024
_SEND_BUFFER = 2 * 1024 * 1024
_DATAGRAM_MAX = 65_535
OTHER_PORTS_PER_SECOND = 1000  # datagrams accepted from source ports other than the link's
_SO_RCVBUFFORCE, _SO_SNDBUFFORCE = 33, 32  # asm-generic/socket.h; the socket module does not define them
_TOS_NETWORK_CONTROL = 0xC0  # DSCP CS6: routing and other control traffic


class UdpLink:
    """A `Link` over UDP. `addresses` maps every node's ID to its address, including this node's."""

    kind = "udp"

    def __init__(self, name: str, number: int, port: int, node: int, addresses: Mapping[int, str]) -> None:
        self.name = name
        self.number = number
        self._port = port
        self._own = addresses[node]
        self._peers = {peer: (address, port) for peer, address in addresses.items() if peer != node}
        self._senders = {address: peer for peer, (address, _) in self._peers.items()}
        # The destinations (address, port) of each peer. The current one comes first; during a settings change, the old
        # ones follow.
        self._destinations: dict[int, tuple[tuple[str, int], ...]] = {}
        self.settle()
        self._socket: socket.socket | None = None
        self._other_port_limiter = OtherPortLimiter(port)
        self.dropped = 0  # datagrams lost because the kernel's send buffer was full

    def open(self) -> None:
        """Open the socket. Raises LinkError with a message for the operator."""
        family = socket.AF_INET6 if ":" in self._own else socket.AF_INET
        try:
            sock = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
        except OSError as error:  # the kernel has no IPv6, for example
            raise LinkError(self._format_open_error(error), error) from None
        try:
            # share the port with the socket that the supervisor (the node's parent process) keeps bound to it
            listening.allow_port_sharing(sock)
            sock.bind((self._own, self._port))
            if listening.has_other_receiver(sock):
                raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        except OSError as error:
            sock.close()
            raise LinkError(self._format_open_error(error), error) from None
        enlarge(sock)
        mark_urgent(sock)
        self._socket = sock

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def fileno(self) -> int:
        return -1 if self._socket is None else self._socket.fileno()

    @property
    def wants_write(self) -> bool:
        return False

    def address_of(self, peer: int) -> str:
        if peer not in self._destinations:
            return "none"
        address, port = self._destinations[peer][0]
        return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"

    def own_address(self) -> str:
        """Return this node's address on the link, or "" if the link has no peers."""
        return self._own if self._peers else ""

    def sender_at(self, address: str) -> int | None:
        """Return the peer that has this address. Until `settle` is called, previous addresses count too."""
        peer = self._senders.get(address)
        return (
            peer
            if peer is not None
            else next((former for former in self._destinations if self.is_from(former, address)), None)
        )

    def is_from(self, peer: int, address: str) -> bool:
        return any(address == peer_address for peer_address, _ in self._destinations.get(peer, ()))

    def adopt(self, following: Link) -> bool:
        """Switch to the settings of the unopened `following`. Return False if they need a new socket."""
        if not isinstance(following, UdpLink) or self._socket_settings() != following._socket_settings():
            return False
        self.name = following.name
        self._peers, self._senders = following._peers, following._senders
        for peer, destination in following._peers.items():
            previous = self._destinations.get(peer, ())
            self._destinations[peer] = (destination, *(other for other in previous if other != destination))
        return True

    def _socket_settings(self) -> tuple[object, ...]:
        """Return the settings that the open socket depends on."""
        return (self.kind, self._own, self._port)

    def settle(self) -> None:
        """Finish a settings change: forget the peers' previous addresses."""
        self._destinations = {peer: (destination,) for peer, destination in self._peers.items()}

    def receive(self, limit: int) -> list[tuple[bytes, str]]:
        """Read at most `limit` datagrams with their sender's address."""
        return [] if self._socket is None else read_datagrams(self._socket, limit, self._other_port_limiter)

    def send(self, peers: tuple[int, ...], datagrams: Sequence[bytes], priority: int) -> str | None:
        """Send the datagrams to each peer. Return the cause if the kernel refused a send; a full buffer only counts as
        packet loss.
        """
        if self._socket is None:
            return "the socket is closed"
        cause = None
        for peer in peers:
            for destination in self._destinations.get(peer, ()):
                try:
                    self._send_datagrams(self._socket, datagrams, destination)
                except OSError as error:
                    cause = f"sending to {self.address_of(peer)} failed: {error.strerror}"
        return cause

    def send_to_address(self, address: str, datagram: bytes) -> bool:
        """Send a datagram to the link's port on a machine that is no peer. Return whether the kernel accepted it."""
        if self._socket is None:
            return False
        try:
            self._socket.sendto(datagram, (address, self._port))
        except OSError:
            return False  # This is no fault of the link, which needs routes only to the peers.
        return True

    def _send_datagrams(self, sock: socket.socket, datagrams: Sequence[bytes], destination: tuple[str, int]) -> None:
        """Send each datagram by itself (decision 0020). Raises OSError if the kernel refuses."""
        for datagram in datagrams:
            try:
                sock.sendto(datagram, destination)
            except BlockingIOError:
                self.dropped += 1

    def flush(self) -> str | None:
        return None

    def _format_open_error(self, error: OSError) -> str:
        location = f"link {self.name}: {self._own} port {self._port}"
        if error.errno == errno.EADDRINUSE:
            return (
                f"{location} is in use by another program (see `ss -ulpn`); stop it or choose another port for the link"
            )
        if error.errno == errno.EADDRNOTAVAIL:
            return (
                f"{location}: this address is on no interface of this machine (see `ip address`); correct `addresses`"
            )
        if error.errno == errno.EACCES:
            return f"{location} may not be used by this user; choose a port above 1023 or run as root"
        return f"{location} cannot be opened: {error.strerror}"


class OtherPortLimiter:
    """Rate-limits datagrams whose source port is not the link's port."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._second = -1
        self._count = 0

    def may_send(self, port: int) -> bool:
        """Count a datagram from this source port, and return whether it is within the limit."""
        if port == self._port:
            return True
        second = clock.now() // SECOND
        if second != self._second:
            self._second, self._count = second, 0
        self._count += 1
        return self._count <= OTHER_PORTS_PER_SECOND


def read_datagrams(source: socket.socket, limit: int, limiter: OtherPortLimiter) -> list[tuple[bytes, str]]:
    """Read at most `limit` pending datagrams, each with its sender's address."""
    received: list[tuple[bytes, str]] = []
    for _ in range(limit):
        try:
            data, sender = source.recvfrom(_DATAGRAM_MAX)
        except BlockingIOError:
            break
        except OSError:
            continue  # an ICMP error for an earlier datagram; the send path reports such faults
        if limiter.may_send(sender[1]):
            received.append((data, sender[0]))
    return received


def enlarge(sock: socket.socket) -> None:
    """Enlarge the socket's buffers, beyond the system limit if this process has the privilege."""
    for forced, plain, size in (
        (_SO_RCVBUFFORCE, socket.SO_RCVBUF, _RECEIVE_BUFFER),
        (_SO_SNDBUFFORCE, socket.SO_SNDBUF, _SEND_BUFFER),
    ):
        try:
            sock.setsockopt(socket.SOL_SOCKET, forced, size)
        except PermissionError:
            sock.setsockopt(socket.SOL_SOCKET, plain, size)


def mark_urgent(sock: socket.socket) -> None:
    """Mark the socket's packets as network control traffic (DSCP CS6)."""
    if sock.family == socket.AF_INET:
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, _TOS_NETWORK_CONTROL)
    else:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, _TOS_NETWORK_CONTROL)
