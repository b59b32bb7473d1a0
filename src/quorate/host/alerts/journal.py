"""Persists the alert records (such as alerts queued for delivery), so that a restarted manager daemon can resume
sending them. There are two journal files, one in the run directory and one in the state directory.

The file in the run directory is written synchronously. It survives a manager that is killed right after it learned of
an event. It needs no flush, so the event loop does not wait for a disk. The file in the state directory is written and
flushed by a thread, and survives a reboot. Both get the same numbered records, and a new manager uses the file with the
higher last number.

A record consists of its length, a CRC, its sequence number and its payload. A truncated or damaged tail is skipped and
reported.

If a directory cannot be written (full, read-only), the error is reported once. The unwritten records stay in memory and
are written before the next record. The core (the manager's I/O-free logic) bounds the size of both files: it compacts
everything into one record long before they grow large.
"""

from __future__ import annotations

import contextlib
import os
import struct
import threading
import time
import zlib
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.base.shortages import try_start_thread
from quorate.host import clock
from quorate.host.event_loop.optional_parts import OptionalPartGuard, guarded
from quorate.model import alerts

ReportCallback = Callable[[str, str, dict[str, str]], None]
FILE_NAME = "alerts.journal"
_HEADER = struct.Struct(">II")  # the length and the CRC of the record's body
_SEQUENCE_NUMBER = struct.Struct(">Q")


class AlertJournal:
    """The alert records, stored in one file in the run directory and one in the state directory.

    `report(severity, code, fields)` logs a problem. It is also called from the writer thread. `guard` keeps an internal
    error in the journal from crashing the manager.
    """

    def __init__(
        self, run_dir: Path, state_dir: Path, report: ReportCallback, guard: OptionalPartGuard | None = None
    ) -> None:
        self.guard = guard or OptionalPartGuard("alerts")
        self._run_file = _JournalFile(run_dir / FILE_NAME, report, durable=False)
        self._state_file = _JournalFile(state_dir / FILE_NAME, report, durable=True)
        self._last_sequence = 0  # sequence number of the last record
        self._thread: threading.Thread | None = None
        self._wake = threading.Event()
        self._stopping = False

    def load(self) -> tuple[alerts.JournalRecord, ...]:
        """Read all records, in order. Unreadable records are reported and skipped."""
        self._last_sequence, records = max(
            self._run_file.read(), self._state_file.read(), key=lambda contents: contents[0]
        )
        return tuple(records)

    def store(self, record: alerts.JournalRecord, replaces_earlier: bool) -> None:
        """Store a record. It is in the run directory on return, and in the state directory soon after.

        If `replaces_earlier` is true, the record supersedes all earlier ones.
        """
        if isinstance(record, alerts.AlertQueued) and not record.event.wall_us:
            record = msgspec.structs.replace(record, event=with_wall_time(record.event))
        self._last_sequence += 1
        body = _SEQUENCE_NUMBER.pack(self._last_sequence) + alerts.encode(record)
        data = _HEADER.pack(len(body), zlib.crc32(body)) + body
        self._run_file.add(data, replaces_earlier)
        self._run_file.write()
        self._state_file.add(data, replaces_earlier)
        if self._thread is None:
            self._thread = try_start_thread("alerts-journal", self._run_writer)  # The next record tries again.
        self._wake.set()

    def close(self) -> None:
        """Stop the writer thread. Return when everything has been written."""
        if self._thread is not None:
            self._stopping = True
            self._wake.set()
            self._thread.join()
            self._thread, self._stopping = None, False

    @guarded(None)
    def _run_writer(self) -> None:
        """Run the writer thread: write the pending records to the state directory at each wake-up, until `close` is
        called.
        """
        stopping = False
        while not stopping:
            self._wake.wait()
            self._wake.clear()
            stopping = self._stopping
            self._state_file.write()


class _JournalFile:
    """One of the two journal files, with the records not yet written to it. Adding a record with `replaces_earlier`
    discards the unwritten ones.
    """

    def __init__(self, path: Path, report: ReportCallback, *, durable: bool) -> None:
        self._path = path
        self._report = report
        self._durable = durable
        self._lock = threading.Lock()
        self._pending: list[bytes] = []
        self._pending_replaces_file = False  # the first pending record replaces the content of the file
        self._error_reported = False

    def read(self) -> tuple[int, list[alerts.JournalRecord]]:
        """Return the number of the last record, and all records."""
        try:
            data = self._path.read_bytes()
        except FileNotFoundError:
            return 0, []
        except OSError as error:
            self._report_problem("error", str(error.strerror))
            return 0, []
        records: list[alerts.JournalRecord] = []
        offset = last_sequence = 0
        while offset < len(data):
            if len(data) - offset < _HEADER.size:
                self._report_problem("warning", "its last record is truncated")
                break
            length, crc = _HEADER.unpack_from(data, offset)
            body = data[offset + _HEADER.size : offset + _HEADER.size + length]
            if len(body) < max(length, _SEQUENCE_NUMBER.size) or zlib.crc32(body) != crc:
                self._report_problem("warning", f"the record at byte {offset} is damaged")
                break
            try:
                records.append(alerts.decode(body[_SEQUENCE_NUMBER.size :]))
            except (msgspec.DecodeError, ValueError):
                self._report_problem("warning", f"the record at byte {offset} is of another version")
                break
            (last_sequence,) = _SEQUENCE_NUMBER.unpack_from(body)
            offset += _HEADER.size + length
        return last_sequence, records

    def add(self, data: bytes, replaces_earlier: bool) -> None:
        with self._lock:
            if replaces_earlier:
                self._pending, self._pending_replaces_file = [], True
            self._pending.append(data)

    def write(self) -> None:
        """Write the pending records. If that fails, they stay pending."""
        with self._lock:
            pending, replaces_file = self._pending, self._pending_replaces_file
            self._pending, self._pending_replaces_file = [], False
        if not pending:
            return
        try:
            if replaces_file:
                atomic_file.write(self._path, b"".join(pending), 0o600, durable=self._durable)
            else:
                _append(self._path, b"".join(pending), durable=self._durable)
            self._error_reported = False
        except OSError as error:
            with self._lock:
                if not self._pending_replaces_file:
                    self._pending, self._pending_replaces_file = pending + self._pending, replaces_file
            if not self._error_reported:
                self._error_reported = True
                self._report_problem("error", str(error.strerror or error))

    def _report_problem(self, severity: str, error: str) -> None:
        self._report(severity, "alerts-journal", {"file": str(self._path), "error": error})


def with_wall_time(event: alerts.AlertEvent) -> alerts.AlertEvent:
    """Return the event with `wall_us` set to the exact wall-clock time at which it happened."""
    if event.wall_us:
        return event
    age_ns = max(0, clock.now() - event.at)
    return msgspec.structs.replace(event, wall_us=(time.time_ns() - age_ns) // 1000)


def _append(path: Path, data: bytes, *, durable: bool) -> None:
    """Append all of `data` to a file. On failure, truncate the file again, so that no partial record precedes later
    ones.
    """
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | os.O_APPEND, 0o600)
    try:
        size = os.fstat(fd).st_size
        try:
            written = os.write(fd, data)
            while written < len(data):
                written += os.write(fd, data[written:])
            if durable:
                os.fdatasync(fd)
                if not size:
                    atomic_file.sync_directory(path.parent)
        except OSError:
            with contextlib.suppress(OSError):
                os.ftruncate(fd, size)
            raise
    finally:
        os.close(fd)
