"""Ports that a node keeps for itself, and by which name the console's is known.

The supervisor binds those of a node and keeps them while its processes are replaced or fail (`supervisor/listeners`): a port that is free
for a moment could be taken by anybody on the machine. The console's has a name that ends with it. What a browser without TLS has sent to
this socket counts only as long as it stays bound.

The ports of heartbeats are kept by a guard: their sockets are the engine's own, and a peer has to notice at once when nobody has them.
"""

from __future__ import annotations

import secrets
import socket
import struct
from pathlib import Path

from quorate.base import atomic_file

PAGES, METRICS, ANSWERS, ETCD = "pages", "metrics", "answers", "etcd"  # what is served there
NAME = "console-socket"  # in the run directory
BACKLOG = 512
_DISCARD = 9  # RFC 863
_UNCONNECTED = "07"  # TCP_CLOSE, net/tcp_states.h


def bound(address: str, port: int) -> socket.socket:
    """A non-blocking TCP socket that listens on an address. Raises OSError."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    # The protocol is named because asyncio sets TCP_NODELAY only where it is: else each answer waits 40 ms for an ACK.
    listening = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind((address, port))
        listening.listen(BACKLOG)
        listening.setblocking(False)
    except OSError:
        listening.close()
        raise
    return listening


def guard(address: str, port: int) -> socket.socket:
    """Keeps a port of UDP for the programs of this user, which share it (`share`): all others find it taken. It receives nothing, since it
    is connected to a port from which nobody sends. Raises OSError."""
    made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        share(made)
        made.bind((address, port))
        made.connect((address, _DISCARD))
    except OSError:
        made.close()
        raise
    return made


def share(made: socket.socket) -> None:
    """Let it be bound beside a guard."""
    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)


def is_divided(made: socket.socket) -> bool:
    """Whether another socket receives on the same port as well: then each gets only a part."""
    address, port = made.getsockname()[:2]
    is_new = made.family == socket.AF_INET6
    words = struct.unpack("@4I" if is_new else "@I", socket.inet_pton(made.family, address))
    place = f"{''.join(f'{word:08X}' for word in words)}:{port:04X}"
    with open("/proc/self/net/udp6" if is_new else "/proc/self/net/udp", errors="replace") as table:
        found = [line.split()[1:4:2] for line in table]
    return found.count([place, _UNCONNECTED]) > 1


def name_place(run: Path) -> None:
    """The console's was bound just now. Raises OSError."""
    atomic_file.write(run / NAME, secrets.token_hex(16).encode(), 0o666, durable=False, is_masked=True)


def forget_place(run: Path) -> None:
    """Remove the note about the listening socket, which is no longer bound."""
    (run / NAME).unlink(missing_ok=True)


def place_of(run: Path) -> str:
    """The name that was noted for the listening socket; "" if none is bound."""
    try:
        return (run / NAME).read_text("ascii", "replace")
    except OSError:
        return ""
