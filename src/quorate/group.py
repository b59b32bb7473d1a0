"""Group messaging for applications: join a named group, receive its views (membership lists), and exchange totally
ordered messages.

    import asyncio
    from quorate import group

    async def main() -> None:
        async with await group.join("counter") as members:
            await members.send(b"hello")
            async for event in members:
                match event:
                    case group.View(members=names):
                        print("now", names)
                    case group.Message(sender=sender, payload=payload):
                        print(sender, "says", payload)

    asyncio.run(main())

The API is the same whichever messaging layer (the "engine") the cluster uses, quorate's own or Corosync. A program
needs a running node (`quorate run`), and must run as root or as a member of the Unix group haclient. The guarantees and
their limits are in docs/reference/group-api.md. In short:

* The first event is a `View` that includes this node. Each later event belongs to the view before it.
* All members receive the same messages in the same order. A member's messages arrive in the order in which it sent
  them.
* Members that move together from one view to the next (`View.together`) have received the same messages in the old
  view.
* `send` returns once the message has also been delivered here, in order. If a membership change leaves its outcome
  unknown, it raises `MessageLost`: the others may or may not have received it.
* The membership ends if the node, its engine or its cluster manager fails, or if this program reads too slowly. `Ended`
  is then raised with the cause. Joining again starts a new membership.
"""

from __future__ import annotations

import asyncio
import os
from collections import deque
from pathlib import Path
from types import TracebackType

import msgspec

from quorate.base import frames
from quorate.host import places
from quorate.model import settings
from quorate.model.engine import applications

MESSAGE_BYTES_MAX = applications.MESSAGE_BYTES_MAX
_FRAME_MAX = MESSAGE_BYTES_MAX + 65_536
# With this many events queued, reading pauses until the program receives some or sends a message.
_EVENTS_MAX = 1024
_WAITING_BYTES_MAX = 8 * 1024 * 1024  # The limit for messages that pile up unreceived while the program sends.
_EVENT_BYTES = 512  # The approximate overhead of an event, beyond its payload.
_READ_BYTES = 256 * 1024


class GroupError(Exception):
    """The base class of group errors. The message says what went wrong, where, and what to do."""


class Ended(GroupError):
    """The membership has ended, or could not be established."""


class MessageLost(GroupError):
    """It is unknown whether the other members received a message, or the message was too long to be sent."""


class View(msgspec.Struct, frozen=True, kw_only=True):
    """The membership of the group.

    `id` is the same on all members, and increases from view to view.

    `members` are the node names, sorted.

    `together` are the members that came from the previous view with this node and received the same messages in it. The
    others must be brought up to date.
    """

    id: tuple[int, int, int, int]
    members: tuple[str, ...]
    together: tuple[str, ...]


class Message(msgspec.Struct, frozen=True, kw_only=True):
    """A message that a member has sent to the group. `is_own` is true if this program sent it."""

    sender: str
    payload: bytes
    is_own: bool


Event = View | Message


async def join(name: str, *, config: str | os.PathLike[str] | None = None) -> Group:
    """Join the group `name` and wait for its first view. Raises Ended.

    A name has at most 64 letters, digits, "_", "-", "." and ":". Each node can have one member per group. `config` is
    the path of the node's quorate.toml; the default is QUORATE_CONFIG or else the usual location. The call waits for as
    long as the node's manager is not ready, so limit it with `asyncio.timeout`.
    """
    try:
        paths = places.places(places.load_settings(places.config_path(None if config is None else os.fspath(config))))
    except (places.PlaceError, settings.SettingsError) as error:
        raise Ended(str(error)) from None
    group = Group(name)
    try:
        await group._connect(paths.engine_socket)
    except BaseException:
        await group.leave()
        raise
    return group


class Group:
    """A membership in a group, created by `join`.

    It is an asynchronous iterator over the group's events, and a context manager that leaves the group on exit.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.node = ""
        self._view: View | None = None
        self._events: deque[Event] = deque()
        self._waiting_bytes = 0
        self._event_arrived = asyncio.Event()
        self._may_read = asyncio.Event()
        self._may_read.set()
        self._membership_end_error: Ended | None = None
        # The outcome of each message in flight, by token.
        self._pending_sends: dict[int, asyncio.Future[None]] = {}
        self._last_token = 0
        self._writer: asyncio.StreamWriter | None = None
        self._task: asyncio.Task[None] | None = None

    @property
    def view(self) -> View:
        """The newest view that has arrived. It may be ahead of the events that the program has received."""
        assert self._view is not None  # `join` waits for the first view.
        return self._view

    async def send(self, payload: bytes) -> None:
        """Send a message to all members, including this one, and return once it has been delivered here in order.

        Several messages may be in flight at once. They keep the order in which `send` was called. Raises MessageLost or
        Ended.
        """
        if len(payload) > MESSAGE_BYTES_MAX:
            raise MessageLost(f"{len(payload)} bytes exceed the limit of {MESSAGE_BYTES_MAX} for one message: split it")
        if self._membership_end_error is not None or self._writer is None:
            raise self._membership_end_error or Ended(f"group {self.name} has been left")
        self._last_token += 1
        token = self._last_token
        outcome = self._pending_sends[token] = asyncio.get_running_loop().create_future()
        self._may_read.set()  # The confirmation is queued behind unread events, so reading must resume.
        request = applications.GroupSendRequest(token=token, payload=bytes(payload))
        self._writer.write(frames.frame(applications.encode(request)))
        try:
            await self._writer.drain()
            await outcome
        except ConnectionError:
            await asyncio.wait([outcome])  # The reader task reports the cause.
            outcome.result()
        finally:
            self._pending_sends.pop(token, None)

    async def receive(self) -> Event:
        """Return the next view or message, in order. Raises Ended after the last one."""
        while not self._events:
            if self._membership_end_error is not None:
                raise self._membership_end_error
            self._event_arrived.clear()
            await self._event_arrived.wait()
        event = self._events.popleft()
        self._waiting_bytes -= _size(event)
        if len(self._events) < _EVENTS_MAX // 2:
            self._may_read.set()
        return event

    def __aiter__(self) -> Group:
        return self

    async def __anext__(self) -> Event:
        return await self.receive()

    async def leave(self) -> None:
        """Leave the group. The other members see this node leave, and may still receive its messages that are in
        flight.
        """
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        self._end_membership("it was left")
        if self._writer is not None:
            writer, self._writer = self._writer, None
            writer.close()
            try:
                await writer.wait_closed()
            except OSError:
                pass  # The engine closed the connection first.

    async def __aenter__(self) -> Group:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.leave()

    async def _connect(self, path: Path) -> None:
        try:
            reader, self._writer = await asyncio.open_unix_connection(str(path))
        except PermissionError:
            raise Ended(f"{path}: permission denied; run as root or as a member of the group haclient") from None
        except OSError as error:
            raise Ended(f"{path}: no engine answers ({error.strerror}); is the node running (`quorate run`)?") from None
        self._writer.write(frames.frame(applications.encode(applications.GroupJoinRequest(name=self.name))))
        self._task = asyncio.create_task(self._read_events(reader))
        while self._view is None:
            if self._membership_end_error is not None:
                raise self._membership_end_error
            self._event_arrived.clear()
            await self._event_arrived.wait()

    async def _read_events(self, reader: asyncio.StreamReader) -> None:
        frame_reader = frames.FrameReader(_FRAME_MAX)
        cause = "the engine of this node has stopped"
        try:
            while data := await reader.read(_READ_BYTES):
                for payload in frame_reader.feed(data):
                    self._on_event(applications.decode_event(payload))
                if self._waiting_bytes > _WAITING_BYTES_MAX:
                    cause = (
                        f"{len(self._events)} events of {self._waiting_bytes} bytes wait to be received while this program sends; "
                        "receive them concurrently"
                    )
                    break
                if len(self._events) >= _EVENTS_MAX and not self._pending_sends:
                    self._may_read.clear()
                await self._may_read.wait()
        except ConnectionError:
            pass  # The engine closed the connection with data still unread.
        except OSError as error:
            cause = f"the connection to the engine broke: {error.strerror}"
        except ValueError as error:
            cause = f"the engine sent a message that this version does not understand: {error}"
        self._end_membership(cause)
        if self._writer is not None:
            self._writer.close()  # This shows the engine that the member has left.

    def _on_event(self, event: applications.GroupEvent) -> None:
        match event:
            case applications.GroupView():
                self.node = event.node
                self._view = View(id=event.id, members=event.members, together=event.transitional_members)
                self._enqueue(self._view)
            case applications.GroupMessage(token=token):
                is_own = token is not None
                self._enqueue(Message(sender=event.sender, payload=event.payload, is_own=is_own))
                outcome = self._pending_sends.get(token) if token is not None else None
                if outcome is not None and not outcome.done():
                    outcome.set_result(None)
            case applications.GroupMessageLost(token=token, cause=cause):
                outcome = self._pending_sends.get(token)
                if outcome is not None and not outcome.done():
                    outcome.set_exception(MessageLost(f"a message to group {self.name}: {cause}"))
            case applications.GroupMembershipEnded(cause=cause):
                self._end_membership(cause)
        self._event_arrived.set()

    def _enqueue(self, event: Event) -> None:
        self._events.append(event)
        self._waiting_bytes += _size(event)

    def _end_membership(self, cause: str) -> None:
        """End the membership. Only the first cause is kept. Events that arrived earlier can still be received."""
        if self._membership_end_error is None:
            self._membership_end_error = Ended(f"group {self.name}: {cause}")
        for outcome in self._pending_sends.values():
            if not outcome.done():
                outcome.set_exception(self._membership_end_error)
        self._may_read.set()
        self._event_arrived.set()


def _size(event: Event) -> int:
    return _EVENT_BYTES + (len(event.payload) if isinstance(event, Message) else 0)
