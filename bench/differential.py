"""The differential test: watching a service must never end worse than polling it.

`python -m bench.differential` disturbs real services in two clusters side by side, one with events and one with polling only. It prints a
table, and exits with 1 if events did harm, if a service ran on two nodes unreported, or if a case could not be tried.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.death import now
from bench.disturbances import DISTURBANCES, SERVICES, Disturbance, group_into_rounds
from bench.judge import format_outcome, violations
from bench.stock_services import Service
from bench.trial import Settings, Trial
from quorate.lab import missing_prerequisite
from quorate.lab.stacks import QuorateStack
from tests.machines import ROOT

LOGS = Path(ROOT) / "build" / "differential"
HEAD = ("Threshold", "Disturbance", "Service", "With events", "Polling only", "Verdict")
PASSED = "ok"

Row = tuple[str, str, str, str, str, str]


def select(words: Sequence[str]) -> tuple[list[Service], list[Disturbance]]:
    """Return the services and disturbances that the words name, or all of a kind of which they name none. `restart` names all its gaps.
    Raises ValueError for a word that names nothing."""

    def is_named(name: str, word: str) -> bool:
        return name == word or name.startswith(f"{word}-")

    names = [*(service.name for service in SERVICES), *(disturbance.name for disturbance in DISTURBANCES)]
    if unknown := [word for word in words if not any(is_named(name, word) for name in names)]:
        raise ValueError(f"There is no service or disturbance {', '.join(unknown)}. Choose from: {', '.join(names)}")
    services = [service for service in SERVICES if service.name in words]
    disturbances = [
        disturbance for disturbance in DISTURBANCES if any(is_named(disturbance.name, word) for word in words)
    ]
    return services or list(SERVICES), disturbances or list(DISTURBANCES)


def run_round(services: Sequence[Service], disturbances: Sequence[Disturbance], settings: Settings) -> list[Row]:
    """Run both arms at the same time, so that they meet the same load."""
    threshold = str(settings.threshold or "unset")
    logs = LOGS / f"threshold-{threshold}" / "+".join(disturbance.name for disturbance in disturbances)
    shutil.rmtree(logs, ignore_errors=True)
    trials = [
        Trial(services, disturbances, settings, logs / arm, has_events=arm == "events") for arm in ("events", "polling")
    ]
    with ThreadPoolExecutor(len(trials)) as pool:
        events, polling = pool.map(Trial.run, trials)

    def verdict(disturbance: Disturbance, name: str) -> str:
        is_harmless, is_fatal = name in disturbance.harmless_to, name in disturbance.fatal_to
        return "; ".join(violations(events[name], polling[name], is_harmless=is_harmless, is_fatal=is_fatal)) or PASSED

    rows = [
        (
            threshold,
            disturbance.name,
            name,
            format_outcome(events[name]),
            format_outcome(polling[name]),
            verdict(disturbance, name),
        )
        for disturbance in disturbances
        for name in events
        if disturbance.applies_to(name)
    ]
    failures = [f"\n  {row[1]}, {row[2]}: {row[-1]}" for row in rows if row[-1] != PASSED]
    print(
        f"{logs.relative_to(LOGS)}: {len(rows) - len(failures)} of {len(rows)} pass{''.join(failures)}",
        file=sys.stderr,
        flush=True,
    )
    return rows


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.differential", description=__doc__)
    parser.add_argument("--only", default="", help="services and disturbances, such as nginx,mariadb,package,crash")
    parser.add_argument(
        "--threshold", type=int, nargs="+", default=[1, 0], help="each migration-threshold to try; 0 leaves it unset"
    )
    parser.add_argument(
        "--interval",
        type=int,
        default=60,
        help="seconds between two regular monitors; each restart must fit between them",
    )
    parser.add_argument("--jobs", type=int, default=4, help="how many pairs of clusters run side by side")
    options = parser.parse_args()
    try:
        services, disturbances = select([word for word in options.only.split(",") if word])
    except ValueError as error:
        parser.error(str(error))
    rounds = group_into_rounds(disturbances, [service.name for service in services])
    absent = sorted({program for service in services for program in service.missing})
    problems = (
        missing_prerequisite(),
        QuorateStack().missing_prerequisite(),
        absent and f"These programs are not installed: {' '.join(absent)}",
    )
    if problem := next(
        filter(None, problems), "" if rounds else "None of these disturbances applies to these services."
    ):
        print(problem, file=sys.stderr)
        return 1
    began = now()
    LOGS.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=LOGS) as archives,
        ThreadPoolExecutor(options.jobs) as pool,
    ):  # each node has a /tmp of its own
        variants = [
            Settings(interval_s=options.interval, threshold=limit, archives=Path(archives))
            for limit in options.threshold
        ]
        results = [pool.submit(run_round, services, members, settings) for settings in variants for members in rounds]
    rows = [row for result in results for row in result.result()]
    for cells in (HEAD, ("---",) * len(HEAD), *rows):
        print(f"| {' | '.join(cells)} |")
    print()
    for disturbance in disturbances:
        if others := [service.name for service in services if not disturbance.applies_to(service.name)]:
            print(f"{disturbance.name} does not apply to {', '.join(others)}.")
    passed = sum(row[-1] == PASSED for row in rows)
    print(
        f"\n{passed} of {len(rows)} cases pass, with a monitor every {options.interval} s. The run took {(now() - began) / 60:.1f} "
        f"minutes on {os.cpu_count()} cores, load {os.getloadavg()[2]:.0f}. The logs are in {LOGS}."
    )
    return 0 if passed == len(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
