"""Keeps a burst of crashes from using up a `migration-threshold` that was chosen for polling.

With polling, a crashed service stays down until its next monitor, and cannot crash again meanwhile. An event brings it
back at once, into whatever killed it. So a failure that is counted ahead of its regular monitor opens a *burst*, which
lasts for one monitor interval from the recovery. Further failures that events reveal in that time are recovered, but
add nothing to the fail count. Each member follows the results of all nodes, because the recovery may be a move.

The reasons are in docs/decisions/0301.
"""

from __future__ import annotations

import msgspec

from quorate.model.bounded import put_bounded
from quorate.model.cib.status import COMPLETE, expected_rc_of
from quorate.model.entries import ActionResult, HistoryCleared, ServiceEvent
from quorate.model.ids import MILLISECOND

from .gaps import RECOVERY_NS
from .results import OCF_OK, OCF_PROMOTED

BURSTS_MAX = 1024


class FailureBurst(msgspec.Struct, kw_only=True):
    """The time after a failure that was counted early."""

    interval_ms: int  # of the monitor that failed
    recovering_operation: str  # "start", or "promote" if a promoted instance has failed
    ends_at: int | None = None  # None until the service has been recovered
    # The service was recovered on this node. The other instances of a clone count their own failures.
    is_local: bool = False


class FailureBursts:
    """The bursts that one node knows of, by resource."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._bursts: dict[str, FailureBurst] = {}

    def covers(self, resource: str, failed_at: int) -> bool:
        """Return whether a failure on this node at that time belongs to one that was already counted."""
        burst = self._bursts.get(resource)
        return burst is not None and burst.is_local and burst.ends_at is not None and failed_at < burst.ends_at

    def mark_event(self, resource: str, event: ServiceEvent, monitor_due_at: int, now: int) -> ServiceEvent:
        """Return the event of a failed monitor, with the mark that says whether it opens or continues a burst."""
        if self.covers(resource, now - event.age_ms * MILLISECOND):
            return msgspec.structs.replace(event, is_repeat=True)
        return msgspec.structs.replace(event, is_early=now < monitor_due_at)

    def on_result_applied(self, result: ActionResult, now: int) -> None:
        if result.event is not msgspec.UNSET:
            if result.event.is_early and not self.covers(result.resource, now):
                operation = "promote" if expected_rc_of(result.key) == OCF_PROMOTED else "start"
                new_burst = FailureBurst(interval_ms=result.interval_ms, recovering_operation=operation)
                put_bounded(self._bursts, result.resource, new_burst, BURSTS_MAX)
        elif result.resource in self._bursts:
            burst = self._bursts[result.resource]
            if (result.operation, result.status, result.rc) == (burst.recovering_operation, COMPLETE, OCF_OK):
                burst.ends_at = burst.ends_at or now + burst.interval_ms * MILLISECOND + RECOVERY_NS
                burst.is_local |= result.node == self._node

    def on_history_cleared(self, cleanup: HistoryCleared) -> None:
        """Let the next failure count, because the one that opened the burst has been forgotten."""
        if cleanup.failcounts and not cleanup.fences and cleanup.operation in (None, "monitor"):
            self._bursts = {name: burst for name, burst in self._bursts.items() if not cleanup.applies_to(name)}
