"""Finds out how a process exited although it is not a child of this one, and whether that was a crash.

Source: PIDFD_GET_INFO in the kernel's include/uapi/linux/pidfd.h (exit status since Linux 6.15); proc_pid_stat(5),
field 52.
"""

from __future__ import annotations

import fcntl
import os
import signal
import struct

from quorate.base.process_stat import read_stat

from .processes import Process

_PIDFD_GET_INFO = 0xC040FF0B  # _IOWR(0xFF, 11, 64 bytes)
_PIDFD_INFO_EXIT = 1 << 3
_PIDFD_INFO = struct.Struct("=Q52xi")  # the mask, and the wait status
_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGHUP)


def read_wait_status(process: Process, pidfd: int) -> int | None:
    """Return the wait status of a process that has exited, or None if the kernel does not reveal it.

    /proc has the status until the parent reaps the process, and the pidfd has it afterwards, so they are read in this
    order.
    """
    stat = read_stat(process.pid)
    if stat is not None and stat.start_ticks == process.start_ticks:
        return stat.wait_status
    try:
        mask, status = _PIDFD_INFO.unpack(fcntl.ioctl(pidfd, _PIDFD_GET_INFO, _PIDFD_INFO.pack(_PIDFD_INFO_EXIT, 0)))
    except OSError:
        return None  # an older kernel
    return int(status) if mask & _PIDFD_INFO_EXIT else None


def is_crash(status: int | None) -> bool:
    """Return whether a wait status shows a crash instead of a requested stop. Shells and Java exit with 128 plus the
    signal number.
    """
    if status is None:
        return False
    if os.WIFSIGNALED(status):
        return os.WTERMSIG(status) not in _STOP_SIGNALS
    return os.WEXITSTATUS(status) not in (0, *(128 + number for number in _STOP_SIGNALS))
