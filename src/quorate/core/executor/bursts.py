"""Keeps a burst of crashes from using up a `migration-threshold` that was chosen for polling.

With polling, a crashed service stays down until its next monitor, and cannot crash again meanwhile. An event brings it
back at once, into whatever killed it. So a failure that is counted ahead of its regular monitor opens a *burst*, which
lasts for one monitor interval from the recovery. Further failures that events reveal in that time are recovered, but
add nothing to the fail count. Each member follows the results of all nodes, because the recovery may be a move. A
remote node sees only its own results, so the request for a monitor says how long a burst still lasts there.

The reasons are in docs/decisions/0301.
"""

from __future__ import annotations

import msgspec

from quorate.model.bounded import put_bounded
from quorate.model.cib.status import expected_rc_of
from quorate.model.entries import ActionRequest, ActionResult, HistoryCleared, ServiceEvent
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OCF_OK, OCF_PROMOTED, OP_STATUS_COMPLETE
from quorate.model.values import parse_digits

from .gaps import RECOVERY_NS

BURSTS_MAX = 1024
BURST_META = "burst_left_ms"  # The meta attribute in requests to a remote node.


class FailureBurst(msgspec.Struct, kw_only=True):
    """The time after a failure that was counted early."""

    interval_ms: int  # of the monitor that failed
    recovering_operation: str  # "start", or "promote" if a promoted instance has failed
    ends_at: int | None = None  # None until the service has been recovered
    # The service was recovered on these nodes. The other instances of a clone count their own failures.
    nodes: tuple[str, ...] = ()


class FailureBursts:
    """The bursts that one node knows of, by resource."""

    def __init__(self, node: str) -> None:
        self._node = node
        self._bursts: dict[str, FailureBurst] = {}

    def covers(self, resource: str, failed_at: int) -> bool:
        """Return whether a failure on this node at that time belongs to one that was already counted."""
        return self._time_left_ns(resource, self._node, failed_at) > 0

    def _time_left_ns(self, resource: str, node: str, now: int) -> int:
        burst = self._bursts.get(resource)
        return 0 if burst is None or burst.ends_at is None or node not in burst.nodes else burst.ends_at - now

    def mark_request(self, request: ActionRequest, now: int) -> ActionRequest:
        """Return a request for a remote node. A recurring monitor gets the time that is left of a burst there."""
        left_ms = self._time_left_ns(request.resource, request.node, now) // MILLISECOND
        if left_ms <= 0 or not request.interval_ms:
            return request
        return msgspec.structs.replace(request, meta=request.meta | {BURST_META: str(left_ms)})

    def on_monitor_requested(self, monitor: ActionRequest, now: int) -> None:
        """Continue the burst that `mark_request` has entered in the request."""
        if BURST_META in monitor.meta and monitor.meta[BURST_META].isdecimal():
            ends_at = now + parse_digits(monitor.meta[BURST_META]) * MILLISECOND
            burst = FailureBurst(
                interval_ms=monitor.interval_ms, recovering_operation="start", ends_at=ends_at, nodes=(self._node,)
            )
            put_bounded(self._bursts, monitor.resource, burst, BURSTS_MAX)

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
            if (result.operation, result.status, result.rc) == (burst.recovering_operation, OP_STATUS_COMPLETE, OCF_OK):
                burst.ends_at = burst.ends_at or now + burst.interval_ms * MILLISECOND + RECOVERY_NS
                if now < burst.ends_at and result.node not in burst.nodes:
                    burst.nodes += (result.node,)

    def on_history_cleared(self, cleanup: HistoryCleared) -> None:
        """Let the next failure count, because the one that opened the burst has been forgotten."""
        if cleanup.failcounts and not cleanup.fences and cleanup.operation in (None, "monitor"):
            self._bursts = {name: burst for name, burst in self._bursts.items() if not cleanup.applies_to(name)}
