"""The former turns: each is one fencing delay long, and a try may begin only early in one.

*Anchored* turns count from the last heartbeats, and no agent starts after its turn has closed.
"""

from __future__ import annotations

import msgspec

from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND, SECOND

from ..due_requests import BACKOFF_NS_MAX, backoff_ns
from ..turns import EVERY_TURN_PERIOD_NS, RETRY_NS, AgentRun


class FenceRaceTurns(msgspec.Struct, frozen=True, kw_only=True):
    """This partition's turns in the race against one boot of a lost node."""

    boot_id: str
    began_at: int = msgspec.field(name="began")  # The time of this partition's first request or its anchor, in ns.
    delay_ns: int  # The fencing delay at that time.
    turn_length_ns: int = msgspec.field(name="open_ns")
    is_favoured: bool  # This partition should win, unless it has a fault of its own.
    # Both are 0 unless the turns are anchored.
    first_turn_length_ns: int = 0  # The length of the favored partition's first turn.
    early_ns: int = 0  # By how much the other partition's first turn begins before a whole delay has passed.

    @property
    def is_anchored(self) -> bool:
        return bool(self.first_turn_length_ns)

    @property
    def _first_turn_closes_at(self) -> int:
        """When the favored partition's first turn closes."""
        return self.began_at + (self.first_turn_length_ns or self.turn_length_ns)

    @property
    def longest_wait_ms(self) -> int:
        return 2 * self.delay_ns // MILLISECOND

    def window(self, run: AgentRun, cib: Cib, now: int) -> tuple[int, int]:
        """Return the first and the last moment, from now on, at which an agent may start. A last of 0 means no limit."""
        if not run.begins_try or (run.is_first_try and not self.is_anchored):
            return now, 0
        opens_at = now + self.wait_ns(now)
        return opens_at, self.closes_at(opens_at) if self.is_anchored else 0

    def closes_at(self, now: int) -> int:
        """Return the last moment of the anchored turn that is open now."""
        first_turn_at = self.began_at + (0 if self.is_favoured else self.delay_ns)
        rounds = max(0, now - first_turn_at) // (2 * self.delay_ns)
        if self.is_favoured and not rounds:
            return self._first_turn_closes_at
        return first_turn_at + 2 * rounds * self.delay_ns + self.turn_length_ns

    def wait_ns(self, now: int) -> int:
        """Return the time until this partition may send a command to a device, or 0 if it may do so now."""
        if self.is_anchored:
            if self.is_favoured and now <= self._first_turn_closes_at:
                return 0
            if not self.is_favoured and now < self.began_at + self.delay_ns:
                return max(0, self.began_at + self.delay_ns - self.early_ns - now)
        elapsed_in_turn_ns = (now - self.began_at - (0 if self.is_favoured else self.delay_ns)) % (2 * self.delay_ns)
        return 0 if elapsed_in_turn_ns <= self.turn_length_ns else 2 * self.delay_ns - elapsed_in_turn_ns

    def delay_ms(self, now: int, not_before: int) -> int:
        """Return the time until the first moment, from `not_before` on, at which this partition may send a command."""
        earliest = max(now, not_before)
        return -(-(earliest - now + self.wait_ns(earliest)) // MILLISECOND)

    def retry_delay_ms(self, now: int, *, is_faulty: bool) -> int:
        """Return the delay of a retry.

        A partition with a fault of its own should win only if the other partition is dead. It skips one turn if it is
        favored, and otherwise a minute's worth of turns.
        """
        skipped_ns = 0 if not is_faulty else 2 * self.delay_ns if self.is_favoured else BACKOFF_NS_MAX
        return self.delay_ms(now, now + skipped_ns)

    def backoff_ns(self, failures: int, failed_at: int) -> int:
        """Return the backoff after a failed attempt. It is shorter than the usual one if that would waste a turn."""
        usual_ns = backoff_ns(failures)
        if self.is_favoured and failed_at <= self._first_turn_closes_at:
            return min(SECOND, RETRY_NS << min(failures - 1, 10))
        if self.is_favoured and failed_at < self.began_at + EVERY_TURN_PERIOD_NS:
            return min(usual_ns, self.wait_ns(failed_at) or usual_ns, self.delay_ns)
        return usual_ns
