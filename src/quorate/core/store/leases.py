"""Tracks the TTLs of the store leases that this node granted during its current boot.

No other node renews or ends these leases while this node is up. Time during which this process was stalled does not
count towards a TTL, and a new process restarts every TTL. Both rules can only lengthen a lease. That is safe, because
no other node may take the lease meanwhile.
"""

from __future__ import annotations

from collections.abc import Container

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store.entries import Lease

STEP_NS_MAX = SECOND  # The most that one event may advance the lease clock (`Leases.age`).


class TrackedLease(msgspec.Struct):
    """A lease whose TTL this node tracks."""

    lease: Lease
    renewed_at: int  # A value of `Leases.age`.
    is_ending: bool = False  # This node has requested the end of the lease.
    has_ended: bool = False  # The entry that ends the lease is in the log.


class Leases:
    """Tracks the leases by ID. Their TTLs run on `age`: the nanoseconds since this object was created, not counting
    stalls.
    """

    def __init__(self, now: int) -> None:
        self.age = 0
        self._seen_at = now
        self.tracked: dict[int, TrackedLease] = {}

    def advance_clock(self, now: int) -> None:
        self.age += min(max(0, now - self._seen_at), STEP_NS_MAX)
        self._seen_at = now

    def add(self, lease: Lease) -> None:
        if lease.number not in self.tracked:
            self.tracked[lease.number] = TrackedLease(lease, self.age)

    def renew(self, number: int) -> TrackedLease | None:
        tracked_lease = self.tracked.get(number)
        if tracked_lease is not None and not tracked_lease.is_ending:
            tracked_lease.renewed_at = self.age
        return tracked_lease

    def expired_leases(self) -> list[int]:
        return [
            number
            for number, tracked_lease in self.tracked.items()
            if tracked_lease.lease.ttl_ms
            and not tracked_lease.is_ending
            and self.age - tracked_lease.renewed_at >= tracked_lease.lease.ttl_ms * MILLISECOND
        ]

    def mark_ending(self, number: int) -> None:
        """Record that this node has requested the end of a lease. It can no longer be renewed."""
        if number in self.tracked:
            self.tracked[number].is_ending = True

    def cancel_ending(self, number: int) -> None:
        """Make a lease renewable again, because the request to end it will never reach the log."""
        if number in self.tracked:
            self.tracked[number].is_ending = self.tracked[number].has_ended

    def mark_ended(self, number: int) -> None:
        """Record that the entry that ends a lease is in the log."""
        if number in self.tracked:
            self.tracked[number].is_ending = self.tracked[number].has_ended = True

    def cancel_unlogged_endings(self, except_for: Container[int] = ()) -> None:
        """Cancel all requests to end a lease that have not reached the log, except for the leases in `except_for`."""
        for number, tracked_lease in self.tracked.items():
            tracked_lease.is_ending = tracked_lease.has_ended or number in except_for

    def drop(self, number: int) -> None:
        self.tracked.pop(number, None)
