"""Runs the inspector with a deadline. Whatever it has found by then is used, and nothing waits for its exit."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

import quorate
from quorate import _build
from quorate.base.shortages import RETRY_SECONDS, TryAgain
from quorate.host.agents.process import Exit, RunningProcess, SpawnError
from quorate.host.event_loop.timers import Loop
from quorate.model import python

from .targets import InspectionTargets

DEADLINE_S = 1.0  # Only a disk that hangs, or a machine that is badly overloaded, needs a noticeable part of it.
INSPECTORS_MAX = 4  # This includes those that hang on a dead disk.
_PROGRAM = "import sys; sys.path.append(sys.argv[1]); from quorate.host.inspector.program import main; main()"


class Inspections:
    """The inspectors of one node."""

    def __init__(self, loop: Loop, environment: Mapping[str, str]) -> None:
        self._loop, self._environment = loop, python.without_python_variables(environment)
        self._processes: dict[object, RunningProcess] = {}

    def run(self, targets: InspectionTargets, on_output: Callable[[bytes], None]) -> Callable[[], None]:
        """Inspect the targets, and call `on_output` once, within `DEADLINE_S`, but not from inside this call.

        Return a function that brings the deadline forward to now.
        """
        key, is_finished = object(), False

        def finish() -> None:
            nonlocal is_finished
            if not is_finished:
                is_finished = True
                timer.cancel()
                on_output(self._processes[key].output if key in self._processes else b"")

        def abort() -> None:
            if key in self._processes:
                self._processes[key].kill()  # A stop may follow, and the inspector would keep its mount busy.
            self._loop.call_soon(finish)

        def forget() -> None:
            self._processes.pop(key, None)

        def on_exit(exit: Exit) -> None:
            finish()
            if not exit.survives:
                forget()

        def start(may_retry: bool) -> None:
            if len(self._processes) < INSPECTORS_MAX and not is_finished:
                try:
                    with contextlib.suppress(SpawnError):  # The failure is then reported without these facts.
                        self._processes[key] = self._spawn(targets, on_exit, forget)
                        return
                except TryAgain:
                    if may_retry:
                        self._loop.call_later(RETRY_SECONDS, start, False)
                        return
            abort()

        timer = self._loop.call_later(DEADLINE_S, abort)
        start(may_retry=True)
        return abort

    def _spawn(
        self, targets: InspectionTargets, on_exit: Callable[[Exit], None], on_gone: Callable[[], None]
    ) -> RunningProcess:
        return RunningProcess(
            self._loop,
            [_build.base_interpreter(), "-IBS", "-c", _PROGRAM, str(Path(quorate.__file__).parents[1])],
            self._environment,
            directory=Path("/"),
            timeout_s=DEADLINE_S,
            stdin=msgspec.json.encode(targets),
            on_exit=on_exit,
            on_gone=on_gone,
        )

    def close(self) -> None:
        for process in self._processes.values():
            process.kill()
