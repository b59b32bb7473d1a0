"""Reads files whose place a service's user may control, and so may have replaced with a link to anything."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterable, Iterator
from typing import BinaryIO

from .rights import is_allowed

_LINKS_MAX = 40  # as in the kernel


@contextlib.contextmanager
def open_regular_file(path: str) -> Iterator[tuple[BinaryIO, int]]:
    """Yield a file and its size. Raises OSError, also for a pipe or device, on which even opening has effects.

    Callers read no more than the size, because a file such as /proc/kmsg has none and never ends.
    """
    handle = _open_path(path)
    try:
        status = os.fstat(handle)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EINVAL, "it is no regular file", path)
        with open(os.open(f"/proc/self/fd/{handle}", os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
            yield file, status.st_size
    finally:
        os.close(handle)


def _open_path(path: str) -> int:
    """Return an `O_PATH` descriptor, following a user's link only to what that user could read. Raises OSError.

    Otherwise the user could link to a secret on one node, write a guess on the other, and see whether they differ. Each
    step starts from a descriptor, so that nothing can be exchanged after it was judged.
    """
    names = path.split("/")[::-1]
    link_owners: set[int] = set()
    link_count = 0
    handle = os.open("/" if path.startswith("/") else ".", os.O_PATH)
    try:
        while names:
            if not (name := names.pop()):
                continue
            _require_right(link_owners, handle, os.X_OK, path)
            parent, handle = handle, os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=handle)
            try:
                if stat.S_ISLNK((status := os.fstat(handle)).st_mode):
                    if (link_count := link_count + 1) > _LINKS_MAX:
                        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
                    link_owners |= {status.st_uid} - {0, os.geteuid()}
                    target = os.readlink("", dir_fd=handle)
                    names += target.split("/")[::-1]
                    start = os.open("/" if target.startswith("/") else ".", os.O_PATH, dir_fd=parent)
                    os.close(handle)
                    handle = start
            finally:
                os.close(parent)
        _require_right(link_owners, handle, os.R_OK, path)
    except BaseException as error:
        os.close(handle)
        if isinstance(error, OSError):
            error.filename = path
        raise
    return handle


def _require_right(uids: Iterable[int], handle: int, right: int, path: str) -> None:
    if not all(is_allowed(uid, f"/proc/self/fd/{handle}", right) for uid in uids):
        raise OSError(errno.EACCES, "a link to it belongs to a user who may not read it; give the link to root", path)


def read_small_file(path: str, bytes_max: int) -> bytes | None:
    """Return the content of a regular file, or None if it is longer than `bytes_max`. Raises OSError."""
    with open_regular_file(path) as (file, size):
        return file.read(size) if size <= bytes_max else None
