"""What the manager has to handle, in which order: what happens in the cluster before questions, and of these one of each who asks in turn.

So nobody holds up a fencing, or another's question, however much he asks, and however long the answers take: while anything happens,
questions get a third of the time. What one client asks stays in its order, and his end comes last.
"""

from __future__ import annotations

from collections import Counter, deque

from quorate.core import events

HAPPENED_MAX = 10  # events of the cluster in a row while somebody waits for an answer


class Inbox:
    def __init__(self) -> None:
        self._happened: deque[events.Outer] = deque()
        self._questions: dict[str, deque[events.Asked]] = {}  # by who asks; whose turn it is first
        self._askers: dict[int, str] = {}  # of clients whose questions wait
        self._waiting: Counter[int] = Counter()  # their number, by client
        self._gone: dict[int, events.ClientGone] = {}
        self._in_a_row = 0
        self._rest_until = 0  # ns

    def __bool__(self) -> bool:
        return bool(self._happened or self._questions)

    def put(self, event: events.Outer) -> None:
        if isinstance(event, events.Asked) and event.client >= 0:  # else the node itself says something
            who = self._askers.setdefault(event.client, asker_of(event))
            self._questions.setdefault(who, deque()).append(event)
            self._waiting[event.client] += 1
        elif isinstance(event, events.ClientGone) and event.client in self._askers:
            self._gone[event.client] = event
        else:
            self._happened.append(event)

    def take(self, now: int) -> events.Outer:
        """The next one; there is one."""
        if self._happened and (self._in_a_row < HAPPENED_MAX or now < self._rest_until or not self._questions):
            self._in_a_row = self._in_a_row + 1 if self._questions else 0
            return self._happened.popleft()
        self._in_a_row = 0
        who = next(iter(self._questions))
        questions = self._questions.pop(who)
        event = questions.popleft()
        if questions:
            self._questions[who] = questions  # behind the others
        self._answered(event.client)
        return event

    def handled(self, event: events.Outer, began: int, now: int) -> None:
        """The last one that was taken."""
        if isinstance(event, events.Asked):
            self._rest_until = now + 2 * (now - began)

    def _answered(self, client: int) -> None:
        self._waiting[client] -= 1
        if not self._waiting[client]:
            del self._waiting[client], self._askers[client]
            if (gone := self._gone.pop(client, None)) is not None:
                self._happened.append(gone)

    def is_heard(self, who: str) -> bool:
        """Whether nothing waits that this asker has asked, or that has happened."""
        return not self._happened and who not in self._questions


def asker_of(event: events.Asked) -> str:
    """The name under which a request waits for its turn. All who ask on a remote node are one: its root can name anybody."""
    return of_remote(event.remote) if event.remote else f"user {event.user}"


def of_remote(node: str) -> str:
    return f"remote {node}"
