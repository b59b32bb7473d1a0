"""Play real workloads on quorate and on Pacemaker, and print the client's downtimes.

Stored runs are not played again. The exit code is 1 if a row is worse, if quorate alone lost writes or a node, or if a
run was not finished.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import msgspec

from quorate.lab import missing_prerequisite
from quorate.model import python
from tests.machines import ROOT
from tests.machines.nemesis.__main__ import positive
from tests.machines.parity.results import START_INTERVAL_S
from tests.machines.parity.versions import stack_version

from .catalog import IN_NAMESPACES, STACKS, WORKLOADS
from .player import RUN_FILE
from .steps import STEPS, Run
from .table import format_table, make_rows

LOG_FILE, VERSION_FILE = "player.log", "version.txt"
POLL_S = 0.2


class Job(msgspec.Struct, frozen=True):
    """One run, and where it is stored."""

    workload: str
    stack: str
    directory: Path

    def start(self, version: str, last_step: str) -> subprocess.Popen[bytes]:
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        (self.directory / VERSION_FILE).write_text(version)
        with (self.directory / LOG_FILE).open("wb") as log:
            return subprocess.Popen(
                python.module("bench.workloads.player", self.workload, self.stack, str(self.directory), last_step),
                env={**os.environ, "PYTHONPATH": ROOT},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def load_run(self) -> Run:
        """Return the stored run, which is empty if there is none."""
        file = self.directory / RUN_FILE
        return msgspec.json.decode(file.read_bytes(), type=Run) if file.exists() else {}

    def is_played(self, last_step: str) -> bool:
        """Return whether the stored run has reached this step, or has failed before it."""
        run = self.load_run()
        return last_step in run or any(measurement.failure for measurement in run.values())

    def find_failure(self) -> str:
        """Return why a run that was played is incomplete, or ""."""
        if run := self.load_run():
            return "".join(f"{step}: {measurement.failure}" for step, measurement in run.items() if measurement.failure)
        return (self.directory / LOG_FILE).read_text(errors="replace").strip().rpartition("\n")[2] or "no output"


def parse_arguments(argv: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench ONLY=workloads", description=__doc__)
    words = (*WORKLOADS, "all", *STACKS)
    parser.add_argument("--only", default="", help=f"play only these workloads or this stack: {' '.join(words)}")
    parser.add_argument("--jobs", type=positive, default=2, help="how many clusters run side by side")
    parser.add_argument("--repeat", type=positive, default=1, help="how many runs each stack gets; a verdict needs 3")
    parser.add_argument("--last-step", choices=STEPS, default=STEPS[-1], help="end each new run after this step")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--fresh", action="store_true", help="discard the stored runs of this choice")
    mode.add_argument("--stored", action="store_true", help="play nothing, and print the stored runs")
    parser.add_argument("--directory", type=Path, default=Path(ROOT, "build/workloads"), help="where runs are stored")
    arguments = parser.parse_args(argv)
    chosen = set(arguments.only.replace(",", " ").split())
    if unknown := chosen.difference(words):
        parser.error(f"{min(unknown)} is none of: {' '.join(words)}")
    arguments.workloads = [name for name in WORKLOADS if chosen & {name, "all"}] or list(IN_NAMESPACES)
    arguments.stacks = [name for name in STACKS if name in chosen] or STACKS
    arguments.directory = arguments.directory.resolve()
    return arguments


def play_jobs(jobs: Sequence[Job], versions: dict[str, str], players_max: int, last_step: str) -> None:
    waiting_jobs = [job for job in jobs if not job.is_played(last_step)]
    players = dict[Job, subprocess.Popen[bytes]]()
    try:
        while waiting_jobs or players:
            if waiting_jobs and len(players) < players_max:
                job = waiting_jobs.pop(0)
                players[job] = job.start(versions[job.stack], last_step)
                time.sleep(START_INTERVAL_S)
            time.sleep(POLL_S)
            for job in [job for job, player in players.items() if player.poll() is not None]:
                del players[job]
                print(f"{job.workload} on {job.stack}: {job.find_failure() or 'done'}", file=sys.stderr)
    finally:
        for player in players.values():
            player.terminate()
        for player in players.values():
            player.wait()


def find_jobs(directory: Path, workload: str, stack: str) -> list[Job]:
    """Return the runs that were begun."""
    return [Job(workload, stack, path) for path in sorted((directory / workload).glob(f"{stack}-*"))]


def print_report(directory: Path, workloads: Sequence[str], versions: dict[str, str]) -> bool:
    """Print the table of all stored runs of these workloads, and return whether it passes."""
    rows, has_failure = [], False
    for workload in workloads:
        jobs = {stack: find_jobs(directory, workload, stack) for stack in STACKS}
        rows += make_rows(workload, {stack: [job.load_run() for job in jobs[stack]] for stack in STACKS})
        for job in (job for stack in STACKS for job in jobs[stack]):
            if failure := job.find_failure():
                has_failure = True
                print(f"FAILED: {job.directory}: {failure}", file=sys.stderr)
            elif (job.directory / VERSION_FILE).read_text() != versions[job.stack]:
                print(f"{job.directory} is from another version: WITH=--fresh plays it again.", file=sys.stderr)
    print(format_table(rows))
    return not has_failure and not any(row.has_failed for row in rows)


def main(argv: Sequence[str] | None = None) -> int:
    arguments = parse_arguments(argv)
    directory, versions = arguments.directory, {stack: stack_version(stack, Path(ROOT)) for stack in STACKS}
    if not arguments.stored:
        if problem := missing_prerequisite():
            sys.exit(problem)
        pairs = [(workload, stack) for workload in arguments.workloads for stack in arguments.stacks]
        if arguments.fresh:
            for job in (job for pair in pairs for job in find_jobs(directory, *pair)):
                shutil.rmtree(job.directory)
        jobs = [
            Job(workload, stack, directory / workload / f"{stack}-{number + 1}")
            for number in range(arguments.repeat)
            for workload, stack in pairs
        ]
        try:
            play_jobs(jobs, versions, arguments.jobs, arguments.last_step)
        except KeyboardInterrupt:
            print("Interrupted. The finished runs are stored, and the next call resumes after them.", file=sys.stderr)
            return 130
    return int(not print_report(directory, arguments.workloads, versions))


if __name__ == "__main__":
    sys.exit(main())
