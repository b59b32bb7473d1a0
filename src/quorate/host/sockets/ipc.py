"""The Unix socket for clients of the manager and of `quorate remote`: access control, and limits on request sizes and
slow readers. The framing is that of `model/messages/protocol`.

Root, the user who runs the manager, and members of the group haclient may connect. If the socket file's permissions
were changed to let other users in, they get one reply that refuses them.

Root may send a request on behalf of another user, by naming that user in the request's `user` field. The field is
ignored for all other clients. The services that run command-line tools and web console requests for other users rely on
this.

Limits:

- Root may have 256 connections, and so may all other users together.
- A connection with 64 unanswered requests is not read.
- One request may have 64 MiB. Partly received and unanswered requests may total 128 MiB for root and 64 MiB for other
  users.
- Unread replies may total 80 MiB per connection, and 256 MiB for all non-root connections.
- A client is disconnected if it reads nothing for 30 s, or leaves a request half sent for that long.

When a limit for non-root users is reached, the user with the largest share loses a connection, so that no user can lock
out another.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.base.shortages import pause_after_failed_accept
from quorate.core import events
from quorate.host import clock
from quorate.host.event_loop.retries import start_thread_when_possible
from quorate.host.linux import accounts
from quorate.host.log import Log
from quorate.host.sockets import listen_for_group
from quorate.host.sockets.credentials import (
    CLIENT_GROUP,
    ClientGroupWatcher,
    group_id,
    is_in_group,
    peer_groups,
    peer_of,
)
from quorate.host.sockets.half_sent import Deadlines, MemoryBudget, heaviest_user
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, MANAGER
from quorate.model.ids import SECOND
from quorate.model.messages import RequestFields, protocol
from quorate.model.messages.reply_codes import RC_BUSY, RC_PERMISSION, RC_USAGE


class _Caller(msgspec.Struct, frozen=True, kw_only=True):
    """The names of a caller's user and groups. ACLs grant permissions to both.

    The names normally follow from the kernel's credentials of the client process, including its supplementary groups.
    If root acts for another user, the request supplies the names. Groups that have no name on this machine are left
    out.
    """

    user: str
    groups: tuple[str, ...] = ()

    def effective_for(self, request: RequestFields, *, is_trusted: bool) -> _Caller:
        """Return the caller whose permissions apply to a request. With `is_trusted`, the request may name another user."""
        return _Caller(user=request.user, groups=request.groups) if request.user and is_trusted else self


CallerCallback = Callable[[_Caller], None]
CallerKey = tuple[int, frozenset[int]]  # uid and gids
CACHE_TTL_NS = 10 * SECOND
REFRESH_WAIT_SECONDS = 0.5
CACHE_ENTRIES_MAX = 1_000


class CallerCache:
    """A cache of the user and group names of callers. Only the event loop's thread uses it.

    Names may come from a directory service, which is slow when the network is. Lookups therefore run in threads, so
    that only the caller waits.

    Names are looked up again after `CACHE_TTL_NS`, because a uid may have been reassigned. A caller with a stale entry
    waits for the refresh for at most `REFRESH_WAIT_SECONDS`.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._cache: dict[CallerKey, tuple[int, _Caller]] = {}  # (time of the lookup, names)
        self._waiters: dict[CallerKey, list[CallerCallback]] = {}
        self._lookups_running: set[CallerKey] = set()

    def resolve_names(self, uid: int, groups: frozenset[int], callback: CallerCallback) -> None:
        """Resolve the names of a caller's user and groups.

        `callback` is called at once if the names are cached, later if they must be looked up, and never if the lookup
        hangs.
        """
        key = (uid, groups)
        if uid == 0:  # root is root, whatever a directory service says
            callback(_Caller(user="root"))
            return
        cache_entry = self._cache.get(key)
        if cache_entry is not None and clock.now() - cache_entry[0] < CACHE_TTL_NS:
            callback(cache_entry[1])
            return
        self._waiters.setdefault(key, []).append(callback)
        if cache_entry is not None:
            self._loop.call_later(REFRESH_WAIT_SECONDS, self._notify_waiters, key, cache_entry[1])
        if key not in self._lookups_running:
            self._lookups_running.add(key)
            start_thread_when_possible(self._loop, "names", self._look_up, *key)

    def _look_up(self, uid: int, groups: frozenset[int]) -> None:
        caller: _Caller | None = None
        try:
            user = accounts.name_of(uid)
        except accounts.NoSuchUser:
            user = str(uid)
        except accounts.DirectoryUnavailable:
            user = ""
        if user:
            names = (accounts.group_name(id) for id in sorted(groups))
            caller = _Caller(user=user, groups=tuple(name for name in names if name is not None))
        with suppress(RuntimeError):  # the event loop was closed in the meantime
            self._loop.call_soon_threadsafe(self._on_lookup_done, (uid, groups), caller)

    def _on_lookup_done(self, key: CallerKey, caller: _Caller | None) -> None:
        """Handle the result of a lookup.

        `caller` is None if the directory service did not answer. The cached names are then used if there are any.
        Otherwise the numeric uid serves as the user name.
        """
        self._lookups_running.discard(key)
        if caller is None:
            caller = self._cache[key][1] if key in self._cache else _Caller(user=str(key[0]))
        else:
            self._cache.pop(key, None)
            self._cache[key] = (clock.now(), caller)
            while len(self._cache) > CACHE_ENTRIES_MAX:
                del self._cache[next(iter(self._cache))]
        self._notify_waiters(key, caller)

    def _notify_waiters(self, key: CallerKey, caller: _Caller) -> None:
        for callback in self._waiters.pop(key, ()):
            callback(caller)


# for all non-root users together; root has a separate limit of the same size
_CONNECTIONS_MAX = MANAGER.limits[CONNECTIONS].others
_UNANSWERED_REQUESTS_MAX = 64
_ROOT_REQUEST_BYTES_MAX = 2 * protocol.FRAME_BYTES_MAX
_NON_ROOT_REQUEST_BYTES_MAX = protocol.FRAME_BYTES_MAX
_CONNECTION_REPLY_BYTES_MAX = protocol.FRAME_BYTES_MAX + 16 * 1024 * 1024  # unread replies per connection
_NON_ROOT_REPLY_BYTES_MAX = 4 * protocol.FRAME_BYTES_MAX
_WRITE_STALL_TIMEOUT_NS = 30 * SECOND


class IpcClient:
    """One client connection."""

    def __init__(self, number: int, connection: socket.socket, uid: int) -> None:
        self.number = number
        self.uid = uid
        self.is_trusted = uid in (0, os.geteuid())  # the client may send requests on behalf of other users
        self.caller: _Caller | None = None  # None until the names are resolved; nothing is read before that
        self.connection = connection
        self.descriptor = connection.fileno()
        self.reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self.writer = frames.FrameWriter(_CONNECTION_REPLY_BYTES_MAX)
        self.unanswered_count = 0
        self.is_reading = True
        self.stuck_since: int | None = None  # since when the client has read none of its pending replies
        self.is_closing = False  # disconnect once all output is written
        self._request_sizes: dict[int, list[int]] = {}  # sizes of the unanswered requests, by serial

    @property
    def held_bytes(self) -> int:
        """The bytes of this client's partly received and unanswered requests."""
        return self.reader.held + sum(map(sum, self._request_sizes.values()))

    def record_request(self, serial: int, size: int) -> None:
        self.unanswered_count += 1
        self._request_sizes.setdefault(serial, []).append(size)

    def record_answer(self, serial: int) -> None:
        self.unanswered_count = max(0, self.unanswered_count - 1)
        if sizes := self._request_sizes.get(serial):
            sizes.pop()
            if not sizes:
                del self._request_sizes[serial]

    def forget(self) -> None:
        """Discard everything that the client has sent."""
        self.reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self._request_sizes.clear()


class IpcServer:
    """The manager's socket for clients. `post_event` delivers events to the manager."""

    def __init__(self, path: Path, post_event: Callable[[events.Event], None], log: Log) -> None:
        self._post_event = post_event
        self._log = log
        self._clients: dict[int, IpcClient] = {}
        self._next_client_number = 1
        self._client_group_watcher = ClientGroupWatcher(path, group_id(CLIENT_GROUP))
        self._loop = asyncio.get_running_loop()
        self._callers = CallerCache(self._loop)
        # timeouts of half-sent requests, by client number
        self._read_deadlines = Deadlines()
        self._request_budget: MemoryBudget[IpcClient] = MemoryBudget(
            _ROOT_REQUEST_BYTES_MAX, _NON_ROOT_REQUEST_BYTES_MAX
        )
        self._reply_budget: MemoryBudget[IpcClient] = MemoryBudget(
            _CONNECTIONS_MAX * _CONNECTION_REPLY_BYTES_MAX,
            _NON_ROOT_REPLY_BYTES_MAX,
            # the same function for the arguments `amount` and `eviction_key`
            *2 * (lambda client: client.writer.pending,),
        )
        self._path, self._listener = path, listen_for_group(path, backlog=128)
        self._loop.add_reader(self._listener.fileno(), self._accept)

    def close(self) -> None:
        self._loop.remove_reader(self._listener.fileno())
        self._listener.close()
        self._path.unlink(missing_ok=True)
        for client in list(self._clients.values()):
            self._flush(client)
            self._disconnect(client)

    def send_answer(self, client_number: int, answer: protocol.Answer) -> None:
        """Send a reply. Do nothing if the client has disconnected."""
        client = self._clients.get(client_number)
        if client is None:
            return
        try:
            client.writer.put(protocol.encode(answer))
        except frames.FrameTooLong as error:
            self._log.write("warning", "client-cut", {"cause": str(error), "uid": str(client.uid)})
            self._disconnect(client)
            return
        if not isinstance(answer, protocol.ChangeNotification):
            client.record_answer(answer.serial)
        self._flush(client)
        while (victim := self._reply_budget.choose_eviction(self._clients.values(), client)) is not None:
            cause = f"{victim.writer.pending} bytes of replies are queued for it, which exceeds the memory limit"
            self._log.write("warning", "client-cut", {"cause": cause, "uid": str(victim.uid)})
            self._disconnect(victim)
        if (
            not (client.is_reading or client.is_closing)
            and client.unanswered_count < _UNANSWERED_REQUESTS_MAX
            and client_number in self._clients
        ):
            client.is_reading = True
            self._read_deadlines.on_activity(client_number, client.reader, clock.now())
            self._loop.add_reader(client.descriptor, self._on_readable, client)

    def drop_waiting_clients(self) -> None:
        """Disconnect the clients that wait for an answer. They reconnect, and find out what became of their request."""
        for client in list(self._clients.values()):
            if client.unanswered_count:
                self._disconnect(client)

    def drop_stuck_clients(self, now: int) -> None:
        """Disconnect clients that do not read their replies or do not complete a request. This is called periodically."""
        self._client_group_watcher.poll()
        for number in self._read_deadlines.expired_connections(now):
            client = self._clients[number]
            is_caller_resolved = client.caller is not None
            cause = (
                "a request was half sent for too long"
                if is_caller_resolved
                else "the lookup of its user and group names timed out"
            )
            self._log.write("warning", "client-cut", {"cause": cause, "uid": str(client.uid)})
            self._disconnect(client)
        for client in list(self._clients.values()):
            if client.stuck_since is not None and now - client.stuck_since > _WRITE_STALL_TIMEOUT_NS:
                fields = {"cause": "it does not read its replies", "uid": str(client.uid)}
                self._log.write("warning", "client-cut", fields)
                self._disconnect(client)

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError as error:
                pause_after_failed_accept(error)
                return
            connection.setblocking(False)
            _, uid, gid = peer_of(connection)
            client = IpcClient(self._next_client_number, connection, uid)
            self._next_client_number += 1
            self._clients[client.number] = client
            role = (
                Role.ROOT
                if client.is_trusted
                else Role.RESTRICTED
                if is_in_group(connection, gid, self._client_group_watcher.gid)
                else Role.OTHER
            )
            if not MANAGER.admits(role):
                self._log.write("notice", "client-refused", {"uid": str(uid), "group": CLIENT_GROUP})
                self._refuse(client, RC_PERMISSION, f"only root and the group {CLIENT_GROUP} may ask this cluster")
            elif self._reserve_connection(client):
                self._read_deadlines.on_activity(client.number, client.reader, clock.now())
                groups: frozenset[int] = (
                    frozenset() if client.is_trusted else frozenset({gid, *peer_groups(connection)})
                )
                self._callers.resolve_names(uid, groups, partial(self._start_reading, client))

    def _reserve_connection(self, client: IpcClient) -> bool:
        """Return whether the client's connection fits within the limit. Another connection may be closed to make room."""
        same_trust_clients = [
            connected_client
            for connected_client in self._clients.values()
            if connected_client.is_trusted == client.is_trusted and not connected_client.is_closing
        ]
        if len(same_trust_clients) <= _CONNECTIONS_MAX:
            return True
        uid_with_most_connections = heaviest_user(same_trust_clients, client, lambda connected_client: 1)
        victim = next(
            connected_client
            for connected_client in reversed(same_trust_clients)
            if connected_client.uid == uid_with_most_connections
        )  # the newest
        self._evict(victim, RC_BUSY, f"{_CONNECTIONS_MAX} clients are connected; try again later")
        return victim is not client

    def _start_reading(self, client: IpcClient, caller: _Caller) -> None:
        if client.number in self._clients:
            client.caller = caller
            self._loop.add_reader(client.descriptor, self._on_readable, client)

    def _refuse(self, client: IpcClient, rc: int, message: str) -> None:
        """Send one error reply, whatever was requested, and then disconnect."""
        client.is_closing = True
        client.writer.put(protocol.encode(protocol.Reply(serial=0, rc=rc, message=message)))
        self._flush(client)

    def _on_readable(self, client: IpcClient) -> None:
        data = frames.read_available(client.connection)
        if data is None:
            return
        if not data:
            self._disconnect(client)
            return
        if not self._reserve_request_bytes(client):
            return
        try:
            for frame in client.reader.feed(data):
                self._on_request(client, protocol.decode_request(frame), len(frame))
        except (frames.FrameTooLong, msgspec.DecodeError) as error:
            self._evict(client, RC_USAGE, f"this is not a request that this version knows: {error}")
            return
        if client.number not in self._clients:  # disconnected while it was being answered
            return
        self._read_deadlines.on_activity(client.number, client.reader, clock.now())
        if client.unanswered_count >= _UNANSWERED_REQUESTS_MAX and client.is_reading:
            client.is_reading = False
            self._read_deadlines.on_closed(client.number)  # no deadline until reading resumes
            self._loop.remove_reader(client.descriptor)

    def _reserve_request_bytes(self, client: IpcClient) -> bool:
        """Return whether the client's requests fit within the memory limit. Other clients may be disconnected to make
        room.
        """
        while (victim := self._request_budget.choose_eviction(self._clients.values(), client)) is not None:
            fields = {
                "cause": f"{victim.held_bytes} bytes of its requests are pending, which exceeds the memory limit",
                "uid": str(victim.uid),
            }
            self._log.write("warning", "client-cut", fields)
            self._evict(victim, RC_BUSY, "this manager has no room for so large a request now; try again later")
            if victim is client:
                return False
        return True

    def _evict(self, client: IpcClient, rc: int, message: str) -> None:
        self._loop.remove_reader(client.descriptor)
        client.is_reading = False
        client.forget()
        self._refuse(client, rc, message)

    def _on_request(self, client: IpcClient, request: protocol.Request, size: int) -> None:
        assert client.caller is not None
        client.record_request(request.serial, size)
        # This checks only the type of the request. The manager applies the ACLs later.
        if not MANAGER.allows(Role.ROOT if client.is_trusted else Role.MEMBER, request):
            self.send_answer(
                client.number,
                protocol.Reply(serial=request.serial, rc=RC_PERMISSION, message="this request is not allowed"),
            )
            return
        caller = client.caller.effective_for(request, is_trusted=client.is_trusted)
        self._post_event(
            events.Asked(client=client.number, uid=client.uid, user=caller.user, groups=caller.groups, request=request)
        )

    def _flush(self, client: IpcClient) -> None:
        pending_before = client.writer.pending
        try:
            is_drained = client.writer.flush(client.descriptor)
        except OSError:
            self._disconnect(client)
            return
        if is_drained:
            if client.stuck_since is not None:
                client.stuck_since = None
                self._loop.remove_writer(client.descriptor)
            if client.is_closing:
                # closing with unread data would look like a connection reset
                frames.read_available(client.connection)
                self._disconnect(client)
        else:
            # only progress resets the timer; newly queued replies do not
            if client.stuck_since is None or client.writer.pending < pending_before:
                client.stuck_since = clock.now()
            self._loop.add_writer(client.descriptor, self._flush, client)

    def _disconnect(self, client: IpcClient) -> None:
        if self._clients.pop(client.number, None) is None:
            return
        self._read_deadlines.on_closed(client.number)
        self._loop.remove_reader(client.descriptor)
        self._loop.remove_writer(client.descriptor)
        client.connection.close()
        self._post_event(events.ClientGone(client=client.number))
