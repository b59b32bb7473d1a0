"""When a holder announces its address.

Nobody acknowledges an announcement, and a router that misses it may keep the old MAC for hours. So the burst is
repeated twice. One repetition would end before keepalived's, whose failover begins seconds later.

Source: RFC 5227 section 2.3; RFC 4861 section 7.2.6.
"""

from __future__ import annotations

from collections import deque
from itertools import accumulate, pairwise

from quorate.model.addresses.parameters import AddressParameters
from quorate.model.ids import MILLISECOND, SECOND

REPETITION_COUNT = 2
_ANNOUNCE_INTERVAL_NS = 2 * SECOND  # RFC 5227


class Announcer:
    """The announcements that are still to be sent for one address."""

    def __init__(self) -> None:
        self.due_at: int | None = None
        self._gaps_ns: deque[int] = deque()  # before each announcement that follows the one that is due

    def begin(self, parameters: AddressParameters, now: int) -> None:
        """Start a burst with its repetitions, in place of what was still to be sent."""
        self._schedule(_series_offsets(parameters), now)

    def refresh(self, parameters: AddressParameters, now: int) -> None:
        """Send the short burst of a refresh, unless it would run into announcements that are still to be sent."""
        offsets = _burst_offsets(parameters, parameters.refresh_count)
        pending = [] if self.due_at is None else list(accumulate(self._gaps_ns, initial=self.due_at - now))
        if offsets and (not pending or pending[0] > offsets[-1] + parameters.announcement_interval_ms * MILLISECOND):
            self._schedule(offsets + pending, now)

    def cancel(self) -> None:
        self._schedule([], 0)

    def take_announcement(self, now: int) -> bool:
        """Return whether an announcement is due, and count it as sent. A late process keeps the gap to the next one."""
        if self.due_at is None or now < self.due_at:
            return False
        self.due_at = now + self._gaps_ns.popleft() if self._gaps_ns else None
        return True

    def _schedule(self, offsets: list[int], now: int) -> None:
        self.due_at = now if offsets else None
        self._gaps_ns = deque(later - earlier for earlier, later in pairwise(offsets))


def _burst_offsets(parameters: AddressParameters, count: int) -> list[int]:
    return [number * parameters.announcement_interval_ms * MILLISECOND for number in range(count)]


def _series_offsets(parameters: AddressParameters) -> list[int]:
    """Return the time of each announcement after the first. Bursts that are longer than their delay do not overlap."""
    burst = _burst_offsets(parameters, parameters.announcement_count)
    if not burst or not parameters.repeat_delay_s:
        return burst
    interval_ns = parameters.announcement_interval_ms * MILLISECOND
    period_ns = max(parameters.repeat_delay_s * SECOND, burst[-1] + interval_ns)
    offsets = [number * period_ns + offset for number in range(1 + REPETITION_COUNT) for offset in burst]
    if burst[-1] + interval_ns <= _ANNOUNCE_INTERVAL_NS < period_ns:
        offsets.append(_ANNOUNCE_INTERVAL_NS)
    return sorted(offsets)
