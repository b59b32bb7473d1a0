"""Support for spare processes, which are started before they are needed.

A spare loads everything that it uses, shows that it is ready, and waits for a signal to begin. It can therefore replace
a process almost at once, however slowly the machine loads programs.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager

from . import realtime

# Tells a spare to begin. The spare must be started with the option `WAIT` and with this signal blocked.
START_SIGNAL = signal.SIGUSR1
WAIT = "--wait"  # The command-line option that starts a process as a spare.
_READY_NAME = "quorate-ready"  # The name of a waiting spare in the process list.


@contextmanager
def show_as_ready() -> Iterator[None]:
    """Give this process the name that marks a ready spare, for the duration of the block."""
    with open("/proc/self/comm", errors="replace") as file:
        name = file.read().strip()
    realtime.name_process(_READY_NAME)
    try:
        yield
    finally:
        realtime.name_process(name)


def wait_for_go() -> None:
    """Show this process as a ready spare, and block until `START_SIGNAL` arrives."""
    with show_as_ready():
        signal.sigwait({START_SIGNAL})
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {START_SIGNAL})


def is_ready(pid: int) -> bool:
    try:
        with open(f"/proc/{pid}/comm", errors="replace") as file:
            return file.read().strip() == _READY_NAME
    except OSError:
        return False
