"""The event queue of the manager daemon. Cluster events come before client requests (`Asked`), and clients are served
round-robin.

No client can therefore delay a fencing or another client's request, however many requests it sends and however long
they take. While there are cluster events, requests get a third of the time. The requests of one client stay in order,
and its disconnect comes last.
"""

from __future__ import annotations

from collections import Counter, deque

from quorate.core import events

CONSECUTIVE_EVENTS_MAX = 10  # cluster events in a row while a request is waiting


class EventQueue:
    """The queue of events that the manager has not handled yet."""

    def __init__(self) -> None:
        self._cluster_events: deque[events.Outer] = deque()
        # by requester (see `requester_of`); the first is served next
        self._requests: dict[str, deque[events.Asked]] = {}
        # the requester (a user or a remote node) of each client that has pending requests
        self._requesters: dict[int, str] = {}
        self._pending_counts: Counter[int] = Counter()  # the number of pending requests, by client
        # disconnects that wait for the client's last request
        self._deferred_disconnects: dict[int, events.ClientGone] = {}
        self._consecutive_events = 0
        self._requests_paused_until = 0  # in ns; until then, cluster events always come first

    def __bool__(self) -> bool:
        return bool(self._cluster_events or self._requests)

    def put(self, event: events.Outer) -> None:
        # a negative client number means a request from the node itself
        if isinstance(event, events.Asked) and event.client >= 0:
            requester = self._requesters.setdefault(event.client, requester_of(event))
            self._requests.setdefault(requester, deque()).append(event)
            self._pending_counts[event.client] += 1
        elif isinstance(event, events.ClientGone) and event.client in self._requesters:
            self._deferred_disconnects[event.client] = event
        else:
            self._cluster_events.append(event)

    def take(self, now: int) -> events.Outer:
        """Remove and return the next event. The queue must not be empty."""
        if self._cluster_events and (
            self._consecutive_events < CONSECUTIVE_EVENTS_MAX or now < self._requests_paused_until or not self._requests
        ):
            self._consecutive_events = self._consecutive_events + 1 if self._requests else 0
            return self._cluster_events.popleft()
        self._consecutive_events = 0
        requester = next(iter(self._requests))
        requests = self._requests.pop(requester)
        event = requests.popleft()
        if requests:
            self._requests[requester] = requests  # move it behind the other requesters
        self._on_request_taken(event.client)
        return event

    def record_handling_time(self, event: events.Outer, started_at: int, now: int) -> None:
        """Record how long the last event took. After a request, cluster events have priority for twice that time."""
        if isinstance(event, events.Asked):
            self._requests_paused_until = now + 2 * (now - started_at)

    def _on_request_taken(self, client: int) -> None:
        self._pending_counts[client] -= 1
        if not self._pending_counts[client]:
            del self._pending_counts[client], self._requesters[client]
            if (disconnect := self._deferred_disconnects.pop(client, None)) is not None:
                self._cluster_events.append(disconnect)

    def is_drained(self, requester: str) -> bool:
        """Return whether no cluster event and no request of this requester is waiting."""
        return not self._cluster_events and requester not in self._requests


def requester_of(event: events.Asked) -> str:
    """Return the key under which a request is queued. All users of a remote node share one key, because root on that
    node can claim to be any user.
    """
    return remote_requester(event.remote) if event.remote else f"user {event.user}"


def remote_requester(node: str) -> str:
    return f"remote {node}"
