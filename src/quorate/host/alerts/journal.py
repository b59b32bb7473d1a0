"""What must not be forgotten of alerts, in two files: one in the run directory, written at once, and one in the state
directory, written and flushed by a thread.

The first outlives the manager that is killed the moment after it has learned of something; it needs no flush and does not
make the loop wait for a disk. The second outlives the machine. Both get the same records, numbered; a new manager reads the
file that reaches further. A record is its length, a CRC, its number and its bytes; what is cut off or damaged at the end is
left out, and told.

A directory that refuses (full, read-only) is told once; what it lacks waits in memory and is written before the next record.
The core bounds both files: it writes all anew as one record long before they grow large.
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
from quorate.host import clock
from quorate.host.optional_parts import Guard, guarded
from quorate.model import alerts

Tell = Callable[[str, str, dict[str, str]], None]
NAME = "alerts.journal"
_HEADER = struct.Struct(">II")
_NUMBER = struct.Struct(">Q")


class AlertJournal:
    """The records of alerts, kept in a file of the run directory and one of the state directory. `tell` (severity, code, fields) is called
    from the thread too."""

    def __init__(self, run: Path, state: Path, tell: Tell, guard: Guard | None = None) -> None:
        self.guard = guard or Guard("alerts")
        self._near = _File(run / NAME, tell, durable=False)
        self._far = _File(state / NAME, tell, durable=True)
        self._number = 0  # of the last record
        self._thread: threading.Thread | None = None
        self._wake = threading.Event()
        self._ends = False

    def load(self) -> tuple[alerts.Record, ...]:
        """Read all records, in order. What cannot be read is told and left out."""
        self._number, records = max(self._near.read(), self._far.read(), key=lambda found: found[0])
        return tuple(records)

    def keep(self, record: alerts.Record, replaces: bool) -> None:
        """Store a record. It is in the run directory when this returns, and in the state directory soon."""
        if isinstance(record, alerts.Queued) and not record.event.wall_us:
            record = msgspec.structs.replace(record, event=stamped(record.event))
        self._number += 1
        body = _NUMBER.pack(self._number) + alerts.encode(record)
        data = _HEADER.pack(len(body), zlib.crc32(body)) + body
        self._near.add(data, replaces)
        self._near.write()
        self._far.add(data, replaces)
        if self._thread is None:
            self._thread = threading.Thread(target=self._work, name="alerts-journal", daemon=True)
            self._thread.start()
        self._wake.set()

    def close(self) -> None:
        """End the thread that writes. Returns when all is written."""
        if self._thread is not None:
            self._ends = True
            self._wake.set()
            self._thread.join()
            self._thread, self._ends = None, False

    @guarded(None)
    def _work(self) -> None:
        ends = False
        while not ends:
            self._wake.wait()
            self._wake.clear()
            ends = self._ends
            self._far.write()


class _File:
    """One of the two, and the records that it has not taken yet; one that replaces all makes those before it needless."""

    def __init__(self, path: Path, tell: Tell, *, durable: bool) -> None:
        self._path = path
        self._tell = tell
        self._durable = durable
        self._lock = threading.Lock()
        self._waiting: list[bytes] = []
        self._replaces = False  # the first that waits
        self._is_told = False

    def read(self) -> tuple[int, list[alerts.Record]]:
        """The records, and the number of the last one."""
        try:
            data = self._path.read_bytes()
        except FileNotFoundError:
            return 0, []
        except OSError as error:
            self._problem("error", str(error.strerror))
            return 0, []
        found: list[alerts.Record] = []
        at = number = 0
        while at < len(data):
            if len(data) - at < _HEADER.size:
                self._problem("warning", "its last record is cut off")
                break
            length, crc = _HEADER.unpack_from(data, at)
            body = data[at + _HEADER.size : at + _HEADER.size + length]
            if len(body) < max(length, _NUMBER.size) or zlib.crc32(body) != crc:
                self._problem("warning", f"the record at byte {at} is damaged")
                break
            try:
                found.append(alerts.decode(body[_NUMBER.size :]))
            except (msgspec.DecodeError, ValueError):
                self._problem("warning", f"the record at byte {at} is of another version")
                break
            (number,) = _NUMBER.unpack_from(body)
            at += _HEADER.size + length
        return number, found

    def add(self, data: bytes, replaces: bool) -> None:
        with self._lock:
            if replaces:
                self._waiting, self._replaces = [], True
            self._waiting.append(data)

    def write(self) -> None:
        """What waits; if that fails it goes on waiting."""
        with self._lock:
            waiting, replaces = self._waiting, self._replaces
            self._waiting, self._replaces = [], False
        if not waiting:
            return
        try:
            if replaces:
                atomic_file.write(self._path, b"".join(waiting), 0o600, durable=self._durable)
            else:
                _append(self._path, b"".join(waiting), durable=self._durable)
            self._is_told = False
        except OSError as error:
            with self._lock:
                if not self._replaces:
                    self._waiting, self._replaces = waiting + self._waiting, replaces
            if not self._is_told:
                self._is_told = True
                self._problem("error", str(error.strerror or error))

    def _problem(self, severity: str, error: str) -> None:
        self._tell(severity, "alerts-journal", {"file": str(self._path), "error": error})


def stamped(event: alerts.AlertEvent) -> alerts.AlertEvent:
    """The event with the exact wall time of the moment at which it happened."""
    if event.wall_us:
        return event
    age_ns = max(0, clock.now() - event.at)
    return msgspec.structs.replace(event, wall_us=(time.time_ns() - age_ns) // 1000)


def _append(path: Path, data: bytes, *, durable: bool) -> None:
    """Append data to a file: all of it, or nothing that would part what is there from what comes later."""
    handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC | os.O_APPEND, 0o600)
    try:
        size = os.fstat(handle).st_size
        try:
            written = os.write(handle, data)
            while written < len(data):
                written += os.write(handle, data[written:])
            if durable:
                os.fdatasync(handle)
        except OSError:
            with contextlib.suppress(OSError):
                os.ftruncate(handle, size)
            raise
    finally:
        os.close(handle)
