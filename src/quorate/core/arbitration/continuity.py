"""Tracks whether another partition may have had quorum while this partition had none. If so, a fenced node can no
longer be assumed to be stopped.

An *arbiter* is an external tie-breaker. It leases its votes to one partition at a time, and that lease is a *grant*.
Suppose that node A has fenced node B, and then cannot reach the arbiter for a while. B may boot, get the grant and
start services without A noticing. When A gets the grant back, it must treat B as lost again (rule 8 of
docs/decisions/0500-self-fencing-promises.md).

A short interruption is harmless. If this partition was without quorum for less than the length of a lease, no other
partition can have acquired the grant and let it expire. `arbitration/machine` asks this module whether that is so.
"""

from __future__ import annotations


class QuorumContinuity:
    """Remembers the time up to which no other partition can have had quorum."""

    def __init__(self) -> None:
        self.exclusive_until: int | None = None  # BOOTTIME ns; None if this node has never had quorum.
        self.view_began_at = 0  # When the current view (membership) began, in BOOTTIME ns.
        self._has_node_quorum = False  # The partition has quorum from the nodes' votes alone.

    def note_quorum(self, now: int, *, has_node_quorum: bool = False, leases_until: int = 0) -> None:
        """Record the partition's current quorum.

        `has_node_quorum` means that the nodes' votes alone give quorum. If quorum depends on grants, `leases_until` is
        when the first of their leases expires. With neither, the partition has no quorum.
        """
        if has_node_quorum or self._has_node_quorum or leases_until:
            self.exclusive_until = max(now, leases_until)
        self._has_node_quorum = has_node_quorum

    def on_release(self, now: int) -> None:
        """Note that this node releases a grant, which another partition may acquire from now on."""
        if self.exclusive_until is not None:
            self.exclusive_until = min(self.exclusive_until, now)

    def remaining_ns(self, lease_ns: int, now: int) -> int:
        """Return how much longer `is_unbroken` stays true if quorum is not regained. The limit is `lease_ns`."""
        if self._has_node_quorum:
            return lease_ns
        return 0 if self.exclusive_until is None else max(0, min(lease_ns, self.exclusive_until + lease_ns - now))

    def adopt_remaining_time(self, remaining_ns: int, lease_ns: int) -> None:
        """Adopt another member's `remaining_ns` if it lasts longer than this node's own.

        That time is counted from the start of this view (membership).
        """
        until = self.view_began_at + remaining_ns - lease_ns
        if remaining_ns > 0 and (self.exclusive_until is None or until > self.exclusive_until):
            self.exclusive_until = until

    def is_unbroken(self, lease_ns: int, now: int) -> bool:
        """Return whether a grant received now would prove that no other partition has had quorum since this one.

        It would if too little time has passed for another partition to acquire a lease and for that lease to expire.
        """
        return self._has_node_quorum or (self.exclusive_until is not None and now < self.exclusive_until + lease_ns)

    def may_have_had_rival_quorum(self, lease_ns: int, now: int) -> bool:
        """Return whether a grant may have given another partition quorum. `lease_ns` is 0 if no arbiter votes."""
        return lease_ns > 0 and not self.is_unbroken(lease_ns, now)
