"""Reads files whose place a service's user may control, and so may have replaced with a link to anything."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterator
from typing import BinaryIO


@contextlib.contextmanager
def open_regular_file(path: str) -> Iterator[tuple[BinaryIO, int]]:
    """Yield a file and its size. Raises OSError, also for a pipe or device, on which even opening has effects.

    Callers read no more than the size, because a file such as /proc/kmsg has none and never ends.
    """
    handle = os.open(path, os.O_PATH)
    try:
        status = os.fstat(handle)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EINVAL, "it is no regular file", path)
        with open(os.open(f"/proc/self/fd/{handle}", os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
            yield file, status.st_size
    finally:
        os.close(handle)


def read_small_file(path: str, bytes_max: int) -> bytes | None:
    """Return the content of a regular file, or None if it is longer than `bytes_max`. Raises OSError."""
    with open_regular_file(path) as (file, size):
        return file.read(size) if size <= bytes_max else None
