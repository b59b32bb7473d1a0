"""The manager daemon's client for the engine's socket. It connects, reconnects, and reports when the engine is gone.

The engine is the process that provides membership and ordered messages. The manager sends `JoinRequest` once. The
client repeats it after every reconnect and every `EngineDied` event, until the manager sends `LeaveRequest`.

The manager expects exactly one outcome for each `SubmitRequest` (a message to all members). While there is no engine,
this client therefore answers each one with `SubmissionLost`.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.host.sockets import connect
from quorate.model.engine import group

_RETRY_SECONDS = 0.05
_FRAME_BYTES_MAX = group.MESSAGE_BYTES_MAX + 65_536
_OUTPUT_BYTES_MAX = 96 * 1024 * 1024


class EngineClient:
    """A self-reconnecting connection to the engine. `post` receives the engine's events."""

    def __init__(self, path: Path, post: Callable[[group.EngineEvent], None]) -> None:
        self._path = path
        self._post = post
        self._loop = asyncio.get_running_loop()
        self._connection: socket.socket | None = None
        self._reader = frames.FrameReader(_FRAME_BYTES_MAX)
        self._writer = frames.FrameWriter(_OUTPUT_BYTES_MAX)
        self._is_waiting_to_write = False
        self._is_flush_scheduled = False
        self._join_request: group.JoinRequest | None = None
        self._retry_timer: asyncio.TimerHandle | None = None
        self._is_closed = False
        # the link states already reported to the manager: (peer, link) -> up
        self._link_states: dict[tuple[int, str], bool] = {}
        self._connect()

    def send(self, request: group.EngineRequest) -> None:
        if isinstance(request, group.JoinRequest):
            self._join_request = request
        elif isinstance(request, group.LeaveRequest):
            self._join_request = None
        if self._connection is None:
            if isinstance(request, group.SubmitRequest):
                self._post(group.SubmissionLost(token=request.token, cause="left"))
            return
        try:
            self._writer.put(group.encode(request))
            if isinstance(request, group.JoinRequest):  # the engine reports no link changes before a Join
                self._writer.put(group.encode(group.EngineStatusRequest()))
        except frames.FrameTooLong as error:
            self._on_connection_lost(f"it does not read: {error}")
            return
        if not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self._loop.call_soon(self._flush)

    def close(self) -> None:
        """Send the queued requests, and close the connection."""
        self._is_closed = True
        self._flush()
        if self._retry_timer is not None:
            self._retry_timer.cancel()
        self._disconnect()

    def _connect(self) -> None:
        self._retry_timer = None
        try:
            self._connection = connect(self._path)
        except OSError:
            self._retry_timer = self._loop.call_later(_RETRY_SECONDS, self._connect)
            return
        self._reader = frames.FrameReader(_FRAME_BYTES_MAX)
        self._writer = frames.FrameWriter(_OUTPUT_BYTES_MAX)
        self._loop.add_reader(self._connection.fileno(), self._on_readable)
        self._link_states = {}
        self.send(group.EngineStatusRequest())
        if self._join_request is not None:
            self.send(self._join_request)

    def _on_readable(self) -> None:
        if self._connection is None:
            return
        data = frames.read_available(self._connection)
        if data is None:
            return
        if not data:
            self._on_connection_lost("its connection ended")
            return
        try:
            for frame in self._reader.feed(data):
                self._on_event(group.decode_event(frame))
        except (frames.FrameTooLong, msgspec.DecodeError) as error:
            self._on_connection_lost(f"it sent an invalid message: {error}")

    def _on_event(self, event: group.EngineEvent) -> None:
        self._post(event)
        if isinstance(event, group.LinkChanged):
            self._link_states[event.peer, event.link] = event.up
        if isinstance(event, group.EngineStatus):
            self._report_link_states(event)
        if isinstance(event, group.EngineDied) and self._join_request is not None:
            self.send(self._join_request)

    def _report_link_states(self, status: group.EngineStatus) -> None:
        """Report the link changes that happened before this manager was connected."""
        for link in status.links:
            was_up = self._link_states.get((link.peer, link.link))
            if was_up is not link.up:
                self._link_states[link.peer, link.link] = link.up
                cause = "as found" if link.up or was_up else "not up yet"
                self._post(group.LinkChanged(peer=link.peer, link=link.link, up=link.up, cause=cause))

    def _flush(self) -> None:
        """Write all requests of this loop iteration at once, because each write wakes the engine, which has a higher
        scheduling priority.
        """
        self._is_flush_scheduled = False
        if self._connection is None:
            return
        try:
            is_drained = self._writer.flush(self._connection.fileno())
        except OSError as error:
            self._on_connection_lost(f"its connection broke: {error.strerror}")
            return
        if is_drained and self._is_waiting_to_write:
            self._is_waiting_to_write = False
            self._loop.remove_writer(self._connection.fileno())
        elif not is_drained and not self._is_waiting_to_write:
            self._is_waiting_to_write = True
            self._loop.add_writer(self._connection.fileno(), self._flush)

    def _on_connection_lost(self, cause: str) -> None:
        self._disconnect()
        if not self._is_closed:
            self._retry_timer = self._loop.call_later(_RETRY_SECONDS, self._connect)
            self._post(group.EngineDied(cause=cause))

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._loop.remove_reader(self._connection.fileno())
            self._loop.remove_writer(self._connection.fileno())
            self._is_waiting_to_write = False
            self._connection.close()
            self._connection = None
