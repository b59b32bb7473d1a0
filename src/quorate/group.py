"""Groups for applications: join a named group, get its views, send and receive messages in one agreed order.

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

It is the same on both engines. A program needs a running node (`quorate run`) and must be root's or a member of the Unix
group haclient. What is promised, and what is not, stands in docs/group-api.md; in short:

* The first event is a `View` with this node in it. Each later event belongs to the view before it.
* All members receive the same messages in the same order; a message by a member comes after what that member had sent
  before.
* Members that go together from one view to the next (`View.together`) have received the same messages in the former.
* `send` returns when the message has been received here too, in its place. If a change of the nodes makes its fate unknown
  it raises `MessageLost`: others may have received it or not.
* When the node, its engine or its manager fails, or this program reads too slowly, the membership ends: `Ended` is raised
  with the cause. Joining again is a new membership.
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
_EVENTS_MAX = 1024  # then this end reads no further until some are received, or something is to be sent
_WAITING_BYTES_MAX = 8 * 1024 * 1024  # of messages that are not received while this program sends
_EVENT_BYTES = 512  # what an event takes beside its payload, about
_READ_BYTES = 256 * 1024


class GroupError(Exception):
    """Something went wrong with a group; the text says what, where and what to do."""


class Ended(GroupError):
    """The membership is over, or could not begin."""


class MessageLost(GroupError):
    """Whether the others have received a message is unknown, or (too long) it was not sent."""


class View(msgspec.Struct, frozen=True, kw_only=True):
    """Who is in the group: `members` are names of nodes, sorted. `together` are those which came with this node from its
    former view and have received the same messages in it; the others must be brought up to date. `id` is the same at
    all members and grows."""

    id: tuple[int, int, int, int]
    members: tuple[str, ...]
    together: tuple[str, ...]


class Message(msgspec.Struct, frozen=True, kw_only=True):
    """A message that a member has sent to the group. `is_own`: sent by this program."""

    sender: str
    payload: bytes
    is_own: bool


Event = View | Message


async def join(name: str, *, config: str | os.PathLike[str] | None = None) -> Group:
    """Become a member of the group `name` (letters, digits, "_", "-", ".", ":"; at most 64) and wait for its first view.

    There is one member for each node and group. `config`: the node's quorate.toml (else by QUORATE_CONFIG, else the usual
    place). Waits while the node's manager is not ready yet; bound it with `asyncio.timeout`. Raises Ended."""
    try:
        where = places.places(places.load_settings(places.config_path(None if config is None else os.fspath(config))))
    except (places.PlaceError, settings.SettingsError) as error:
        raise Ended(str(error)) from None
    made = Group(name)
    try:
        await made._begin(where.engine_socket)
    except BaseException:
        await made.leave()
        raise
    return made


class Group:
    """One membership; made by `join`. An asynchronous iterator over its events, and a context manager that leaves."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.node = ""
        self._view: View | None = None
        self._events: deque[Event] = deque()
        self._waiting_bytes = 0
        self._arrived = asyncio.Event()
        self._room = asyncio.Event()
        self._room.set()
        self._ended: Ended | None = None
        self._sending: dict[int, asyncio.Future[None]] = {}
        self._last_token = 0
        self._writer: asyncio.StreamWriter | None = None
        self._task: asyncio.Task[None] | None = None

    @property
    def view(self) -> View:
        """The newest view that has come, which may be ahead of the events received."""
        assert self._view is not None  # `join` waits for it
        return self._view

    async def send(self, payload: bytes) -> None:
        """Send a message to all members, this one included; returns when it has arrived here in its place of the order. Several may be
        under way at once; they keep the order in which `send` was called. Raises MessageLost, Ended."""
        if len(payload) > MESSAGE_BYTES_MAX:
            raise MessageLost(f"{len(payload)} bytes are more than the {MESSAGE_BYTES_MAX} of one message: cut it")
        if self._ended is not None or self._writer is None:
            raise self._ended or Ended(f"group {self.name} has been left")
        self._last_token += 1
        token = self._last_token
        fate = self._sending[token] = asyncio.get_running_loop().create_future()
        self._room.set()  # its fate comes behind what has not been received
        request = applications.GroupSend(token=token, payload=bytes(payload))
        self._writer.write(frames.frame(applications.encode(request)))
        try:
            await self._writer.drain()
            await fate
        except ConnectionError:
            await asyncio.wait([fate])  # the reader says why
            fate.result()
        finally:
            self._sending.pop(token, None)

    async def receive(self) -> Event:
        """The next view or message, in order. Raises Ended after the last."""
        while not self._events:
            if self._ended is not None:
                raise self._ended
            self._arrived.clear()
            await self._arrived.wait()
        event = self._events.popleft()
        self._waiting_bytes -= _size(event)
        if len(self._events) < _EVENTS_MAX // 2:
            self._room.set()
        return event

    def __aiter__(self) -> Group:
        return self

    async def __anext__(self) -> Event:
        return await self.receive()

    async def leave(self) -> None:
        """The others see this node go from the group. What is under way may still arrive there."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        self._end("it was left")
        if self._writer is not None:
            writer, self._writer = self._writer, None
            writer.close()
            try:
                await writer.wait_closed()
            except OSError:
                pass  # the other side was first

    async def __aenter__(self) -> Group:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.leave()

    async def _begin(self, path: Path) -> None:
        try:
            reader, self._writer = await asyncio.open_unix_connection(str(path))
        except PermissionError:
            raise Ended(f"{path}: this user may not; be root, or a member of the group haclient") from None
        except OSError as error:
            raise Ended(f"{path}: no engine answers ({error.strerror}); is the node running (`quorate run`)?") from None
        self._writer.write(frames.frame(applications.encode(applications.GroupJoin(name=self.name))))
        self._task = asyncio.create_task(self._read(reader))
        while self._view is None:
            if self._ended is not None:
                raise self._ended
            self._arrived.clear()
            await self._arrived.wait()

    async def _read(self, reader: asyncio.StreamReader) -> None:
        incoming = frames.FrameReader(_FRAME_MAX)
        cause = "the engine of this node has ended"
        try:
            while data := await reader.read(_READ_BYTES):
                for one in incoming.feed(data):
                    self._hear(applications.decode_event(one))
                if self._waiting_bytes > _WAITING_BYTES_MAX:
                    cause = (
                        f"{len(self._events)} events of {self._waiting_bytes} bytes wait to be received while this program sends; "
                        "receive them beside it"
                    )
                    break
                if len(self._events) >= _EVENTS_MAX and not self._sending:
                    self._room.clear()
                await self._room.wait()
        except ConnectionError:
            pass  # it ended with something unread
        except OSError as error:
            cause = f"the connection to the engine broke: {error.strerror}"
        except ValueError as error:
            cause = f"the engine sent what this version does not know: {error}"
        self._end(cause)
        if self._writer is not None:
            self._writer.close()  # the engine sees it

    def _hear(self, event: applications.GroupEvent) -> None:
        match event:
            case applications.GroupView():
                self.node = event.node
                self._view = View(id=event.id, members=event.members, together=event.together)
                self._keep(self._view)
            case applications.GroupMessage(token=token):
                is_own = token is not None
                self._keep(Message(sender=event.sender, payload=event.payload, is_own=is_own))
                fate = self._sending.get(token) if token is not None else None
                if fate is not None and not fate.done():
                    fate.set_result(None)
            case applications.GroupLost(token=token, cause=cause):
                fate = self._sending.get(token)
                if fate is not None and not fate.done():
                    fate.set_exception(MessageLost(f"a message to group {self.name}: {cause}"))
            case applications.GroupEnded(cause=cause):
                self._end(cause)
        self._arrived.set()

    def _keep(self, event: Event) -> None:
        self._events.append(event)
        self._waiting_bytes += _size(event)

    def _end(self, cause: str) -> None:
        """The first cause counts. What has come before can still be received."""
        if self._ended is None:
            self._ended = Ended(f"group {self.name}: {cause}")
        for fate in self._sending.values():
            if not fate.done():
                fate.set_exception(self._ended)
        self._room.set()
        self._arrived.set()


def _size(event: Event) -> int:
    return _EVENT_BYTES + (len(event.payload) if isinstance(event, Message) else 0)
