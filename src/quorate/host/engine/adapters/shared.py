"""A heartbeat link over IP multicast or broadcast, where one datagram reaches all nodes. The engine (the membership and
messaging process) uses it.

The link uses two sockets behind one epoll descriptor. The first is bound to this node's address. It sends everything,
so that the source address identifies the node, and it receives unicast. The second is bound to the group or broadcast
address and receives what is sent to all nodes. A packet for all peers is sent once; a packet for some peers is sent to
each of them.

Several nodes may run on one machine, so sent packets are looped back and each node ignores its own.

If the address or interface disappears, each failed send reports the cause. The next send looks the interface up again,
because the kernel treats a replugged interface as a new one.
"""

from __future__ import annotations

import errno
import select
import socket
import struct
from collections.abc import Mapping, Sequence

from . import LinkError
from .udp import UdpLink, enlarge, mark_urgent, read_datagrams

_IP_MULTICAST_ALL = 49  # linux/in.h; the socket module does not define it
_IPV6_ADDRESS_TABLE = "/proc/net/if_inet6"


class SharedLink(UdpLink):
    """A multicast or broadcast link. `target` is the group or broadcast address. `ttl` applies only to multicast."""

    def __init__(
        self,
        name: str,
        number: int,
        port: int,
        node: int,
        addresses: Mapping[int, str],
        kind: str,
        target: str,
        ttl: int = 1,
    ) -> None:
        super().__init__(name, number, port, node, addresses)
        self.kind = kind
        self._target = target
        self._ttl = ttl
        self._group_socket: socket.socket | None = None
        self._epoll: select.epoll | None = None
        self._needs_socket_setup = False  # set after a failed send

    def open(self) -> None:
        """Open the sockets. Raises LinkError with a message for the operator."""
        super().open()
        try:
            self._group_socket = self._open_group_socket()
            self._configure_sockets()
        except OSError as error:
            self.close()
            raise LinkError(self._format_group_error(error), error) from None
        self._epoll = select.epoll()
        for sock in (self._socket, self._group_socket):
            assert sock is not None
            self._epoll.register(sock.fileno(), select.EPOLLIN)

    def _open_group_socket(self) -> socket.socket:
        assert self._socket is not None
        sock = socket.socket(self._socket.family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
        try:
            # other nodes on this machine bind the same address
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if sock.family == socket.AF_INET6:
                sock.bind((self._target, self._port, 0, self._ipv6_interface_index()))
            else:
                sock.bind((self._target, self._port))
        except OSError:
            sock.close()
            raise
        enlarge(sock)
        mark_urgent(sock)
        return sock

    def _configure_sockets(self) -> None:
        """Set up the sockets for broadcast or multicast, on the interface that has this node's address. Raises OSError."""
        assert self._socket is not None and self._group_socket is not None
        if self.kind == "broadcast":
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            return
        if self._socket.family == socket.AF_INET6:
            interface = self._ipv6_interface_index()
            level, join_option = socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP
            self._socket.setsockopt(level, socket.IPV6_MULTICAST_IF, interface)
            self._socket.setsockopt(level, socket.IPV6_MULTICAST_HOPS, self._ttl)
            self._socket.setsockopt(level, socket.IPV6_MULTICAST_LOOP, 1)
            membership = socket.inet_pton(socket.AF_INET6, self._target) + struct.pack("@I", interface)
        else:
            local_address = socket.inet_aton(self._own)
            level, join_option = socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP
            self._socket.setsockopt(level, socket.IP_MULTICAST_IF, local_address)
            self._socket.setsockopt(level, socket.IP_MULTICAST_TTL, self._ttl)
            self._socket.setsockopt(level, socket.IP_MULTICAST_LOOP, 1)
            self._group_socket.setsockopt(level, _IP_MULTICAST_ALL, 0)
            membership = socket.inet_aton(self._target) + local_address
        try:
            self._group_socket.setsockopt(level, join_option, membership)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:  # already a member
                raise

    def _ipv6_interface_index(self) -> int:
        """Return the index of the interface that has this node's IPv6 address. Raises OSError."""
        address_hex = socket.inet_pton(socket.AF_INET6, self._own).hex()
        with open(_IPV6_ADDRESS_TABLE, errors="replace") as table:
            for line in table:
                columns = line.split()
                if columns and columns[0] == address_hex:
                    return int(columns[1], 16)
        raise OSError(errno.EADDRNOTAVAIL, "no interface has this address")

    def close(self) -> None:
        super().close()
        if self._epoll is not None:
            self._epoll.close()
            self._epoll = None
        if self._group_socket is not None:
            self._group_socket.close()
            self._group_socket = None

    def fileno(self) -> int:
        return -1 if self._epoll is None else self._epoll.fileno()

    def address_of(self, peer: int) -> str:
        return f"{super().address_of(peer)} by {self._target}"

    def _socket_settings(self) -> tuple[object, ...]:
        return (*super()._socket_settings(), self._target, self._ttl)

    def receive(self, limit: int) -> list[tuple[bytes, str]]:
        """Read at most `limit` datagrams from each of the two sockets, and drop those that this node sent."""
        datagrams: list[tuple[bytes, str]] = []
        for sock in (self._group_socket, self._socket):
            if sock is not None:
                datagrams += (
                    pair for pair in read_datagrams(sock, limit, self._other_port_limiter) if pair[1] != self._own
                )
        return datagrams

    def send(self, peers: tuple[int, ...], datagrams: Sequence[bytes], priority: int) -> str | None:
        """Send the datagrams once to the group if they are for all peers, and otherwise to each peer."""
        if self._socket is None or self._destinations.keys() != frozenset(peers):
            return super().send(peers, datagrams, priority)
        try:
            if self._needs_socket_setup:
                self._configure_sockets()
            self._send_datagrams(self._socket, datagrams, (self._target, self._port))
            self._needs_socket_setup = False
        except OSError as error:
            self._needs_socket_setup = True
            return f"sending to {self._target} port {self._port} from {self._own} failed: {error.strerror}"
        return None

    def _format_group_error(self, error: OSError) -> str:
        location = f"link {self.name}: {self.kind} {self._target} port {self._port} by the interface of {self._own}"
        if error.errno == errno.EADDRINUSE:
            return (
                f"{location} is in use by another program (see `ss -ulpn`); stop it or choose another port for the link"
            )
        if error.errno in (errno.EADDRNOTAVAIL, errno.ENODEV) and self.kind == "broadcast":
            return f"{location}: {self._target} is not a broadcast address here (see `ip address`); correct `broadcast`"
        if error.errno in (errno.EADDRNOTAVAIL, errno.ENODEV):
            return f"{location}: no interface has this address (see `ip address`); correct `addresses`"
        return f"{location} cannot be opened: {error.strerror}"
