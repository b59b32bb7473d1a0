"""Keeps other local users from taking a node's network ports while its processes restart.

Any local user could bind a port that is free for a moment. There are three protections:

- TCP ports: the supervisor (the node's parent process) binds them, and holds them while its child processes are
  replaced or crash (`supervisor/listeners`).
- UDP heartbeat ports: these cannot simply be kept open. When the engine (the membership daemon) dies, its port must
  refuse packets, so that the peers notice at once. A *guard socket* reserves the port without receiving anything.
- The web console's port: while it was free, another program may have listened on it and received a browser's session
  cookie. The socket therefore gets a new random ID each time it is bound, and sessions without TLS expire when the ID
  changes.
"""

from __future__ import annotations

import secrets
import socket
import struct
from pathlib import Path

from quorate.base import atomic_file
from quorate.base.optional_files import read_text_or_empty

# The names of the listening sockets. ANSWERS is the one on which operators answer alerts.
CONSOLE_LISTENER, METRICS_LISTENER, ANSWERS, ETCD_LISTENER = "pages", "metrics", "answers", "etcd"
SOCKET_ID_FILE = "console-socket"  # the file in the run directory that holds the ID of the console's socket
BACKLOG = 512
_DISCARD_PORT = 9  # RFC 863
_UNCONNECTED_STATE = "07"  # TCP_CLOSE, net/tcp_states.h


def bound(address: str, port: int) -> socket.socket:
    """Return a non-blocking TCP socket that listens on the address. Raises OSError."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    # Specify the protocol, because asyncio sets TCP_NODELAY only then. Without it, each response waits 40 ms for an
    # ACK.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address, port))
        listener.listen(BACKLOG)
        listener.setblocking(False)
    except OSError:
        listener.close()
        raise
    return listener


def open_guard_socket(address: str, port: int) -> socket.socket:
    """Return a guard socket, which reserves a UDP port for this user's programs.

    Those programs can bind the port too after calling `allow_port_sharing`, while other users find it taken. The guard
    receives nothing, because it is connected to a port from which nothing is sent. Raises OSError.
    """
    sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        allow_port_sharing(sock)
        sock.bind((address, port))
        sock.connect((address, _DISCARD_PORT))
    except OSError:
        sock.close()
        raise
    return sock


def allow_port_sharing(sock: socket.socket) -> None:
    """Allow the socket to be bound to the same port as a guard."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)


def has_other_receiver(sock: socket.socket) -> bool:
    """Return whether another socket also receives on this socket's port, in which case each gets only part of the
    traffic.
    """
    address, port = sock.getsockname()[:2]
    is_ipv6 = sock.family == socket.AF_INET6
    words = struct.unpack("@4I" if is_ipv6 else "@I", socket.inet_pton(sock.family, address))
    local_address = f"{''.join(f'{word:08X}' for word in words)}:{port:04X}"
    with open("/proc/self/net/udp6" if is_ipv6 else "/proc/self/net/udp", errors="replace") as table:
        rows = [line.split() for line in table]
    # The kernel lists a socket twice if another one is bound while the table is being read, so count inodes.
    return len({row[9] for row in rows if row[1:4:2] == [local_address, _UNCONNECTED_STATE]}) > 1


def write_socket_id(run_dir: Path) -> None:
    """Store a new random ID for the console's socket, which was just bound. Raises OSError."""
    atomic_file.write(run_dir / SOCKET_ID_FILE, secrets.token_hex(16).encode(), 0o666, durable=False, is_masked=True)


def remove_socket_id(run_dir: Path) -> None:
    """Remove the ID of the console's socket, which is no longer bound."""
    (run_dir / SOCKET_ID_FILE).unlink(missing_ok=True)


def read_socket_id(run_dir: Path) -> str:
    """Return the ID of the console's socket, or "" if it is not bound."""
    return read_text_or_empty(run_dir / SOCKET_ID_FILE)
