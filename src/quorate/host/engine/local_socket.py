"""The Unix socket of the engine (the membership and messaging process). Both engines, quorate's own and the one on
Corosync, serve it from their main loop. It has three kinds of client, and a connection's first message shows which kind
it is:

- The manager. Its messages (`model/engine/group`) go to the engine's state machine.
- Programs that use application groups (like Corosync's CPG). Their messages go to the group layer (`core/groups`).
- Operators, whose requests (`model/engine/control`) query or reload the cluster keys.

Root and the engine's own user may do everything. Members of the group haclient may join application groups.

The manager has priority, and programs cannot disturb it. A newer manager replaces the connected one. A manager that
does not drain its socket, or whose liveness timestamp is too old, counts as absent. A program that reads too slowly is
disconnected, with a final `GroupMembershipEnded` message that says why.

Root may have 128 connections, and all other users together 64. When those 64 are in use, the user who has the most
connections loses one.

48 MiB may be queued for the manager, and 4 MiB for a program. A final message must be read within 5 s. Any client but
the manager has 30 s to complete a message that it has begun, or to send its first.
"""

from __future__ import annotations

import os
import select
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Protocol, TypeVar

import msgspec

from quorate.base import frames
from quorate.base.shortages import pause_after_failed_accept
from quorate.core.groups import interface
from quorate.core.groups.machine import GroupLayer
from quorate.host import clock
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampReader
from quorate.host.sockets import credentials, listen_for_group
from quorate.host.sockets.half_sent import Deadlines, heaviest_user
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, ENGINE
from quorate.model.encoding.decoding import decoded
from quorate.model.engine import applications, group
from quorate.model.engine import control as engine_control
from quorate.model.ids import MILLISECOND, SECOND, NodeId

# for users other than root; root has a separate limit, twice as high
CONNECTIONS_MAX = ENGINE.limits[CONNECTIONS].others
# A connection that is closed because of the limit stays open until its client has read why. At most this many may be in
# that state; further connections are closed at once.
_EXCESS_CONNECTIONS_MAX = 16
PROGRAM_OUTPUT_BYTES_MAX = 4 * 1024 * 1024
_MANAGER_OUTPUT_BYTES_MAX = 48 * 1024 * 1024
_MANAGER_FRAME_MAX = group.MESSAGE_BYTES_MAX + 4096
_PROGRAM_FRAME_MAX = applications.MESSAGE_BYTES_MAX + 4096
_LIVENESS_CHECK_NS = 500 * MILLISECOND
_FINAL_MESSAGE_TIMEOUT_NS = 5 * SECOND

_FirstMessage = group.EngineRequest | applications.GroupRequest | engine_control.ControlRequest
_Request = TypeVar("_Request")
_first_message_decoder: msgspec.msgpack.Decoder[_FirstMessage] = msgspec.msgpack.Decoder(_FirstMessage)


class EngineCallbacks(Protocol):
    """The engine process's callbacks for requests from this socket. Both engines queue the requests and act on them in
    the same loop iteration.
    """

    def on_manager_request(self, request: group.EngineRequest) -> None: ...

    def on_manager_gone(self, cause: str) -> None: ...

    def on_manager_back(self) -> None: ...

    def on_control_request(self, request: engine_control.ControlRequest) -> engine_control.ControlAnswer: ...


class _Connection(msgspec.Struct):
    """One connection to the engine's socket."""

    number: int
    socket: socket.socket
    descriptor: int
    is_trusted: bool  # the client runs as root or as the engine's user
    uid: int
    reader: frames.FrameReader
    writer: frames.FrameWriter
    # "new" until the first message, then "manager", "program" or "operator"; "closing" while the final message is sent
    state: str = "new"
    event_mask: int = select.EPOLLIN  # the registered epoll events
    is_reading_paused: bool = False  # for flow control
    drop_at: int = 0  # when a closing connection is dropped
    # random ID of the client as a member of application groups
    member_id: int = msgspec.field(default_factory=lambda: int.from_bytes(os.urandom(8), "big") >> 1)

    @property
    def role(self) -> Role:
        """The client's role. The engine does not know the ACLs, so every member of haclient counts as restricted."""
        return Role.ROOT if self.is_trusted else Role.RESTRICTED


def _authorize(connection: _Connection, request: _Request) -> _Request:
    """Return the request if the authorization table allows it. Raises ValueError."""
    if not ENGINE.allows(connection.role, request):
        raise ValueError(f"{type(request).__name__} is not allowed")
    if (
        isinstance(request, applications.GroupJoinRequest)
        and not connection.is_trusted
        and applications.is_reserved_group_name(request.name)
    ):
        raise ValueError(f"groups whose names begin with {applications.RESERVED_PREFIX} are the cluster's own")
    return request


class LocalSocket:
    """The engine's socket for the manager, programs and operators.

    `poll` belongs to the engine's loop. The loop calls `on_ready` for every ready descriptor for which
    `owns_descriptor` is true. The manager counts as absent when its liveness timestamp is older than `stall_ns`.
    """

    def __init__(
        self,
        poll: select.epoll,
        listener: socket.socket,
        manager_liveness: StampReader,
        stall_ns: int,
        group_layer: GroupLayer,
        engine: EngineCallbacks,
        log: Log,
    ) -> None:
        self._poll = poll
        self._listener = listener
        self._manager_liveness = manager_liveness
        self._stall_ns = stall_ns
        self._group_layer = group_layer
        self._engine = engine
        self._log = log
        self._connections: dict[int, _Connection] = {}  # by descriptor
        self._programs: dict[int, _Connection] = {}  # by number
        self._manager: _Connection | None = None
        self._unflushed: dict[int, _Connection] = {}  # connections with queued output
        self._read_deadlines = Deadlines()  # by descriptor
        self._last_connection_number = 0
        self._is_manager_stalled = False
        self._silence_counted_from = clock.now()
        self.next_deadline_check_at = self._silence_counted_from
        self._client_gid = credentials.group_id(credentials.CLIENT_GROUP)
        poll.register(listener.fileno(), select.EPOLLIN)

    def update_names(self, names: Mapping[NodeId, str]) -> None:
        """Use these node names from now on."""
        self._group_layer.update_names(names)

    @property
    def has_manager(self) -> bool:
        return self._manager is not None

    def on_engine_stalled(self, now: int) -> None:
        """Record that this process was stalled, so that the clients are not blamed for their silence until now."""
        self._silence_counted_from = now
        self._read_deadlines.on_process_stalled(now)

    def owns_descriptor(self, descriptor: int) -> bool:
        return descriptor in self._connections or descriptor == self._listener.fileno()

    def on_ready(self, descriptor: int, now: int) -> None:
        if descriptor == self._listener.fileno():
            self._accept(now)
            return
        connection = self._connections.get(descriptor)
        if connection is None:
            return
        if connection.state == "closing":
            # discard any input, because unread data would reset the connection before the client has read the final
            # message
            if frames.read_available(connection.socket) == b"":
                self._drop(connection)
        elif not connection.is_reading_paused:
            self._receive(connection, now)
        # A paused connection is never read. Handle its hang-up here, or epoll would report it forever.
        elif _has_peer_hung_up(descriptor):
            self._on_disconnect(connection, "its connection ended", now)

    def close(self) -> None:
        for connection in list(self._connections.values()):
            if connection.state == "program":
                self._close_with_cause(connection, "the engine of this node has stopped", clock.now())
        self.flush_output(clock.now())
        for connection in self._connections.values():
            frames.read_available(connection.socket)  # unread data would reset the connection
        for connection in list(self._connections.values()):
            self._drop(connection)
        self._listener.close()

    def dispatch(self, event: group.EngineEvent, now: int) -> None:
        """Pass an engine event to the clients that it concerns."""
        if type(event) is group.MessageDelivered and not event.payload.startswith(applications.ENVELOPE_PREFIX):
            self.send_to_manager(event, now)  # fast path for most of the traffic
            return
        self._perform(self._group_layer.handle(interface.FromEngine(event), now), now)

    def flush_output(self, now: int) -> None:
        """Write the queued output, as far as the clients accept it."""
        for connection in list(self._unflushed.values()):
            self._flush(connection, now)

    def check_deadlines(self, now: int) -> None:
        """Check the deadlines of the connections. Call this at `next_deadline_check_at`.

        It drops clients that do not complete a message or do not read their final one, and checks the manager's
        liveness timestamp. Time during which this process itself was stalled does not count.
        """
        self.next_deadline_check_at = now + _LIVENESS_CHECK_NS
        for connection in list(self._connections.values()):
            if connection.state == "closing" and now >= connection.drop_at:
                self._drop(connection)
        for descriptor in self._read_deadlines.expired_connections(now):
            # handling an earlier timeout in this loop may have closed this connection too
            if descriptor in self._connections:
                self._on_protocol_error(self._connections[descriptor], "it did not complete a message in time", now)
        if self._manager is None:
            return
        liveness = self._manager_liveness.read()
        last_alive_at = max(liveness[1] if liveness else 0, self._silence_counted_from)
        is_stalled = now - last_alive_at > self._stall_ns
        if is_stalled and not self._is_manager_stalled:
            self._on_manager_gone(f"no sign of life for {(now - last_alive_at) // MILLISECOND} ms", now)
        elif self._is_manager_stalled and not is_stalled:
            self._engine.on_manager_back()
        self._is_manager_stalled = is_stalled

    def _accept(self, now: int) -> None:
        try:
            client_socket, _ = self._listener.accept()
        except OSError as error:
            pause_after_failed_accept(error)
            return
        client_socket.setblocking(False)
        _, uid, gid = credentials.peer_of(client_socket)
        is_trusted = uid in (0, os.geteuid())
        role = (
            Role.ROOT
            if is_trusted
            else Role.RESTRICTED
            if credentials.is_in_group(client_socket, gid, self._client_gid)
            else Role.OTHER
        )
        if not ENGINE.admits(role):
            self._log.write("warning", "client-refused", {"uid": str(uid), "group": credentials.CLIENT_GROUP})
            client_socket.close()
            return
        self._last_connection_number += 1
        connection = _Connection(
            self._last_connection_number,
            client_socket,
            client_socket.fileno(),
            is_trusted,
            uid,
            frames.FrameReader(_MANAGER_FRAME_MAX if is_trusted else _PROGRAM_FRAME_MAX),
            frames.FrameWriter(_MANAGER_OUTPUT_BYTES_MAX),
        )
        self._connections[connection.descriptor] = connection
        self._poll.register(connection.descriptor, select.EPOLLIN)
        # start the timeout for the first message
        self._read_deadlines.on_activity(connection.descriptor, connection.reader, now)
        same_trust_count = sum(
            1 for open_connection in self._connections.values() if open_connection.is_trusted == is_trusted
        )
        if same_trust_count > (2 * CONNECTIONS_MAX if is_trusted else CONNECTIONS_MAX + _EXCESS_CONNECTIONS_MAX):
            self._drop(connection)
        elif same_trust_count > CONNECTIONS_MAX and not is_trusted:
            self._make_room(connection, now)

    def _make_room(self, connection: _Connection, now: int) -> None:
        """Enforce the connection limit for programs after `connection` was accepted.

        The user who has the most connections loses the oldest one. If that user opened `connection`, it is closed
        instead.
        """
        programs = [
            open_connection
            for open_connection in self._connections.values()
            if not open_connection.is_trusted and open_connection.state != "closing"
        ]
        if len(programs) > CONNECTIONS_MAX:
            uid_with_most_connections = heaviest_user(programs, connection, lambda _: 1)
            victim = (
                connection
                if uid_with_most_connections == connection.uid
                else next(
                    open_connection for open_connection in programs if open_connection.uid == uid_with_most_connections
                )
            )
            self._close_with_cause(
                victim, f"{CONNECTIONS_MAX} programs are connected to this engine; try again later", now
            )

    def _receive(self, connection: _Connection, now: int) -> None:
        """Read and handle what a client has sent, at most one buffer per loop iteration."""
        data = frames.read_available(connection.socket)
        if data is None:
            return
        if not data:
            self._on_disconnect(connection, "its connection ended", now)
            return
        try:
            for frame in connection.reader.feed(data):
                self._on_frame(connection, frame, now)
            # `reader.held` is the size of the incomplete message
            if connection.state != "manager" and connection.reader.held > _PROGRAM_FRAME_MAX:
                raise ValueError(f"more than {_PROGRAM_FRAME_MAX} bytes")
        except (frames.FrameTooLong, ValueError) as error:  # decoding errors are ValueErrors
            self._on_protocol_error(connection, f"it sent an invalid request: {error}", now)
        self._update_deadline(connection, now)

    def _update_deadline(self, connection: _Connection, now: int) -> None:
        """Update the connection's read deadline.

        The manager has none, because its liveness timestamp is checked instead. A paused connection has none, because
        it cannot make progress.
        """
        if connection.state in ("new", "program", "operator") and not connection.is_reading_paused:
            self._read_deadlines.on_activity(connection.descriptor, connection.reader, now)
        else:
            self._read_deadlines.on_closed(connection.descriptor)

    def _on_frame(self, connection: _Connection, frame: bytes, now: int) -> None:
        if connection.state == "new":
            self._on_first_message(connection, decoded(_first_message_decoder, frame), now)
        elif connection.state == "manager":
            self._on_manager_request(_authorize(connection, group.decode_request(frame)), now)
        elif connection.state == "program":
            self._on_program_request(connection, _authorize(connection, applications.decode_request(frame)), now)
        elif connection.state == "operator":
            self._on_control_request(connection, _authorize(connection, engine_control.decode_request(frame)), now)

    def _on_first_message(self, connection: _Connection, request: _FirstMessage, now: int) -> None:
        if isinstance(request, applications.GroupJoinRequest | applications.GroupSendRequest):
            _authorize(connection, request)
            connection.state = "program"
            self._programs[connection.number] = connection
            self._on_program_request(connection, request, now)
        elif not ENGINE.allows(connection.role, request):
            self._log.write("warning", "client-refused", {"uid": str(connection.uid), "group": "root"})
            self._drop(connection)
        elif isinstance(request, engine_control.KeyStatusRequest | engine_control.ReloadKeysRequest):
            connection.state = "operator"
            self._on_control_request(connection, request, now)
        else:
            if self._manager is not None:
                self._on_disconnect(self._manager, "a newer manager has connected", now)
            connection.state = "manager"
            self._manager = connection
            self._is_manager_stalled = False
            self.next_deadline_check_at = now + _LIVENESS_CHECK_NS
            self._silence_counted_from = now
            self._log.write("info", "manager-joined", {})
            self._on_manager_request(request, now)

    def _on_protocol_error(self, connection: _Connection, cause: str, now: int) -> None:
        if connection.state == "program":
            self._close_with_cause(connection, f"this engine ended the connection: {cause}", now)
        elif connection.state == "new":
            self._log.write("notice", "program-ended", {"uid": str(connection.uid), "cause": cause})
            self._close_with_cause(connection, f"this engine ended the connection: {cause}", now)
        else:
            self._on_disconnect(connection, cause, now)

    def _on_disconnect(self, connection: _Connection, cause: str, now: int) -> None:
        """Drop a connection that can no longer be read or written."""
        state = connection.state
        self._drop(connection)
        if state == "manager":
            self._manager = None
            self._on_manager_gone(cause, now)
        elif state == "program":
            self._perform(self._group_layer.handle(interface.ClientGone(connection.number), now), now)

    def _drop(self, connection: _Connection) -> None:
        if self._connections.pop(connection.descriptor, None) is None:
            return
        self._read_deadlines.on_closed(connection.descriptor)
        self._programs.pop(connection.number, None)
        self._unflushed.pop(connection.descriptor, None)
        self._poll.unregister(connection.descriptor)
        connection.socket.close()
        connection.state = "closed"

    def _update_event_mask(self, connection: _Connection) -> None:
        event_mask = 0 if connection.is_reading_paused else select.EPOLLIN
        if connection.writer.pending:
            event_mask |= select.EPOLLOUT
        if event_mask != connection.event_mask:
            connection.event_mask = event_mask
            self._poll.modify(connection.descriptor, event_mask)

    def _queue_frame(self, connection: _Connection, data: bytes) -> None:
        """Queue a frame for a connection. Raises FrameTooLong."""
        connection.writer.put(data)
        self._unflushed[connection.descriptor] = connection

    def _flush(self, connection: _Connection, now: int) -> None:
        try:
            is_drained = connection.writer.flush(connection.descriptor)
        except OSError as error:
            self._on_disconnect(connection, f"its connection broke: {error.strerror}", now)
            return
        if is_drained:
            self._unflushed.pop(connection.descriptor, None)
            if connection.state == "closing":
                connection.socket.shutdown(socket.SHUT_WR)
        self._update_event_mask(connection)

    def _on_manager_request(self, request: group.EngineRequest, now: int) -> None:
        if (
            type(request) is group.SubmitRequest
            and request.token >= 0
            and not request.payload.startswith(applications.ENVELOPE_PREFIX)
        ):
            self._engine.on_manager_request(request)  # fast path for most of the traffic
            return
        self._perform(self._group_layer.handle(interface.ManagerRequest(request), now), now)

    def send_to_manager(self, event: group.EngineEvent, now: int) -> None:
        """Send the manager an event that does not concern programs."""
        manager = self._manager
        if manager is None:
            return
        try:
            self._queue_frame(manager, group.encode(event))
        except frames.FrameTooLong as error:
            self._on_disconnect(manager, f"it does not read: {error}", now)

    def _on_manager_gone(self, cause: str, now: int) -> None:
        self._engine.on_manager_gone(cause)
        message = f"the manager of this node is gone ({cause})"
        self._perform(self._group_layer.handle(interface.ManagerGone(message), now), now)

    def _on_program_request(self, connection: _Connection, request: applications.GroupRequest, now: int) -> None:
        event = interface.ClientRequest(connection.number, connection.member_id, request)
        self._perform(self._group_layer.handle(event, now), now)

    def _queue_for_program(self, connection: _Connection, event: applications.GroupEvent, now: int) -> None:
        data = applications.encode(event)
        if connection.writer.pending + len(data) > PROGRAM_OUTPUT_BYTES_MAX:
            cause = (
                f"it reads too slowly: {connection.writer.pending} bytes are queued for it, and {PROGRAM_OUTPUT_BYTES_MAX} are "
                "allowed; receive without pause, or send less"
            )
            self._perform(self._group_layer.handle(interface.ClientGone(connection.number), now), now)
            self._close_with_cause(connection, f"this engine ended the connection: {cause}", now)
            return
        self._queue_frame(connection, data)

    def _close_with_cause(self, connection: _Connection, cause: str, now: int) -> None:
        """Begin to close a connection: queue a final message with the cause behind its pending output."""
        if connection.state in ("closing", "closed"):
            return
        was_program = connection.state == "program"
        connection.state = "closing"
        self._read_deadlines.on_closed(connection.descriptor)
        connection.drop_at = now + _FINAL_MESSAGE_TIMEOUT_NS
        connection.is_reading_paused = False
        self._programs.pop(connection.number, None)
        if was_program:
            self._log.write("notice", "program-ended", {"uid": str(connection.uid), "cause": cause})
            self._perform(self._group_layer.handle(interface.ClientGone(connection.number), now), now)
        self._queue_frame(connection, applications.encode(applications.GroupMembershipEnded(cause=cause)))

    def _perform(self, effects: list[interface.Effect], now: int) -> None:
        for effect in effects:
            match effect:
                case interface.ToManager(event=event):
                    self.send_to_manager(event, now)
                case interface.ToEngine(request=request):
                    self._engine.on_manager_request(request)
                case interface.ToClient(client=number, event=client_event):
                    if number in self._programs:
                        self._queue_for_program(self._programs[number], client_event, now)
                case interface.DisconnectClient(client=number, cause=cause):
                    if number in self._programs:
                        self._close_with_cause(self._programs[number], cause, now)
                case interface.PauseClient(client=number, is_paused=is_paused):
                    if number in self._programs:
                        self._programs[number].is_reading_paused = is_paused
                        self._update_event_mask(self._programs[number])
                        self._update_deadline(self._programs[number], now)

    def _on_control_request(self, connection: _Connection, request: engine_control.ControlRequest, now: int) -> None:
        self._queue_frame(connection, engine_control.encode(self._engine.on_control_request(request)))


def _has_peer_hung_up(descriptor: int) -> bool:
    probe = select.poll()
    probe.register(descriptor, 0)
    return bool(probe.poll(0))


def open_socket(path: Path) -> socket.socket:
    """Create the listening socket."""
    return listen_for_group(path, backlog=16)
