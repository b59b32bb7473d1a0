"""Runs the fuzzer in rounds, each of which gives every target a fixed number of cases. It goes on after a finding.

A round depends only on the seed, its number and the source. Without `--minutes`, one round runs.
"""

from __future__ import annotations

import argparse
import gc
import multiprocessing
import pickle
import resource
import sys
import time
import traceback
import zlib
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import hypothesis

from . import decoders, manager, patterns, store
from .target import HANG_SECONDS, Finding, Hang, Target, interrupted_after

FINDINGS = Path("build/fuzz")
MEMORY_BYTES_MAX = 2 << 30  # an input that needs more counts as a finding, and cannot exhaust the machine
ATTEMPTS_MAX = 10  # rounds for a target that has accepted nothing yet, so that an unlucky seed does not fail


@dataclass
class Tally:
    """Counts per target. `findings` maps the case file of each distinct finding to its title."""

    cases: Counter[str] = field(default_factory=Counter)
    accepted: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    findings: dict[Path, str] = field(default_factory=dict)


def all_targets() -> list[Target]:
    return [*manager.targets(), *store.targets(), *decoders.targets(), *patterns.targets()]


def identify(error: BaseException) -> str:
    """Return what identifies a finding: its kind, or the exception type and the innermost quorate function."""
    if isinstance(error, Finding):
        return error.kind
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if frame.filename.startswith(str(decoders.SOURCE))] or frames
    return f"{type(error).__name__} in {Path(own[-1].filename).name}:{own[-1].name}"


def try_case(target: Target, case: Any, tally: Tally) -> None:
    tally.cases[target.name] += 1
    try:
        with interrupted_after(HANG_SECONDS):
            tally.accepted[target.name] += target.run(case)
    except (Exception, Hang) as error:
        tally.failed[target.name] += 1
        title = f"{target.name}: {identify(error)}"
        path = FINDINGS / f"{zlib.crc32(title.encode()):08x}.case"
        if path not in tally.findings:
            tally.findings[path] = title
            FINDINGS.mkdir(parents=True, exist_ok=True)
            path.write_bytes(pickle.dumps((target.name, case)))
            print(f"FOUND {title}\n  {ascii(str(error))[:300]}\n  make simulate ONLY=fuzz REPLAY={path}", flush=True)


def run_round(target: Target, seed: str, tally: Tally) -> None:
    drawn: list[Any] = []

    @hypothesis.seed(zlib.crc32(f"{seed}/{target.name}".encode()))
    @hypothesis.settings(
        max_examples=target.examples,
        deadline=None,
        database=None,
        phases=[hypothesis.Phase.generate],
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    @hypothesis.given(target.cases)
    def collect(case: Any) -> None:
        drawn.append(case)

    collect()
    for case in drawn:  # outside Hypothesis, which raises the recursion limit while it runs
        try_case(target, case, tally)


def run_until_accepted(target: Target, seed: str, tally: Tally) -> None:
    """Run a round, and more of them while the target has accepted nothing."""
    for attempt in range(ATTEMPTS_MAX):
        run_round(target, seed + "+" * attempt, tally)
        if tally.accepted[target.name]:
            return


def run_job(arguments: argparse.Namespace, job: int) -> Tally:
    targets = [target for target in all_targets() if arguments.only in target.name]
    if not targets:
        raise SystemExit(f"No target has {arguments.only} in its name.")
    gc.freeze()
    tally, number = Tally(), job
    end = time.clock_gettime(time.CLOCK_BOOTTIME) + 60 * arguments.minutes
    while True:
        for target in targets:
            run_until_accepted(target, f"{arguments.seed}/{number}", tally)
            if arguments.minutes and time.clock_gettime(time.CLOCK_BOOTTIME) >= end:
                return tally
        if not arguments.minutes:
            return tally
        number += arguments.jobs


def replay(path: Path) -> None:
    name, case = pickle.loads(path.read_bytes())
    print(f"{name}: {ascii(case)}", flush=True)
    next(target for target in all_targets() if target.name == name).run(case)
    print("The case passes.")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description=__doc__)
    parser.add_argument("--minutes", type=float, default=0)
    parser.add_argument("--seed", default="1")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--only", default="", help="only the targets with this in their name")
    parser.add_argument("--replay", type=Path, help="run the case of a finding")
    arguments = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
    if arguments.replay:
        replay(arguments.replay)
        return 0
    if arguments.jobs == 1:
        tallies = [run_job(arguments, 0)]
    else:
        with multiprocessing.get_context("fork").Pool(arguments.jobs) as pool:
            tallies = pool.starmap(run_job, [(arguments, job) for job in range(arguments.jobs)])
    return report(tallies, arguments.seed)


def report(tallies: list[Tally], seed: str) -> int:
    """Print the counts and return the exit code. A target that has accepted nothing fails the run, as a finding does."""
    cases, accepted, failed = (
        sum((getattr(each, name) for each in tallies), Counter()) for name in ("cases", "accepted", "failed")
    )
    findings = {path: title for tally in tallies for path, title in tally.findings.items()}
    print(f"{'cases':>8} {'accepted':>8} {'failed':>6}  target")
    for name, count in cases.items():
        print(f"{count:8} {accepted[name]:8} {failed[name]:6}  {name}")
    for path, title in findings.items():
        print(f"{title}: make simulate ONLY=fuzz REPLAY={path}")
    unreached = [name for name in cases if not accepted[name]]
    for name in unreached:
        print(
            f"{name} accepted no case. Give it valid input in SAMPLES (decoder_table.py) or MAKERS (makers.py) of tests/fuzz."
        )
    print(f"Seed {seed}: {cases.total()} cases for {len(cases)} targets, {len(findings)} distinct findings")
    return 1 if findings or unreached else 0


if __name__ == "__main__":
    sys.exit(main())
