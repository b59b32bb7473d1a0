"""When each of two partitions that race to fence each other may try again after a failed attempt.

A fence device that has failed may work again at any moment, and an order to it cannot be called back. So the partitions take turns. Each
counts from its own first request, in steps of the fencing delay (`race`). The favoured partition has the even steps and the other one the
odd steps. A turn stays open for as long as a fencing that begins in it is sure to be over before the other partition's next turn.

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import MILLISECOND, SECOND

from .due_requests import BACKOFF_NS_MAX, pause_ns

RETRY_NS = 125 * MILLISECOND  # the first pause within the first turn; each further failure doubles it, up to a second
EAGER_NS = 120 * SECOND  # for so long the favoured partition uses each of its turns; then the usual back-off applies


class Turns(msgspec.Struct, frozen=True, kw_only=True):
    """This partition's turns in the race against one boot of a lost node."""

    boot_id: str
    began: int  # ns of this partition's first request
    delay_ns: int  # the fencing delay, as it was then
    open_ns: int  # how long each turn stays open
    is_favoured: bool  # this partition should win, unless it has a fault of its own
    clear_until: int = 0  # ns until which the other partition is known to wait, whoever's turn it is

    def wait_ns(self, now: int) -> int:
        """Return the time until this partition may give an order to a device, or 0 if it may now."""
        into_turn = (now - self.began - (0 if self.is_favoured else self.delay_ns)) % (2 * self.delay_ns)
        return 0 if into_turn <= self.open_ns or now <= self.clear_until else 2 * self.delay_ns - into_turn

    def retry_delay_ms(self, now: int, *, is_faulty: bool) -> int:
        """Return the delay of a further attempt. A partition with a fault of its own skips a turn if it is favoured, and otherwise all
        turns of a minute: it should win only if nobody else is there."""
        skipped_ns = 0 if not is_faulty else 2 * self.delay_ns if self.is_favoured else BACKOFF_NS_MAX
        return -(-(skipped_ns + self.wait_ns(now + skipped_ns)) // MILLISECOND)

    def pause_ns(self, failures: int, failed_at: int) -> int:
        """Return the pause after a failed attempt. It is shorter than the usual back-off where that would waste a turn."""
        usual_ns = pause_ns(failures)
        if failed_at <= max(self.clear_until, self.began + self.open_ns if self.is_favoured else 0):
            return min(SECOND, RETRY_NS << min(failures - 1, 10))
        if self.is_favoured and failed_at < self.began + EAGER_NS:
            return min(usual_ns, self.wait_ns(failed_at) or usual_ns, self.delay_ns)
        return usual_ns
