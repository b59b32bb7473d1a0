"""Room that is kept back for the day on which the disk is full: a file that holds blocks and gives them up bit by bit.

What fills a disk (logs, dumps) fills it on all nodes at about the same time, and a node that cannot store a change or a
promise must leave. The little that a cluster has to store to serve on, and to take over, fits here.

Not decided here: what is written with the room (`storage`), and whom to tell.
"""

from __future__ import annotations

import os
from pathlib import Path

SIZE = 8 * 1024 * 1024  # some thousand changes, or a few whole configurations of a large cluster
_STEP = 128 * 1024  # given up at a time: whoever fills the disk takes what is free, too


class Reserve:
    """A file that keeps room on the disk for the time when it is full. `directory` must exist when it is filled. Nothing here raises:
    without a reserve all goes on as before."""

    def __init__(self, directory: Path, size: int = SIZE) -> None:
        self._path = directory / "reserve"
        self._size = size
        self._held = 0

    @property
    def is_whole(self) -> bool:
        return self._held >= self._size

    def fill(self) -> None:
        """Make it whole if as much again would still be free."""
        if self.is_whole:
            return
        try:
            descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError:
            return
        try:
            self._held = min(self._size, os.fstat(descriptor).st_size)
            room = os.fstatvfs(descriptor)
            missing = self._size - self._held
            if missing and room.f_bavail * room.f_frsize >= missing + self._size:
                try:
                    os.posix_fallocate(descriptor, self._held, missing)
                    self._held = self._size
                except OSError:
                    os.ftruncate(descriptor, self._held)
        except OSError:
            self._held = 0
        finally:
            os.close(descriptor)

    def give(self) -> bool:
        """Free a part of it. False: there is nothing left."""
        if not self._held:
            return False
        less = max(0, self._held - _STEP)
        try:
            os.truncate(self._path, less)
        except OSError:
            less = 0
            self._path.unlink(missing_ok=True)
        self._held = less
        return True
