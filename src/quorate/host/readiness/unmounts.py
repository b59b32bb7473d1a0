"""Ends a readiness check when the cluster stops a resource on this node.

The sandbox of a test keeps the cluster's file systems busy. Their agent retries the unmount only until its timeout, and
a failed stop gets the node fenced. Any other agent may unmount something too.
"""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Iterator
from pathlib import Path

from quorate.host.agents.ledger import LEDGER_DIRECTORY, ActionLedger

_POLL_SECONDS = 0.1


class UnmountBegun(KeyboardInterrupt):
    """A file system may be about to be unmounted. As at any interrupt, `programs.run` kills its program."""


@contextlib.contextmanager
def watch_for_unmounts(run_directory: Path) -> Iterator[None]:
    """Interrupt the block as soon as the ledger lists such a stop. Raises UnmountBegun."""
    ledger = ActionLedger(run_directory / LEDGER_DIRECTORY)

    def poll(*_: object) -> None:
        if any(line.endswith((" stop", " demote")) for line in ledger.read_command_lines()):
            raise UnmountBegun("it was cancelled, because a resource is being stopped")
        signal.setitimer(signal.ITIMER_REAL, _POLL_SECONDS)

    signal.signal(signal.SIGALRM, poll)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGALRM})
    try:
        poll()
        yield
    finally:
        signal.signal(signal.SIGALRM, signal.SIG_IGN)
