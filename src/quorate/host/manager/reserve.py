"""Reserves disk space so that the manager can still store its state when the disk is full. One file holds blocks and
releases them step by step, and empty files hold inodes.

Whatever fills a disk (logs, dumps) tends to fill it on all nodes at about the same time. A node that cannot store CIB
changes is degraded, so the whole cluster would refuse changes just when an administrator needs to make them.

The module `storage` releases the space when a write fails, and reports the full disk.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

RESERVE_BYTES = 8 * 1024 * 1024  # a few thousand changes, or a few complete configurations of a large cluster
_RESERVED_INODES = 16  # few are needed, because replacing a file frees its old inode
_RELEASE_STEP_BYTES = 128 * 1024  # released at a time, because whatever fills the disk also takes the freed space


class DiskSpaceReserve:
    """A file that reserves disk space for the time when the disk is full.

    `directory` must exist when `fill` is called. No method raises: without a reserve, everything else works as usual.
    """

    def __init__(self, directory: Path, size: int = RESERVE_BYTES) -> None:
        self._path = directory / "reserve"
        self._size = size
        self._reserved_bytes = 0
        self._inode_files = [directory / f".reserve-{number}" for number in range(_RESERVED_INODES if size else 0)]
        self._has_all_inodes = False

    @property
    def is_complete(self) -> bool:
        return self._reserved_bytes >= self._size

    def fill(self) -> None:
        """Grow the reserve to its full size, if the same amount would still be free afterwards."""
        self._fill_inodes()
        if self.is_complete:
            return
        try:
            # On a frozen file system, `O_CREAT` waits even if the file exists.
            creation = 0 if self._path.exists() else os.O_CREAT
            descriptor = os.open(self._path, os.O_RDWR | creation | os.O_CLOEXEC, 0o600)
        except OSError:
            return
        try:
            self._reserved_bytes = min(self._size, os.fstat(descriptor).st_size)
            filesystem = os.fstatvfs(descriptor)
            missing_bytes = self._size - self._reserved_bytes
            if missing_bytes and filesystem.f_bavail * filesystem.f_frsize >= missing_bytes + self._size:
                try:
                    os.posix_fallocate(descriptor, self._reserved_bytes, missing_bytes)
                    self._reserved_bytes = self._size
                except OSError:
                    os.ftruncate(descriptor, self._reserved_bytes)
        except OSError:
            self._reserved_bytes = 0
        finally:
            os.close(descriptor)

    def _fill_inodes(self) -> None:
        if self._has_all_inodes:
            return
        with contextlib.suppress(OSError):
            filesystem = os.statvfs(self._path.parent)
            if not filesystem.f_files or filesystem.f_ffree >= 2 * _RESERVED_INODES:
                for path in self._inode_files:
                    if not path.exists():
                        path.touch(0o600)
                self._has_all_inodes = True

    def _release_inode(self) -> bool:
        """Free an inode if that is what the file system lacks. Return whether one was freed."""
        with contextlib.suppress(OSError):
            filesystem = os.statvfs(self._path.parent)
            # Also free one when no blocks are left to release: an exhausted inode quota does not show in statvfs.
            if (filesystem.f_files and not filesystem.f_ffree) or not self._reserved_bytes:
                for path in filter(Path.exists, self._inode_files):
                    path.unlink()
                    self._has_all_inodes = False
                    return True
        return False

    def release_step(self) -> bool:
        """Release a part of the reserve. Return False if nothing is left."""
        if self._release_inode():
            return True
        if not self._reserved_bytes:
            return False
        new_size = max(0, self._reserved_bytes - _RELEASE_STEP_BYTES)
        try:
            os.truncate(self._path, new_size)
        except OSError:
            new_size = 0
            with contextlib.suppress(OSError):
                self._path.unlink(missing_ok=True)
        self._reserved_bytes = new_size
        return True
