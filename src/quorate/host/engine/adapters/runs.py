"""Several datagrams to one place in one system call: the kernel cuts them apart again (`UDP_SEGMENT` in man 7 udp).

All datagrams of a run have the same size; the last one may be smaller. The receiver sees single datagrams. With packets of 1,400 bytes,
a call for each of them costs more than everything else that the engine does for them.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Sequence

_UDP_SEGMENT = 103  # linux/udp.h; the socket module does not name it
_NO_RUNS = (errno.EIO, errno.EINVAL, errno.EMSGSIZE, errno.EOPNOTSUPP)
_DATAGRAMS_MAX = 40
_BYTES_MAX = 60_000  # the kernel takes the run as one packet, of 65,535 bytes with all headers


def are_taken_by(made: socket.socket) -> bool:
    """Whether the kernel knows this. One that does not would send the run as one large datagram."""
    try:
        made.getsockopt(socket.IPPROTO_UDP, _UDP_SEGMENT)
    except OSError:
        return False
    return True


def joined(datagrams: Sequence[bytes]) -> list[tuple[bytes, int]]:
    """The same data in order, as (run, size of its datagrams), or (datagram, 0) for one that stands alone."""
    if len(datagrams) == 1:
        return [(datagrams[0], 0)]
    parts: list[tuple[bytes, int]] = []
    start = 0
    while start < len(datagrams):
        size = len(datagrams[start])
        most = start + max(1, min(_DATAGRAMS_MAX, _BYTES_MAX // max(1, size)))
        end = start + 1
        while end < min(most, len(datagrams)) and len(datagrams[end]) == size:
            end += 1
        if end < min(most, len(datagrams)) and 0 < len(datagrams[end]) < size:
            end += 1
        parts.append((b"".join(datagrams[start:end]), size) if end > start + 1 else (datagrams[start], 0))
        start = end
    return parts


def send(by: socket.socket, run: bytes, size: int, place: tuple[str, int]) -> bool:
    """Send a run of datagrams in one call. False if the way to this place takes no runs, such as a tunnel. Raises OSError for every other
    cause."""
    try:
        by.sendmsg((run,), ((socket.IPPROTO_UDP, _UDP_SEGMENT, struct.pack("=H", size)),), 0, place)
    except OSError as error:
        if error.errno in _NO_RUNS:
            return False
        raise
    return True
