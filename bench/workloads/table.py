"""Compares the runs of the two stacks by the rule of the parity test. These are pure functions."""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Mapping, Sequence

import msgspec

from bench.results import SAMPLES_MIN
from tests.machines.nemesis.judge import SECOND
from tests.machines.parity.evidence import GAP_MIN_NS
from tests.machines.parity.outcome import Harm, Outcome
from tests.machines.parity.verdict import Verdict, judge

from .steps import STEPS, Measurement, Run

_HEADER = (
    "| Workload | Step | quorate | in agents | Pacemaker | in agents | Ratio | Verdict | Runs |\n"
    "|---|---|--:|--:|--:|--:|--:|---|--:|"
)


class Row(msgspec.Struct, frozen=True):
    """One step of one workload, with a measurement from each run that has reached it."""

    workload: str
    step: str
    candidate: Sequence[Measurement]
    peer: Sequence[Measurement]

    @property
    def verdict(self) -> Verdict | None:
        return self._judge(compares_times=True) if self.run_count >= SAMPLES_MIN else None

    @property
    def run_count(self) -> int:
        return min(len(self.candidate), len(self.peer))

    @property
    def has_failed(self) -> bool:
        """Return whether the row fails the benchmark. A harm that the peer did not suffer does so even in one run."""
        return self.run_count > 0 and (self.verdict or self._judge(compares_times=False)) is Verdict.WORSE

    def _judge(self, *, compares_times: bool) -> Verdict:
        candidate, peer = list(map(_outcome_of, self.candidate)), list(map(_outcome_of, self.peer))
        return judge(candidate, peer, compares_times=compares_times)[0]

    @property
    def ratio(self) -> float | None:
        """The ratio of the downtimes, if either stack has one. None at all counts as the longest wait that is missed."""
        medians = [_medians(measurements) for measurements in (self.candidate, self.peer)]
        downtimes = [pair[0] for pair in medians if pair]
        if len(downtimes) < 2 or not any(downtimes):
            return None
        return max(downtimes[0], GAP_MIN_NS / SECOND) / max(downtimes[1], GAP_MIN_NS / SECOND)


def make_rows(workload: str, runs: Mapping[str, Sequence[Run]]) -> list[Row]:
    """Return the rows of a workload from the runs of each stack."""

    def collect(stack: str, step: str) -> list[Measurement]:
        return [run[step] for run in runs[stack] if step in run]

    return [Row(workload, step, collect("quorate", step), collect("pacemaker", step)) for step in STEPS]


def format_table(rows: Sequence[Row]) -> str:
    """Return the table in Markdown, and the totals."""
    lines = [_HEADER]
    for row in rows:
        ratio, verdict = f"{row.ratio:.2f}" if row.ratio else "", row.verdict.value if row.verdict else ""
        cells = (row.workload, row.step, *_format_cells(row.candidate), *_format_cells(row.peer), ratio, verdict)
        lines.append(f"| {' | '.join(cells)} | {row.run_count} |")
    counts = Counter(row.verdict for row in rows)
    totals = [f"{counts[verdict]} {verdict.value}" for verdict in (Verdict.BETTER, Verdict.EQUAL, Verdict.WORSE)]
    totals += [f"{counts[None]} with fewer than {SAMPLES_MIN} runs"] if counts[None] else []
    lines.append(f"\n{', '.join(totals)}.")
    if ratios := [row.ratio for row in rows if row.ratio]:
        mean, slower_count = statistics.geometric_mean(ratios), sum(ratio > 1 for ratio in ratios)
        lines.append(f"Geometric mean of {len(ratios)} ratios: {mean:.2f}. Ratios above 1: {slower_count}.")
    return "\n".join(lines)


def _outcome_of(measurement: Measurement) -> Outcome:
    """Lost writes count once, because their number only says how long the client has run."""
    harms = [(Harm.NODE_LOST, "a node")] * measurement.lost_nodes
    harms += [(Harm.STEP_FAILED, "the check of the writes")] if measurement.lost_writes else []
    harms += [(Harm.STEP_FAILED, "the step")] if measurement.failure else []
    return Outcome(harms=tuple(harms), downtime_s=measurement.downtime_s, is_served=not measurement.failure)


def _medians(measurements: Sequence[Measurement]) -> list[float]:
    """Return the downtime and the agents' time of the steps that were finished, or nothing."""
    pairs = [(measurement.downtime_s, measurement.agents_s) for measurement in measurements if not measurement.failure]
    return [statistics.median(column) for column in zip(*pairs, strict=True)]


def _format_cells(measurements: Sequence[Measurement]) -> tuple[str, str]:
    downtime, agents = [f"{seconds:.1f} s" for seconds in _medians(measurements)] or ("", "")
    harms = {
        "failed": any(measurement.failure for measurement in measurements),
        "lost writes": any(measurement.lost_writes for measurement in measurements),
        "lost a node": any(measurement.lost_nodes for measurement in measurements),
    }
    return ", ".join(filter(None, (downtime, *(text for text, has_occurred in harms.items() if has_occurred)))), agents
