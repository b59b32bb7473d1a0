"""What is half sent to a local socket: how long it may stay so, and how much of it there may be.

Whoever may connect can begin a request and never end it. `Deadlines` says which connections have let one wait for too long; one that has
said nothing yet counts as such. `Room` bounds the bytes that the requests of all hold, with less for those who are not trusted, and
chooses who has to go: the one whose requests hold most, so that nobody is kept out by others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Generic, Protocol, TypeVar

from quorate.base.frames import FrameReader
from quorate.model.ids import SECOND

PATIENCE_NS = 30 * SECOND


class Deadlines:
    """The deadlines for half-sent requests, by a connection's number. Call `heard` after each read, and once when it begins; a request that
    is complete starts the time anew."""

    def __init__(self, patience_ns: int = PATIENCE_NS) -> None:
        self._patience_ns = patience_ns
        self._waiting: dict[int, tuple[int, int]] = {}  # frames that were complete, since when the next is not

    def heard(self, number: int, reader: FrameReader, now: int) -> None:
        if reader.complete and not reader.held:
            self._waiting.pop(number, None)
        elif self._waiting.get(number, (-1, 0))[0] != reader.complete:
            self._waiting[number] = (reader.complete, now)

    def gone(self, number: int) -> None:
        self._waiting.pop(number, None)

    def slept(self, now: int) -> None:
        """Note that this process stood still: nobody's time has passed."""
        self._waiting = {number: (complete, now) for number, (complete, _) in self._waiting.items()}

    def late(self, now: int) -> list[int]:
        """Who has to go."""
        return [number for number, (_, since) in self._waiting.items() if now - since > self._patience_ns]


class Sender(Protocol):
    """A connection. `uid`: whose it is."""

    uid: int
    is_trusted: bool
    reader: FrameReader

    @property
    def held(self) -> int:
        """Bytes of its requests, half sent or not answered."""


_Holder = TypeVar("_Holder", bound=Sender)


def user_with_most(holders: Iterable[_Holder], newest: _Holder, amount: Callable[[_Holder], int]) -> int:
    """Who has to make room; of several, who asks for it."""
    by_user: Counter[int] = Counter()
    for each in holders:
        by_user[each.uid] += amount(each)
    return max(by_user, key=lambda uid: (by_user[uid], uid == newest.uid))


class Room(Generic[_Holder]):
    """Limits the memory that the connections of a socket hold together. `trusted`, `others`: bytes for all who are, and for all who are
    not. `SMALL` ones are let in without a count, and are bounded by the number of connections. `amount`: what a connection holds, by
    default of its requests; `first`: by how much of it is chosen who goes."""

    SMALL = 64 * 1024

    def __init__(
        self,
        trusted: int,
        others: int,
        amount: Callable[[_Holder], int] = lambda each: each.held,
        first: Callable[[_Holder], int] = lambda each: each.reader.held,
    ) -> None:
        self._trusted, self._others = trusted, others
        self._amount, self._first = amount, first

    def to_go(self, holders: Iterable[_Holder], newest: _Holder) -> _Holder | None:
        """The connection that has to go after `newest` has got more; None while there is room. Of the half-sent requests, the largest of
        the user who holds most; without any, the newest, or of another user the one that holds most."""
        if self._amount(newest) <= self.SMALL:
            return None
        alike = [each for each in holders if each.is_trusted == newest.is_trusted]
        if sum(map(self._amount, alike)) <= (self._trusted if newest.is_trusted else self._others):
            return None
        user = user_with_most(alike, newest, self._amount)
        own = [each for each in alike if each.uid == user]
        found = max(own, key=self._first)
        if self._first(found):
            return found
        return newest if user == newest.uid else max(own, key=self._amount)
