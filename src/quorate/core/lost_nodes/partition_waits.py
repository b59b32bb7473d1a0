"""Times the two waits that concern all absent nodes at once: after the manager's start, and after regained quorum.

Every node times them, but only the DC acts on them (`controller/absence`).
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence

from . import waits
from .outlook import Hold, HoldReason


class PartitionWaits:
    """Remembers when this manager started, and when its partition regained the permission to fence."""

    def __init__(self, token_ms: int) -> None:
        self.token_ms = token_ms
        self.started_at: int | None = None  # when this manager started, in ns
        self._could_fence = True  # as of the last agreed membership
        self._fence_permitted_at: int | None = None  # when this partition got permission to fence, in ns
        self._have_all_returned = False  # whether some membership since then has lacked only stopped nodes

    def record_permission(self, now: int, *, may_fence: bool) -> bool:
        """Record whether this partition may fence, and return whether the wait after regained quorum begins now."""
        is_regained, self._could_fence = may_fence and not self._could_fence, may_fence
        if is_regained:
            self._fence_permitted_at, self._have_all_returned = now, False
        return is_regained

    def on_all_returned(self) -> None:
        """Shorten the wait after regained quorum.

        The return of a single node is not enough, because it may lose its place again while other links are still down.
        """
        self._have_all_returned = True

    @property
    def quorum_regained_until(self) -> int:
        if self._fence_permitted_at is None:
            return 0
        return waits.quorum_regained_until(
            self._fence_permitted_at, self.token_ms, have_all_returned=self._have_all_returned
        )

    def holds_on(self, node: str, presence: Presence, dc_deadtime_ms: int, now: int) -> list[Hold]:
        holds = (
            self.never_seen_hold(node, presence, dc_deadtime_ms, now),
            self.quorum_regained_hold(node, presence, now),
        )
        return [hold for hold in holds if hold is not None]

    def quorum_regained_hold(self, node: str, presence: Presence, now: int) -> Hold | None:
        if presence not in (Presence.LOST, Presence.UNSEEN) or now >= self.quorum_regained_until:
            return None
        return Hold(node=node, reason=HoldReason.QUORUM_REGAINED, ends_at=self.quorum_regained_until)

    @property
    def meeting_until(self) -> int:
        return waits.meeting_until(self.started_at or 0)

    def never_seen_until(self, dc_deadtime_ms: int) -> int:
        return waits.never_seen_until(self.started_at or 0, dc_deadtime_ms)

    def never_seen_hold(self, node: str, presence: Presence, dc_deadtime_ms: int, now: int) -> Hold | None:
        ends_at = self.never_seen_until(dc_deadtime_ms)
        if presence is not Presence.UNSEEN or self.started_at is None or now >= ends_at:
            return None
        return Hold(node=node, reason=HoldReason.NEVER_SEEN, ends_at=ends_at)
