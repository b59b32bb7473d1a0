"""Lease arithmetic for arbiters (external tie-breakers that grant a lease to one holder at a time).
These pure functions compute how long a grant is valid, and whether renewals, timeouts and resource stops fit in it.

The holder counts from the time of its request, by its own BOOTTIME clock, which may be slower than the granter's by
`drift_ppm`. The granter counts from the time of its decision, which is later. So a holder that has stopped within
`usable_ms` of its request has stopped before the lease can be given to another.

        request                      holder gives up                      usable end     lease end (granter's clock)
          |--- renewals, timeouts -----|--- reaction -|--- slowest stop ---|--- drift ----|
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence, say

PPM = 1_000_000  # Parts per million, the unit of clock drift.


class LeasePlan(msgspec.Struct, frozen=True, kw_only=True):
    """The timing with which a lease is held."""

    lease_ms: int  # The lease that is requested.
    interval_ms: int  # The time between two renewals.
    timeout_ms: int  # A renewal that is not answered within this time counts as failed.
    stop_ms: int  # The longest time to stop, in sequence, everything that depends on the lease.
    # The time from giving up until the first stop begins (a monitor's interval and run, and a scheduler run).
    reaction_ms: int = 0
    drift_ppm: int = 10_000  # How much slower the holder's clock may run than the granter's.

    @property
    def usable_ms(self) -> int:
        return usable_ms(self.lease_ms, self.drift_ppm)

    @property
    def give_up_ms(self) -> int:
        """Return the time from the request of the last successful renewal until stopping must begin. It may be
        negative.
        """
        return self.usable_ms - self.stop_ms - self.reaction_ms

    @property
    def renewal_attempts(self) -> int:
        """Return how many consecutive renewals can be tried, and time out, before giving up."""
        if self.give_up_ms < self.interval_ms + self.timeout_ms:
            return 0
        return 1 + (self.give_up_ms - self.interval_ms - self.timeout_ms) // max(self.interval_ms, self.timeout_ms, 1)


def usable_ms(lease_ms: int, drift_ppm: int) -> int:
    """Return how long after the request a grant of `lease_ms` is valid by the requester's clock."""
    return lease_ms * (PPM - drift_ppm) // PPM


def longest_use_ms(lease_ms: int, drift_ppm: int) -> int:
    """Return how long a grant may still be in use, by the clock of an observer that runs faster than the holder's."""
    return -(-lease_ms * (PPM + drift_ppm) // PPM)


def timing_problems(plan: LeasePlan) -> list[tuple[Sentence, Sentence]]:
    """Return (problem, remedy) for each problem of the timing, or [] if it is consistent."""
    problems: list[tuple[Sentence, Sentence]] = []
    if plan.timeout_ms <= 0 or plan.interval_ms <= 0 or plan.lease_ms <= 0:
        return [(say("leases.above-zero"),) * 2]
    if not 0 <= plan.drift_ppm < PPM // 2:
        return [(say("leases.drift", drift_ppm=plan.drift_ppm, most=PPM // 2 - 1),) * 2]
    if plan.renewal_attempts == 0:
        needed_ms = plan.interval_ms + plan.timeout_ms + plan.reaction_ms + plan.stop_ms
        min_lease_ms = -(-needed_ms * PPM // (PPM - plan.drift_ppm))
        problem = say(
            "leases.too-short",
            lease_ms=plan.lease_ms,
            interval_ms=plan.interval_ms,
            timeout_ms=plan.timeout_ms,
            notice_ms=plan.reaction_ms,
            stop_ms=plan.stop_ms,
            needed_ms=needed_ms,
        )
        problems.append((problem, say("leases.longer", lease_ms=min_lease_ms)))
    elif plan.renewal_attempts == 1:
        problems.append((say("leases.one-renewal", lease_ms=plan.lease_ms), say("leases.longer-or-faster")))
    return problems
