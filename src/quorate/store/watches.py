"""Implements watches on the key-value store: as in etcd, a client subscribes to a range of keys and receives their
changes.

A commit only appends to a history of recent changes. Each watch has a position in that history, and `deliver` advances
the watches in turn, by a bounded amount (a *slice*) per call. A watch gets every change once, in order and in whole
revisions, or it is cancelled with `WatchEnded`.

The history lets a program read everything and then watch from that revision on. After a restart, the history starts
with the last revision, but lacks the deletions of that revision. This does no harm, because a program that has read all
keys has already seen that the deleted ones are gone.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from itertools import groupby

from quorate.model.access.table import STORE, WATCHES
from quorate.model.store.entries import KeyEvent, is_key_in_range
from quorate.model.store.requests import RefusedReply, WatchEnded, WatchEvents, WatchRequest, WatchStarted
from quorate.store.core.table import KeyTable

# How much history is kept so that a new watch can start at a past revision.
HISTORY_EVENTS_MAX = 10_000
HISTORY_BYTES_MAX = 8 * 1024 * 1024
# How much history is kept for a watch that lags behind. It covers a burst of about 200 transactions of the largest
# size.
BACKLOG_BYTES_MAX = 24 * 1024 * 1024
# Limits on the work of delivery, measured in bytes of the visited revisions. Each can be exceeded by one revision,
# because a revision is never split.
TURN_BYTES = 64 * 1024  # for one watch
SLICE_BYTES = 512 * 1024  # for one call of `deliver`
_EVENT_OVERHEAD_BYTES = 64  # the overhead of an event, besides its key and value
_REVISION_OVERHEAD_BYTES = 256  # the overhead of a revision; also the cost of skipping one

SendWatchReply = Callable[[WatchStarted | WatchEvents | WatchEnded | RefusedReply], None]


class _Revision:
    """The events of one revision, in the order in which they happened."""

    __slots__ = ("_sorted_keys", "events", "number", "size")

    def __init__(self, number: int, events: Iterable[KeyEvent]) -> None:
        self.number, self.events = number, tuple(events)
        self._sorted_keys = sorted(event.key for event in self.events)
        self.size = _REVISION_OVERHEAD_BYTES + sum(
            _EVENT_OVERHEAD_BYTES + len(event.key) + (len(event.row.value) if event.row is not None else 0)
            for event in self.events
        )

    def matches(self, request: WatchRequest) -> bool:
        """Return whether any of the events matches a watch, without visiting them all."""
        keys = self._sorted_keys
        index = bisect_left(keys, request.key)
        return (
            self.number >= request.start_revision
            and index < len(keys)
            and is_key_in_range(keys[index], request.key, request.end)
        )


@dataclass(slots=True)
class _Watcher:
    request: WatchRequest
    send: SendWatchReply
    has_room: Callable[[], bool]
    uid: int
    position: int  # the position of its next revision in the history


class ChangeFeed:
    """The recent changes of the store, and the watches that follow them. `table` is the committed state."""

    def __init__(self, table: KeyTable) -> None:
        # ordered by how long they have waited for their turn, longest first
        self._watchers: dict[Hashable, _Watcher] = {}
        self._reset(table)

    def _reset(self, table: KeyTable) -> None:
        # By position, from `_first_position` up to but excluding `_end_position`.
        self._history: dict[int, _Revision] = {}
        self._first_position = self._end_position = self._event_count = self._byte_count = 0
        # The first revision in the history, and the table's revision at the reset.
        self._oldest_revision = self._reset_revision = table.revision
        events = (
            KeyEvent(row.mod_revision, key, row)
            for key, row in table.rows.items()
            if row.mod_revision == table.revision
        )
        self._append(_Revision(table.revision, events))

    def watch(
        self,
        name: Hashable,
        request: WatchRequest,
        send: SendWatchReply,
        uid: int = 0,
        has_room: Callable[[], bool] = lambda: True,
    ) -> bool:
        """Start a watch for the user `uid`, replacing any of the same name. Return whether it is running.

        Events are sent only while `has_room()` is true, that is, while the client keeps up with reading them.
        """
        self.end_watch(name)
        limit, total = STORE.limits[WATCHES], len(self._watchers)
        user_watch_count = sum(watcher.uid == uid for watcher in self._watchers.values())
        if not (limit.has_room(user_watch_count, total) if uid else total < limit.root):
            send(RefusedReply(code="many-watches"))
            return False
        send(WatchStarted())
        if request.start_revision and request.start_revision < self._oldest_revision:
            send(WatchEnded(self._oldest_revision))
            return False
        position = self._end_position
        if request.start_revision:
            position = self._first_position + bisect_left(
                range(self._first_position, self._end_position),
                request.start_revision,
                key=lambda history_position: self._history[history_position].number,
            )
        self._watchers[name] = _Watcher(request, send, has_room, uid, position)
        return True

    def end_watch(self, name: Hashable) -> None:
        self._watchers.pop(name, None)

    @property
    def has_watches(self) -> bool:
        return bool(self._watchers)

    @property
    def has_pending_events(self) -> bool:
        """Whether a watch is behind the history."""
        return any(watcher.position < self._end_position for watcher in self._watchers.values())

    def record(self, events: Iterable[KeyEvent]) -> None:
        """Append the events of one or more whole revisions, and cancel the watches that are now too far behind."""
        for number, group in groupby(events, key=lambda event: event.revision):
            if number > self._reset_revision:
                self._append(_Revision(number, group))
        oldest_needed = min((watcher.position for watcher in self._watchers.values()), default=self._end_position)
        while self._first_position < self._end_position - 1 and (
            self._byte_count > BACKLOG_BYTES_MAX
            or (
                self._first_position < oldest_needed
                and (self._event_count > HISTORY_EVENTS_MAX or self._byte_count > HISTORY_BYTES_MAX)
            )
        ):
            self._forget_oldest()
        if oldest_needed < self._first_position:
            self._cancel([name for name, watcher in self._watchers.items() if watcher.position < self._first_position])

    def deliver(self) -> bool:
        """Send pending events to each watch in turn, up to `SLICE_BYTES` in total. Return whether any watch advanced."""
        work_bytes = 0
        for name, watcher in tuple(self._watchers.items()):
            if watcher.position < self._end_position and watcher.has_room():
                self._watchers[name] = self._watchers.pop(name)
                work_bytes += self._advance(watcher)
                if work_bytes >= SLICE_BYTES:
                    break
        return work_bytes > 0

    def cancel_all(self, table: KeyTable) -> None:
        """Cancel all watches and restart the history from `table`, which has replaced the previous contents."""
        self._reset(table)
        self._cancel(list(self._watchers))

    def _advance(self, watcher: _Watcher) -> int:
        """Send a watch its next revisions in one message, and return the amount of work."""
        request, events, work_bytes = watcher.request, list[KeyEvent](), 0
        while watcher.position < self._end_position and work_bytes < TURN_BYTES:
            revision = self._history[watcher.position]
            watcher.position += 1
            if revision.matches(request):
                events += [event for event in revision.events if is_key_in_range(event.key, request.key, request.end)]
                work_bytes += revision.size
            else:
                work_bytes += _REVISION_OVERHEAD_BYTES
        if events:
            watcher.send(WatchEvents(tuple(events)))
        return work_bytes

    def _cancel(self, names: list[Hashable]) -> None:
        for name in names:
            self._watchers.pop(name).send(WatchEnded(self._oldest_revision))

    def _append(self, revision: _Revision) -> None:
        self._history[self._end_position] = revision
        self._end_position += 1
        self._event_count += len(revision.events)
        self._byte_count += revision.size

    def _forget_oldest(self) -> None:
        revision = self._history.pop(self._first_position)
        self._first_position += 1
        self._event_count -= len(revision.events)
        self._byte_count -= revision.size
        self._oldest_revision = revision.number + 1
