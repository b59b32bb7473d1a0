"""Memory that is not needed any more goes back to the machine.

The C library keeps what was freed, for later. After a large configuration was copied, read or written, that is several times its size in
each process, and may not be needed again for months. C libraries without these functions are left as they are.
"""

from __future__ import annotations

import ctypes
import os
import signal
import threading
import time

LOOK_SECONDS = 10.0
GROWTH = 2 * 1024 * 1024  # bytes since the last time, after which it is worth while to look for free pages
LARGE = 1024 * 1024  # bytes of a document after which it is worth while
_M_MMAP_THRESHOLD = -3


def keep_no_large_blocks() -> None:
    """Have each block of `LARGE` bytes or more go back to the kernel when it is freed: in this process and its forks."""
    if change := _function("mallopt"):
        change(_M_MMAP_THRESHOLD, LARGE)


def give_back() -> None:
    """Give all free pages back to the kernel. That takes some milliseconds for a hundred megabytes. Other threads go on, unless they need
    memory."""
    if trim := _function("malloc_trim"):
        trim(0)


def keep_small() -> None:
    """Start a thread that gives free pages back whenever this process has grown, or has freed much."""
    threading.Thread(target=_look, name="memory", daemon=True).start()


def _look() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # they are for the main thread
    size = free = 0  # when pages were given back last
    while True:
        time.sleep(LOOK_SECONDS)
        if _own_bytes() > size + GROWTH or _free_bytes() > free + GROWTH:
            give_back()
            size, free = _own_bytes(), _free_bytes()


def _own_bytes() -> int:
    """The resident memory of this process, without what is in files."""
    with open("/proc/self/statm", errors="replace") as file:
        _, resident, of_files, *_ = map(int, file.read().split())
    return (resident - of_files) * os.sysconf("SC_PAGE_SIZE")


class _Counts(ctypes.Structure):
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
    """What was freed and not used again, also where its pages have gone back; 0 where the C library does not say."""
    if not (count := _function("mallinfo2")):
        return 0
    count.restype = _Counts
    return int(count().fordblks)


def _function(name: str) -> ctypes._NamedFuncPointer | None:
    return getattr(ctypes.CDLL(None), name, None)
