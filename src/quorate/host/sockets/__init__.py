"""Helpers for the Unix sockets that connect the processes of one node."""

from __future__ import annotations

import os
import socket
from pathlib import Path

from quorate.host import run_reserve

from . import credentials


def listen(path: Path, mode: int = 0o600, backlog: int = 4) -> socket.socket:
    """Return a non-blocking listening socket with the given file mode. A socket file left by an earlier run is
    replaced.
    """
    path.unlink(missing_ok=True)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
    previous_umask = os.umask(0o777 & ~mode)
    try:
        # If /run is full, `create_using_reserve` deletes a spare file that was reserved for this case, and retries.
        run_reserve.create_using_reserve(path, lambda: listener.bind(str(path)))
    finally:
        os.umask(previous_umask)
    listener.listen(backlog)
    return listener


def listen_for_group(path: Path, backlog: int) -> socket.socket:
    """Listen like `listen`, for root and also for the group haclient if it exists and this process runs as root.

    The file permissions keep all other users out, because each connection costs the accepting process an iteration of
    its event loop.
    """
    listener = listen(path, 0o600, backlog)
    client_gid = credentials.group_id(credentials.CLIENT_GROUP)
    if client_gid is not None and os.geteuid() == 0:
        os.chown(path, -1, client_gid)
        os.chmod(path, 0o660)
    return listener


def connect(path: Path) -> socket.socket:
    """Return a non-blocking connection to a socket. Raises OSError."""
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    try:
        connection.connect(str(path))
    except OSError:
        connection.close()
        raise
    connection.setblocking(False)
    return connection
