"""Derives all times of self-fencing from the token, the arbiters' leases, the configured watchdog and the stops.

What a healthy node needs in order to stay up comes first. An option can ask for a longer promise than that, but if it
asks for a shorter one, the other nodes wait longer instead (docs/decisions/0500-self-fencing-promises.md).
"""

from __future__ import annotations

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.ids import MILLISECOND
from quorate.model.self_fencing.promises import (
    DRIFT_PPM,
    GRANT_MS,
    MARGIN_MS,
    UNPLUGGED_MS,
    USUAL_WATCHDOG_MS,
    off_ms_within,
    wait_ms,
)
from quorate.model.self_fencing.watchdog_driver import whole_seconds
from quorate.model.settings.parts import WatchdogSettings
from quorate.model.settings.token_beyond_pace import PACE_MS_MAX, token_beyond_pace_ms

from .feeding import CHECK_INTERVAL_NS

RENEWAL_FRESH_MS_MIN = 2_000  # An arbiter's grant is renewed once a second, regardless of the token timeout.
WATCHDOG_MS_MIN = 2_000  # No release has promised less time for the watchdog.
_DEFAULT_WATCHDOG_MS = WatchdogSettings().timeout_ms
_PING_FRESH_MS = 4_000  # With Corosync, renewals are the managers' messages, which are less punctual than heartbeats.
_HEARTBEAT_SLACK_MS = 1_500  # An echoed heartbeat is up to half a pace old. This covers lost and late ones.
_FEED_INTERVAL_MS = CHECK_INTERVAL_NS // MILLISECOND


class PromiseTiming(msgspec.Struct, frozen=True, kw_only=True):
    """The settings from which a promise is derived. Times are in milliseconds."""

    token_ms: int
    watchdog_ms: int  # the configured timeout; 0 if the nodes have no watchdog
    arbiters: tuple[Arbiter, ...]
    stall_ms: int  # how long the manager (the node's main cluster process) may hang before it counts as stalled
    grace_ms: int  # the grace period: how long the other nodes wait for an absent manager to return
    engine: str  # the name of the messaging layer, such as "corosync"
    shares_quorum: bool  # each of two partitions may have quorum (two_node)
    node_count: int
    pace_limit_ms: int = PACE_MS_MAX  # heartbeats go at the pace of the token, up to this limit

    @property
    def drift_ppm(self) -> int:
        """The largest clock drift to allow for, in parts per million."""
        return max([DRIFT_PPM, *(arbiter.drift_ppm for arbiter in self.arbiters)])

    @property
    def arbiter_wait_ms(self) -> int:
        """How long a partition keeps its services while it waits for an arbiter's first answer, at least."""
        return 2 * max(
            (arbiter.timeout_ms for arbiter in self.arbiters if arbiter.nature is not Nature.POSTPONE), default=0
        )

    @property
    def counts_from_silence(self) -> bool:
        """Whether the wait for a lost node counts from its last heartbeat (`manager/silences`).

        Corosync does not tell when that was, and an arbiter may renew a node that no other node hears.
        """
        return (
            self.token_ms > PACE_MS_MAX
            and self.engine != "corosync"
            and all(arbiter.nature is Nature.POSTPONE for arbiter in self.arbiters)
        )

    def failover_ms(self, off_ms: int, *, is_assumed: bool = False) -> int:
        """Return the value of `failover-time` that stands for this promise.

        A node derives its own promise from it, so it must not depend on `lost_nodes/forecast`. That gives the whole
        time, which is longer with a held lease or a failover delay.
        """
        start_ms = 0 if self.counts_from_silence and not is_assumed else self.token_ms + GRANT_MS
        return start_ms + wait_ms(off_ms, self.drift_ppm)

    def off_ms_for(self, failover_ms: int) -> int:
        """Return the longest promise that allows a failover within this time."""
        start_ms = self.failover_ms(0) - wait_ms(0)
        return off_ms_within(failover_ms - start_ms, self.drift_ppm)


class SelfFenceTimes(msgspec.Struct, frozen=True, kw_only=True):
    """The times of one node, in milliseconds."""

    fresh_ms: int  # how long after a renewal the next one may still arrive in normal operation
    watchdog_ms: int  # the shortest timeout that the watchdog may be given
    shortest_off_ms: int  # the shortest promise under which no healthy node is reset
    limit: str  # what makes that longer than usual: "token", "watchdog", "lease", or "" if nothing does
    automatic_off_ms: int  # the promise for failover-time=auto
    clean_stop_off_ms: int  # the promise that lets the node stop its services, or replace a hanging manager
    # No release has promised less with these settings, or accepted a failover-time that asks for less.
    lowest_off_ms: int


def derive_times(timing: PromiseTiming, *, stop_ms: int = 0, watchdog_wait_ms: int = 0) -> SelfFenceTimes:
    """Return a node's times. Its services need `stop_ms` to stop, and `watchdog_wait_ms` is stonith-watchdog-timeout."""
    token_ms, is_corosync = timing.token_ms, timing.engine == "corosync"
    usual_fresh_ms = _PING_FRESH_MS if is_corosync else RENEWAL_FRESH_MS_MIN
    voters = [arbiter for arbiter in timing.arbiters if arbiter.nature is Nature.VOTE]
    # A survivor that needs an arbiter has no renewal for a token, and must still outlast a pause before the vote.
    lateness_ms = (token_ms if voters else min(token_ms, timing.pace_limit_ms)) // 2
    fresh_ms = usual_fresh_ms if is_corosync else max(usual_fresh_ms, lateness_ms + _HEARTBEAT_SLACK_MS)

    # The default timeout is only an upper limit. The watchdog must outlast any pause that the token allows.
    is_chosen = timing.watchdog_ms not in (0, _DEFAULT_WATCHDOG_MS) or 0 < timing.watchdog_ms < watchdog_wait_ms
    pause_ms = min(_DEFAULT_WATCHDOG_MS, max(USUAL_WATCHDOG_MS, token_ms + _FEED_INTERVAL_MS))
    watchdog_ms = whole_seconds(timing.watchdog_ms if is_chosen else pause_ms) * 1_000

    # When other nodes fail, renewals pause until there is a new view, and a grant if that view needs one.
    # Corosync waits for a consensus after the token, by default for 1.2 tokens.
    view_ms = fresh_ms + (token_ms * 11 // 5 if is_corosync else token_ms)
    grant_ms = max((GRANT_MS + arbiter.timeout_ms for arbiter in voters), default=0)
    grant_ms += (
        UNPLUGGED_MS if any(arbiter.kind == "disk" and not arbiter.always_holds_grant for arbiter in voters) else 0
    )
    handover_ms = max((arbiter.handover_ms(timing.node_count, token_ms) for arbiter in voters), default=0)
    answer_wait_ms = max((arbiter.first_answer_wait_ms(token_ms) for arbiter in voters), default=0)
    # A lease is meant to bridge a silence of its arbiter, such as the path failover of a disk.
    silence_ms = max((arbiter.lease_ms - arbiter.interval_ms + MARGIN_MS for arbiter in voters), default=0)
    # A peer's grant counts as one token old when it arrives, and must still let the watchdog be fed. The usual
    # freshness covers one pace of that. After the loss of other nodes, `handover_ms` covers it.
    if voters and timing.node_count > 2:
        fresh_ms += token_beyond_pace_ms(token_ms)

    shortest_off_ms, limit = max(
        (fresh_ms + max(watchdog_ms, WATCHDOG_MS_MIN), "watchdog" if is_chosen else "token"),
        (view_ms + grant_ms + handover_ms, "lease" if handover_ms else "token"),
        (silence_ms, "lease"),
    )
    usual_off_ms = usual_fresh_ms + USUAL_WATCHDOG_MS
    return SelfFenceTimes(
        fresh_ms=fresh_ms,
        watchdog_ms=watchdog_ms,
        shortest_off_ms=shortest_off_ms,
        limit=limit if shortest_off_ms > usual_off_ms else "",
        # The loser of a split awaits a handover and one more answer, and must then still have the usual time to stop.
        automatic_off_ms=max(
            shortest_off_ms, usual_off_ms + (handover_ms + timing.arbiter_wait_ms // 2 if handover_ms else 0)
        ),
        clean_stop_off_ms=max(
            shortest_off_ms,
            fresh_ms + stop_ms + timing.watchdog_ms,
            token_ms + max(answer_wait_ms, timing.arbiter_wait_ms + handover_ms) + stop_ms + MARGIN_MS,
            timing.stall_ms + max(timing.watchdog_ms, WATCHDOG_MS_MIN),
        ),
        lowest_off_ms=usual_fresh_ms + WATCHDOG_MS_MIN,
    )
