"""The results of a comparison: rows with a verdict, their Markdown table, and the files that keep them."""

from __future__ import annotations

import os
import platform
import statistics
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import msgspec

from tests.machines import ROOT

RESULTS_DIRECTORY = Path(ROOT) / "build/bench"


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One quantity, measured for quorate and for its rival in the same run.

    `target` is the highest allowed ratio of the medians. With `must_beat_best`, quorate's median must also be below the
    rival's best sample. `load` is the machine's load average when the row was finished. With `higher_is_better`,
    `target` is the lowest allowed ratio.
    """

    name: str
    unit: str
    ours: tuple[float, ...]
    theirs: tuple[float, ...]
    method: str
    target: float | None = None
    must_beat_best: bool = False
    higher_is_better: bool = False
    digits: int = 2
    load: float = msgspec.field(default_factory=lambda: os.getloadavg()[0])

    @property
    def ratio(self) -> float:
        return statistics.median(self.ours) / statistics.median(self.theirs)

    @property
    def is_missed(self) -> bool:
        return self.verdict().startswith("MISSED")

    def verdict(self) -> str:
        if self.target is None:
            return ""
        if self.ratio < self.target if self.higher_is_better else self.ratio > self.target:
            return "MISSED"
        if self.must_beat_best and statistics.median(self.ours) >= min(self.theirs):
            return "MISSED: not below the peer's best run"
        return "met"

    def to_cells(self) -> list[str]:
        target = "" if self.target is None else f"{'at least ' if self.higher_is_better else ''}{self.target:g}"
        return [
            self.name,
            format_samples(self.ours, self.unit, self.digits),
            format_samples(self.theirs, self.unit, self.digits),
            f"{self.ratio:.3f}",
            target + (", and below the peer's best run" if self.must_beat_best else ""),
            self.verdict(),
            f"{self.load:.1f}",
        ]

    def to_json(self) -> dict[str, object]:
        return {**msgspec.structs.asdict(self), "ratio": self.ratio, "verdict": self.verdict()}


def format_samples(samples: Sequence[float], unit: str, digits: int) -> str:
    """Return the median with its unit, and the lowest and highest sample in brackets."""
    median = f"{statistics.median(samples):.{digits}f} {unit}"
    return median if len(samples) == 1 else f"{median} ({min(samples):.{digits}f} to {max(samples):.{digits}f})"


def format_table(heading: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in (heading, *rows)]
    return "\n".join([lines[0], "|---" * len(heading) + "|", *lines[1:]])


def format_rows(rows: Sequence[Row], rival: str) -> str:
    """Return the table of the rows, followed by their methods. Rows with the same method are named by the first."""
    heading = ("Figure", "quorate", rival, "Ratio", "Target", "Result", "Load")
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
    """The JSON file and the Markdown file of one run. Both are rewritten after each result.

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

    def format_summary(self) -> str:
        durations = ", ".join(f"{name} {seconds:.0f} s" for name, seconds in self.durations.items())
        return f"\n{self.text}\n\nTime taken: {durations}\nSaved in {self.path}.md and {self.path}.json"

    def _replace(self, suffix: str, text: str) -> None:
        unfinished = self.path.with_suffix(".new")
        unfinished.write_text(f"{text}\n")
        unfinished.replace(self.path.with_suffix(suffix))
