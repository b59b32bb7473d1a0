"""The programs of this node that ask the store: their connections, questions, answers and watches.

The process that speaks to clients of etcd has a socket of its own. It faces many users and has no rights, so it gets neither claims nor
anything else of the store's own.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from functools import partial

import msgspec

from quorate import frames
from quorate.core.store import events as ev
from quorate.core.store.machine import Store
from quorate.core.store.table import KeyTable
from quorate.model.sentences import Sentence
from quorate.model.store import requests
from quorate.model.store.entries import REQUEST_BYTES_MAX, Event, is_within
from quorate.model.store.requests import Refused, Seen, Watch, WatchEnded, Watching, is_under

# ---- watches ---------------------------------------------------------------------------------------------------------
# Who follows the store's changes: each watch gets all of them once, in their order, or is told that some may be missing.
# The last changes are kept in memory, so that a program can read everything and then watch from that revision on. This revision is known
# also after a new start, but for what it has deleted: who has read everything knows that.


EVENTS_MAX = 10_000
BYTES_MAX = 8 * 1024 * 1024
WATCHES_MAX = 200
PIECE_BYTES = 1024 * 1024  # of what is told at once

Tell = Callable[[Watching | Seen | WatchEnded | Refused], None]


class _Follower(msgspec.Struct, frozen=True):
    wanted: Watch
    tell: Tell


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

    def watch(self, name: Hashable, wanted: Watch, tell: Tell) -> None:
        """Begin a watch. `name`: by which it ends."""
        if len(self._followers) >= WATCHES_MAX:
            tell(Refused(code="many-watches"))
            return
        tell(Watching())
        if wanted.since and wanted.since < self._oldest:
            tell(WatchEnded(self._oldest))
            return
        self._followers[name] = follower = _Follower(wanted, tell)
        if wanted.since:
            _tell(follower, self._events)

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


PROGRAMS_MAX = 256
TURN_AWAY_SECONDS = 1.0  # for the question of one more
UNREAD_BYTES_MAX = 32 * 1024 * 1024  # of answers: who leaves more loses the connection
_QUESTION_BYTES_MAX = 2 * REQUEST_BYTES_MAX
_FOR_ETCD = requests.Do | requests.Read | requests.Grant | requests.Renew | requests.Revoke | requests.Watch | requests.Unwatch
Answer = requests.Reply | requests.StoreState | requests.Watching | requests.Seen | requests.WatchEnded
Asked = requests.Request | requests.AskState | requests.Accept | requests.Part
Own = Callable[[Asked, asyncio.StreamWriter], requests.Reply | requests.StoreState | None]  # None: the machine answers


class StorePrograms:
    """Serves the programs that use the store on this node. `happens`: tells the machine, which answers by `answer`. `own`: what the process
    itself says to a question. `because`: what the manager waits for."""

    def __init__(self, store: Store, other: str, happens: Callable[[ev.Event], None], own: Own) -> None:
        self._store, self._other, self._happens, self._own = store, other, happens, own
        self._number = 0
        self._asked: dict[int, tuple[asyncio.StreamWriter, int]] = {}
        self._connected = 0
        self.because: Sentence | None = None
        self._changes = Changes(store.log.table)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_etcd: bool = False) -> None:
        self._connected += not is_etcd
        watches: set[int] = set()
        try:
            if not is_etcd and self._connected > PROGRAMS_MAX:
                await self._turn_away(reader, writer)
                return
            while True:
                question = requests.decode_question(await frames.read(reader, _QUESTION_BYTES_MAX))
                if is_etcd and not (isinstance(question.request, _FOR_ETCD) and is_under(question.request, requests.PUBLIC)):
                    break
                self._ask(question, writer, watches)
                await writer.drain()  # who does not read is not read from
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # it went away, or is of another version; it sees the end of the connection
        finally:
            self._connected -= not is_etcd
            self._asked = {number: asked for number, asked in self._asked.items() if asked[0] is not writer}
            for number in watches:
                self._changes.end((writer, number))
            writer.close()

    async def _turn_away(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Refuse a connection with a reason: a connection that just ends means that no store runs here."""
        async with asyncio.timeout(TURN_AWAY_SECONDS):
            question = requests.decode_question(await frames.read(reader, _QUESTION_BYTES_MAX))
            self._write(writer, question.number, requests.Unavailable("many-programs"))
            await writer.drain()

    def _ask(self, question: requests.StoreQuestion, writer: asyncio.StreamWriter, watches: set[int]) -> None:
        tell = partial(self._write, writer, question.number)
        match question.request:
            case requests.Watch() if self._store.closed or not self._store.is_readable:
                tell(requests.Unavailable(self._store.closed or "starting"))
            case requests.Watch():
                watches.add(question.number)
                self._changes.watch((writer, question.number), question.request, tell)
            case requests.Unwatch():
                watches.discard(question.request.number)
                self._changes.end((writer, question.request.number))
            case requests.AskState() | requests.Accept() | requests.Part():
                tell(self._own(question.request, writer) or requests.Unavailable("starting"))
            case request if (answer := self._own(request, writer)) is not None:
                tell(answer)
            case _:
                self._number += 1
                self._asked[self._number] = writer, question.number
                self._happens(ev.Asked(self._number, question.request))

    # ---- what the machine says --------------------------------------------------------------------------------------

    def answer(self, number: int, answer: requests.Reply) -> None:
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
