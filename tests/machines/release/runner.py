"""Decides which rows run side by side, starts each under a guard, and records how it ends."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Collection, Sequence

from quorate.lab.kernel import boottime_ns
from tests.runs.table import KINDS, Load

from . import guard
from .results import Results, Verdict
from .rows import PACKAGE, Row

IDLE_LIMIT_FACTOR = 4  # A row at idle priority gets only the CPU time that the live rows leave.
_VERDICTS = {0: Verdict.PASSED, guard.EXIT_TIMED_OUT: Verdict.TIMED_OUT}


def choose_next(waiting: Sequence[Row], running: Collection[Row], jobs: int) -> Row | None:
    """Return a row that may start now. Live rows keep their order, and so do CPU-bound ones."""
    if jobs == 1:
        return waiting[0] if waiting and not running else None
    places = {Load.CPU: 0, Load.LIGHT: 1, Load.HEAVY: 2, Load.ALONE: jobs}
    live_row = next((row for row in waiting if row.load is not Load.CPU), None)
    if live_row and sum(places[row.load] for row in (*running, live_row)) <= jobs:
        return live_row
    if any(row.load is Load.CPU for row in running):
        return None
    return next((row for row in waiting if row.load is Load.CPU), None)


def make_environment(makefile: str) -> dict[str, str]:
    """Return the environment of a row, in which a skipped test fails and the caller's ONLY or JOBS is not seen."""
    hidden = {"MAKEFLAGS", "MFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "PYTHONDONTWRITEBYTECODE"}
    hidden |= set(re.findall(r"\$\(([A-Z]+)\)", makefile))
    hidden |= {"BUILT", "ONLY", "RATE"}.union(*(run.variables for kind in KINDS.values() for run in kind.runs.values()))
    return {name: value for name, value in os.environ.items() if name not in hidden} | {
        "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin",
        "PYTEST_ADDOPTS": "-p tests.skips",
        "PYTHONUNBUFFERED": "1",
    }


class Runner:
    def __init__(self, results: Results, jobs: int) -> None:
        self._results, self._jobs = results, jobs
        self._makefile = (results.checkout / "Makefile").read_text()
        self._running: dict[Row, tuple[subprocess.Popen[bytes], int]] = {}

    def run(self, rows: Sequence[Row]) -> None:
        """Run the rows. The package is built first if any needs it, because dist/ may be from other source."""
        waiting = list(rows)
        if PACKAGE not in rows and any(row.needs_package for row in rows):
            waiting.insert(0, PACKAGE)
        try:
            while waiting or self._running:
                while row := choose_next(waiting, self._running, self._jobs):
                    waiting.remove(row)
                    self._start(row)
                time.sleep(guard.POLL_SECONDS)
                self._collect()
        finally:
            for process, _ in self._running.values():
                process.terminate()
            for row, (process, _) in self._running.items():
                print(f"{row.name}: cleaning up", flush=True)
                process.wait()

    def _start(self, row: Row) -> None:
        results = self._results
        command = shlex.split(row.format_command(results.seed))
        if row.needs_package:
            if not results.has_passed(PACKAGE, keeps_older=True):
                results.record(row, Verdict.NO_PACKAGE)
                return
            command.append(f"BUILT={PACKAGE.target}")
        is_idle = row.load is Load.CPU and self._jobs > 1
        options = ["--idle", str(row.limit_s * IDLE_LIMIT_FACTOR)] if is_idle else [str(row.limit_s)]
        results.record(row, Verdict.UNFINISHED)
        print(f"{row.name}: started", flush=True)
        with (results.directory / f"{row.name}.log").open("w") as log:
            print(f"{results.revision}: {shlex.join(command)}", file=log, flush=True)
            process = subprocess.Popen(
                [sys.executable, "-P", guard.__file__, *options, *command],
                cwd=results.checkout,
                env=make_environment(self._makefile),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self._running[row] = process, boottime_ns()

    def _collect(self) -> None:
        for row, (process, started_ns) in list(self._running.items()):
            if (code := process.poll()) is None:
                continue
            del self._running[row]
            verdict, seconds = _VERDICTS.get(code, Verdict.FAILED), (boottime_ns() - started_ns) / 1e9
            self._results.record(row, verdict, seconds)
            print(f"{row.name}: {verdict.value} after {seconds:.0f} s", flush=True)
            if verdict is not Verdict.PASSED:
                log = self._results.directory / f"{row.name}.log"
                shutil.copy(log, log.with_suffix(".failed.log"))
