"""Wrappers for the system calls that the lab (a test cluster in Linux namespaces) needs.

Python 3.11 has none for namespaces, mounts and the parent-death signal, so they are called through ctypes.
"""

from __future__ import annotations

import ctypes
import os
import signal
import time

CLONE_NEWNS = 0x00020000
CLONE_NEWCGROUP = 0x02000000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000

MS_BIND = 4096
MS_REC = 16384
MS_PRIVATE = 1 << 18

# The system call number, which is the same on all architectures. libc may have no wrapper yet.
MOUNT_SETATTR = 442
MOUNT_ATTR_RDONLY = 1
AT_RECURSIVE = 0x8000

PR_SET_PDEATHSIG = 1

# The lab's supervisor sends these to the init process of a node.
PAUSE_SIGNAL, RESUME_SIGNAL = signal.SIGUSR1, signal.SIGUSR2

_libc = ctypes.CDLL(None, use_errno=True)


def _check_result(result: int, call: str) -> None:
    if result != 0:
        error_number = ctypes.get_errno()
        raise OSError(error_number, f"{call}: {os.strerror(error_number)}")


def unshare(flags: int) -> None:
    _check_result(_libc.unshare(flags), "unshare")


def setns(path: str) -> None:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        _check_result(_libc.setns(fd, 0), f"setns {path}")
    finally:
        os.close(fd)


def mount(source: str, target: str, kind: str = "", flags: int = 0, data: str = "") -> None:
    encoded = (source.encode(), target.encode(), kind.encode() or None, ctypes.c_ulong(flags), data.encode() or None)
    _check_result(_libc.mount(*encoded), f"mount {source} on {target}")


def bind_mount(source: str, target: str) -> None:
    mount(source, target, flags=MS_BIND | MS_REC)


def set_writable(path: str, writable: bool) -> None:
    """Make the mount at `path`, and all mounts below it, writable or read-only."""
    set_flags, clear_flags = (0, MOUNT_ATTR_RDONLY) if writable else (MOUNT_ATTR_RDONLY, 0)
    attributes = (ctypes.c_uint64 * 4)(set_flags, clear_flags, 0, 0)  # struct mount_attr
    result = _libc.syscall(
        ctypes.c_long(MOUNT_SETATTR),
        ctypes.c_int(-1),
        path.encode(),
        ctypes.c_uint(AT_RECURSIVE),
        attributes,
        ctypes.c_size_t(ctypes.sizeof(attributes)),
    )
    _check_result(result, f"mount_setattr {path}")


def die_with_parent(number: int = signal.SIGKILL) -> None:
    """Have the kernel send this process a signal when its parent exits.

    The signal is sent when the parent *thread* exits, so such processes must be started from a main thread.
    """
    parent_pid = os.getppid()
    _check_result(_libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(number), 0, 0, 0), "prctl")
    if os.getppid() != parent_pid:  # The parent exited before the prctl call.
        os.kill(os.getpid(), number)


def boottime_ns() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)
