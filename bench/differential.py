"""The differential test: watching a service must never end worse than polling it.

`python -m bench.differential` disturbs real services in two clusters side by side, one with events and one with polling only. It prints a
table, and exits with 1 if events did harm, if a service ran on two nodes unreported, or if a case could not be tried.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.death import now
from bench.disturbances import DISTURBANCES, SERVICES, Disturbance, group_into_rounds
from bench.judge import format_outcome, violations
from bench.stock_services import Service
from bench.trial import Settings, Trial
from quorate.lab import needs
from quorate.lab.stacks import QuorateStack
from tests.machines import ROOT

LOGS = Path(ROOT) / "build" / "differential"
HEAD = ("Disturbance", "Service", "With events", "Polling only", "Verdict")
PASSED = "ok"

Row = tuple[str, str, str, str, str]


def select(words: Sequence[str]) -> tuple[list[Service], list[Disturbance]]:
    """Return the services and disturbances that the words name, or all of a kind of which they name none. `restart` names all its gaps.
    Raises ValueError for a word that names nothing."""

    def is_named(name: str, word: str) -> bool:
        return name == word or name.startswith(f"{word}-")

    names = [*(service.name for service in SERVICES), *(disturbance.name for disturbance in DISTURBANCES)]
    if unknown := [word for word in words if not any(is_named(name, word) for name in names)]:
        raise ValueError(f"There is no service or disturbance {', '.join(unknown)}. Choose from: {', '.join(names)}")
    services = [service for service in SERVICES if service.name in words]
    disturbances = [disturbance for disturbance in DISTURBANCES if any(is_named(disturbance.name, word) for word in words)]
    return services or list(SERVICES), disturbances or list(DISTURBANCES)


def run_round(services: Sequence[Service], disturbances: Sequence[Disturbance], settings: Settings) -> list[Row]:
    """Run both arms at the same time, so that they meet the same load."""
    logs = LOGS / "+".join(disturbance.name for disturbance in disturbances)
    shutil.rmtree(logs, ignore_errors=True)
    trials = [Trial(services, disturbances, settings, logs / arm, has_events=arm == "events") for arm in ("events", "polling")]
    with ThreadPoolExecutor(len(trials)) as pool:
        events, polling = pool.map(Trial.run, trials)
    rows = [
        (disturbance.name, name, format_outcome(events[name]), format_outcome(polling[name]),
         "; ".join(violations(events[name], polling[name], is_harmless=name in disturbance.harmless_to)) or PASSED)
        for disturbance in disturbances for name in events if disturbance.applies_to(name)
    ]  # fmt: skip
    failures = [f"\n  {row[0]}, {row[1]}: {row[-1]}" for row in rows if row[-1] != PASSED]
    print(f"{logs.name}: {len(rows) - len(failures)} of {len(rows)} pass{''.join(failures)}", file=sys.stderr, flush=True)
    return rows


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.differential", description=__doc__)
    parser.add_argument("--only", default="", help="services and disturbances, such as nginx,mariadb,package,crash")
    parser.add_argument("--threshold", type=int, default=1, help="migration-threshold of all services; 0 leaves the cluster's default")
    parser.add_argument("--interval", type=int, default=40, help="seconds between two regular monitors; each restart must fit between them")
    parser.add_argument("--jobs", type=int, default=3, help="how many pairs of clusters run side by side")
    options = parser.parse_args()
    try:
        services, disturbances = select([word for word in options.only.split(",") if word])
    except ValueError as error:
        parser.error(str(error))
    rounds = group_into_rounds(disturbances, [service.name for service in services])
    absent = sorted({program for service in services for program in service.missing})
    problems = (needs(), QuorateStack().missing(), absent and f"These programs are not installed: {' '.join(absent)}")
    if problem := next(filter(None, problems), "" if rounds else "None of these disturbances applies to these services."):
        print(problem, file=sys.stderr)
        return 1
    settings, began = Settings(interval_s=options.interval, threshold=options.threshold), now()
    with ThreadPoolExecutor(options.jobs) as pool:
        rows = [row for rows in pool.map(lambda members: run_round(services, members, settings), rounds) for row in rows]
    for cells in (HEAD, ("---",) * len(HEAD), *rows):
        print(f"| {' | '.join(cells)} |")
    print()
    for disturbance in disturbances:
        if others := [service.name for service in services if not disturbance.applies_to(service.name)]:
            print(f"{disturbance.name} does not apply to {', '.join(others)}.")
    passed = sum(row[-1] == PASSED for row in rows)
    print(f"\n{passed} of {len(rows)} cases pass, with migration-threshold {options.threshold or 'unset'} and a monitor every "
          f"{options.interval} s. The run took {(now() - began) / 60:.1f} minutes on {os.cpu_count()} cores, load "
          f"{os.getloadavg()[2]:.0f}. The logs are in {LOGS}.")  # fmt: skip
    return 0 if passed == len(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
