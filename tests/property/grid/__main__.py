"""`make grid ONLY=scheduler`: plays the cells of the grid with quorate, Pacemaker 3 and the last release."""

from __future__ import annotations

import argparse
import gc
import os
import shutil
import sys
import zlib
from collections import Counter
from functools import cache, partial
from itertools import count, groupby
from pathlib import Path

from lxml import etree

from quorate.model.graph import Graph, to_bytes
from tests import REPO_ROOT
from tests.campaigns.runner import run_seeds
from tests.machines.grids import now_s
from tests.machines.grids.cell import select_cells
from tests.machines.previous_scheduler import unpack_previous
from tests.property.drawn.plans import PEER
from tests.property.grid.cluster import Scheduler
from tests.property.grid.judge import Verdict, judge_cell
from tests.property.grid.play import STAGES, Outcome, play
from tests.property.grid.schedulers import PACEMAKER, PREVIOUS, Cache
from tests.property.grid.table import Cell, list_cells, name_cell
from tests.property.scheduler_helpers import NOW

DIRECTORY = REPO_ROOT / "build/scheduler-grid"
PEERS = (PACEMAKER, PREVIOUS)
UNFINISHED = 3  # The exit code if the time was up before the last cell, and no fault was found.

_open_cache = cache(Cache)  # Each process needs its own connection.


def _judge_batch(directory: Path, deadline_s: float, cells: list[Cell]) -> dict[Cell, Verdict]:
    return {cell: judge_cell(cell, PEERS, _open_cache(directory).play) for cell in cells if now_s() < deadline_s}


def _spread(cells: list[Cell]) -> list[list[Cell]]:
    """Group the cells by their configuration, and shuffle the groups, so that a short run is a fair sample."""
    batches = groupby(cells, lambda cell: (cell.a, cell.b, cell.link, cell.way))
    return sorted((list(batch) for _, batch in batches), key=lambda batch: zlib.crc32(repr(batch[0][:4]).encode()))


def _play_aloud(cell: Cell, scheduler: Scheduler) -> Outcome:
    """Print the outcome, and save each CIB and its graph."""
    numbers = count(1)

    def plan(cib: etree._Element) -> tuple[Graph, list[str]]:
        path = DIRECTORY / "replay" / f"{scheduler.name}-{next(numbers):02}.xml"
        cib.set("execution-date", str(NOW))
        path.write_bytes(etree.tostring(cib, pretty_print=True))
        graph, objections = scheduler.plan(cib)
        path.with_suffix(".graph").write_bytes(to_bytes(graph))
        return graph, objections

    outcome = play(cell, scheduler._replace(plan=plan))
    for stage, facts in zip(STAGES, outcome, strict=True):
        print(f"{scheduler.name}, {stage}: {', '.join(map(str, sorted(facts.elements())))}")
    return outcome


def _replay(cell: Cell) -> int:
    shutil.rmtree(DIRECTORY / "replay", ignore_errors=True)
    (DIRECTORY / "replay").mkdir(parents=True)
    verdict = judge_cell(cell, PEERS, _play_aloud)
    print(
        f"{'FAILED' if verdict.faults else 'passed'} {cell}", *sorted(verdict.policies), *verdict.faults, sep="\n    "
    )
    print(f"The CIBs and graphs are in {DIRECTORY / 'replay'}.")
    return 1 if verdict.faults else 0


def _run(cells: list[Cell], directory: Path, jobs: int, minutes: float) -> int:
    policies: Counter[str] = Counter()
    counts: Counter[str] = Counter()
    judge = partial(_judge_batch, directory, now_s() + 60 * minutes)
    for verdicts in run_seeds(judge, _spread(cells), jobs):
        for cell, verdict in verdicts.items():
            policies.update(verdict.policies)
            counts["failed" if verdict.faults else "listed" if verdict.policies else "equal"] += 1
            if verdict.faults:
                print(f"FAILED {cell}", *verdict.faults, sep="\n    ", flush=True)
    print("Cells with a listed difference (tests/property/grid/listed):")
    for name, number in sorted(policies.items()):
        print(f"{number:8}  {name}")
    print(
        f"{counts.total()} of {len(cells)} cells were played: {counts['equal']} are equal, "
        f"{counts['listed']} differ only as listed, and {counts['failed']} failed."
    )
    if counts.total() < len(cells):
        print("The time is up. The same command continues from here.")
    return 1 if counts["failed"] else UNFINISHED if counts.total() < len(cells) else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", help="values of axes, joined by commas: a=bundle,event=standby")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="the number of processes")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="start no cell after this time")
    parser.add_argument("--cache", type=Path, default=DIRECTORY, help="the directory for the answers")
    parser.add_argument("--replay", metavar="CELL", help="play this cell without the cache, and save its CIBs")
    options = parser.parse_args()
    if not PEER.exists():
        parser.error("Pacemaker 3 is missing: run tests/machines/pacemaker3.sh")
    unpack_previous()  # The jobs would otherwise race for it.
    gc.set_threshold(50_000)
    if options.replay:
        try:
            cell = name_cell(options.replay)
        except ValueError as error:
            parser.error(str(error))
        return _replay(cell)
    cells = select_cells(parser, options.patterns, list_cells(), "tests/property/grid/table.py")
    return _run(cells, options.cache, options.jobs, options.minutes)


if __name__ == "__main__":
    sys.exit(main())
