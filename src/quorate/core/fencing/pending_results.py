"""Keeps the results that this node has submitted until they are in the replicated log, which may lose them."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries


class PendingResults:
    """Submits the results of this node's jobs, and resubmits them for as long as their requests are open."""

    def __init__(self, outputs: fx.Effects) -> None:
        self.unapplied: dict[str, entries.FenceResult] = {}  # By request id.
        # For the successes among them: how long the devices took, also if the target was off already.
        self.device_ms_by_request: dict[str, int] = {}
        self._outputs = outputs

    def submit(self, result: entries.FenceResult) -> None:
        self.unapplied[result.id] = result
        self._outputs.log(result)

    def on_applied(self, request_id: str) -> None:
        self.unapplied.pop(request_id, None)

    def on_lost(self, request_id: str, state: ReplicatedState, *, is_synced: bool) -> None:
        """Resubmit a result that the log has lost. While the members are not synchronized, it waits for `resubmit`."""
        result, fence = self.unapplied.get(request_id), state.fences.get(request_id)
        if result is None or fence is None or not fence.is_open:
            self.unapplied.pop(request_id, None)
            self.device_ms_by_request.pop(request_id, None)
        elif is_synced:
            self._outputs.log(result)

    def resubmit(self, state: ReplicatedState) -> None:
        """Resubmit all results that are still needed. Call this when the members have synchronized."""
        for request_id in sorted(self.unapplied):
            self.on_lost(request_id, state, is_synced=True)
