"""The arithmetic of leases: until when a grant counts, and whether renewal, time-outs and stops fit into it. Pure.

A holder counts from the moment in which it asked, by its own BOOTTIME clock, which may run slower than the granter's by
`drift_ppm`; the granter counts from the moment in which it decided, which is later. So a holder that has stopped at
`usable_ms` after asking has stopped before the lease can be given to another.

    asked                        gives up                             usable end     lease end (granter's clock)
      |--- renewals, time-outs ----|--- noticed --|--- slowest stop ---|--- drift ----|
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence, say

PPM = 1_000_000


class LeasePlan(msgspec.Struct, frozen=True, kw_only=True):
    """The times by which a lease is held. `lease_ms`: what is asked for. `interval_ms`: between two renewals. `timeout_ms`: an answer that
    takes longer is none. `stop_ms`: the slowest stop of all that depends on the lease, in sequence. `notice_ms`: from giving up until the
    first stop begins (a monitor's interval and run, a scheduler's run). `drift_ppm`: how much slower the holder's clock may run than the
    granter's."""

    lease_ms: int
    interval_ms: int
    timeout_ms: int
    stop_ms: int
    notice_ms: int = 0
    drift_ppm: int = 10_000

    @property
    def usable_ms(self) -> int:
        return usable_ms(self.lease_ms, self.drift_ppm)

    @property
    def give_up_ms(self) -> int:
        """The time from asking for the last renewal that succeeded until stopping must begin. May be negative."""
        return self.usable_ms - self.stop_ms - self.notice_ms

    @property
    def tries(self) -> int:
        """How many renewals in a row can be made, and fail by their time-out, before giving up."""
        if self.give_up_ms < self.interval_ms + self.timeout_ms:
            return 0
        return 1 + (self.give_up_ms - self.interval_ms - self.timeout_ms) // max(self.interval_ms, self.timeout_ms, 1)


def usable_ms(lease_ms: int, drift_ppm: int) -> int:
    """How long after asking a grant of `lease_ms` counts by the asker's own clock."""
    return lease_ms * (PPM - drift_ppm) // PPM


def longest_ms(lease_ms: int, drift_ppm: int) -> int:
    """How long, by an observer's clock that runs faster than the holder's, a grant may still be used."""
    return -(-lease_ms * (PPM + drift_ppm) // PPM)


def problems(plan: LeasePlan) -> list[tuple[Sentence, Sentence]]:
    """What does not add up, and the remedy; empty when it does."""
    found: list[tuple[Sentence, Sentence]] = []
    if plan.timeout_ms <= 0 or plan.interval_ms <= 0 or plan.lease_ms <= 0:
        return [(say("leases.above-zero"),) * 2]
    if not 0 <= plan.drift_ppm < PPM // 2:
        return [(say("leases.drift", drift_ppm=plan.drift_ppm, most=PPM // 2 - 1),) * 2]
    if plan.tries == 0:
        needed = plan.interval_ms + plan.timeout_ms + plan.notice_ms + plan.stop_ms
        lease = -(-needed * PPM // (PPM - plan.drift_ppm))
        what = say(
            "leases.too-short",
            lease_ms=plan.lease_ms,
            interval_ms=plan.interval_ms,
            timeout_ms=plan.timeout_ms,
            notice_ms=plan.notice_ms,
            stop_ms=plan.stop_ms,
            needed_ms=needed,
        )
        found.append((what, say("leases.longer", lease_ms=lease)))
    elif plan.tries == 1:
        found.append((say("leases.one-renewal", lease_ms=plan.lease_ms), say("leases.longer-or-faster")))
    return found
