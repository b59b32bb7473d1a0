"""Limit how long partly sent requests may stay on a local socket, and how much memory they may use.

Any client that may connect can start a request and never finish it. `Deadlines` finds the connections whose request has
been incomplete for too long; a connection that has sent nothing yet counts as incomplete. `MemoryBudget` limits the
bytes that the requests of all connections hold, with a lower limit for untrusted clients. It evicts from the user who
holds the most, so that no user can lock others out.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Generic, Protocol, TypeVar

from quorate.base.frames import FrameReader
from quorate.model.ids import SECOND

REQUEST_TIMEOUT_NS = 30 * SECOND


class Deadlines:
    """The deadlines of partly sent requests, by connection number.

    Call `on_activity` once when a connection opens, and after each read. Each complete request restarts the timeout.
    """

    def __init__(self, timeout_ns: int = REQUEST_TIMEOUT_NS) -> None:
        self._timeout_ns = timeout_ns
        # By connection: the number of complete frames (messages), and the time since which the next one is incomplete.
        self._incomplete: dict[int, tuple[int, int]] = {}

    def on_activity(self, connection_id: int, reader: FrameReader, now: int) -> None:
        """Update the deadline of a connection after it has opened or data was read from it."""
        # `reader.complete` counts the complete frames, and `reader.held` the buffered bytes of an incomplete one.
        if reader.complete and not reader.held:
            self._incomplete.pop(connection_id, None)
        elif self._incomplete.get(connection_id, (-1, 0))[0] != reader.complete:
            self._incomplete[connection_id] = (reader.complete, now)

    def on_closed(self, connection_id: int) -> None:
        """Forget a connection that has closed."""
        self._incomplete.pop(connection_id, None)

    def on_process_stalled(self, now: int) -> None:
        """Restart all timeouts, because this process was stalled and the clients are not to blame for the delay."""
        self._incomplete = {number: (complete, now) for number, (complete, _) in self._incomplete.items()}

    def expired_connections(self, now: int) -> list[int]:
        """Return the numbers of the connections that have timed out and must be closed."""
        return [number for number, (_, since) in self._incomplete.items() if now - since > self._timeout_ns]


class RequestConnection(Protocol):
    """A connection that sends requests. `uid` is the user at its other end."""

    uid: int
    is_trusted: bool
    reader: FrameReader

    @property
    def held_bytes(self) -> int:
        """Return the bytes held by its partly sent and unanswered requests."""


_SenderT = TypeVar("_SenderT", bound=RequestConnection)


class UserConnection(Protocol):
    """Any connection with a known user at its other end."""

    uid: int


_ConnectionT = TypeVar("_ConnectionT", bound=UserConnection)


def heaviest_user(senders: Iterable[_ConnectionT], newest: _ConnectionT, amount: Callable[[_ConnectionT], int]) -> int:
    """Return the UID whose connections hold the most.

    In a tie, choose the user of `newest`, the connection that has just grown.
    """
    by_user: Counter[int] = Counter()
    for sender in senders:
        by_user[sender.uid] += amount(sender)
    return max(by_user, key=lambda uid: (by_user[uid], uid == newest.uid))


class MemoryBudget(Generic[_SenderT]):
    """Limits the memory that the connections of a socket hold together.

    `trusted_limit` and `untrusted_limit` are the limits in bytes for all trusted and for all untrusted connections. A
    connection that holds at most `UNCHECKED_BYTES` is admitted unchecked; the connection limit bounds the total of
    those.

    `amount` returns the bytes that a connection holds, by default those of its requests. `eviction_key` returns the
    part of that amount that decides which connection is evicted.
    """

    UNCHECKED_BYTES = 64 * 1024

    def __init__(
        self,
        trusted_limit: int,
        untrusted_limit: int,
        amount: Callable[[_SenderT], int] = lambda sender: sender.held_bytes,
        eviction_key: Callable[[_SenderT], int] = lambda sender: sender.reader.held,
    ) -> None:
        self._trusted_limit, self._untrusted_limit = trusted_limit, untrusted_limit
        self._amount, self._eviction_key = amount, eviction_key

    def choose_eviction(self, senders: Iterable[_SenderT], newest: _SenderT) -> _SenderT | None:
        """Return the connection to close now that `newest` has grown, or None if the limit is not exceeded.

        The connection belongs to the user who holds the most memory. The first of these that applies is chosen:
        1. That user's connection with the largest partly sent request.
        2. `newest`, if it belongs to that user.
        3. That user's largest connection.
        """
        if self._amount(newest) <= self.UNCHECKED_BYTES:
            return None
        pool = [sender for sender in senders if sender.is_trusted == newest.is_trusted]
        if sum(map(self._amount, pool)) <= (self._trusted_limit if newest.is_trusted else self._untrusted_limit):
            return None
        top_uid = heaviest_user(pool, newest, self._amount)
        user_connections = [sender for sender in pool if sender.uid == top_uid]
        largest = max(user_connections, key=self._eviction_key)
        if self._eviction_key(largest):
            return largest
        return newest if top_uid == newest.uid else max(user_connections, key=self._amount)
