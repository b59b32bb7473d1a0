"""The log's file for a process that has given up root's rights: after SIGHUP the supervisor opens it anew and hands it over.

Both sides have the pair of sockets from before the fork. A child that is started again takes what its predecessor has left, and the last
file counts.
"""

from __future__ import annotations

import contextlib
import socket

from .log import Log


class LogForOthers:
    def __init__(self) -> None:
        self._ends: tuple[socket.socket, socket.socket] | None = None

    def prepare(self) -> None:
        """Make the pair of sockets. Called before the fork."""
        if self._ends is None:
            self._ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
            for end in self._ends:
                end.setblocking(False)

    def close(self) -> None:
        for end in self._ends or ():
            end.close()
        self._ends = None

    def give(self, log: Log) -> None:
        """Send the log file's descriptor to the child. Nobody waits for a child that takes nothing."""
        if self._ends is not None and log.file is not None:
            with contextlib.suppress(OSError):
                socket.send_fds(self._ends[0], [b"log"], [log.file])

    def fileno(self) -> int:
        """The descriptor to watch; -1 without a supervisor."""
        return -1 if self._ends is None else self._ends[1].fileno()

    def take(self, log: Log) -> None:
        assert self._ends is not None
        with contextlib.suppress(BlockingIOError):
            _, found, _, _ = socket.recv_fds(self._ends[1], 16, 1, socket.MSG_CMSG_CLOEXEC)
            for descriptor in found:
                log.use(descriptor)
