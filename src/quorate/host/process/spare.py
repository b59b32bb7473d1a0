"""Lets a new process load completely before it replaces a running one, so that the gap between them is short.

`quorate reload` uses this for the programs that must not pause for long, such as the one that sends heartbeats. The
successor is started as a *spare* (with `WAIT`): it imports everything that it uses, shows that it is ready by changing
its process name, and waits for `START_SIGNAL`. It can then begin almost at once, however slowly the machine loads
programs.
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
