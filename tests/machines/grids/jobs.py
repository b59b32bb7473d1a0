"""Runs jobs side by side, each in a process of its own. That process is `python -m tests.machines.grids.jobs FILE`."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import msgspec

from quorate.model import python
from tests.machines import ROOT

from . import now_s
from .grid import Job, load_grid
from .results import write_outcome

STAGGER_S = 3  # A site needs most CPU time while it starts.
_LOG_FILE = "play.log"
_SHOWN_LINES = 12


def run_jobs(jobs: Sequence[Job], launcher: Sequence[str], count_max: int) -> bool:
    """Return whether all jobs that had the time to start have ended without an error."""
    waiting, started_at, is_clean = list(jobs), 0.0, True
    processes: dict[Path, subprocess.Popen[bytes]] = {}
    try:
        while processes or (waiting and waiting[0].has_time):
            if waiting and waiting[0].has_time and len(processes) < count_max and started_at + STAGGER_S < now_s():
                job = waiting.pop(0)
                processes[job.logs], started_at = _start_job(job, launcher), now_s()
            time.sleep(0.2)
            for logs in [logs for logs, process in processes.items() if process.poll() is not None]:
                if processes.pop(logs).returncode:
                    is_clean = False
                    lines = (logs / _LOG_FILE).read_text(errors="replace").splitlines()[-_SHOWN_LINES:]
                    print(f"A job has failed. {logs / _LOG_FILE} ends with:", *lines, sep="\n  ", flush=True)
    finally:
        for process in processes.values():
            process.terminate()
        for process in processes.values():
            process.wait()
    return is_clean


def _start_job(job: Job, launcher: Sequence[str]) -> subprocess.Popen[bytes]:
    for directory in (job.logs, *map(job.logs.with_name, job.cell_names)):
        shutil.rmtree(directory, ignore_errors=True)
    job.logs.mkdir(parents=True)
    (job_file := job.logs / "job.json").write_bytes(msgspec.json.encode(job, enc_hook=str))
    argv = [*launcher, *python.module(f"{__package__}.jobs", str(job_file))]
    with (job.logs / _LOG_FILE).open("wb") as log:
        return subprocess.Popen(argv, env={**os.environ, "PYTHONPATH": ROOT}, stdin=subprocess.DEVNULL, stderr=log)


def play_job(job: Job) -> None:
    grid = load_grid(job.grid)
    cells = grid.cells
    if job.our_product is None:
        cells = {peer.name: peer for cell in cells.values() for peer in cell.peers}
    outcomes = grid.play(job, [cells[name] for name in job.cell_names])
    with contextlib.closing(outcomes):  # This removes the site, whatever ends the loop.
        for cell, outcome in outcomes:
            write_outcome(job.logs.with_name(cell.name), outcome)
            if grid.lists_passed_cells:
                print(f"{job.stack} {cell.name}: {grid.format_outcome(cell, outcome)}", flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    play_job(msgspec.json.decode(Path(sys.argv[1]).read_bytes(), type=Job, dec_hook=lambda kind, text: kind(text)))
