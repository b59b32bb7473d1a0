"""Combines the waits for a lost node into one answer: when the cluster may act, and when it expects the proof.

A *hold* is a running wait, during which the cluster neither fences the node nor presumes it off. Holds overlap, so the
last one counts. A *proof* is a way in which the node can come to count as stopped. One proof is enough. A promise
does not delay a fence device, and counts only if there is none or all have failed. An operator's confirmation is always
possible, and is not listed.

An outlook is a forecast, and permits nothing. Its times are this node's BOOTTIME in ns, and are never replicated.
"""

from __future__ import annotations

import enum

import msgspec

NEVER = 1 << 62  # The end time of a wait that never times out.


class HoldReason(enum.Enum):
    """The wait that a hold belongs to (see the table in `waits`). The values appear in the status."""

    MANAGER_GRACE = "manager-grace"
    ENGINE_RESTART = "engine-restart"  # This includes an engine change.
    REST_OF_TOKEN = "rest-of-token"
    FAILOVER_DELAY = "failover-delay"
    NEVER_SEEN = "never-seen"
    QUORUM_REGAINED = "quorum-regained"
    REJOIN = "rejoin"
    STALE_REQUEST = "stale-request"
    SECOND_BOOT = "second-boot"


class Hold(msgspec.Struct, frozen=True, kw_only=True):
    """A running wait for one node."""

    node: str
    reason: HoldReason
    ends_at: int  # This is the latest end, or `NEVER` if only an operator or the node's return ends the wait.


class ProofKind(enum.Enum):
    DEVICE = enum.auto()
    PROMISE = enum.auto()
    ASSUMPTION = enum.auto()  # The operator has disabled fencing, and nothing else proves the stop.


class Proof(msgspec.Struct, frozen=True, kw_only=True):
    """One way in which the cluster can, by itself, come to count a node as stopped."""

    kind: ProofKind
    ready_at: int | None  # This ignores the holds. It is None for a device, which may answer at any time or fail.


class Outlook(msgspec.Struct, frozen=True, kw_only=True):
    """What stands between a lost node and the failover of its services."""

    holds: tuple[Hold, ...]
    proofs: tuple[Proof, ...]

    @property
    def last_hold(self) -> Hold | None:
        """The hold that ends last. Of those that end together, it is the first."""
        return max(self.holds, key=lambda hold: hold.ends_at, default=None)

    @property
    def act_at(self) -> int:
        """When the last hold ends, or 0 if there is none."""
        return max((hold.ends_at for hold in self.holds), default=0)

    @property
    def free_at(self) -> int | None:
        """When the node will count as stopped, or None if that depends on a device or on an operator."""
        ready_times = [proof.ready_at for proof in self.proofs if proof.ready_at is not None]
        if not ready_times or len(ready_times) < len(self.proofs):
            return None
        return max(self.act_at, min(ready_times))

    def awaits_promise(self, now: int) -> bool:
        """Return whether the failover depends on no device, and on a promise that has not expired yet."""
        return self.free_at is not None and any(
            proof.kind is ProofKind.PROMISE and now < (proof.ready_at or 0) for proof in self.proofs
        )
