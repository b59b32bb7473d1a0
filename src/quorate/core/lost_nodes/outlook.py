"""Combines the waits for a lost node into one answer: when the cluster may act, and when it expects the proof.

A *hold* is a running wait, during which the cluster neither fences the node nor presumes it off. Holds overlap, so the
last one counts. A *proof* is a way in which the node can come to count as stopped. One proof is enough. A promise
does not delay a fence device, and counts only if there is none or all have failed. An operator's confirmation is always
possible, and is not listed.

`HOLD_RULES` says who obeys which hold. The acting code reads it through `held_until`, and the status through `Outlook`.

An outlook is a forecast, and permits nothing. Its times are this node's BOOTTIME in ns, and are never replicated.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterable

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


class Actor(enum.Enum):
    """Who obeys a hold."""

    # Every member, even for harmless services. Its parts learn only the node's name, from `postponed_nodes`.
    EVERY_MEMBER = enum.auto()
    DC = enum.auto()  # It neither begins the graph's fencing of the node, nor presumes the node off.
    REQUESTER = enum.auto()  # The node that would put the cluster's fencing request into the log.
    HOLDER = enum.auto()  # The part that times the wait. Until it ends, the scheduler does not see the node as absent.


class HoldRule(msgspec.Struct, frozen=True):
    """How the cluster treats the holds of one reason."""

    actor: Actor
    message_code: str  # The status names the hold with this message, which has the fields `node` and `seconds`.
    wait_code: str = "hold"  # The code of the wait in the status, for programs.
    is_node_expected: bool = False  # The node is not lost, so the status only has a line about it at the top.


HOLD_RULES = {
    HoldReason.ENGINE_RESTART: HoldRule(Actor.EVERY_MEMBER, "manager.engine-expected", wait_code="engine"),
    HoldReason.REST_OF_TOKEN: HoldRule(Actor.EVERY_MEMBER, "manager.rest-of-token", wait_code="engine"),
    # Its messages also name the command that ends it (`manager/hold_waits`).
    HoldReason.FAILOVER_DELAY: HoldRule(Actor.EVERY_MEMBER, "manager.takeover-soon", wait_code="takeover"),
    HoldReason.NEVER_SEEN: HoldRule(Actor.DC, "manager.never-seen", is_node_expected=True),
    HoldReason.QUORUM_REGAINED: HoldRule(Actor.DC, "manager.quorum-regained"),
    HoldReason.STALE_REQUEST: HoldRule(Actor.REQUESTER, "manager.stale-request"),
    HoldReason.SECOND_BOOT: HoldRule(Actor.REQUESTER, "manager.second-boot"),
    HoldReason.MANAGER_GRACE: HoldRule(Actor.HOLDER, "manager.manager-grace", is_node_expected=True),
    HoldReason.REJOIN: HoldRule(Actor.HOLDER, "manager.rejoin", is_node_expected=True),
}


class Hold(msgspec.Struct, frozen=True, kw_only=True):
    """A running wait for one node."""

    node: str
    reason: HoldReason
    ends_at: int  # This is the latest end, or `NEVER` if only an operator or the node's return ends the wait.

    @property
    def rule(self) -> HoldRule:
        return HOLD_RULES[self.reason]


def postponed_nodes(holds: Iterable[Hold]) -> tuple[str, ...]:
    """Return the nodes with a hold that every member obeys, sorted."""
    return tuple(sorted({hold.node for hold in holds if hold.rule.actor is Actor.EVERY_MEMBER}))


def held_until(actor: Actor, node: str, holds: Iterable[Hold], postponed: Collection[str]) -> int:
    """Return until when an actor must not act against a node, or 0 if it may act now.

    `holds` are those that the actor times itself, and `postponed` is the result of `postponed_nodes`. For a postponed
    node the result is `NEVER`, because a new situation announces the end of that wait.
    """
    if node in postponed:
        return NEVER
    return max((hold.ends_at for hold in holds if hold.node == node and hold.rule.actor is actor), default=0)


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

    def obeyed_by(self, actor: Actor) -> Outlook:
        """Return the outlook with only the holds of this actor."""
        return Outlook(holds=tuple(hold for hold in self.holds if hold.rule.actor is actor), proofs=self.proofs)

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
