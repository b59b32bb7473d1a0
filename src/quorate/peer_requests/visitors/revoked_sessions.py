"""Sessions that somebody has left before their time. They stay ended when the console is started again.

Each is a line of a file that was opened with root's rights: its number and when it would end.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

_FEW = 1_000


class RevokedSessions:
    """The sessions that were ended before their time. `path` None: in memory only. `complain` is told why the file cannot be used."""

    def __init__(self, now: int, path: Path | None = None, complain: Callable[[str], None] = lambda text: None) -> None:
        self._ends: dict[str, int] = {}
        self._complain = complain
        self._file = -1
        self._looked_at = 0  # how many there were when those that are over were forgotten
        if path is None:
            return
        try:
            self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self._read(now)
        except OSError as error:
            complain(f"{path}: {error.strerror}")

    def __contains__(self, session: str) -> bool:
        return session in self._ends

    def add(self, session: str, ends_at: int, now: int) -> None:
        if len(self._ends) > 2 * self._looked_at + _FEW:
            self._ends = {each: until for each, until in self._ends.items() if until > now}
            self._looked_at = len(self._ends)
        self._ends[session] = ends_at
        try:
            self._write({session: ends_at})
        except OSError as error:
            self._complain(f"who left the console may come back after its next start: {error.strerror}")

    def _read(self, now: int) -> None:
        lines = os.pread(self._file, os.fstat(self._file).st_size, 0).decode("ascii", "replace").splitlines()
        known = (line.split(" ") for line in lines)
        self._ends = {each[0]: int(each[1]) for each in known if len(each) == 2 and each[1].isdecimal() and int(each[1]) > now}
        os.ftruncate(self._file, 0)
        self._write(self._ends)

    def _write(self, sessions: dict[str, int]) -> None:
        if self._file >= 0:
            os.write(self._file, "".join(f"{session} {ends_at}\n" for session, ends_at in sessions.items()).encode())
