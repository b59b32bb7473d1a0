"""The times at which the DC runs the scheduler again by itself: the end of the recheck interval, and a date that changes the outcome.

Dates are of the wall clock, timers of the one clock that nobody sets. So while a date is awaited the wall clock is looked at now and
then: when somebody has put it forward, the date is over long before its timer.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import MILLISECOND, SECOND

LOOK_NS = 30 * SECOND  # between two looks at the wall clock


class Recheck(msgspec.Struct):
    """The time of the DC's next recheck. `date` is a second of the wall clock, or None if no date is awaited. `end` is the end of the
    recheck interval, by the clock that nobody sets, or 0 if there is no interval."""

    date: int | None = None
    end: int = 0

    def begin(self, interval_ms: int, date: int | None, now: int) -> None:
        self.date = date
        self.end = now + interval_ms * MILLISECOND if interval_ms else 0

    def is_due(self, now: int, wall: int) -> bool:
        return (self.date is not None and wall >= self.date) or bool(self.end and now >= self.end)

    def next_look(self, now: int, wall: int) -> int | None:
        """The time for which to set the timer, or None if nothing is awaited. A date that has come meanwhile is looked at in a second, not
        at once again and again."""
        times = [self.end] if self.end else []
        if self.date is not None:
            times.append(now + min(max(1, self.date - wall) * SECOND, LOOK_NS))
        return min(times, default=None)
