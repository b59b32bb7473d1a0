"""Reads and writes the incident record (`model/state/incidents`). The manager never waits for a write."""

from __future__ import annotations

import contextlib
from collections import deque
from pathlib import Path

from quorate.base import atomic_file
from quorate.host.event_loop.disk_threads import WriteQueue
from quorate.model.state import recording
from quorate.model.state.incidents import BYTES_MAX, FILE_NAME

from .writer import LogCallback


class IncidentFile:
    """The file of the record. Create it before this manager begins its recording."""

    def __init__(self, state_dir: Path, report: LogCallback) -> None:
        """`report` is also called from the writing thread."""
        self._path, self._report = state_dir / FILE_NAME, report
        self._writes = WriteQueue()
        self._unsaved: deque[bytes] = deque(maxlen=1)  # While the disk hangs, only the newest record waits.
        self._has_failed = False
        # An idle manager does not write the record, so its recording tells better when it last ran.
        self.last_alive_at = 0
        with contextlib.suppress(OSError):
            files = (state_dir / recording.DIRECTORY).iterdir()
            self.last_alive_at = max((path.stat().st_mtime_ns for path in files), default=0)

    def load(self) -> bytes:
        try:
            with self._path.open("rb") as file:
                return file.read(BYTES_MAX)
        except FileNotFoundError:
            return b""
        except OSError as error:
            self._report("warning", "incidents-unreadable", {"error": str(error.strerror)})
            return b""

    def save(self, data: bytes) -> None:
        self._unsaved.append(data)
        self._writes.put(self._write, waits=False)

    def close(self) -> None:
        self._writes.finish()

    def _write(self) -> None:
        if not self._unsaved:
            return
        try:
            atomic_file.write(self._path, self._unsaved.pop(), 0o600)
        except OSError as error:
            if not self._has_failed:
                self._report("warning", "incidents-unsaved", {"error": str(error.strerror)})
            self._has_failed = True
        else:
            self._has_failed = False
