"""Passes the log file to a child process that has dropped root privileges and so cannot open it. After SIGHUP, the
supervisor (the node's parent process) reopens the file and sends the descriptor.

The two processes share a socket pair that was created before the fork. A restarted child receives the descriptors that
its predecessor left unread, and uses the last one.
"""

from __future__ import annotations

import contextlib
import socket

from .log import Log


class LogForOthers:
    """The socket pair over which the supervisor sends the log file's descriptor to a child."""

    def __init__(self) -> None:
        self._socket_pair: tuple[socket.socket, socket.socket] | None = None

    def create_socket_pair(self) -> None:
        """Create the socket pair. Call this before the fork."""
        if self._socket_pair is None:
            self._socket_pair = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
            for end in self._socket_pair:
                end.setblocking(False)

    def close(self) -> None:
        for end in self._socket_pair or ():
            end.close()
        self._socket_pair = None

    def send_descriptor(self, log: Log) -> None:
        """Send the log file's descriptor to the child. This does not block if the child does not read."""
        if self._socket_pair is not None and log.file is not None:
            with contextlib.suppress(OSError):
                socket.send_fds(self._socket_pair[0], [b"log"], [log.file])

    def fileno(self) -> int:
        """Return the descriptor that the child polls, or -1 without a supervisor."""
        return -1 if self._socket_pair is None else self._socket_pair[1].fileno()

    def take(self, log: Log) -> None:
        """Receive a descriptor from the supervisor, if one is pending, and make `log` write to it."""
        assert self._socket_pair is not None
        with contextlib.suppress(BlockingIOError):
            _, descriptors, _, _ = socket.recv_fds(self._socket_pair[1], 16, 1, socket.MSG_CMSG_CLOEXEC)
            for descriptor in descriptors:
                log.switch_to(descriptor)
