"""Memory that stays in the machine, so that a process goes on while the disk hangs, also where its code runs for the first time.

All that is loaded is locked, whether it was used or not. But of the large cryptographic libraries a process uses a small part. If it can
`rehearse` this part, only what the rehearsal touches of them is locked.
"""

from __future__ import annotations

import ctypes
import os
from collections.abc import Callable, Iterator

_CURRENT, _FUTURE, _ON_FAULT = 1, 2, 4  # man 2 mlock
_DONT_NEED = 4  # man 2 madvise
_GAP = "---p"  # between the code and the data of a library, by some linkers: it cannot be locked
_LARGE = ("_rust.abi3.so", "libcrypto.so", "libssl.so")


def lock(rehearse: Callable[[], None] | None = None) -> list[str]:
    """Lock this process's memory. Returns what was refused, in sentences."""
    libc = ctypes.CDLL(None, use_errno=True)
    if rehearse is not None and _lock_what_is_used(libc, rehearse):
        return []
    if libc.mlockall(_CURRENT | _FUTURE) == 0:
        return []
    reason = os.strerror(ctypes.get_errno())
    return [f"locking memory was refused ({reason}): allow CAP_IPC_LOCK or raise RLIMIT_MEMLOCK"]


def _lock_what_is_used(libc: ctypes.CDLL, rehearse: Callable[[], None]) -> bool:
    """Lock each page from now on when it is touched. All files but the large libraries are touched at once."""
    libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    libc.mlock.argtypes = (ctypes.c_void_p, ctypes.c_size_t)
    for begin, size, rights, path in _files():
        if _is_large(path) and rights == "r-xp":  # code is as in the file: it can be read again
            libc.madvise(begin, size, _DONT_NEED)
    if libc.mlockall(_CURRENT | _FUTURE | _ON_FAULT):
        return False
    rehearse()
    wanted = [(begin, size) for begin, size, rights, path in _files() if not _is_large(path) and rights != _GAP]
    return not any([libc.mlock(begin, size) for begin, size in wanted])


def _is_large(path: str) -> bool:
    return os.path.basename(path).startswith(_LARGE)


def _files() -> Iterator[tuple[int, int, str, str]]:
    """The files that this process has mapped: where each is in memory, its size there, what is allowed, its path."""
    with open("/proc/self/maps") as maps:
        lines = maps.readlines()
    for line in lines:
        fields = line.split(maxsplit=5)
        if len(fields) == 6 and fields[5].startswith("/"):
            begin, end = (int(each, 16) for each in fields[0].split("-"))
            yield begin, end - begin, fields[1], fields[5].strip()
