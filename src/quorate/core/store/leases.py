"""The leases of this boot of this node: nobody else renews or ends them while it is on.

Time in which this process stood still does not count (one event adds `STEP_NS_MAX` at most), and a new process counts from the beginning.
Both only make a lease longer, and nobody else may take it meanwhile.
"""

from __future__ import annotations

from collections.abc import Container

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store.entries import Lease

STEP_NS_MAX = SECOND


class Counted(msgspec.Struct):
    """A lease whose time this node counts. `renewed_at` is measured by `Leases.age`. `is_ending`: this node has asked for its end.
    `is_gone`: that end is in the log."""

    lease: Lease
    renewed_at: int
    is_ending: bool = False
    is_gone: bool = False


class Leases:
    def __init__(self, now: int) -> None:
        self.age = 0
        self._seen_at = now
        self.counted: dict[int, Counted] = {}

    def pass_time(self, now: int) -> None:
        self.age += min(max(0, now - self._seen_at), STEP_NS_MAX)
        self._seen_at = now

    def add(self, lease: Lease) -> None:
        if lease.number not in self.counted:
            self.counted[lease.number] = Counted(lease, self.age)

    def renew(self, number: int) -> Counted | None:
        found = self.counted.get(number)
        if found is not None and not found.is_ending:
            found.renewed_at = self.age
        return found

    def due(self) -> list[int]:
        return [
            number
            for number, each in self.counted.items()
            if each.lease.ttl_ms
            and not each.is_ending
            and self.age - each.renewed_at >= each.lease.ttl_ms * MILLISECOND
        ]

    def ends(self, number: int) -> None:
        """Note that this node asks for the end of a lease. From here on it is not renewed."""
        if number in self.counted:
            self.counted[number].is_ending = True

    def goes_on(self, number: int) -> None:
        """What was asked for is not in the log, and will not be."""
        if number in self.counted:
            self.counted[number].is_ending = self.counted[number].is_gone

    def is_gone(self, number: int) -> None:
        """Note that the end of a lease is in the log."""
        if number in self.counted:
            self.counted[number].is_ending = self.counted[number].is_gone = True

    def go_on(self, except_for: Container[int] = ()) -> None:
        """What was asked for, and has not come into the log, has no effect."""
        for number, each in self.counted.items():
            each.is_ending = each.is_gone or number in except_for

    def drop(self, number: int) -> None:
        self.counted.pop(number, None)
