"""Notices the group haclient on a machine where it is made only after a process listens for its members. That needs no restart."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from .credentials import GROUP

FILE = Path("/etc/group")  # a directory service may be slow or silent, and is asked at the start only


class LateGroup:
    """Gives a socket to the group haclient as soon as that exists. `path`: a socket that members may use. `id`: the group's, as soon as it
    is known."""

    def __init__(self, path: Path, id: int | None) -> None:
        self.id = id
        self._path = path
        self._seen = _changed_at()

    def look(self) -> None:
        """Look for the group. Called now and then; it reads the file only when it has changed."""
        if self.id is not None or (changed := _changed_at()) == self._seen:
            return
        self._seen, self.id = changed, _in_file()
        if self.id is not None and os.geteuid() == 0:
            with contextlib.suppress(FileNotFoundError):  # the socket is gone with its process
                os.chown(self._path, -1, self.id)
                os.chmod(self._path, 0o660)


def _changed_at() -> int:
    try:
        return os.stat(FILE).st_mtime_ns
    except OSError:
        return 0


def _in_file() -> int | None:
    try:
        rows = [line.split(":") for line in FILE.read_text(errors="replace").splitlines()]
    except OSError:
        return None
    return next((int(row[2]) for row in rows if row[0] == GROUP and len(row) > 2 and row[2].isdecimal()), None)
