"""Chooses the self-fencing promise that a node should make, from the cluster's options and settings.

A promise is a node's guarantee that its services are off within `off_ms` after its last renewal (confirmation by a
majority). The feeder, which feeds the watchdog, enforces it. An arbiter is an external tie-breaker, which gives its
vote as a time-limited grant.

This module only computes which promise the options ask for. `manager/own_promise` decides when the node may switch to a
weaker one. The doctor (the cluster's health check) and `quorate prove` also use this module.
"""

from __future__ import annotations

import msgspec

from quorate.core.quorum.stop_timeouts import clean_stop_ms, longest_configured_stop_ms
from quorate.model.arbiters import Arbiter, Nature
from quorate.model.cib import Cib
from quorate.model.fencing.configuration import node_attributes, read_devices
from quorate.model.options import ClusterOptions
from quorate.model.promises import AUTO, DRIFT_PPM, GRANT_MS, MARGIN_MS, Promise, failover_ms, has_feeder, off_ms_within
from quorate.model.values import is_true

from .feeding import DEFAULT_PROMISE_WATCHDOG_MS

RENEWAL_FRESH_TOKENS = 2  # a renewal counts as fresh for this many token timeouts
RENEWAL_FRESH_MS_MIN = 2_000  # an arbiter's grant is renewed once a second, regardless of the token timeout
WATCHDOG_MS_MIN = 2_000
WATCHDOG_AGENT = "fence_watchdog"  # Pacemaker's pseudo fence agent for watchdog self-fencing
# A node with an older quorate version (without promises) notices within this many token timeouts that it is cut off.
_DETECTION_TOKENS = 4


class PromiseTiming(msgspec.Struct, frozen=True, kw_only=True):
    """The settings from which a promise is derived. Times are in milliseconds."""

    token_ms: int
    watchdog_ms: int  # the configured timeout; 0 if the nodes have no watchdog
    arbiters: tuple[Arbiter, ...]
    stall_ms: int  # how long the manager (the node's main cluster process) may hang before it counts as stalled
    grace_ms: int  # the grace period: how long the other nodes wait for an absent manager to return
    engine: str  # the name of the messaging layer, such as "corosync"
    shares_quorum: bool  # each of two partitions may have quorum (two_node)

    @property
    def fresh_ms(self) -> int:
        """How long after a renewal the next one may still arrive in normal operation.

        The time is doubled with Corosync. Renewals are then messages between the managers, which are less punctual than
        heartbeats.
        """
        return max(RENEWAL_FRESH_MS_MIN, RENEWAL_FRESH_TOKENS * self.token_ms) * (2 if self.engine == "corosync" else 1)

    def fresh_ms_for_promise(self, owed_promise: Promise) -> int:
        """Return `fresh_ms`, reduced if necessary so that the node can keep `owed_promise`.

        The node may have made that promise when the token timeout was shorter, and is still bound by it.
        """
        return (
            max(RENEWAL_FRESH_MS_MIN, owed_promise.off_ms - DEFAULT_PROMISE_WATCHDOG_MS)
            if 0 < owed_promise.off_ms < self.shortest_off_ms
            else self.fresh_ms
        )

    @property
    def drift_ppm(self) -> int:
        """The largest clock drift to allow for, in parts per million."""
        return max([DRIFT_PPM, *(arbiter.drift_ppm for arbiter in self.arbiters)])

    @property
    def arbiter_wait_ms(self) -> int:
        """How long a partition keeps its services while it waits for an arbiter's first answer."""
        return 2 * max(
            (arbiter.timeout_ms for arbiter in self.arbiters if arbiter.nature is not Nature.POSTPONE), default=0
        )

    @property
    def shortest_off_ms(self) -> int:
        """The shortest `off_ms` that a node can promise."""
        return self.fresh_ms + WATCHDOG_MS_MIN

    @property
    def shortest_failover_ms(self) -> int:
        """The lowest value of `failover-time` that the token timeout and a watchdog allow, rounded up to whole seconds."""
        return -(-failover_ms(self.shortest_off_ms, self.token_ms, self.drift_ppm) // 1_000) * 1_000


def no_promise_reason(cib: Cib, options: ClusterOptions, timing: PromiseTiming, node: str) -> str:
    """Return the reason code if the node should make no promise, or "" if it should make one.

    With stonith-watchdog-timeout, the watchdog is a fence device. It then resets a node even in maintenance and under
    any no-quorum-policy, as SBD does.
    """
    if not has_feeder(timing.watchdog_ms, timing.arbiters):
        return "no-feeder"
    if timing.shares_quorum:
        return "two-node"
    if options.effective_no_quorum_policy == "ignore":
        return "ignore"
    if options.stonith_enabled and not timing.watchdog_ms:
        return "no-watchdog"
    if _fences_by_watchdog(options, timing):
        return ""
    if options.effective_no_quorum_policy in ("freeze", "demote"):
        return options.effective_no_quorum_policy
    return "maintenance" if _is_in_maintenance(cib, options, node) else ""


def desired_promise(cib: Cib, options: ClusterOptions, timing: PromiseTiming, node: str) -> Promise:
    """Return the promise that the node should make, if its watchdog works as configured."""
    if reason := no_promise_reason(cib, options, timing, node):
        return Promise(reason=reason)
    if isinstance(options.failover_time_ms, int):
        # `GRANT_MS`: a standby node asks an arbiter for its grant this much later than the active node
        off_ms = off_ms_within(options.failover_time_ms - timing.token_ms - GRANT_MS, timing.drift_ppm)
        reason = "failover-time"
    elif _fences_by_watchdog(options, timing):
        off_ms, reason = off_ms_within(options.watchdog_wait_ms, timing.drift_ppm), "watchdog-timeout"
    elif options.failover_time_ms == AUTO and not (options.stonith_enabled and _has_fence_device(cib)):
        off_ms, reason = timing.fresh_ms + DEFAULT_PROMISE_WATCHDOG_MS, "auto"
    else:
        off_ms, reason = _clean_stop_off_ms(cib, timing), "clean-stop"
    if off_ms < timing.shortest_off_ms:
        off_ms, reason = timing.shortest_off_ms, "too-short"
    return _make_promise(off_ms, reason, options, timing)


def assumed_promise(
    cib: Cib, options: ClusterOptions, timing: PromiseTiming, node: str, *, is_unarmed: bool = False
) -> Promise:
    """Return the promise that is assumed for a node that has not stated one.

    A node with an older quorate version states no promise. It still self-fences within the time computed here, and
    expects the same of other nodes. The time covers noticing that it is cut off, waiting for its arbiter, stopping its
    services, and a reset by the watchdog if its manager hangs.

    `is_unarmed` says that the node's watchdog could not be armed.
    """
    if is_unarmed:
        timing = msgspec.structs.replace(timing, watchdog_ms=0)
    reason = no_promise_reason(cib, options, timing, node)
    if reason:
        return Promise(reason="no-watchdog" if is_unarmed and reason == "no-feeder" else reason)
    off_ms = (
        _DETECTION_TOKENS * timing.token_ms
        + timing.arbiter_wait_ms
        + longest_configured_stop_ms(cib)
        + timing.stall_ms
        + timing.watchdog_ms
    )
    if _fences_by_watchdog(options, timing):
        off_ms = min(off_ms, off_ms_within(options.watchdog_wait_ms, timing.drift_ppm))
    return _make_promise(max(off_ms, timing.shortest_off_ms), "assumed", options, timing)


def _make_promise(off_ms: int, reason: str, options: ClusterOptions, timing: PromiseTiming) -> Promise:
    return Promise(
        off_ms=off_ms,
        has_watchdog=timing.watchdog_ms > 0,
        resets_when_idle=_fences_by_watchdog(options, timing),
        grace_ms=timing.grace_ms,
        reason=reason,
    )


def _clean_stop_off_ms(cib: Cib, timing: PromiseTiming) -> int:
    """Return a time that lets a node stop its services, or have a hanging manager replaced, before it is reset."""
    stop_ms = clean_stop_ms(cib)
    return max(
        timing.fresh_ms + stop_ms + timing.watchdog_ms,
        timing.token_ms + timing.arbiter_wait_ms + stop_ms + MARGIN_MS,
        timing.stall_ms + max(timing.watchdog_ms, WATCHDOG_MS_MIN),
    )


def _is_in_maintenance(cib: Cib, options: ClusterOptions, node: str) -> bool:
    return options.maintenance_mode or is_true(node_attributes(cib, node).get("maintenance"))


def _fences_by_watchdog(options: ClusterOptions, timing: PromiseTiming) -> bool:
    return options.stonith_enabled and options.watchdog_wait_ms > 0 and timing.watchdog_ms > 0


def _has_fence_device(cib: Cib) -> bool:
    return any(device.agent != WATCHDOG_AGENT for device in read_devices(cib))
