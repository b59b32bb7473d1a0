"""Stays with the processes of a killed supervisor while no other can adopt them.

That is so during a configuration error, and if the unit is stopped before its restart. systemd would otherwise consider
the node stopped, and would not stop it before the machine shuts down.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from pathlib import Path

from quorate.host.process.stop_signals import STOP_SIGNALS
from quorate.host.services.processes import Process

from .adoption import ProcessList, find_survivors
from .notify import Notifier
from .run_lock import is_run_dir_locked

_RETRY_SECONDS = 2.0
_EXIT_POLL_SECONDS = 0.1
_SYSTEMCTL_TIMEOUT_SECONDS = 10.0
_SIGNALS = frozenset({*STOP_SIGNALS, signal.SIGHUP})


def wait_beside_survivors(run_dir: Path, problem: str) -> bool:
    """Wait a moment if a manager runs without a supervisor, and return whether to try the start again.

    A stop signal is passed on to the manager, which then stops the other processes too.
    """
    survivors = _find_unsupervised(run_dir)
    if survivors is None or (manager := _find_manager(survivors)) is None:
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


def stop_survivors_with_unit(run_dir: Path, unit: str) -> None:
    """If systemd is stopping the unit, make a manager without a supervisor leave the cluster, and wait for that.

    Raises OSError or SubprocessError if systemd cannot be asked.
    """
    survivors = _find_unsupervised(run_dir)
    if survivors is None or (manager := _find_manager(survivors)) is None:
        return
    while (job := _query_job(unit)) == ["stop", "waiting"]:  # The units that are ordered after this one stop first.
        time.sleep(_RETRY_SECONDS)
    if job != ["stop", "running"]:
        return
    if not survivors.is_stopping:
        manager.send_signal(signal.SIGTERM)
    while manager.is_alive():
        time.sleep(_EXIT_POLL_SECONDS)


def _query_job(unit: str) -> list[str]:
    """Return the type and the state of the unit's job in systemd, or an empty list."""
    argv = ["systemctl", "list-jobs", "--no-legend", "--full", "--", unit]
    output = subprocess.check_output(argv, text=True, errors="replace", timeout=_SYSTEMCTL_TIMEOUT_SECONDS)
    return output.split()[2:4]


def _find_unsupervised(run_dir: Path) -> ProcessList | None:
    try:
        survivors = find_survivors(run_dir)
        return None if survivors is None or is_run_dir_locked(run_dir) else survivors
    except (PermissionError, NotADirectoryError):
        return None  # This user runs no node there.


def _find_manager(survivors: ProcessList) -> Process | None:
    managers = (entry.process for entry in survivors.processes if entry.child.name == "manager")
    return next((manager for manager in managers if manager.is_alive()), None)
