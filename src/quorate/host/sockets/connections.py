"""Query the kernel for this node's TCP connections: who is connected to a port, how long each peer has been silent, and
which user owns the other end of a connection within this machine.

quorate's iSCSI storage service uses this to notice that a client has gone. The kernel's iSCSI target keeps a session
until all its requests have completed, and those may be queued during a takeover. So only the TCP connection shows
whether the client is still there.

Source: sock_diag(7), linux/inet_diag.h, and `struct tcp_info` of linux/tcp.h.
"""

from __future__ import annotations

import socket
import struct
import sys
from collections.abc import Collection

import msgspec

from quorate.host.linux import netlink
from quorate.model.ids import MILLISECOND

INET_DIAG_INFO = 2
TCP_ESTABLISHED, TCP_LISTEN = 1, 10
# inet_diag_req_v2; the last field is the socket's identity, which is empty for a dump.
_REQUEST = struct.Struct("=BBBBI48s")
_MESSAGE_BYTES = 72  # inet_diag_msg
_IDENTITY = struct.Struct(">HH16s16s12s")  # inet_diag_sockid; `_ANY` matches any interface and any cookie.
_ANY = bytes(4) + b"\xff" * 8
_STATE_OFFSET, _UID_OFFSET = 1, 64  # Offsets in inet_diag_msg; the inode follows the user.
_LAST_RECEIVED_OFFSET = 52  # tcpi_last_data_recv, milliseconds


class TcpConnection(msgspec.Struct, frozen=True, kw_only=True):
    """An established TCP connection."""

    port: int
    peer: str  # "ADDRESS PORT"
    silent_ns: int  # Time since data was last received from the peer.


def established_connections(ports: Collection[int]) -> list[TcpConnection]:
    """Return the established TCP connections on these local ports. Raises OSError."""
    connections: list[TcpConnection] = []
    for family in (socket.AF_INET, socket.AF_INET6):
        body = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0, 1 << TCP_ESTABLISHED, bytes(48))
        connections += map(_parse_connection, netlink.query_sockets(body, is_dump=True))
    return [connection for connection in connections if connection.port in ports]


def socket_owner(end: tuple[str, int], other_end: tuple[str, int]) -> int | None:
    """Return the UID that owns the socket at `end` of a connection within this machine, or None if it is no longer
    open. Raises OSError.
    """
    family = socket.AF_INET6 if ":" in end[0] else socket.AF_INET
    addresses = [socket.inet_pton(family, address).ljust(16, b"\0") for address, _ in (end, other_end)]
    identity = _IDENTITY.pack(end[1], other_end[1], *addresses, _ANY)
    body = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, 0, 0xFFFFFFFF, identity)
    try:
        (message,) = netlink.query_sockets(body, is_dump=False)
    except FileNotFoundError:
        return None
    user, inode = struct.unpack_from("=II", message, _UID_OFFSET)
    # Some kernels report root for a socket without an inode.
    return user if inode and message[_STATE_OFFSET] != TCP_LISTEN else None


def _parse_connection(message: bytes) -> TcpConnection:
    family = message[0]
    port, peer_port = struct.unpack_from(">HH", message, 4)
    size = 4 if family == socket.AF_INET else 16
    peer = socket.inet_ntop(family, message[24 : 24 + size])
    info = netlink.split_attributes(message[_MESSAGE_BYTES:]).get(INET_DIAG_INFO, b"")
    silent_ms = int.from_bytes(info[_LAST_RECEIVED_OFFSET : _LAST_RECEIVED_OFFSET + 4], sys.byteorder)
    return TcpConnection(port=port, peer=f"{peer} {peer_port}", silent_ns=silent_ms * MILLISECOND)
