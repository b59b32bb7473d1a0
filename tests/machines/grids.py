"""Run the cells of a grid side by side, each in a process and a directory of its own. What a cell does is up to the grid."""

from __future__ import annotations

import argparse
import hashlib
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Protocol, TypeVar

import msgspec

from quorate.lab.kernel import boottime_ns
from tests.machines import ROOT
from tests.machines.parity.versions import install_release

RESULT_FILE = "outcome.json"
STAGGER_S = 3  # A lab needs most CPU time while it starts.


class Selectable(Protocol):
    def matches(self, pattern: str) -> bool: ...


CellT = TypeVar("CellT", bound=Selectable)
OutcomeT = TypeVar("OutcomeT", bound=msgspec.Struct)


def now_s() -> float:
    return boottime_ns() / 1e9


def make_parser(description: str | None, name: str, peer: str, *, examples: str, jobs: int) -> argparse.ArgumentParser:
    """Return a parser with the options of every grid. The results are in build/`name` by default."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("patterns", nargs="*", help=f"words of the table, joined by dots: {examples}")
    parser.add_argument("--stack", choices=(peer, "quorate", "none"), help="run only this one; none prints the table")
    parser.add_argument("--jobs", type=int, default=jobs, help="how many labs run side by side")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="start no cell after this time")
    parser.add_argument("--again", action="store_true", help="also run the cells that have a result")
    parser.add_argument("--results", type=Path, default=Path(ROOT, "build", name), help="the directory for them")
    product = parser.add_mutually_exclusive_group()
    product.add_argument("--checkout", type=Path, default=Path(ROOT), help="test this checkout, which has a .venv")
    product.add_argument("--release", help="test this commit")
    return parser


def select_cells(
    parser: argparse.ArgumentParser, patterns: Sequence[str], cells: Collection[CellT], table_file: str
) -> list[CellT]:
    for pattern in patterns:
        if not any(cell.matches(pattern) for cell in cells):
            parser.error(f"no cell matches {pattern}: see {table_file}")
    return [cell for cell in cells if not patterns or any(map(cell.matches, patterns))]


def find_checkout(parser: argparse.ArgumentParser, options: argparse.Namespace) -> Path:
    """Return the checkout under test. Raise ScenarioError if a release cannot be installed."""
    results: Path = options.results.resolve()
    checkout: Path = install_release(options.release, results) if options.release else options.checkout.resolve()
    if not (checkout / "src/quorate").is_dir():
        parser.error(f"{checkout} is not a checkout of quorate")
    return checkout


def name_results(checkout: Path) -> str:
    """Return the name of the directory with the results of exactly these sources."""
    digest = hashlib.sha256()
    for file in sorted((checkout / "src").rglob("*.py")):
        digest.update(file.read_bytes())
    return f"quorate-{digest.hexdigest()[:12]}"


def write_outcome(directory: Path, outcome: msgspec.Struct) -> None:
    (directory / RESULT_FILE).write_bytes(msgspec.json.format(msgspec.json.encode(outcome)))


def read_outcome(directory: Path, kind: type[OutcomeT]) -> OutcomeT | None:
    file = directory / RESULT_FILE
    return msgspec.json.decode(file.read_bytes(), type=kind) if file.exists() else None


def read_outcomes(directory: Path, kind: type[OutcomeT]) -> dict[str, OutcomeT]:
    """Return the outcomes of one stack, by the name of the cell."""
    return {cell.name: outcome for cell in directory.glob("*") if (outcome := read_outcome(cell, kind))}


def run_cells(
    commands: Mapping[Path, Sequence[str]], summarize: Callable[[Path], str], jobs: int, minutes: float
) -> None:
    """Empty each directory, run its command, and print a summary of it. None starts after so many minutes."""
    waiting, deadline, started_at = list(commands), now_s() + 60 * minutes, 0.0
    processes: dict[Path, subprocess.Popen[bytes]] = {}
    try:
        while processes or (waiting and now_s() < deadline):
            if waiting and len(processes) < jobs and started_at + STAGGER_S < now_s() < deadline:
                directory = waiting.pop(0)
                processes[directory], started_at = _start_cell(directory, commands[directory]), now_s()
            time.sleep(0.2)
            for directory in [directory for directory, process in processes.items() if process.poll() is not None]:
                hint = f": read {directory}/play.log" if processes.pop(directory).returncode else ""
                print(f"{directory.parent.name} {directory.name}: {summarize(directory)}{hint}", flush=True)
    finally:
        for process in processes.values():
            process.terminate()
        for process in processes.values():
            process.wait()


def _start_cell(directory: Path, argv: Sequence[str]) -> subprocess.Popen[bytes]:
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    with (directory / "play.log").open("wb") as log:
        return subprocess.Popen(argv, env={**os.environ, "PYTHONPATH": ROOT}, stdin=subprocess.DEVNULL, stderr=log)
