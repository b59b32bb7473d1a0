"""Detects whether systemd is shutting this machine down.

During a shutdown, systemd stops some services before the cluster does, and the cluster must not restart them.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from pathlib import Path

from quorate.host import clock
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.retries import call_when_possible
from quorate.host.event_loop.timers import Loop
from quorate.model.ids import SECOND

from .process import Exit, RunningProcess, SpawnError
from .systemd import has_systemd

TIMEOUT_S = 2.0  # Without an answer by then, the machine is assumed to keep running.
CACHE_NS = 2 * SECOND  # How long an answer stays valid.
STOPPING = b"stopping"


class SystemShutdownDetector:
    """Checks whether the whole machine is shutting down. Call `start_check` when a service has stopped, and
    `call_with_result` for the result.
    """

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._checked_at = -CACHE_NS
        self._is_checking = False
        self._is_stopping = False
        self._callbacks: list[Callable[[bool], None]] = []

    def start_check(self) -> None:
        """Run `systemctl is-system-running`, unless a check is in flight or has started recently."""
        now = clock.now()
        if self._is_checking or now - self._checked_at < CACHE_NS or not has_systemd():
            return
        self._checked_at, self._is_checking = now, True
        call_when_possible(self._loop, self._run_systemctl, TIMEOUT_S, lambda _: self._finish(self._is_stopping))

    def _run_systemctl(self) -> None:
        if (program := read_in_thread(shutil.which, "systemctl")) is None:
            self._finish(self._is_stopping)
            return
        argv, environment = (program, "is-system-running"), dict(os.environ)
        try:
            RunningProcess(
                self._loop, argv, environment, directory=Path("/"), timeout_s=TIMEOUT_S, on_exit=self._on_exit
            )
        except SpawnError:
            self._finish(self._is_stopping)

    def call_with_result(self, callback: Callable[[bool], None]) -> None:
        """Call `callback` with the result: when the check in flight finishes, or at once if there is none."""
        if self._is_checking:
            self._callbacks.append(callback)
        else:
            callback(self._is_stopping)

    def _on_exit(self, exit: Exit) -> None:
        self._finish(exit.output.strip() == STOPPING)

    def _finish(self, is_stopping: bool) -> None:
        self._is_checking, self._is_stopping = False, is_stopping
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            callback(self._is_stopping)
