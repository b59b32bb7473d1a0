"""Stays with the processes of a killed supervisor while a configuration error keeps the next one from adopting them.

If it exited, systemd would consider the node stopped, and would not stop it before the machine shuts down.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

from quorate.host.stop_signals import STOP_SIGNALS

from .adoption import find_survivors
from .notify import Notifier
from .run_lock import is_run_dir_locked

_RETRY_SECONDS = 2.0
_EXIT_POLL_SECONDS = 0.1
_SIGNALS = frozenset({*STOP_SIGNALS, signal.SIGHUP})


def wait_beside_survivors(run_dir: Path, problem: str) -> bool:
    """Wait a moment if a manager runs without a supervisor, and return whether to try the start again.

    A stop signal is passed on to the manager, which then stops the other processes too.
    """
    try:
        survivors = find_survivors(run_dir)
        if survivors is None or is_run_dir_locked(run_dir):
            return False
    except (PermissionError, NotADirectoryError):
        return False  # This user runs no node there.
    manager = next((entry.process for entry in survivors.processes if entry.child.name == "manager"), None)
    if manager is None or not manager.is_alive():
        return False
    signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)  # They stay blocked, so that none is lost during an attempt.
    status = f"The node runs unsupervised until this is corrected: {' '.join(problem.split())}"
    Notifier(os.environ.get("NOTIFY_SOCKET")).report_waiting(status)
    received = signal.sigtimedwait(STOP_SIGNALS, _RETRY_SECONDS)
    if received is None:
        return True
    while manager.is_alive():
        if received is not None:
            manager.send_signal(signal.SIGTERM)
        received = signal.sigtimedwait(STOP_SIGNALS, _EXIT_POLL_SECONDS)
    return False
