"""A node's self-fencing promise, and the data that the node's processes share in order to keep it.

A node's *promise* is a guarantee such as "If no majority answers me for 10 s, all my services are down." The other
nodes can then fail its services over after that time, without a fence device. Each time that voters with a majority of
the votes answer the node, the countdown restarts. This is a *renewal*.

There are two kinds of voters:
- The nodes of the current membership, which is called the *view*.
- *Arbiters*. An arbiter is a third party, such as a quorum device, that *grants* its votes to one node.

Three processes on each node take part:
- The *engine* exchanges heartbeats with the other nodes.
- The *feeder* feeds the watchdog and enforces the promise.

Source: docs/decisions/0500-self-fencing-promises.md.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.ids import ViewId
from quorate.model.sentences import Sentence, say

FAILOVER_TIME = "failover-time"  # the cluster option
# The values of `failover-time` that are not times. Stored configurations may have the last, which means `CLEAN_STOP`.
AUTO, CLEAN_STOP, COMPATIBLE = "auto", "clean-stop", "compatible"

DRIFT_PPM = 10_000  # How much slower a lost node's clock may run, in parts per million. An arbiter can raise it.
MARGIN_MS = 1_000  # A safety margin for a reset that begins late.
# The node that runs the services asks an arbiter for its votes first. A standby node asks after this delay.
GRANT_MS = 500
UNPLUGGED_MS = 2 * GRANT_MS  # A node without a carrier asks an arbiter this much later.
USUAL_WATCHDOG_MS = 5_000  # The watchdog timeout in the promise that a node makes by default.


def has_feeder(watchdog_ms: int, arbiters: Iterable[Arbiter]) -> bool:
    """Return whether nodes with these settings run a feeder.

    They do if they have a watchdog, or an arbiter that can vote or veto. An arbiter that only postpones the actions
    against a lost node needs no feeder.
    """
    return watchdog_ms > 0 or any(arbiter.nature is not Nature.POSTPONE for arbiter in arbiters)


class Promise(msgspec.Struct, frozen=True, kw_only=True):
    """What a node guarantees when its renewals stop. The default promises nothing."""

    off_ms: int = 0  # the node runs no service this long after its last renewal; 0: no promise
    has_watchdog: bool = False  # a watchdog enforces it, and not only the feeder process
    resets_when_idle: bool = False  # the node is reset even if it runs no service (stonith-watchdog-timeout)
    grace_ms: int = 0  # if the node's manager drops out of the view, renewals still count for this long
    # what determined the time, or why there is no promise: a key in the message table `promise`
    reason: str = ""

    def covers(self, other: Promise) -> bool:
        """Return whether a node that keeps this promise also keeps the other one."""
        if not other.off_ms:
            return True
        is_in_time = 0 < self.off_ms <= other.off_ms and self.grace_ms <= other.grace_ms
        return (
            is_in_time and self.has_watchdog >= other.has_watchdog and self.resets_when_idle >= other.resets_when_idle
        )


NOTHING = Promise()


def strongest(first: Promise, second: Promise) -> Promise:
    """Combine two promises into one that guarantees everything that either of them does, and no more.

    If they guarantee the same, return `first`.
    """
    if first.covers(second):
        return first
    if second.covers(first):
        return second
    return Promise(
        off_ms=min(first.off_ms, second.off_ms),
        has_watchdog=first.has_watchdog or second.has_watchdog,
        resets_when_idle=first.resets_when_idle or second.resets_when_idle,
        grace_ms=min(first.grace_ms, second.grace_ms),
        reason=first.reason,
    )


def describe_promise(promise: Promise, limit: str = "") -> Sentence:
    """Return a message that describes the promise. It is worded to follow the name of the node."""
    reason = say(f"promise.why-{promise.reason or 'unknown'}")
    if limit:
        reason = say(f"promise.limit-{limit}", why=reason)
    if not promise.off_ms:
        return say("promise.nothing", why=reason)
    if promise.has_watchdog and promise.resets_when_idle:
        return say("promise.by-watchdog-always", off_ms=promise.off_ms, why=reason)
    return say(
        "promise.by-watchdog" if promise.has_watchdog else "promise.by-feeder", off_ms=promise.off_ms, why=reason
    )


def wait_ms(off_ms: int, drift_ppm: int = DRIFT_PPM) -> int:
    """Return how long the other nodes wait for a node that has promised `off_ms`."""
    return off_ms + -(-off_ms * drift_ppm // 1_000_000) + MARGIN_MS


def off_ms_within(longest_wait_ms: int, drift_ppm: int = DRIFT_PPM) -> int:
    """Return the longest promise for which the other nodes wait no longer than `longest_wait_ms`."""
    return max(0, longest_wait_ms - MARGIN_MS) * 1_000_000 // (1_000_000 + drift_ppm)


class PromiseRecord(msgspec.Struct, frozen=True, kw_only=True):
    """The last known promise of one node."""

    promise: Promise
    # The highest version is the latest. Its parts are the number of the view, the index in that view's log, and
    # `is_assumed` as 0 or 1.
    version: tuple[int, int, int] = (
        0,
        0,
        0,
    )
    # True if the node did not announce a promise, and this one was inferred from the cluster options.
    is_assumed: bool = False
    is_older_release: bool = False  # the node ran a release that announces no promises


class Renewals(msgspec.Struct, frozen=True, kw_only=True):
    """What the heartbeat engine knows about renewals. Times are BOOTTIME ns."""

    view: ViewId | None = None
    # For each peer: its node id, and when this node sent the last heartbeat that the peer answered in the same view.
    peers: tuple[tuple[int, int], ...] = ()
    manager_at: int = 0  # when this node's manager was last a member of the view


class VoteRule(msgspec.Struct, frozen=True, kw_only=True):
    """The rule for which answers form a majority of one electorate (a set of voters)."""

    votes: tuple[tuple[int, int], ...]  # node id and votes
    needed: int
    tie_breaker: int = 0  # A node ID, or 0. Exactly half of the votes are enough if they include that node's.
    # Answers from nodes with this many votes also count as a majority, because the remaining nodes then cannot have
    # quorum. 0 disables this rule.
    blocking: int = 0
    # For each grant: when the arbiter was asked (BOOTTIME ns), its votes, and the id of the node that asked.
    grants: tuple[tuple[int, int, int], ...] = ()


class FeederTerms(msgspec.Struct, frozen=True, kw_only=True):
    """The instructions that the manager sends to the feeder. Times are BOOTTIME ns."""

    node_id: int
    binding_promise: Promise = msgspec.field(name="owed")  # the promise that the other nodes may rely on
    # The promise that the feeder is asked to enforce. It is at least as strong as `binding_promise`. The manager announces it once
    # the feeder enforces it.
    requested: Promise
    needs_watchdog: bool  # the other nodes accept `requested` only if a watchdog enforces it
    fresh_ms: int  # the watchdog is always fed for this long after a renewal
    is_serving: bool  # a service may be running here
    # The time at which this node was found to be running services that were not started under this promise, or 0.
    services_found_at: int = msgspec.field(default=0, name="found_at")
    rules: tuple[VoteRule, ...] = ()  # Normally one rule. During a settings change, the old and the new one.
    # the manager's view; set if the engine receives the answers and reports them in `Renewals`
    view: ViewId | None = None
    # The answers of the peers, as in `Renewals`. Set if the manager receives them itself, as it does with Corosync.
    peers: tuple[tuple[int, int], ...] = ()
    manager_pid: int = 0  # Filled in by the host-side code that sends these terms.
    watchdog_min_ms: int = USUAL_WATCHDOG_MS  # A watchdog that must expire twice still gets this timeout.


class FeederReport(msgspec.Struct, frozen=True, kw_only=True):
    """The promise that the feeder enforces. It can be weaker than the requested one, if the watchdog is missing or
    cannot reset the node quickly enough.
    """

    requested: Promise = NOTHING
    enforced: Promise = NOTHING
    # The time from the last watchdog feed until the watchdog has reset the node; 0 if no watchdog is armed.
    reset_ms: int = 0
    problem: str = ""  # why the configured watchdog is not armed
    # The longest time between two renewals while the node was running services, since the feeder started.
    longest_gap_ms: int = 0


class FeederState(msgspec.Struct, frozen=True, kw_only=True):
    """The state that the feeder publishes for the manager and for the next feeder process. Times are BOOTTIME ns."""

    report: FeederReport
    checked_at: int
    renewed_at: int
    pid: int = 0
