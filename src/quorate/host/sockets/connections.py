"""Query the kernel for this node's TCP connections: who is connected to a port, how long each peer has been silent, and
which user owns the other end of a connection within this machine.

quorate's iSCSI storage service uses this to notice that a client has gone. The kernel's iSCSI target keeps a session
until all its requests have completed, and those may be queued during a takeover. So only the TCP connection shows
whether the client is still there.

Source: sock_diag(7), linux/inet_diag.h, and `struct tcp_info` of linux/tcp.h.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Collection, Iterator

import msgspec

from quorate.model.ids import MILLISECOND

NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY = 4, 20
NLM_F_REQUEST, NLM_F_DUMP, NLMSG_ERROR, NLMSG_DONE = 1, 0x300, 2, 3
INET_DIAG_INFO = 2
TCP_ESTABLISHED, TCP_LISTEN = 1, 10
_HEADER = struct.Struct("=IHHII")
# inet_diag_req_v2; the last field is the socket's identity, which is empty for a dump.
_REQUEST = struct.Struct("=BBBBI48s")
_ATTRIBUTE = struct.Struct("=HH")
_MESSAGE_BYTES = 72  # inet_diag_msg
_IDENTITY = struct.Struct(">HH16s16s12s")  # inet_diag_sockid; `_ANY` matches any interface and any cookie.
_ANY = bytes(4) + b"\xff" * 8
_STATE_OFFSET, _UID_OFFSET = 1, 64  # Offsets in inet_diag_msg; the inode follows the user.
_LAST_RECEIVED_OFFSET = 52  # tcpi_last_data_recv, milliseconds
_BUFFER_BYTES = 1 << 20


class TcpConnection(msgspec.Struct, frozen=True, kw_only=True):
    """An established TCP connection."""

    port: int
    peer: str  # "ADDRESS PORT"
    silent_ns: int  # Time since data was last received from the peer.


def established_connections(ports: Collection[int]) -> list[TcpConnection]:
    """Return the established TCP connections on these local ports. Raises OSError."""
    connections: list[TcpConnection] = []
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, NETLINK_SOCK_DIAG) as netlink:
        netlink.settimeout(2)
        for sequence, family in enumerate((socket.AF_INET, socket.AF_INET6), 1):
            body = _REQUEST.pack(
                family, socket.IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0, 1 << TCP_ESTABLISHED, bytes(48)
            )
            header = _HEADER.pack(
                _HEADER.size + len(body), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, sequence, 0
            )
            netlink.send(header + body)
            connections += [connection for connection in _receive_connections(netlink) if connection.port in ports]
    return connections


def socket_owner(end: tuple[str, int], other_end: tuple[str, int]) -> int | None:
    """Return the UID that owns the socket at `end` of a connection within this machine, or None if it is no longer
    open. Raises OSError.
    """
    family = socket.AF_INET6 if ":" in end[0] else socket.AF_INET
    addresses = [socket.inet_pton(family, address).ljust(16, b"\0") for address, _ in (end, other_end)]
    identity = _IDENTITY.pack(end[1], other_end[1], *addresses, _ANY)
    body = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, 0, 0xFFFFFFFF, identity)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, NETLINK_SOCK_DIAG) as netlink:
        netlink.settimeout(2)
        netlink.send(_HEADER.pack(_HEADER.size + len(body), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 1, 0) + body)
        data = netlink.recv(_BUFFER_BYTES)
    _, kind, _, _, _ = _HEADER.unpack_from(data)
    if kind != SOCK_DIAG_BY_FAMILY:
        code = -struct.unpack_from("=i", data, _HEADER.size)[0] if kind == NLMSG_ERROR else errno.EPROTO
        if code == errno.ENOENT:
            return None
        raise OSError(code, "the kernel does not report its connections")
    message = data[_HEADER.size :]
    user, inode = struct.unpack_from("=II", message, _UID_OFFSET)
    # Some kernels report root for a socket without an inode.
    return user if inode and message[_STATE_OFFSET] != TCP_LISTEN else None


def _receive_connections(netlink: socket.socket) -> Iterator[TcpConnection]:
    while True:
        data = netlink.recv(_BUFFER_BYTES)
        while len(data) >= _HEADER.size:
            length, kind, _, _, _ = _HEADER.unpack_from(data)
            if kind == NLMSG_DONE or length < _HEADER.size:
                return
            if kind == NLMSG_ERROR:
                code = -struct.unpack_from("=i", data, _HEADER.size)[0]
                raise OSError(code, "the kernel does not report its connections")
            yield _parse_connection(data[_HEADER.size : length])
            data = data[(length + 3) & ~3 :]


def _parse_connection(message: bytes) -> TcpConnection:
    family = message[0]
    port, peer_port = struct.unpack_from(">HH", message, 4)
    size = 4 if family == socket.AF_INET else 16
    peer = socket.inet_ntop(family, message[24 : 24 + size])
    silent_ms, offset = 0, _MESSAGE_BYTES
    while offset + _ATTRIBUTE.size <= len(message):
        length, kind = _ATTRIBUTE.unpack_from(message, offset)
        if length < _ATTRIBUTE.size:
            break
        if kind == INET_DIAG_INFO and length >= _ATTRIBUTE.size + _LAST_RECEIVED_OFFSET + 4:
            silent_ms = struct.unpack_from("=I", message, offset + _ATTRIBUTE.size + _LAST_RECEIVED_OFFSET)[0]
        offset += (length + 3) & ~3
    return TcpConnection(port=port, peer=f"{peer} {peer_port}", silent_ns=silent_ms * MILLISECOND)
