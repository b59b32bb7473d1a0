"""`make simulate ONLY=plans`: judges the plans for drawn inputs by the plan checker, and compares them with Pacemaker 3's."""

from __future__ import annotations

import argparse
import os
import sys
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import NamedTuple

from lxml import etree

from quorate.core.scheduler import schedule
from tests.campaigns.plan_checker import Exemption, Rule, Unjudged, check_plan
from tests.property.drawn.comparison import compare
from tests.property.drawn.differences import DIFFERENCES
from tests.property.drawn.inputs import NOW, draw_input
from tests.property.drawn.plans import without_live_marks
from tests.property.drawn.restatements import set_container_digests

FAILURES_DIRECTORY = Path("build/plans")
LINES_MAX = 6  # for each failing input


class Outcome(NamedTuple):
    failures: list[str]
    counts: Counter[str | Rule | Exemption | Unjudged]  # A text is the name of an intended difference.


def judge_input(cib: etree._Element) -> Outcome:
    """Check and compare the plan for a live cluster's CIB. Also compare it as if Pacemaker had written the CIB."""
    result = schedule(cib, NOW)
    verdict, comparison = check_plan(cib, NOW, result.graph), compare(result)
    pacemakers_cib = without_live_marks(cib)
    set_container_digests(pacemakers_cib)
    failures = [
        *map(str, verdict.violations),
        *(f"live: {deviation}" for deviation in comparison.unexplained),
        *(f"as Pacemaker's CIB: {deviation}" for deviation in compare(schedule(pacemakers_cib, NOW)).unexplained),
    ]
    return Outcome(failures, Counter(comparison.differences) + verdict.judged + verdict.exceptions + verdict.unjudged)


def save_input(cib: etree._Element, now: int, name: str) -> Path:
    cib.set("execution-date", str(now))
    FAILURES_DIRECTORY.mkdir(parents=True, exist_ok=True)
    path = FAILURES_DIRECTORY / f"{name}.xml"
    path.write_bytes(etree.tostring(cib, pretty_print=True))
    return path


def _judge_source(source: int | Path) -> Outcome:
    """Judge a saved input, or that of a seed, which is saved if it fails. An exception fails only this input."""
    drawn = None
    try:
        if isinstance(source, Path):
            return judge_input(etree.parse(source, etree.XMLParser(remove_blank_text=True)).getroot())
        drawn = draw_input(source)
        outcome = judge_input(drawn.cib)
    except Exception:
        outcome = Outcome([traceback.format_exc()], Counter())
    if outcome.failures and drawn is not None:
        path = save_input(drawn.cib, NOW, str(source))
        outcome.failures.insert(0, f"{path}: {'; '.join(drawn.story)}")
    return outcome


def _print_counts(counts: Counter[str | Rule | Exemption | Unjudged]) -> None:
    print("Inputs with an intended difference from Pacemaker:")
    for difference in DIFFERENCES:
        print(f"{counts[difference.name]:8}  {difference.name}: {difference.reason}")
    for title, kind in (("judged", Rule), ("answered by an exception", Exemption), ("could not judge", Unjudged)):
        print(f"Questions that the checker {title}:")
        for member in kind:
            print(f"{counts[member]:8}  {member.name}: {member.value}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=2000, help="the number of inputs")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="the number of processes")
    parser.add_argument("files", nargs="*", type=Path, help="saved inputs to judge instead")
    arguments = parser.parse_args()
    sources = arguments.files or range(arguments.first, arguments.first + arguments.seeds)
    counts, failed_count = Counter(), 0
    with ProcessPoolExecutor(arguments.jobs, get_context("fork")) as pool:
        for source, outcome in zip(sources, pool.map(_judge_source, sources), strict=True):
            counts += outcome.counts
            if outcome.failures:
                failed_count += 1
                print(f"FAILED {source}", *outcome.failures[:LINES_MAX], sep="\n    ", flush=True)
    _print_counts(counts)
    print(f"{len(sources) - failed_count} of {len(sources)} inputs passed.")
    return 1 if failed_count else 0


if __name__ == "__main__":
    sys.exit(main())
