"""Inputs in which the scheduler's process ended: it could not keep them itself, as it does with all others."""

from __future__ import annotations

import bz2
import threading
import zlib
from collections.abc import Callable
from pathlib import Path

from quorate import atomic_file, directories

KEPT_MAX = 8


class KilledInputs:
    """Keeps the inputs that have ended the scheduler's process, as files. `tell` (severity, code, fields) is for the log, from any
    thread."""

    def __init__(self, directory: Path, tell: Callable[[str, str, dict[str, str]], None]) -> None:
        self._directory = directory
        self._tell = tell
        self._lock = threading.Lock()
        self._waiting: dict[Path, bytes] = {}  # for the disk: the newest last
        self._is_writing = False

    def keep(self, cib: bytes) -> str:
        """The input's file, the same for the same input. It is written in a thread: a disk that hangs must hold up nobody, and must not
        fill the memory with what waits for it."""
        path = self._directory / f"pe-error-{zlib.crc32(cib):08x}.bz2"
        with self._lock:
            self._waiting.pop(path, None)
            self._waiting[path] = cib
            if len(self._waiting) > KEPT_MAX:
                del self._waiting[next(iter(self._waiting))]
            if not self._is_writing:
                self._is_writing = True
                threading.Thread(target=self._work, name="killed-input", daemon=True).start()
        return str(path)

    def _work(self) -> None:
        while (following := self._following()) is not None:
            self._write(*following)

    def _following(self) -> tuple[Path, bytes] | None:
        with self._lock:
            path = next(iter(self._waiting), None)
            self._is_writing = path is not None
            return None if path is None else (path, self._waiting.pop(path))

    def _write(self, path: Path, cib: bytes) -> None:
        try:
            directories.own(self._directory, 0o750)
            atomic_file.write(path, bz2.compress(cib, 6), 0o640, durable=False, is_masked=True)  # passwords are in it
            kept = sorted(self._directory.glob("pe-error-*.bz2"), key=lambda each: each.stat().st_mtime_ns)
            for old in kept[:-KEPT_MAX]:
                old.unlink()
        except OSError as error:
            self._tell("warning", "storage-failed", {"what": "The scheduler's last input", "error": str(error.strerror)})
