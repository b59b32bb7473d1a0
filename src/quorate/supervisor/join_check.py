"""Asks the manager whether it has joined its view, without blocking the supervisor.

The engine reports a view before its members have agreed on their state. Until they have, the peers count a returning
node as lost, and would not wait for its next manager.
"""

from __future__ import annotations

import socket
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.model.messages import protocol


class JoinCheck:
    """Keeps one status query open at a time."""

    def __init__(self, manager_socket: Path) -> None:
        self._manager_socket = manager_socket
        self._connection: socket.socket | None = None
        self._reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)

    def has_joined(self) -> bool:
        """Return whether the manager has just answered that it has joined. Call this until it has."""
        try:
            data = frames.read_available(self._connection or self._send_query())
            replies = [protocol.decode_answer(frame) for frame in self._reader.feed(data or b"")]
        except (OSError, ValueError, msgspec.MsgspecError):  # The next call asks again.
            data, replies = b"", []
        if data == b"" or replies:
            self.close()
        return any(isinstance(reply, protocol.StatusReply) and reply.configuration_synced for reply in replies)

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _send_query(self) -> socket.socket:
        self._reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self._connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self._connection.connect(str(self._manager_socket))
        self._connection.sendall(frames.frame(protocol.encode(protocol.StatusQuery(serial=1, cib=False))))
        return self._connection
