"""Keeps two partitions that are trying to fence each other from both succeeding when they retry.

In such a *fence race*, one partition is *favored*, and the other waits for a fencing delay before its first attempt
(`race`). That is not enough if the fence devices fail at first. They may work again at any moment, and a command to a
device cannot be revoked, so two simultaneous retries could power off both partitions.

The partitions therefore take *turns*, each counting from its own first request. With a fencing delay of 10 s, the turns
of the favored partition begin at 0 s, 20 s, 40 s and so on, and those of the other at 10 s, 30 s and 50 s. A fencing
may begin only early in a turn, so that it is certain to finish before the other partition's next turn.

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import MILLISECOND, SECOND

from .due_requests import BACKOFF_NS_MAX, backoff_ns

# The first backoff within the first turn. Each further failure doubles it, up to a second.
RETRY_NS = 125 * MILLISECOND
EVERY_TURN_PERIOD_NS = (
    120 * SECOND
)  # The favored partition uses every turn for this long; then the usual backoff applies.


class FenceRaceTurns(msgspec.Struct, frozen=True, kw_only=True):
    """This partition's turns in the race against one boot of a lost node."""

    boot_id: str
    began_at: int = msgspec.field(name="began")  # The time of this partition's first request, in ns.
    delay_ns: int  # The fencing delay at that time.
    turn_length_ns: int = msgspec.field(name="open_ns")
    is_favoured: bool  # This partition should win, unless it has a fault of its own.
    free_retry_until: int = msgspec.field(
        default=0, name="clear_until"
    )  # Until this time (ns) the other partition is known to wait, regardless of the turns.

    def wait_ns(self, now: int) -> int:
        """Return the time until this partition may send a command to a device, or 0 if it may do so now."""
        elapsed_in_turn_ns = (now - self.began_at - (0 if self.is_favoured else self.delay_ns)) % (2 * self.delay_ns)
        return (
            0
            if elapsed_in_turn_ns <= self.turn_length_ns or now <= self.free_retry_until
            else 2 * self.delay_ns - elapsed_in_turn_ns
        )

    def retry_delay_ms(self, now: int, *, is_faulty: bool) -> int:
        """Return the delay of a retry.

        A partition with a fault of its own should win only if the other partition is dead. It skips one turn if it is
        favored, and otherwise a minute's worth of turns.
        """
        skipped_ns = 0 if not is_faulty else 2 * self.delay_ns if self.is_favoured else BACKOFF_NS_MAX
        return -(-(skipped_ns + self.wait_ns(now + skipped_ns)) // MILLISECOND)

    def backoff_ns(self, failures: int, failed_at: int) -> int:
        """Return the backoff after a failed attempt. It is shorter than the usual one if that would waste a turn."""
        usual_ns = backoff_ns(failures)
        if failed_at <= max(self.free_retry_until, self.began_at + self.turn_length_ns if self.is_favoured else 0):
            return min(SECOND, RETRY_NS << min(failures - 1, 10))
        if self.is_favoured and failed_at < self.began_at + EVERY_TURN_PERIOD_NS:
            return min(usual_ns, self.wait_ns(failed_at) or usual_ns, self.delay_ns)
        return usual_ns
