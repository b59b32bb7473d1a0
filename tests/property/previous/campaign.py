"""Compares the scheduler's results with those of the last release."""

from __future__ import annotations

import argparse
import gc
import math
import os
import sys
import traceback
from collections import Counter
from functools import partial
from pathlib import Path

from lxml import etree

from tests.campaigns.runner import run_seeds
from tests.conformance.scheduler_corpus import CORPUS
from tests.machines.previous_scheduler import unpack_previous
from tests.property.drawn.campaign import LINES_MAX, save_input
from tests.property.previous.comparison import CORRECTIONS, judge_input
from tests.property.previous.sources import SOURCES


def _judge_seed(source: str, seed: int) -> Counter[str]:
    """Count the seed's inputs by outcome. Those that fail are printed and saved. An exception fails only this seed."""
    counts: Counter[str] = Counter()
    try:
        for number, (cib, now) in enumerate(SOURCES[source].list_inputs(seed)):
            names, failures = judge_input(cib, now, must_pass_checker=source == "drawn")
            counts.update(["inputs", *(["failed"] if failures else names or ["equal"])])
            if failures:
                path = save_input(cib, now, f"{source}-{seed}-{number}")
                print(f"FAILED {path}", *failures[:LINES_MAX], sep="\n    ", flush=True)
    except Exception:
        counts["failed"] += 1
        print(f"FAILED {source} {seed}", traceback.format_exc(), flush=True)
    return counts


def _replay(path: Path) -> int:
    cib = etree.parse(path).getroot()
    names, failures = judge_input(cib, int(cib.get("execution-date")), must_pass_checker=path.name.startswith("drawn"))
    print(f"{'FAILED' if failures else 'passed'} {path}", *names, *failures, sep="\n    ")
    return 1 if failures else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=2000, help="the number of drawn inputs, and of varied ones")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="the number of processes")
    parser.add_argument("--only", default=",".join(SOURCES), help="the sources, by default %(default)s")
    parser.add_argument("files", nargs="*", type=Path, help="saved inputs to judge instead")
    arguments = parser.parse_args()
    sources = arguments.only.split(",")
    if not set(sources) <= SOURCES.keys():
        parser.error(f"--only {arguments.only}: choose from {', '.join(SOURCES)}")
    if arguments.files:
        return max(map(_replay, arguments.files))
    unpack_previous()  # The jobs would otherwise race for it.
    gc.set_threshold(50_000)
    totals: Counter[str] = Counter()
    for source in sources:
        if source == "varied" and not CORPUS.exists():
            print("varied: skipped, because the scheduler corpus is not here (set QUORATE_SHARED)")
            continue
        seeds = range(arguments.first, arguments.first + math.ceil(arguments.seeds / SOURCES[source].cost))
        counts = sum(run_seeds(partial(_judge_seed, source), seeds, arguments.jobs), Counter())
        print(f"{source}: {counts['inputs']} inputs, {counts['equal']} equal, {counts['failed']} failed", flush=True)
        totals += counts
    for name in CORRECTIONS:
        print(f"{totals[name]} inputs differ by the correction {name}")
    return 1 if totals["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
