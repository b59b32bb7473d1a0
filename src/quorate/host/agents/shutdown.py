"""Whether systemd is shutting this machine down. It ends some services before the cluster does, and these must not be started again."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from pathlib import Path

from quorate.host import clock
from quorate.host.timers import Loop
from quorate.model.ids import SECOND

from .process import Exit, RunningProcess, SpawnError
from .systemd import has_systemd

PATIENCE_S = 2.0  # then it is taken for a machine that runs on
HOLDS_NS = 2 * SECOND  # so long an answer counts
STOPPING = b"stopping"


class Shutdown:
    """Finds out whether the whole machine is shutting down. Call `ask` when something has ended; `told` calls its argument when there is an
    answer: at once if nobody has asked lately."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._asked_at = -HOLDS_NS
        self._is_asking = False
        self._stops = False
        self._waiting: list[Callable[[bool], None]] = []

    def ask(self) -> None:
        now = clock.now()
        if self._is_asking or now - self._asked_at < HOLDS_NS or not has_systemd():
            return
        program = shutil.which("systemctl")
        if program is None:
            return
        self._asked_at = now
        argv, environment = (program, "is-system-running"), dict(os.environ)
        try:
            RunningProcess(
                self._loop, argv, environment, directory=Path("/"), timeout_s=PATIENCE_S, on_exit=self._answered
            )
        except SpawnError:
            return
        self._is_asking = True

    def told(self, then: Callable[[bool], None]) -> None:
        if self._is_asking:
            self._waiting.append(then)
        else:
            then(self._stops)

    def _answered(self, exit: Exit) -> None:
        self._is_asking, self._stops = False, exit.output.strip() == STOPPING
        waiting, self._waiting = self._waiting, []
        for then in waiting:
            then(self._stops)
