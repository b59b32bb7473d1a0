"""Returns freed heap memory to the operating system.

The C library keeps freed memory for reuse. After a large configuration has been copied, read or written, each process
holds several times its size, and may not need that again for months. If the C library lacks the functions used here,
nothing is done.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import resource
import signal
import sys
import time

from quorate.base.shortages import (
    try_start_thread,
)

CHECK_INTERVAL_SECONDS = 10.0
TRIM_GROWTH_BYTES = 2 * 1024 * 1024  # growth in bytes since the last trim that makes another trim worthwhile
LARGE_DOCUMENT_BYTES = 1024 * 1024  # handling a CIB of this size makes a trim worthwhile
MCL_CURRENT, MCL_FUTURE, MCL_ONFAULT = 1, 2, 4  # man 2 mlock
_lock_flags: dict[int, int] = {}  # by PID, because a fork inherits no locks
_M_MMAP_THRESHOLD = -3


def set_mmap_threshold() -> None:
    """Make malloc return large blocks to the kernel as soon as they are freed. Forked children inherit this."""
    if mallopt := _libc_function("mallopt"):
        mallopt(_M_MMAP_THRESHOLD, LARGE_DOCUMENT_BYTES)


def trim_heap() -> None:
    """Return all free pages to the kernel.

    This takes a few milliseconds per hundred megabytes. Other threads continue unless they allocate memory.
    """
    if trim := _libc_function("malloc_trim"):
        flags = _lock_flags.get(os.getpid())
        if flags:  # The kernel does not take locked pages back.
            _libc().munlockall()
        trim(0)
        if flags:
            _libc().mlockall(flags)


def lock_used_pages() -> bool:
    """Keep each page that this process has used in memory, until `trim_heap` frees it. Return False if that is refused."""
    limit, _ = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    with open("/proc/self/statm", errors="replace") as file:
        size = int(file.read().split()[0]) * os.sysconf("SC_PAGE_SIZE")
    # Allocations would fail once a limit is reached. Beyond it, only a process that is exempt can lock at all.
    may_reach_limit = limit != resource.RLIM_INFINITY and size <= limit
    flags = MCL_CURRENT | MCL_ONFAULT | (0 if may_reach_limit else MCL_FUTURE)
    if _libc().mlockall(flags):
        return False
    _lock_flags[os.getpid()] = flags
    return True


def keep_small() -> None:
    """Start a thread that releases free pages whenever this process has grown or has freed a lot.

    Also turn `sys.intern` off. pathlib calls it for each part of a path, so short-lived names such as PIDs use up the
    slots of Python's table of interned strings, which then grows by a megabyte.
    """
    vars(sys)["intern"] = str
    try_start_thread("memory", _trim_periodically)  # Without it, this process merely stays larger.


def _trim_periodically() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # signals are for the main thread
    resident_bytes = free_bytes = 0  # as of the last trim
    while True:
        time.sleep(CHECK_INTERVAL_SECONDS)
        with contextlib.suppress(OSError, MemoryError):  # A shortage postpones the check.
            if (
                _anonymous_bytes() > resident_bytes + TRIM_GROWTH_BYTES
                or _free_bytes() > free_bytes + TRIM_GROWTH_BYTES
            ):
                trim_heap()
                resident_bytes, free_bytes = _anonymous_bytes(), _free_bytes()


def _anonymous_bytes() -> int:
    """Return the resident memory of this process, excluding file-backed pages."""
    with open("/proc/self/statm", errors="replace") as file:
        _, resident, file_backed, *_ = map(int, file.read().split())
    return (resident - file_backed) * os.sysconf("SC_PAGE_SIZE")


class _Mallinfo2(ctypes.Structure):
    """struct mallinfo2 of the C library."""

    _fields_ = [
        (name, ctypes.c_size_t)
        for name in (
            "arena",
            "ordblks",
            "smblks",
            "hblks",
            "hblkhd",
            "usmblks",
            "fsmblks",
            "uordblks",
            "fordblks",
            "keepcost",
        )
    ]


def _free_bytes() -> int:
    """Return the bytes that were freed and not reused, including pages already released. Return 0 if the C library
    cannot tell.
    """
    if not (mallinfo2 := _libc_function("mallinfo2")):
        return 0
    mallinfo2.restype = _Mallinfo2
    return int(mallinfo2().fordblks)


@functools.cache  # Each CDLL creates a class, which is never freed while the garbage collector is off.
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _libc_function(name: str) -> ctypes._NamedFuncPointer | None:
    return getattr(_libc(), name, None)
