"""Keeps view IDs unique across restarts, whether or not the disk works.

An ID consists of a counter and the node that proposed the view, so it is unique if no node proposes a counter twice.
A node reserves counters on disk, and its next run begins above them. A counter that the disk does not cover is chosen
by a random *leap* instead.

Source: docs/decisions/0020-embedded-engine-order-by-a-coordinator.md.
"""

from __future__ import annotations

from quorate.core.messaging.outbox import Outbox

COUNTERS_PER_WRITE = 1000
LEAP_MAX = 1 << 32  # A counter has 63 bits, which leaves room for two billion leaps.


class CounterReservation:
    """Tracks which view counters the disk covers."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._leap = 0
        self._confirms_writes = False
        self._requested_limit = 0
        self._stored_limit = 0
        self._behind_since = 0  # The disk has lacked the requested limit since this time.

    def start(self, run: int, stored_limit: int, *, confirms_writes: bool) -> None:
        self._leap = 1 + run % LEAP_MAX  # The run is a random number.
        self._confirms_writes = confirms_writes
        self._requested_limit = self._stored_limit = stored_limit

    def reserve(self, counter: int, now: int) -> None:
        """Ask for a write if few counters above this one are reserved."""
        if counter + COUNTERS_PER_WRITE // 2 <= self._requested_limit:
            return
        if self._stored_limit >= self._requested_limit:
            self._behind_since = now
        self._requested_limit = counter + COUNTERS_PER_WRITE
        self._outbox.store_view_counter(self._requested_limit)
        if not self._confirms_writes:
            self.on_stored(self._requested_limit)

    def on_stored(self, limit: int) -> None:
        self._stored_limit = max(self._stored_limit, limit)

    def usable_at(self, counter: int, wait_ns: int) -> int:
        """Return until when a round with this reserved counter waits for the disk. A stalled disk is waited for once."""
        return 0 if counter <= self._stored_limit else self._behind_since + wait_ns

    def counter_after(self, counter: int) -> int:
        """Return the counter to propose, given the highest one that this node has seen."""
        return counter + (1 if counter < self._stored_limit else self._leap)
