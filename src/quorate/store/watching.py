"""Who follows the store's changes: each watch gets all of them once, in their order, or is told that some may be missing.

The last changes are kept in memory, so that a program can read everything and then watch from that revision on. This revision is known
also after a new start, but for what it has deleted: who has read everything knows that.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Iterable

import msgspec

from quorate.core.store.table import Table
from quorate.model.store.entries import Event, is_within
from quorate.model.store.requests import Ended, Refused, Seen, Watch, Watching

EVENTS_MAX = 10_000
BYTES_MAX = 8 * 1024 * 1024
WATCHES_MAX = 200
PIECE_BYTES = 1024 * 1024  # of what is told at once

Tell = Callable[[Watching | Seen | Ended | Refused], None]


class _Follower(msgspec.Struct, frozen=True):
    wanted: Watch
    tell: Tell


class Changes:
    """The recent changes of the store, and the watches that follow them. `table`: what is committed."""

    def __init__(self, table: Table) -> None:
        self._followers: dict[Hashable, _Follower] = {}
        self._events: deque[Event] = deque()
        self._begin(table)

    def _begin(self, table: Table) -> None:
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
            tell(Ended(self._oldest))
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

    def break_off(self, table: Table) -> None:
        """What comes next does not follow from what was told."""
        self._begin(table)
        followers, self._followers = self._followers, {}
        for follower in followers.values():
            follower.tell(Ended(self._oldest))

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
