"""Run the cells that have no result yet, print the table, and fail if quorate is worse than Pacemaker in one."""

from __future__ import annotations

import argparse
import hashlib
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
from tests.machines.parity.scenario import ScenarioError
from tests.machines.parity.versions import install_emulators, install_release

from .cells import CELLS, Cell
from .machines import now_s
from .verdict import RESULT_FILE, Outcome, format_outcome, format_verdict, list_failures

PEER, QUORATE = "pacemaker", "quorate"
STAGGER_S = 3  # A lab needs most CPU time while it starts.
# Several Corosyncs with real-time priority can stall a small machine, so neither stack gets it.
_WITHOUT_REAL_TIME = ("prlimit", "--rtprio=0", "setpriv", "--bounding-set=-sys_nice", "--inh-caps=-sys_nice")


def name_results(checkout: Path) -> str:
    """Return the name of the directory with the results of exactly these sources."""
    digest = hashlib.sha256()
    for file in sorted((checkout / "src").rglob("*.py")):
        digest.update(file.read_bytes())
    return f"{QUORATE}-{digest.hexdigest()[:12]}"


def read_outcome(directory: Path) -> Outcome | None:
    file = directory / RESULT_FILE
    return msgspec.json.decode(file.read_bytes(), type=Outcome) if file.exists() else None


def read_outcomes(directory: Path) -> dict[str, Outcome]:
    return {name: outcome for name in CELLS if (outcome := read_outcome(directory / name))}


def start_cell(directory: Path, checkout: Path | None) -> subprocess.Popen[bytes]:
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    argv = python.module(f"{__package__}.play", directory.name, str(directory), str(checkout or ""))
    with (directory / "play.log").open("wb") as log:
        return subprocess.Popen(
            [*_WITHOUT_REAL_TIME, *argv], env={**os.environ, "PYTHONPATH": ROOT}, stdin=subprocess.DEVNULL, stderr=log
        )


def run_cells(runs: Sequence[tuple[Path, Path | None]], jobs: int, minutes: float) -> None:
    """Run each cell in its directory, under its checkout or under Pacemaker. None starts after so many minutes."""
    waiting, deadline, started_at = list(runs), now_s() + 60 * minutes, 0.0
    processes: dict[Path, subprocess.Popen[bytes]] = {}
    try:
        while processes or (waiting and now_s() < deadline):
            if waiting and len(processes) < jobs and started_at + STAGGER_S < now_s() < deadline:
                directory, checkout = waiting.pop(0)
                processes[directory], started_at = start_cell(directory, checkout), now_s()
            time.sleep(0.2)
            for directory in [directory for directory, process in processes.items() if process.poll() is not None]:
                hint = f": read {directory}/play.log" if processes.pop(directory).returncode else ""
                summary = format_outcome(read_outcome(directory))
                print(f"{directory.parent.name} {directory.name}: {summary}{hint}", flush=True)
    finally:
        for process in processes.values():
            process.terminate()
        for process in processes.values():
            process.wait()


def select_cells(parser: argparse.ArgumentParser, patterns: Sequence[str]) -> list[Cell]:
    for pattern in patterns:
        if not any(cell.matches(pattern) for cell in CELLS.values()):
            parser.error(f"no cell matches {pattern}: see tests/machines/fence_grid/cells.py")
    return [cell for cell in CELLS.values() if not patterns or any(map(cell.matches, patterns))]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", help="words of the table, joined by dots: saved, virsh.moved, libvirt")
    parser.add_argument("--stack", choices=(PEER, QUORATE, "none"), help="run only this one; none prints the table")
    parser.add_argument("--jobs", type=int, default=16, help="how many labs run side by side")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="start no cell after this time")
    parser.add_argument("--again", action="store_true", help="also run the cells that have a result")
    parser.add_argument("--results", type=Path, default=Path(ROOT, "build/fence-grid"), help="the directory for them")
    product = parser.add_mutually_exclusive_group()
    product.add_argument("--checkout", type=Path, default=Path(ROOT), help="test this checkout, which has a .venv")
    product.add_argument("--release", help="test this commit")
    options = parser.parse_args()
    cells, results = select_cells(parser, options.patterns), options.results.resolve()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The labs are then removed.
    try:
        install_emulators()
        checkout = install_release(options.release, results) if options.release else options.checkout.resolve()
    except ScenarioError as error:
        parser.exit(1, f"fence grid: {error}\n")
    if not (checkout / "src/quorate").is_dir():
        parser.error(f"{checkout} is not a checkout of quorate")
    stacks = {PEER: (results / PEER, None), QUORATE: (results / name_results(checkout), checkout)}
    runs = [
        (directory / cell.name, stack_checkout)
        for stack, (directory, stack_checkout) in stacks.items()
        for cell in cells
        if options.stack in (None, stack) and (options.again or not read_outcome(directory / cell.name))
    ]
    run_cells(runs, options.jobs, options.minutes)
    theirs, ours = (read_outcomes(directory) for directory, _ in stacks.values())
    if options.stack == PEER:
        return int(any(cell.name not in theirs for cell in cells))
    print(format_verdict(cells, ours, theirs))
    return int(any(list_failures(cell, ours.get(cell.name), theirs.get(cell.name)) for cell in cells))


if __name__ == "__main__":
    sys.exit(main())
