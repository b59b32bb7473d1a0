"""Decides whether to keep feeding the watchdog, and whether a service may start, on a node that has promised to
self-fence when it is cut off.

The *promise* is that the node's services are off within `off_ms` after its last *renewal*, the last time that a
majority of the votes answered it. The other nodes fail over after that time, so the promise must hold even if the
manager hangs. A small separate process, the *feeder*, therefore enforces it.

For example, take an `off_ms` of 10 s and a watchdog timeout of 5 s. The feeder stops feeding 5 s after the last
renewal, so that the watchdog resets the node in time. If a renewal still arrives, feeding resumes. If the node is still
up after 10 s, the feeder self-fences it. While the node runs no services, there is normally no deadline.

The feeder gets its instructions (the *terms*) from the manager. A node *owes* a promise while other nodes may still
rely on it. A *grant* is the vote of an arbiter (an external tie-breaker).

The daemon and the simulator both use this module. It implements rules 1, 2 and 5 of
docs/decisions/0500-self-fencing-promises.md, and the first half of rule 9. `choice` decides which promise a node makes.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import (
    NOTHING,
    FeederReport,
    FeederState,
    FeederTerms,
    Promise,
    Renewals,
    VoteRule,
)
from quorate.model.sentences import Sentence, say

CHECK_INTERVAL_NS = 500 * MILLISECOND  # between two checks of the feeder
# the interval while the watchdog is not fed; it is short so that a late renewal can still save the node
URGENT_CHECK_INTERVAL_NS = 100 * MILLISECOND
FEEDER_SILENT_NS = 3 * SECOND  # a feeder that has not checked for this long is not enforcing anything


class FeederAction(enum.Enum):
    """What the feeder must do now."""

    FEED = "feed"
    STARVE = "starve"  # stop feeding the watchdog, so that it resets the node in time
    SELF_FENCE = "self-fence"


def last_renewal_at(terms: FeederTerms, renewals: Renewals, now: int) -> int:
    """Return the time of the last renewal, or 0 if there was none.

    That is the latest time T such that a majority of the votes has answered at or after T. While the set of voters is
    changing, both the old and the new set need such a majority.

    If this node's manager is absent, heartbeats count only until the manager's grace period is over. The other nodes
    then regard this node as lost.
    """
    grace_ends_at = renewals.manager_at + terms.requested.grace_ms * MILLISECOND
    answered_at = {peer: min(at, grace_ends_at) for peer, at in renewals.peers}
    for peer, at in terms.peers:
        answered_at[peer] = max(at, answered_at.get(peer, 0))
    answered_at[terms.node_id] = now
    return min((_majority_since(rule, answered_at) for rule in terms.rules), default=0)


def _majority_since(rule: VoteRule, answered_at: Mapping[int, int]) -> int:
    """Return the latest time T such that the voters that answered at or after T satisfy `rule`, or 0."""
    voters = [(answered_at.get(node, 0), votes, node) for node, votes in rule.votes]
    # A peer may hold an arbiter's grant. It counts only up to that peer's last answer, because the peer may have been
    # cut off since.
    grants = [(min(at, answered_at.get(holder, 0)), votes, 0) for at, votes, holder in rule.grants]
    expected_votes = sum(votes for _, votes in rule.votes)
    total_votes = node_votes = 0
    has_tie_breaker = False
    for at, votes, node in sorted([*voters, *grants], reverse=True):
        total_votes += votes
        node_votes += votes if node else 0
        has_tie_breaker = has_tie_breaker or 0 != node == rule.tie_breaker
        if (
            total_votes >= rule.needed
            # `blocking` node votes are enough too, because they leave the other nodes without quorum
            or 0 < rule.blocking <= node_votes
            or (has_tie_breaker and 2 * node_votes >= expected_votes)
        ):
            return at
    return 0


def watchdog_timeout_ms(
    promise: Promise, terms: FeederTerms, configured_ms: int, expiries_before_reset: int = 1
) -> int:
    """Return the timeout to give the watchdog: the longest that fits the promise, in whole seconds, and at most the
    configured one.

    `expiries_before_reset` is how often the device must expire before it resets the node. The timeout is divided by
    that number, but not to less than `terms.watchdog_min_ms`. If the reset then takes too long for the promise,
    the promise is lengthened.
    """
    if not promise.off_ms:
        return configured_ms
    available_ms = promise.off_ms - terms.fresh_ms
    fitting_ms = max(available_ms // expiries_before_reset, min(available_ms, terms.watchdog_min_ms))
    return configured_ms if fitting_ms >= configured_ms else max(1_000, fitting_ms // 1_000 * 1_000)


class PromiseEnforcer:
    """Enforces one node's promise.

    At each check, call `choose_promise`, set the watchdog's timeout, call `enforce`, and act on `next_action`. The
    *terms* are the manager's instructions to the feeder: the requested and the owed promise, the voting rules, and
    whether services are running.
    """

    def __init__(self, previous_state: FeederState | None = None) -> None:
        self.renewed_at = previous_state.renewed_at if previous_state is not None else 0
        self.report = previous_state.report if previous_state is not None else FeederReport()
        self._terms: FeederTerms | None = None
        self._was_serving = False

    def choose_promise(self, terms: FeederTerms, renewals: Renewals, now: int) -> Promise:
        """Record the latest terms and renewals, and return the promise to enforce.

        The requested promise may have a shorter deadline than the owed one. If the node runs services and its renewal
        is already late, that deadline could reset it needlessly. It then stays with the owed promise.
        """
        deadline, self._terms = self.deadline, terms
        renewed_at = max(self.renewed_at, last_renewal_at(terms, renewals, now))
        if self.report.reset_ms and deadline is not None and renewed_at > deadline:
            renewed_at = self.renewed_at  # The node was paused with its watchdog, and the promise expired meanwhile.
        if renewed_at > self.renewed_at > 0 and self._was_serving and self.report.enforced.off_ms:
            gap_ms = (
                (now - self._countdown_start(terms)) // SECOND * 1_000
            )  # in whole seconds, so that the report seldom changes
            self.report = msgspec.structs.replace(self.report, longest_gap_ms=max(self.report.longest_gap_ms, gap_ms))
        self.renewed_at, self._was_serving = renewed_at, terms.is_serving
        is_fresh = now <= renewed_at + terms.fresh_ms * MILLISECOND
        return (
            terms.requested
            if is_fresh or not terms.is_serving or terms.requested == self.report.requested
            else terms.binding_promise
        )

    def enforce(self, promise: Promise, reset_ms: int, problem: str = "", *, is_pending: bool = False) -> None:
        """Enforce the promise as far as the watchdog allows.

        `reset_ms` is the time from the last feed until the watchdog has reset the node, or 0 if no watchdog is armed.
        `problem` says why the configured watchdog is not armed. `is_pending` means that the feeder has not tried to arm
        the watchdog yet, so its report does not acknowledge the promise.
        """
        terms = self._terms
        assert terms is not None
        effective = terms.binding_promise if terms.needs_watchdog and not reset_ms else promise
        enforced = NOTHING
        if effective.off_ms:
            enforced = msgspec.structs.replace(
                effective, off_ms=max(effective.off_ms, terms.fresh_ms + reset_ms), has_watchdog=bool(reset_ms)
            )
        acknowledged = NOTHING if is_pending else promise
        self.report = msgspec.structs.replace(
            self.report, requested=acknowledged, enforced=enforced, reset_ms=reset_ms, problem=problem
        )

    @property
    def deadline(self) -> int | None:
        """The time by which this node must be off, or None if there is no such deadline.

        If the watchdog is too slow for the promise that the node owes, the feeder itself still meets the deadline.
        """
        terms, off_ms = self._terms, self.report.enforced.off_ms
        if terms is None or not terms.is_serving or not off_ms:
            return None
        return self._countdown_start(terms) + min(off_ms, terms.binding_promise.off_ms or off_ms) * MILLISECOND

    def _countdown_start(self, terms: FeederTerms) -> int:
        """Return the time from which `off_ms` is counted, which is normally that of the last renewal.

        The manager may discover running services long after the last renewal (`terms.services_found_at`). The count
        then starts at that discovery, so that the services get the full time to stop.
        """
        return (
            terms.services_found_at
            if terms.services_found_at > self.renewed_at + terms.fresh_ms * MILLISECOND
            else self.renewed_at
        )

    def next_action(self, now: int) -> FeederAction:
        deadline = self.deadline
        if deadline is None:
            return FeederAction.FEED
        if now >= deadline:
            return FeederAction.SELF_FENCE
        assert self._terms is not None
        reset_by = self._countdown_start(self._terms) + self.report.enforced.off_ms * MILLISECOND
        return FeederAction.FEED if now + self.report.reset_ms * MILLISECOND <= reset_by else FeederAction.STARVE

    def time_to_next_check_ns(self, now: int) -> int:
        """Return the time until the next check."""
        deadline = self.deadline
        if deadline is None:
            return CHECK_INTERVAL_NS
        return max(
            MILLISECOND,
            min(
                CHECK_INTERVAL_NS if self.next_action(now) is FeederAction.FEED else URGENT_CHECK_INTERVAL_NS,
                deadline - now,
            ),
        )

    def state(self, now: int, pid: int = 0) -> FeederState:
        return FeederState(report=self.report, checked_at=now, renewed_at=self.renewed_at, pid=pid)


def start_refusal(terms: FeederTerms, renewals: Renewals, feeder: FeederState | None, now: int) -> Sentence | None:
    """Return the reason why no service may be started or promoted now, or None if one may.

    The manager's I/O loop calls this after it has given `terms` to the feeder, and right before it runs the agent. A
    manager that hung after its decision therefore cannot start anything late.
    """
    if not terms.binding_promise.off_ms:
        return None
    if feeder is None or now > feeder.checked_at + FEEDER_SILENT_NS:
        return say("promise.no-feeder")
    report = feeder.report
    if not report.enforced.covers(terms.binding_promise):
        return say("promise.not-armed")
    if terms.view is not None and terms.view != renewals.view:
        return say("promise.view-over")
    feeding_ms = report.enforced.off_ms - report.reset_ms
    return (
        None if now <= last_renewal_at(terms, renewals, now) + feeding_ms * MILLISECOND else say("promise.not-renewed")
    )
