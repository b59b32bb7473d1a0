"""The programs of this node that ask the store: their connections, questions, answers and watches.

The process that speaks to clients of etcd has a socket of its own. It faces many users and has no rights, so it gets neither claims nor
anything else of the store's own. The authorization table says who may ask for what, and how much each user may hold.
"""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Hashable, Iterable
from functools import partial

import msgspec

from quorate import frames
from quorate.core.store import events as ev
from quorate.core.store.machine import Store
from quorate.core.store.table import KeyTable
from quorate.host import clock
from quorate.host.sockets import credentials
from quorate.host.sockets.admission import ConnectionQuota, role_of
from quorate.model.access.rules import Role, Share
from quorate.model.access.table import CONNECTIONS, STORE, STORE_FOR_GATEWAY, WATCHES
from quorate.model.sentences import Sentence
from quorate.model.store import requests
from quorate.model.store.entries import REQUEST_BYTES_MAX, Event, is_within
from quorate.model.store.requests import Refused, Seen, Watch, WatchEnded, Watching, is_under

from .quotas import Quotas

# ---- watches ---------------------------------------------------------------------------------------------------------
# Who follows the store's changes: each watch gets all of them once, in their order, or is told that some may be missing.
# The last changes are kept in memory, so that a program can read everything and then watch from that revision on. This revision is known
# also after a new start, but for what it has deleted: who has read everything knows that.


EVENTS_MAX = 10_000
BYTES_MAX = 8 * 1024 * 1024
PIECE_BYTES = 1024 * 1024  # of what is told at once

Tell = Callable[[Watching | Seen | WatchEnded | Refused], None]


class _Follower(msgspec.Struct, frozen=True):
    wanted: Watch
    tell: Tell
    uid: int


class Changes:
    """The recent changes of the store, and the watches that follow them. `table`: what is committed."""

    def __init__(self, table: KeyTable) -> None:
        self._followers: dict[Hashable, _Follower] = {}
        self._events: deque[Event] = deque()
        self._begin(table)

    def _begin(self, table: KeyTable) -> None:
        self._oldest = self._known = table.revision  # the first and the last revision whose events are here
        self._events = deque(
            Event(row.changed, key, row) for key, row in table.rows.items() if row.changed == table.revision
        )
        self._bytes = sum(map(_size, self._events))

    def watch(self, name: Hashable, wanted: Watch, tell: Tell, uid: int = 0) -> bool:
        """Begin a watch of the user `uid`, and return whether it runs. `name`: by which it ends."""
        limit, total = STORE.limits[WATCHES], len(self._followers)
        own = sum(follower.uid == uid for follower in self._followers.values())
        if not (limit.has_room(own, total) if uid else total < limit.root):
            tell(Refused(code="many-watches"))
            return False
        tell(Watching())
        if wanted.since and wanted.since < self._oldest:
            tell(WatchEnded(self._oldest))
            return False
        self._followers[name] = follower = _Follower(wanted, tell, uid)
        if wanted.since:
            _tell(follower, self._events)
        return True

    @property
    def are_followed(self) -> bool:
        return bool(self._followers)

    def end(self, name: Hashable) -> None:
        self._followers.pop(name, None)

    def happened(self, events: Iterable[Event]) -> None:
        """Pass events to the watches. They are all of one revision, or more."""
        events = tuple(event for event in events if event.revision > self._known)
        self._events.extend(events)
        self._bytes += sum(map(_size, events))
        for follower in tuple(self._followers.values()):
            _tell(follower, events)
        while (len(self._events) > EVENTS_MAX or self._bytes > BYTES_MAX) and self._events[0].revision < self._events[-1].revision:
            self._forget_oldest()

    def break_off(self, table: KeyTable) -> None:
        """What comes next does not follow from what was told."""
        self._begin(table)
        followers, self._followers = self._followers, {}
        for follower in followers.values():
            follower.tell(WatchEnded(self._oldest))

    def _forget_oldest(self) -> None:
        revision = self._events[0].revision
        while self._events and self._events[0].revision == revision:
            self._bytes -= _size(self._events.popleft())
        self._oldest = revision + 1


def _tell(follower: _Follower, events: Iterable[Event]) -> None:
    wanted = follower.wanted
    found, size = list[Event](), 0
    for event in events:
        if event.revision >= wanted.since and is_within(event.key, wanted.key, wanted.end):
            found.append(event)
            size += _size(event)
            if size > PIECE_BYTES:
                follower.tell(Seen(tuple(found)))
                found, size = [], 0
    if found:
        follower.tell(Seen(tuple(found)))


def _size(event: Event) -> int:
    return 64 + len(event.key) + (len(event.row.value) if event.row is not None else 0)


# ---- connections -----------------------------------------------------------------------------------------------------


TURN_AWAY_SECONDS = 1.0  # for the question of one more
TURNED_AWAY_MAX = 16  # connections of one user that wait to be told so; further ones are just closed
UNREAD_BYTES_MAX = 32 * 1024 * 1024  # of answers: who leaves more loses the connection
_QUESTION_BYTES_MAX = 2 * REQUEST_BYTES_MAX
Answer = requests.Reply | requests.StoreState | requests.Watching | requests.Seen | requests.WatchEnded
Asked = requests.Request | requests.AskState | requests.Accept | requests.Part
Own = Callable[[Asked, asyncio.StreamWriter], requests.Reply | requests.StoreState | None]  # None: the machine answers
RoleOfMember = Callable[[int], Awaitable[Role | None]]


async def _unknown_role(uid: int) -> None:
    """Without a manager to ask, no member's role is known."""


class StorePrograms:
    """Serves the programs that use the store on this node. `happens`: tells the machine, which answers by `answer`. `own`: what the process
    itself says to a question. `role_of_member`: whether ACLs restrict a member of haclient. `because`: what the manager waits for."""

    def __init__(
        self, store: Store, other: str, happens: Callable[[ev.Event], None], own: Own, role_of_member: RoleOfMember = _unknown_role
    ) -> None:
        self._store, self._other, self._happens, self._own = store, other, happens, own
        self._role_of_member = role_of_member
        self._group = credentials.group_id(credentials.GROUP)
        self._number = 0
        self._asked: dict[int, tuple[asyncio.StreamWriter, int]] = {}
        self._connections: ConnectionQuota[asyncio.StreamWriter] = ConnectionQuota(STORE.limits[CONNECTIONS])
        self._gateways: ConnectionQuota[asyncio.StreamWriter] = ConnectionQuota(STORE_FOR_GATEWAY.limits[CONNECTIONS])
        self._members_watches: dict[tuple[asyncio.StreamWriter, int], int] = {}  # with the user of each
        self._turned_away: Counter[int] = Counter()
        self._quotas = Quotas(store, clock.now())
        self.because: Sentence | None = None
        self._changes = Changes(store.log.table)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_etcd: bool = False) -> None:
        """Serve one connection of `store.sock`, or with `is_etcd` of the socket that only the gateway's user can open."""
        connections = self._gateways if is_etcd else self._connections
        watches: set[int] = set()
        try:
            connection = writer.get_extra_info("socket")
            role = role_of(connection, self._group)
            uid = 0 if role is Role.ROOT else credentials.peer_of(connection)[1]
            if (evicted := connections.add(writer, uid)) is writer:
                await self._turn_away(reader, writer, uid)
                return
            if evicted is not None:
                evicted.transport.abort()
            while True:
                question = requests.decode_question(await frames.read(reader, _QUESTION_BYTES_MAX))
                if is_etcd:
                    if not (STORE_FOR_GATEWAY.allows(Role.SERVICE, question.request) and is_under(question.request, requests.PUBLIC)):
                        break
                    self._ask(question, uid if question.uid is None else question.uid, writer, watches)
                elif (denial := await self._denial(role, uid, question.request)) is None:
                    self._ask(question, uid, writer, watches)
                    if uid and question.number in watches:
                        self._members_watches[writer, question.number] = uid
                else:
                    self._write(writer, question.number, denial)
                await writer.drain()  # who does not read is not read from
                if uid:
                    await asyncio.sleep(0)  # a user who sends many questions at once does not get the whole turn
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # it went away, or is of another version; it sees the end of the connection
        finally:
            connections.remove(writer)
            self._asked = {number: asked for number, asked in self._asked.items() if asked[0] is not writer}
            for number in watches:
                self._end_watch(writer, number)
            writer.close()

    async def _turn_away(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, uid: int) -> None:
        """Refuse a connection with a reason: a connection that just ends means that no store runs here."""
        if uid and self._turned_away[uid] >= TURNED_AWAY_MAX:
            return
        self._turned_away[uid] += 1
        try:
            async with asyncio.timeout(TURN_AWAY_SECONDS):
                question = requests.decode_question(await frames.read(reader, _QUESTION_BYTES_MAX))
                self._write(writer, question.number, requests.Unavailable("many-programs"))
                await writer.drain()
        finally:
            self._turned_away -= Counter([uid])

    async def _denial(self, peer_role: Role, uid: int, request: object) -> Refused | requests.Unavailable | None:
        """Return why the authorization table denies a request on `store.sock`, or None if it allows it."""
        role = await self._role_of_member(uid) if peer_role is Role.RESTRICTED else peer_role
        if role is None or role is Role.RESTRICTED:
            share = STORE.share(request)
            if share is Share.ALL or (share is Share.OWN and self._quotas.is_own_command(uid, request)):
                return None
            if isinstance(request, requests.Claim) and self._store.closed:  # a guardian must learn that its node leaves
                return requests.Unavailable(self._store.closed)
            return requests.Unavailable("acls-unknown") if role is None else Refused(code="not-permitted")
        if STORE.allows(role, request):
            return None
        return Refused(code="not-root" if role is Role.MEMBER else "not-permitted")

    async def end_forbidden_watches(self) -> None:
        """End the watches of the members whom ACLs have come to restrict. Those of the gateway's users do not depend on ACLs."""
        for (writer, number), uid in tuple(self._members_watches.items()):
            if not STORE.allows(await self._role_of_member(uid) or Role.RESTRICTED, "Watch"):
                self._end_watch(writer, number)
                self._write(writer, number, Refused(code="not-permitted"))

    def _end_watch(self, writer: asyncio.StreamWriter, number: int) -> None:
        self._members_watches.pop((writer, number), None)
        self._changes.end((writer, number))

    def _ask(self, question: requests.StoreQuestion, uid: int, writer: asyncio.StreamWriter, watches: set[int]) -> None:
        tell = partial(self._write, writer, question.number)
        match question.request:
            case requests.Watch() if self._store.closed or not self._store.is_readable:
                tell(requests.Unavailable(self._store.closed or "starting"))
            case requests.Watch():
                if self._changes.watch((writer, question.number), question.request, tell, uid):
                    watches.add(question.number)
            case requests.Unwatch():
                watches.discard(question.request.number)
                self._end_watch(writer, question.request.number)
            case requests.AskState() | requests.Accept() | requests.Part():
                tell(self._own(question.request, writer) or requests.Unavailable("starting"))
            case request if (answer := self._own(request, writer)) is not None:
                tell(answer)
            case request if not self._store.closed and (refusal := self._quotas.refusal(uid, request, clock.now())) is not None:
                tell(refusal)
            case _:
                self._number += 1
                self._asked[self._number] = writer, question.number
                self._quotas.on_asked(self._number, uid, question.request, clock.now())
                self._happens(ev.Asked(self._number, question.request))

    # ---- what the machine says --------------------------------------------------------------------------------------

    def answer(self, number: int, answer: requests.Reply) -> None:
        self._quotas.on_answered(number, answer)
        writer, asked = self._asked.pop(number, (None, 0))
        if writer is not None:
            self._write(writer, asked, answer)

    def changed(self, events: tuple[Event, ...]) -> None:
        self._changes.happened(events)

    def break_off(self) -> None:
        """The values are another node's."""
        self._changes.break_off(self._store.log.table)

    def end_watches(self) -> None:
        """End the watches, because this node may not tell its values any more."""
        if self._changes.are_followed:
            self.break_off()

    def _write(self, writer: asyncio.StreamWriter, number: int, answer: Answer) -> None:
        if isinstance(answer, requests.Unavailable) or (isinstance(answer, requests.Refused) and not answer.about):
            answer = msgspec.structs.replace(answer, about=self._other)
        if isinstance(answer, requests.Unavailable | requests.StoreState):
            answer = msgspec.structs.replace(answer, because=self.because)
        log = self._store.log
        answered = requests.Answered(number, answer, log.cluster, log.crew.generation, log.table.revision)
        writer.write(frames.frame(requests.encode(answered)))
        if writer.transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
            writer.transport.abort()
