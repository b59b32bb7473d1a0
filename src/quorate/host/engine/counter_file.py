"""Stores the limit of the engine's view counter in a thread, so that a disk that hangs stops no heartbeat."""

from __future__ import annotations

from pathlib import Path

from quorate.base import atomic_file
from quorate.host import clock
from quorate.host.event_loop.disk_threads import WriteQueue
from quorate.host.log import Log
from quorate.model.ids import SECOND

RETRY_NS = 2 * SECOND


class ViewCounterFile:
    """Writes the newest requested limit, one write at a time, until it is durable."""

    def __init__(self, path: Path, log: Log) -> None:
        self._path = path
        self._log = log
        self._writes = WriteQueue()
        self._requested_limit = 0
        self._stored_limit = 0
        self._confirmed_limit = 0
        self._is_writing = False
        self._retry_at = 0  # This is 0 unless the last write has failed.

    def load(self) -> int:
        """Return the stored limit. On a new or damaged disk, return the wall-clock time in seconds."""
        try:
            return int(self._path.read_text())
        except FileNotFoundError:
            return clock.wall()
        except (OSError, ValueError) as error:
            self._log.write("warning", "counter-damaged", {"file": str(self._path), "error": str(error)})
            return clock.wall()

    def request_write(self, limit: int) -> None:
        self._requested_limit = limit

    def advance(self, now: int) -> int | None:
        """Begin a write if one is due. Return the limit that has become durable since the last call, if any."""
        if self._is_writing:
            self._writes.resume()  # The system may have had no thread to spare.
        elif self._stored_limit < self._requested_limit and now >= self._retry_at:
            self._is_writing = True
            self._writes.put(lambda: self._write(self._requested_limit, now))
        if self._confirmed_limit == self._stored_limit:
            return None
        self._confirmed_limit = self._stored_limit
        return self._confirmed_limit

    def _write(self, limit: int, began_at: int) -> None:
        try:
            atomic_file.write(self._path, str(limit).encode(), 0o644)
        except OSError as error:
            if not self._retry_at:
                self._log.write(
                    "error", "storage-failed", {"what": "The engine's counter", "error": str(error.strerror)}
                )
            self._retry_at = began_at + RETRY_NS
        else:
            self._stored_limit, self._retry_at = limit, 0
        finally:
            self._is_writing = False
