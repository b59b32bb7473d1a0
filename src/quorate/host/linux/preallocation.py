"""Reserves disk space for data that will be appended to a file.

Source: fallocate(2).
"""

from __future__ import annotations

import ctypes

_KEEP_SIZE = 1  # FALLOC_FL_KEEP_SIZE
_LIBC = ctypes.CDLL(None, use_errno=True)
_fallocate = getattr(_LIBC, "fallocate64", None) or _LIBC.fallocate


def preallocate(descriptor: int, offset: int, length: int) -> int:
    """Allocate a range of a file without changing its size. Return 0, or the errno."""
    return (
        ctypes.get_errno() if _fallocate(descriptor, _KEEP_SIZE, ctypes.c_int64(offset), ctypes.c_int64(length)) else 0
    )
