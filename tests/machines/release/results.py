"""The stored result of each row, the source that it is valid for, and the table."""

from __future__ import annotations

import enum
import hashlib
import subprocess
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import msgspec

from quorate.tools.node.node_files import write_atomically

from .rows import Row


class Verdict(enum.Enum):
    PASSED = "passed"
    FAILED = "FAILED"
    TIMED_OUT = "TIMED OUT"
    NO_PACKAGE = "NO PACKAGE"
    UNFINISHED = "unfinished"  # It still runs, or was interrupted.


class Result(msgspec.Struct, frozen=True, kw_only=True):
    verdict: Verdict
    revision: str
    command: str
    seconds: float
    failure_count: int  # It counts the failed runs on this revision.


def find_revision(checkout: Path) -> str:
    """Return the commit. If tracked files differ from it, a plus sign and a digest of the difference follow."""
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=checkout, text=True)[:9]
    difference = subprocess.check_output(["git", "diff-index", "--patch", "--binary", "HEAD"], cwd=checkout)
    return f"{commit}+{hashlib.sha256(difference).hexdigest()[:6]}" if difference else commit


class Results:
    """The results of a checkout, judged against the revision that it has when this object is made."""

    def __init__(self, checkout: Path, directory: Path, seed: int | None) -> None:
        self.checkout, self.directory = checkout, directory
        self.revision = find_revision(checkout)
        self.seed = seed or 1 + int(self.revision[:7], 16)
        self._is_seed_chosen = seed is not None
        self._file = directory / "results.json"
        stored = self._file.read_bytes() if self._file.exists() else b"{}"
        self._by_name = msgspec.json.decode(stored, type=dict[str, Result])

    def record(self, row: Row, verdict: Verdict, seconds: float = 0) -> None:
        """Store a result. If the source has changed during the run, the result is current for no revision."""
        previous = self._by_name.get(row.name)
        failure_count = previous.failure_count if previous and previous.revision == self.revision else 0
        self._by_name[row.name] = Result(
            verdict=verdict,
            revision=self.revision if find_revision(self.checkout) == self.revision else f"{self.revision}+changed",
            command=row.format_command(self.seed),
            seconds=seconds,
            failure_count=failure_count + (verdict in (Verdict.FAILED, Verdict.TIMED_OUT)),
        )
        write_atomically(self._file, msgspec.json.format(msgspec.json.encode(self._by_name)), 0o644)

    def has_passed(self, row: Row, *, keeps_older: bool) -> bool:
        result = self._by_name.get(row.name)
        return (
            result is not None
            and result.verdict is Verdict.PASSED
            and (keeps_older or result.revision == self.revision)
            and (not self._is_seed_chosen or result.command == row.format_command(self.seed))
        )

    def format_table(self, rows: Sequence[Row]) -> str:
        table = [("Group", "Row", "Result", "Minutes", "Commit", "Command"), *map(self._format_cells, rows)]
        widths = [max(map(len, column)) for column in zip(*table, strict=True)]
        lines = ["  ".join(map(str.ljust, cells, widths)).rstrip() for cells in table]
        totals = ", ".join(f"{count} {text}" for text, count in Counter(cells[2] for cells in table[1:]).items())
        return "\n".join([*lines, "", f"Commit {self.revision}: {totals}."])

    def _format_cells(self, row: Row) -> tuple[str, ...]:
        result = self._by_name.get(row.name)
        if result is None:
            return row.group, row.name, "not run", f"about {row.minutes:g}", "", row.format_command(self.seed)
        text = result.verdict.value
        if result.verdict is Verdict.PASSED and result.failure_count:
            text += f" at attempt {result.failure_count + 1}"
        if result.revision != self.revision:
            text += " (older)"
        return row.group, row.name, text, f"{result.seconds / 60:.1f}", result.revision, result.command
