"""The conditions for failover: how an absent node comes to be known as stopped.

This module decides whether the resources that an absent node may have run are certain to be stopped. It does not decide
which partition may act (quorum), how a node is stopped (fencing), or what is started afterwards (scheduler).

An absent node is known to be stopped by exactly one kind of evidence (`StopEvidence`). A decision of an arbiter (an
external tie-breaker) can be such evidence too. Anything else, and silence in particular, means "unknown", and unknown
never counts as "stopped".
"""

from __future__ import annotations

import enum


class Presence(enum.Enum):
    """The status of a node in the replicated state."""

    UNSEEN = "unseen"  # configured, but not seen since this cluster started
    JOINING = "joining"  # its manager is a member, but has not synchronized its state yet
    ONLINE = "online"  # a synced member
    IN_GRACE_PERIOD = "graced"  # the node is up but its manager is gone, and the grace period has not expired
    LOST = "lost"  # lost unexpectedly, or its grace period expired; it must be fenced
    DOWN = "down"  # power-off was confirmed by a fence device or by the operator
    LEFT = "left"  # left after a committed shutdown, with no resources running
    LEFT_WITH_SERVICES = (
        "holding"  # left after a committed shutdown with resources still running; its history lists them
    )
    # not fenced but presumed off, because the configuration says so or the node's lease expired
    PRESUMED_OFF = "lapsed"


class StopEvidence(enum.Enum):
    """How an absent node came to be known as stopped."""

    POWERED_OFF = "power"  # a fence device or the operator confirmed that it is off
    CLEAN_SHUTDOWN = "clean"  # it shut down cleanly
    PRESUMED_OFF = "lapse"  # it is presumed off, by configuration or because its lease expired


_EVIDENCE_BY_PRESENCE = {
    Presence.DOWN: StopEvidence.POWERED_OFF,
    Presence.LEFT: StopEvidence.CLEAN_SHUTDOWN,
    Presence.PRESUMED_OFF: StopEvidence.PRESUMED_OFF,
}


def stop_evidence(presence: Presence) -> StopEvidence | None:
    """Return the evidence that a node with this status runs no resources, or None if it is not known to be stopped."""
    return _EVIDENCE_BY_PRESENCE.get(presence)


def is_present(presence: Presence) -> bool:
    """Return whether the node counts as present, so that its resources neither may nor need to fail over."""
    return presence in (Presence.ONLINE, Presence.JOINING, Presence.IN_GRACE_PERIOD)


def blocks_failover(presence: Presence) -> bool:
    """Return whether the node is absent and not known to be stopped, so that any resource may still be running on it.

    A node that left with resources still running does not block failover. It is known exactly which resources those
    are, and the scheduler keeps only those from starting elsewhere.
    """
    return not is_present(presence) and stop_evidence(presence) is None and presence is not Presence.LEFT_WITH_SERVICES


def has_stopped_writing(presence: Presence) -> bool:
    """Return whether an absent node's replica of the log is certain to stay inactive until the node rejoins."""
    return stop_evidence(presence) is not None or presence is Presence.LEFT_WITH_SERVICES
