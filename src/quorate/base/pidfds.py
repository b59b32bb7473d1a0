"""Opens and signals processes through descriptors, which cannot refer to a later process with the same ID.

A Python that was built with old kernel headers, such as conda-forge's, lacks both calls. They then go through libc.

Source: pidfd_open(2), pidfd_send_signal(2).
"""

from __future__ import annotations

import ctypes
import os
import signal

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434  # These system calls have the same numbers on all common architectures.
_syscall = ctypes.CDLL(None, use_errno=True).syscall


def open_process(pid: int) -> int:
    """Return a descriptor that becomes readable when the process exits, and is not inherited. Raises OSError."""
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)
    return _call(_PIDFD_OPEN, pid, 0)


def send_signal(descriptor: int, signal_number: int) -> None:
    """Send a signal to the process of a descriptor. Raises OSError."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(descriptor, signal_number)
    else:
        _call(_PIDFD_SEND_SIGNAL, descriptor, signal_number, 0, 0)


def _call(*arguments: int) -> int:
    result: int = _syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        error_number = ctypes.get_errno()
        raise OSError(error_number, os.strerror(error_number))
    return result
