"""The framing of netlink, by which a process reads and changes the kernel's interfaces, addresses, routes and sockets.

Source: netlink(7), rtnetlink(7).
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import struct
from collections.abc import Iterator
from itertools import islice

RTM_NEWLINK, RTM_DELLINK, RTM_GETLINK, RTM_SETLINK = 16, 17, 18, 19
RTM_NEWADDR, RTM_DELADDR, RTM_GETADDR = 20, 21, 22
NLM_F_REPLACE, NLM_F_EXCL, NLM_F_CREATE = 0x100, 0x200, 0x400
IFA_ADDRESS, IFA_LOCAL = 1, 2
ADDRESS_HEADER = struct.Struct("=BBBBI")  # struct ifaddrmsg: family, prefix length, flags, scope, interface
DATAGRAM_BYTES_MAX = 64 * 1024
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY = 4, 20
_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_NLM_F_REQUEST, _NLM_F_ACK, _NLM_F_DUMP_INTR, _NLM_F_DUMP = 0x1, 0x4, 0x10, 0x300
_HEADER, _ATTRIBUTE = struct.Struct("=IHHII"), struct.Struct("=HH")  # struct nlmsghdr and struct rtattr
_TIMEOUT_S = 2
_DUMP_ATTEMPTS = 5
_spare_sockets: list[socket.socket] = []


def split_messages(data: bytes) -> Iterator[tuple[int, int, bytes]]:
    """Yield the type, the flags and the body of each complete message in a datagram."""
    offset = 0
    while offset + _HEADER.size <= len(data):
        length, kind, flags, _, _ = _HEADER.unpack_from(data, offset)
        if not _HEADER.size <= length <= len(data) - offset:
            return
        yield kind, flags, data[offset + _HEADER.size : offset + length]
        offset += (length + 3) & ~3


def split_attributes(data: bytes) -> dict[int, bytes]:
    """Return the values of a row of attributes, by type."""
    attributes, offset = {}, 0
    while offset + _ATTRIBUTE.size <= len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        if length < _ATTRIBUTE.size:
            break
        attributes[kind] = data[offset + _ATTRIBUTE.size : offset + length]
        offset += (length + 3) & ~3
    return attributes


def pack_attribute(kind: int, value: bytes) -> bytes:
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value + bytes(-len(value) % 4)


def local_address(body: bytes) -> str:
    """Return the address that an RTM_NEWADDR or RTM_DELADDR message is about, or "" if it is not IPv4 or IPv6."""
    attributes = split_attributes(body[ADDRESS_HEADER.size :])
    address = attributes.get(IFA_LOCAL) or attributes.get(IFA_ADDRESS, b"")
    if not address or (body[0], len(address)) not in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        return ""
    return socket.inet_ntop(body[0], address)


def change(kind: int, flags: int, body: bytes) -> None:
    """Send a request, and wait until the kernel has executed it. Raises OSError."""
    with borrow_socket() as netlink:
        list(_request(netlink, kind, flags | _NLM_F_ACK, body))


def get(kind: int, body: bytes) -> bytes:
    """Return the body of one entry of a table. No change of another entry disturbs this. Raises OSError."""
    with borrow_socket() as netlink:
        return list(_request(netlink, kind, _NLM_F_ACK, body))[0][1]


def find_ipv6_address(packed_ip: bytes, index: int = 0) -> bytes | None:
    """Return the body of an IPv6 address's entry on an interface, or on any, or None if it is absent. Raises OSError."""
    try:
        return get(
            RTM_GETADDR, ADDRESS_HEADER.pack(socket.AF_INET6, 0, 0, 0, index) + pack_attribute(IFA_ADDRESS, packed_ip)
        )
    except OSError as error:
        if error.errno in (errno.EADDRNOTAVAIL, errno.EOPNOTSUPP):  # The latter comes from a kernel without IPv6.
            return None
        raise


def dump(kind: int, body: bytes) -> list[bytes]:
    """Return the bodies of the entries of one of the kernel's tables. Raises OSError.

    The result never proves that an entry is absent. The kernel continues each datagram at a position in its list, so it
    skips entries if earlier ones have just been deleted. It usually marks such a dump, which is then repeated. On a
    busy machine all attempts are marked, and the result has what any of them has shown, with the latest last.
    """
    bodies: dict[bytes, None] = {}
    with borrow_socket() as netlink:  # A socket's first datagram is small, so a repetition needs fewer.
        for _ in range(_DUMP_ATTEMPTS):
            replies = list(_request(netlink, kind, _NLM_F_DUMP, body))
            if not any(flags & _NLM_F_DUMP_INTR for flags, _ in replies):
                return [reply for _, reply in replies[:-1]]
            for _, reply in replies[:-1]:
                bodies.pop(reply, None)
                bodies[reply] = None
    return list(bodies)


def dump_first(kind: int, body: bytes, count_max: int) -> list[bytes]:
    """Return the bodies of the first entries of a table that may be huge. It may skip entries. Raises OSError."""
    with _open_socket() as netlink:  # The spare socket must not be left with an unfinished dump.
        netlink.settimeout(_TIMEOUT_S)
        return [reply for _, reply in islice(_request(netlink, kind, _NLM_F_DUMP, body), count_max) if reply]


def keep_spare_socket() -> None:
    """Open a socket for the times when none can be opened, so that a virtual IP can still move. Raises OSError."""
    _spare_sockets.append(_open_socket())


def _open_socket() -> socket.socket:
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)


@contextlib.contextmanager
def borrow_socket() -> Iterator[socket.socket]:
    """Yield a new rtnetlink socket, or else the spare one. Raises OSError."""
    try:
        netlink = _open_socket()
    except OSError:
        if not _spare_sockets:
            raise
    else:
        with netlink:
            netlink.settimeout(_TIMEOUT_S)
            yield netlink
        return
    netlink = _spare_sockets.pop()
    try:
        netlink.setblocking(False)
        with contextlib.suppress(BlockingIOError):  # Discard what an exchange that failed has left unread.
            while netlink.recv(DATAGRAM_BYTES_MAX):
                pass
        netlink.settimeout(_TIMEOUT_S)
        yield netlink
    finally:
        _spare_sockets.append(netlink)


def query_sockets(request: bytes, *, is_dump: bool, timeout_s: float = _TIMEOUT_S) -> Iterator[bytes]:
    """Yield the bodies of the answers to a request of sock_diag(7). Raises OSError."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as netlink:
        netlink.settimeout(timeout_s)
        for _, body in _request(netlink, _SOCK_DIAG_BY_FAMILY, _NLM_F_DUMP if is_dump else _NLM_F_ACK, request):
            if body:
                yield body


def _request(netlink: socket.socket, kind: int, flags: int, body: bytes) -> Iterator[tuple[int, bytes]]:
    """Send a request, and yield the flags and the body of each reply. The last one has no body."""
    netlink.send(_HEADER.pack(_HEADER.size + len(body), kind, flags | _NLM_F_REQUEST, 1, 0) + body)
    while True:
        for reply_kind, reply_flags, reply in split_messages(netlink.recv(DATAGRAM_BYTES_MAX)):
            if reply_kind not in (_NLMSG_ERROR, _NLMSG_DONE):
                yield reply_flags, reply
            elif code := -struct.unpack_from("=i", reply)[0]:
                raise OSError(code, os.strerror(code))
            else:
                yield reply_flags, b""
                return
