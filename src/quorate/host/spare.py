"""A program that is started before it is needed: it loads all that it uses, shows that it is ready, and begins when it is told to.

So the process whose place it takes is missed for a moment only, however slowly the machine loads programs.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager

from . import realtime

GO = signal.SIGUSR1  # to a program that was started with WAIT, and with this signal blocked
WAIT = "--wait"
_READY = "quorate-ready"  # its name in the list of processes meanwhile


@contextmanager
def shown_ready() -> Iterator[None]:
    with open("/proc/self/comm", errors="replace") as file:
        name = file.read().strip()
    realtime.name_process(_READY)
    try:
        yield
    finally:
        realtime.name_process(name)


def wait_for_go() -> None:
    with shown_ready():
        signal.sigwait({GO})
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {GO})


def is_ready(process: int) -> bool:
    try:
        with open(f"/proc/{process}/comm", errors="replace") as file:
            return file.read().strip() == _READY
    except OSError:
        return False
