"""A node's self-fencing promise, and what its engine, manager and feeder share in order to keep it.

A *renewal* is an answer from a majority of the votes: from the nodes of the view, or from an arbiter. A node promises that it runs no
service a stated time after its last renewal. The other nodes wait for that time before they fail its services over.

Source: docs/decisions/0500-self-fencing-promises.md.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.ids import ViewId
from quorate.model.sentences import Sentence, say

FAILOVER_TIME = "failover-time"  # the cluster option
AUTO, CLEAN_STOP, COMPATIBLE = "auto", "clean-stop", "compatible"  # the values of `failover-time` that are not times

DRIFT_PPM = 10_000  # how much slower than ours the lost node's clock may run, unless an arbiter declares more
MARGIN_MS = 1_000  # for a reset that begins late
GRANT_MS = 500  # the standby asks an arbiter this much later than the serving node


def has_feeder(watchdog_ms: int, arbiters: Iterable[Arbiter]) -> bool:
    """Return whether nodes with these settings run a feeder. That takes a watchdog, or an arbiter that votes or may object."""
    return watchdog_ms > 0 or any(arbiter.nature is not Nature.POSTPONE for arbiter in arbiters)


class Promise(msgspec.Struct, frozen=True, kw_only=True):
    """What a node guarantees when it is not renewed. The default promises nothing."""

    off_ms: int = 0  # so long after its last renewal the node runs no service; 0: no promise
    has_watchdog: bool = False  # a watchdog enforces it, and not only the feeder process
    resets_when_idle: bool = False  # the node is reset even if it runs no service (stonith-watchdog-timeout)
    grace_ms: int = 0  # so long after its manager has left the view, the node still accepts renewals
    reason: str = ""  # what decided the time, or why there is no promise: a code of the table `promise`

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
    """Return the weakest promise that covers both. If they cover each other, this is the first."""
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


def describe(promise: Promise) -> Sentence:
    """Return the promise in words, to follow the name of its node."""
    why = say(f"promise.why-{promise.reason or 'unknown'}")
    if not promise.off_ms:
        return say("promise.nothing", why=why)
    if promise.has_watchdog and promise.resets_when_idle:
        return say("promise.by-watchdog-always", off_ms=promise.off_ms, why=why)
    return say("promise.by-watchdog" if promise.has_watchdog else "promise.by-feeder", off_ms=promise.off_ms, why=why)


def wait_ms(off_ms: int, drift_ppm: int = DRIFT_PPM) -> int:
    """Return how long the other nodes wait for a node that has promised `off_ms`."""
    return off_ms + -(-off_ms * drift_ppm // 1_000_000) + MARGIN_MS


def off_ms_within(longest_wait_ms: int, drift_ppm: int = DRIFT_PPM) -> int:
    """Return the longest promise for which the other nodes wait no longer than `longest_wait_ms`."""
    return max(0, longest_wait_ms - MARGIN_MS) * 1_000_000 // (1_000_000 + drift_ppm)


def failover_ms(off_ms: int, token_ms: int, drift_ppm: int = DRIFT_PPM) -> int:
    """Return the time from the loss of a node until its services may start elsewhere. A lease that must expire first comes on top."""
    return token_ms + GRANT_MS + wait_ms(off_ms, drift_ppm)


class PromiseRecord(msgspec.Struct, frozen=True, kw_only=True):
    """The last known promise of one node."""

    promise: Promise
    version: tuple[int, int, int] = (
        0,
        0,
        0,
    )  # epoch, index in that view's log, and 1 if it is assumed; the highest is the latest
    is_assumed: bool = False  # the node has not stated it: it follows from the options while the node was a member
    is_older_release: bool = False  # the node ran a release that states no promises


class Renewals(msgspec.Struct, frozen=True, kw_only=True):
    """What the heartbeat engine knows about renewals. Times are BOOTTIME ns."""

    view: ViewId | None = None
    peers: tuple[
        tuple[int, int], ...
    ] = ()  # node id, and when this node sent the last heartbeat that the peer answered in the same view
    manager_at: int = 0  # when this node's manager was last a member of the view


class VoteRule(msgspec.Struct, frozen=True, kw_only=True):
    """Which answers make a majority of one electorate."""

    votes: tuple[tuple[int, int], ...]  # node id and votes
    needed: int
    tie_breaker: int = 0  # the id of the node with which half of the nodes' votes are enough
    blocking: int = (
        0  # so many votes of nodes are enough too, because they leave the other nodes no quorum; 0: none are
    )
    grants: tuple[
        tuple[int, int, int], ...
    ] = ()  # when an arbiter was asked (BOOTTIME ns), its votes, and the id of the node that asked


class FeederTerms(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager tells the feeder. Times are BOOTTIME ns."""

    node_id: int
    owed: Promise  # the other nodes may count on this
    requested: Promise  # at least as strong as `owed`; the manager announces it when the feeder enforces it
    needs_watchdog: bool  # without a watchdog, `requested` would be of no use to the other nodes
    fresh_ms: int  # for so long after a renewal the watchdog is always fed
    is_serving: bool  # a service may be running here
    found_at: int = 0  # when services were found that the cluster did not start under this promise; 0: none were
    rules: tuple[VoteRule, ...] = ()  # two while the settings change
    view: ViewId | None = None  # the manager's, if the engine tells its own in `Renewals`
    peers: tuple[tuple[int, int], ...] = ()  # as in `Renewals`, where the manager gets the answers itself (Corosync)
    manager_pid: int = 0  # added by the driver


class FeederReport(msgspec.Struct, frozen=True, kw_only=True):
    """What the feeder enforces. It can be weaker than requested if the watchdog is missing or cannot be that quick."""

    requested: Promise = NOTHING
    enforced: Promise = NOTHING
    reset_ms: int = 0  # from the last feeding until the watchdog has reset the node; 0: no watchdog is armed
    problem: str = ""  # why the configured watchdog is not armed
    longest_gap_ms: int = 0  # between two renewals while the node was serving, since the feeder started


class FeederState(msgspec.Struct, frozen=True, kw_only=True):
    """What the feeder leaves for the manager and for the next feeder. Times are BOOTTIME ns."""

    report: FeederReport
    checked_at: int
    renewed_at: int
    pid: int = 0
