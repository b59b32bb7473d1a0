"""Checks that the kernel and this Python have what a node needs.

The calls are tried, because version numbers prove little: distributions backport calls, containers filter them, and a
Python has only those that its build machine knew. What has a fallback, such as clone3(2) or cgroups, is not required.
"""

from __future__ import annotations

import importlib.util
import os
import select
import signal
import sys
import time
from collections.abc import Callable

from quorate.model.sentences import LocalizedText, say, with_remedy

from .shortages import is_shortage

# The parts of the standard library that a build of Python leaves out if it lacks a C library.
_MODULES = ("_ctypes", "_ssl", "zlib")
_MEMBER_MODULES = ("_bz2", *_MODULES)  # Remote nodes and the witness save no scheduler inputs.
_NAMES = (
    (os, "eventfd"),
    (os, "posix_fallocate"),
    (os, "posix_spawn"),
    (os, "sched_getaffinity"),
    (os, "sched_setscheduler"),
    (os, "waitid"),
    (select, "epoll"),
    (signal, "sigtimedwait"),
    (time, "CLOCK_BOOTTIME"),
)


def find_unmet_requirement(*, is_member: bool = True) -> LocalizedText:
    """Return why no node can run on this kernel with this Python, with the remedy, or ""."""
    missing = [name for name in (_MEMBER_MODULES if is_member else _MODULES) if importlib.util.find_spec(name) is None]
    missing += [f"{module.__name__}.{name}" for module, name in _NAMES if not hasattr(module, name)]
    if missing:
        return describe_incomplete_python(*missing)
    for call, probe in _SYSTEM_CALLS.items():
        try:
            probe()
        except OSError as error:
            if not is_shortage(error):
                problem = say("machine.kernel-lacks", release=os.uname().release, call=call, error=str(error.strerror))
                return with_remedy(problem, say("machine.use-newer-kernel"))
    return ""


def describe_incomplete_python(*names: str) -> LocalizedText:
    problem = say("machine.python-lacks", path=os.path.realpath(sys.executable), names=names)
    return with_remedy(problem, say("machine.use-other-python"))


def _open_own_process(*, sends_signal: bool) -> None:
    from . import pidfds  # It needs ctypes, whose absence this module must be able to report.

    descriptor = pidfds.open_process(os.getpid())
    try:
        if sends_signal:
            pidfds.send_signal(descriptor, 0)
    finally:
        os.close(descriptor)


_SYSTEM_CALLS: dict[str, Callable[[], object]] = {
    "pidfd_open": lambda: _open_own_process(sends_signal=False),  # Since Linux 5.3, and so the newest.
    "pidfd_send_signal": lambda: _open_own_process(sends_signal=True),
    "eventfd": lambda: os.close(os.eventfd(0)),
    "epoll_create": lambda: select.epoll().close(),
    "clock_gettime": lambda: time.clock_gettime_ns(time.CLOCK_BOOTTIME),
}
