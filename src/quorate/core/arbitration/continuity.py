"""Whether another partition can have had quorum since this one last had it.

A node that was settled may boot, get an arbiter's grant and start services. So it stays settled only while this partition is sure that the
grant was nobody else's (rule 8 of docs/decisions/0500-self-fencing-promises.md).
"""

from __future__ import annotations


class Continuity:
    """Remembers until when no other partition could have quorum."""

    def __init__(self) -> None:
        self.exclusive_until: int | None = None  # BOOTTIME ns; None: this node has not had quorum
        self.view_began = 0
        self._by_nodes = False

    def note(self, now: int, *, by_nodes: bool = False, leases_until: int = 0) -> None:
        """Note the present quorum: by the nodes' votes alone, by grants whose first lease ends at `leases_until`, or none."""
        if by_nodes or self._by_nodes or leases_until:
            self.exclusive_until = max(now, leases_until)
        self._by_nodes = by_nodes

    def on_release(self, now: int) -> None:
        if self.exclusive_until is not None:
            self.exclusive_until = min(self.exclusive_until, now)

    def remaining_ns(self, lease_ns: int, now: int) -> int:
        """Return for how long `holds` stays true without another quorum, but at most one lease."""
        if self._by_nodes:
            return lease_ns
        return 0 if self.exclusive_until is None else max(0, min(lease_ns, self.exclusive_until + lease_ns - now))

    def adopt(self, remaining_ns: int, lease_ns: int) -> None:
        """Take over what remained for another member when this view began."""
        until = self.view_began + remaining_ns - lease_ns
        if remaining_ns > 0 and (self.exclusive_until is None or until > self.exclusive_until):
            self.exclusive_until = until

    def holds(self, lease_ns: int, now: int) -> bool:
        """Return whether a grant that this partition gets now follows its own quorum: another partition's lease would still be running."""
        return self._by_nodes or (self.exclusive_until is not None and now < self.exclusive_until + lease_ns)
