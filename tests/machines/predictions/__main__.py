"""Judge quorate's predictions and advice on five live clusters with a past.

The exit code is 0 if every command named exactly the services that were then interrupted, every predicted outage was
between half and twice the measured one, and no recommended command made anything worse.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from quorate.lab import Laboratory, LaboratoryError, missing_prerequisite
from quorate.lab.stacks import StackError
from tests import REPO_ROOT
from tests.machines.patroni.programs import Missing
from tests.machines.patroni.rounds import Trouble

from .claims import UnreadableOutput
from .clusters import SCENARIOS, lab_plan
from .judge import Result, Row
from .outages import now
from .site import Site
from .trials import TRIALS

TRANSCRIPTS = REPO_ROOT / "build" / "predictions"
_HEADINGS = ("Cluster", "Command", "Service or advice", "Predicted", "Measured", "Result", "")
_FAILURES = (
    LaboratoryError,
    StackError,
    UnreadableOutput,
    Missing,
    Trouble,
    subprocess.TimeoutExpired,
    json.JSONDecodeError,
)

TableRow = tuple[str, str, Row]  # with the cluster and the command


def run_cluster(name: str, trials: Collection[str]) -> list[TableRow]:
    """Run the trials on one cluster. If the cluster cannot be set up or restored, the remaining ones are misses."""
    table: list[TableRow] = []
    remaining = [trial for trial in TRIALS if trial in trials]
    try:
        with Laboratory(lab_plan(SCENARIOS[name])) as lab:
            site = Site(SCENARIOS[name], lab)
            try:
                site.set_up()
                while remaining:
                    table += _run_trial(name, site, remaining.pop(0))
                    _save_transcript(name, site)
                    site.restore()
            finally:
                _save_transcript(name, site)
    except _FAILURES as error:
        table += [(name, trial, _failure_row(error)) for trial in remaining or ["(restore)"]]
    return table


def _run_trial(name: str, site: Site, trial: str) -> list[TableRow]:
    began, table = now(), []
    try:
        for command, rows in TRIALS[trial](site):
            table += [(name, command, row) for row in rows]
    except _FAILURES as error:
        table.append((name, trial, _failure_row(error)))
    site.transcript.append("\n".join(format_table(table)) + "\n")
    misses = sum(row.result is Result.MISS for _, _, row in table)
    print(f"{name}, {trial}: {misses} misses, {now() - began:.0f} s\n", end="", file=sys.stderr, flush=True)
    return table


def _failure_row(error: Exception) -> Row:
    return Row(subject="not judged", result=Result.MISS, remark=" ".join(str(error).split()))


def _save_transcript(name: str, site: Site) -> None:
    TRANSCRIPTS.mkdir(parents=True, exist_ok=True)
    (TRANSCRIPTS / f"{name}.txt").write_text("\n".join(site.transcript))
    for node in site.scenario.nodes:
        if site.transcript:  # otherwise the node may not have booted
            (TRANSCRIPTS / f"{name}-{node}.log").write_text(site.stack.logs(site.lab, node))


def format_table(table: Sequence[TableRow]) -> Iterator[str]:
    lines = [_HEADINGS]
    lines += [
        (cluster, command, row.subject, row.predicted, row.measured, row.result.value, row.remark)
        for cluster, command, row in table
    ]
    widths = [min(40, max(map(len, column))) for column in zip(*lines, strict=True)]
    for line in lines:
        yield "  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.predictions", description=__doc__)
    parser.add_argument("--clusters", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    parser.add_argument("--only", nargs="+", choices=TRIALS, default=list(TRIALS))
    parser.add_argument("--jobs", type=int, default=2, help="number of clusters that run at a time")
    options = parser.parse_args()
    if problem := missing_prerequisite():
        print(problem, file=sys.stderr)
        return 1
    began = now()
    with ThreadPoolExecutor(options.jobs) as threads:
        table = [
            row for rows in threads.map(lambda name: run_cluster(name, options.only), options.clusters) for row in rows
        ]
    print("\n".join(format_table(table)))
    counts = Counter(row.result for _, _, row in table)
    print(
        f"\n{', '.join(f'{counts[result]} {result.value}' for result in Result)}; {now() - began:.0f} s, "
        f"load {os.getloadavg()[1]:.1f}. The commands and their output are in {TRANSCRIPTS.relative_to(REPO_ROOT)}"
    )
    return 1 if counts[Result.MISS] else 0


if __name__ == "__main__":
    sys.exit(main())
