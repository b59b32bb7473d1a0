"""The manager's event queue. Cluster events come before client requests, and clients are served round-robin.

No client can therefore delay a fencing or another client's request, however many requests it sends and however long
they take. While there are cluster events, requests get a third of the time. The requests of one client stay in order,
and its disconnect comes last.
"""

from __future__ import annotations

from collections import Counter, deque

from quorate.core import events

HAPPENED_MAX = 10  # cluster events in a row while a request is waiting


class Inbox:
    """The queue of events that the manager has not handled yet."""

    def __init__(self) -> None:
        self._happened: deque[events.Outer] = deque()
        self._questions: dict[str, deque[events.Asked]] = {}  # by requester; the first is served next
        self._askers: dict[int, str] = {}  # the requester of each client that has pending requests
        self._waiting: Counter[int] = Counter()  # the number of pending requests, by client
        self._gone: dict[int, events.ClientGone] = {}  # disconnects that wait for the client's last request
        self._in_a_row = 0
        self._rest_until = 0  # in ns; until then, cluster events always come first

    def __bool__(self) -> bool:
        return bool(self._happened or self._questions)

    def put(self, event: events.Outer) -> None:
        # a negative client number means a request from the node itself
        if isinstance(event, events.Asked) and event.client >= 0:
            who = self._askers.setdefault(event.client, asker_of(event))
            self._questions.setdefault(who, deque()).append(event)
            self._waiting[event.client] += 1
        elif isinstance(event, events.ClientGone) and event.client in self._askers:
            self._gone[event.client] = event
        else:
            self._happened.append(event)

    def take(self, now: int) -> events.Outer:
        """Remove and return the next event. The queue must not be empty."""
        if self._happened and (self._in_a_row < HAPPENED_MAX or now < self._rest_until or not self._questions):
            self._in_a_row = self._in_a_row + 1 if self._questions else 0
            return self._happened.popleft()
        self._in_a_row = 0
        who = next(iter(self._questions))
        questions = self._questions.pop(who)
        event = questions.popleft()
        if questions:
            self._questions[who] = questions  # move it behind the other requesters
        self._answered(event.client)
        return event

    def handled(self, event: events.Outer, began: int, now: int) -> None:
        """Record how long the last event took. After a request, cluster events have priority for twice that time."""
        if isinstance(event, events.Asked):
            self._rest_until = now + 2 * (now - began)

    def _answered(self, client: int) -> None:
        self._waiting[client] -= 1
        if not self._waiting[client]:
            del self._waiting[client], self._askers[client]
            if (gone := self._gone.pop(client, None)) is not None:
                self._happened.append(gone)

    def is_heard(self, who: str) -> bool:
        """Return whether no cluster event and no request of this requester is waiting."""
        return not self._happened and who not in self._questions


def asker_of(event: events.Asked) -> str:
    """Return the key under which a request is queued. All users of a remote node share one key, because its root can
    name any user.
    """
    return of_remote(event.remote) if event.remote else f"user {event.user}"


def of_remote(node: str) -> str:
    return f"remote {node}"
