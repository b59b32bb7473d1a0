"""Decides when the key-value store's disk on this node counts as failed, and when it is tried again."""

from __future__ import annotations

from quorate.model.ids import MILLISECOND, SECOND

from .log import StoreLog

DISK_TIMEOUT_NS = 5 * SECOND  # A write that takes longer counts as a disk failure.
# A write that takes longer makes the clients of both nodes time out (`clients.REQUEST_TIMEOUT_NS`).
SLOW_WRITE_NS = 2500 * MILLISECOND
RETRY_INTERVAL_NS = 5 * SECOND
# A disk that works, but slowly, stays out for this long. Each synchronization with it holds up the other node for
# seconds, but without it nothing can fail over.
SLOW_DISK_PAUSE_NS = 120 * SECOND


class DiskHealth:
    """The state of this node's disk."""

    def __init__(self) -> None:
        self._failed_at: int | None = None
        self._failing_since = 0
        self.failure_code = "disk"  # The message code of the last failure.

    @property
    def has_failed(self) -> bool:
        return self._failed_at is not None

    def on_failed(self, code: str, now: int) -> None:
        if self._failed_at is None:
            self._failing_since = now
        self._failed_at, self.failure_code = now, code

    def on_recovered(self) -> None:
        self._failed_at = None

    def is_hung(self, log: StoreLog, now: int) -> bool:
        return (write := log.oldest_write) is not None and now - write.started_at >= DISK_TIMEOUT_NS

    def is_lagging(self, log: StoreLog, peer_saved_count: int, now: int) -> bool:
        """Return whether a change is about to time out that only waits for this disk."""
        write = log.oldest_write
        return write is not None and now - write.started_at >= SLOW_WRITE_NS and peer_saved_count > log.saved_count

    def is_still_slow(self, duration_ns: int, now: int) -> bool:
        """Return whether a failed disk must stay out, although a rewrite has succeeded in this time."""
        return duration_ns >= SLOW_WRITE_NS and now - self._failing_since < SLOW_DISK_PAUSE_NS

    def is_rewrite_due(self, log: StoreLog, now: int) -> bool:
        """Return whether the whole state must be written: to try a failed disk again, or to compact the journal."""
        if self._failed_at is None:
            return log.needs_compaction
        return not log.pending_writes and now - self._failed_at >= RETRY_INTERVAL_NS
