"""The results of a comparison: rows with a verdict, their Markdown table, and the files that keep them."""

from __future__ import annotations

import json
import os
import platform
import statistics
import time
import tomllib
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import msgspec

from tests.machines import ROOT

RESULTS_DIRECTORY = Path(ROOT) / "build/bench"
BASELINE_FILE = Path(__file__).with_name("baseline.toml")
SAMPLES_MIN = 3  # Fewer samples give no verdict.
# A ratio may be worse than its baseline by this share of it, plus this margin. The margin is for tiny ratios, of which
# a fifth is less than the jitter of one agent call.
NOISE_SHARE, NOISE_MARGIN = 0.2, 0.01


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One quantity, measured for quorate and for its rival in the same run.

    `baseline` is the ratio of the medians by which a regression is judged.
    `aim` is the ratio that the project aims at, and `aim_value` an aim for quorate's median itself. Neither fails a run.
    With `aims_below_best`, the aim is also a median below the rival's best sample.
    `load` is the machine's load average when the row was finished.
    """

    name: str
    unit: str
    ours: tuple[float, ...]
    theirs: tuple[float, ...]
    method: str
    baseline: float | None = None
    aim: float | None = None
    aim_value: float | None = None
    aims_below_best: bool = False
    higher_is_better: bool = False
    digits: int = 2
    load: float = msgspec.field(default_factory=lambda: os.getloadavg()[0])

    @property
    def ratio(self) -> float:
        return statistics.median(self.ours) / statistics.median(self.theirs)

    @property
    def has_enough_samples(self) -> bool:
        return min(len(self.ours), len(self.theirs)) >= SAMPLES_MIN

    @property
    def has_regressed(self) -> bool:
        """Return whether the ratio is worse than the baseline by more than noise.

        The rival's worst sample is used, because its median can jump with the phase of its timers.
        """
        if self.baseline is None or not self.has_enough_samples:
            return False
        median, allowance = statistics.median(self.ours), self.baseline * NOISE_SHARE + NOISE_MARGIN
        if self.higher_is_better:
            return median < (self.baseline - allowance) * min(self.theirs)
        return median > (self.baseline + allowance) * max(self.theirs)

    def verdict(self) -> str:
        if not self.has_enough_samples:
            return "too few samples"
        if self.baseline is None:
            return "no baseline"
        return "REGRESSION" if self.has_regressed else "ok"

    def format_aim(self) -> str:
        """Return the aim and, if there are enough samples, whether it is met."""
        median = statistics.median(self.ours)
        value, aim, unit = (median, self.aim_value, f" {self.unit}") if self.aim is None else (self.ratio, self.aim, "")
        if aim is None:
            return ""
        text = f"{'at least ' if self.higher_is_better else ''}{aim:g}{unit}"
        is_met = value >= aim if self.higher_is_better else value <= aim
        if self.aims_below_best:
            text += ", and below the peer's best run"
            is_met &= median < min(self.theirs)
        return f"{text}: {'met' if is_met else 'missed'}" if self.has_enough_samples else text

    def to_cells(self) -> list[str]:
        return [
            self.name,
            format_samples(self.ours, self.unit, self.digits),
            format_samples(self.theirs, self.unit, self.digits),
            f"{self.ratio:.3f}",
            "" if self.baseline is None else f"{self.baseline:.3f}",
            self.verdict(),
            self.format_aim(),
            f"{self.load:.1f}",
        ]

    def to_json(self) -> dict[str, object]:
        return {**msgspec.structs.asdict(self), "ratio": self.ratio, "verdict": self.verdict()}


def load_baseline(file: Path = BASELINE_FILE) -> dict[str, float]:
    """Return the stored ratios by the names of their rows."""
    return msgspec.convert(tomllib.loads(file.read_text()), dict[str, float])


def format_samples(samples: Sequence[float], unit: str, digits: int) -> str:
    """Return the median with its unit, and the lowest and highest sample in brackets."""
    median = f"{statistics.median(samples):.{digits}f} {unit}"
    return median if len(samples) == 1 else f"{median} ({min(samples):.{digits}f} to {max(samples):.{digits}f})"


def format_table(heading: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in (heading, *rows)]
    return "\n".join([lines[0], "|---" * len(heading) + "|", *lines[1:]])


def format_rows(rows: Sequence[Row], rival: str) -> str:
    """Return the table of the rows, followed by their methods. Rows with the same method are named by the first."""
    heading = ("Figure", "quorate", rival, "Ratio", "Baseline", "Result", "Aim", "Load")
    names_by_method: dict[str, list[str]] = {}
    for row in rows:
        names_by_method.setdefault(row.method, []).append(row.name)
    methods = [
        f"- **{names[0]}**{f' ({len(names)} rows)' if names[1:] else ''}. {method}"
        for method, names in names_by_method.items()
    ]
    return "\n".join([format_table(heading, [row.to_cells() for row in rows]), "", *methods])


def format_machine() -> str:
    return (
        f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f} at the start, Linux {platform.release()}, "
        f"Python {platform.python_version()}"
    )


class Report:
    """The files of one run, which are rewritten after each result.

    `failures` has the reason for each measurement that gave no result, and `durations` the seconds that each one took.
    """

    def __init__(self, directory: Path, name: str, heading: str) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.path = directory / f"{name}-{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}"
        self.heading = heading
        self.failures: dict[str, str] = {}
        self.durations: dict[str, float] = {}
        self.text = heading

    def save(self, results: Mapping[str, object], text: str) -> None:
        failures = "\n".join(f"- NOT MEASURED: {name}: {reason}" for name, reason in self.failures.items())
        self.text = "\n\n".join(part for part in (self.heading, text, failures) if part)
        data = {"heading": self.heading, **results, "not_measured": self.failures, "seconds": self.durations}
        self._replace(".json", msgspec.json.format(msgspec.json.encode(data)).decode())
        self._replace(".md", self.text)

    def save_ratios(self, rows: Sequence[Row]) -> None:
        """Save the ratios that have enough samples, in the form of the baseline file."""
        lines = [f"{json.dumps(row.name)} = {row.ratio:.3f}" for row in rows if row.has_enough_samples]
        self._replace(".toml", "\n".join(lines))

    def format_summary(self) -> str:
        durations = ", ".join(f"{name} {seconds:.0f} s" for name, seconds in self.durations.items())
        return f"\n{self.text}\n\nTime taken: {durations}\nSaved in {self.path}.md and {self.path}.json"

    def _replace(self, suffix: str, text: str) -> None:
        unfinished = self.path.with_suffix(".new")
        unfinished.write_text(f"{text}\n")
        unfinished.replace(self.path.with_suffix(suffix))
