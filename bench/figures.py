"""The result of a benchmark: samples with their unit, the target, and the method in one sentence."""

from __future__ import annotations

import argparse
import statistics

import msgspec


class NotHere(Exception):
    """The benchmark does not apply to this stack, or needs software that is missing. This is not a failure.

    The message gives the reason, or says how to install the software.
    """


def positive_count(text: str) -> int:
    """Convert a command line argument that counts something."""
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError("give a whole number of at least 1")
    return int(text)


class Figure(msgspec.Struct, frozen=True, kw_only=True):
    """One measured quantity.

    `bar` is the target for quorate. `peer` is what the peer achieved in the same run, if it was measured.
    """

    name: str
    unit: str
    samples: tuple[float, ...]
    method: str
    bar: float | None = None
    higher_is_better: bool = False
    peer: str = ""
    digits: int = 2

    @property
    def median(self) -> float:
        return statistics.median(self.samples)

    @property
    def is_missed(self) -> bool:
        if self.bar is None:
            return False
        return self.median < self.bar if self.higher_is_better else self.median > self.bar

    def verdict(self) -> str:
        if self.bar is None:
            return ""
        return "MISSES the target" if self.is_missed else "within the target"

    def text(self, against_bar: bool) -> str:
        value = f"{self.median:.{self.digits}f} {self.unit}"
        if len(self.samples) > 1:
            value += f"  (median of {len(self.samples)}: {min(self.samples):.{self.digits}f} to {max(self.samples):.{self.digits}f})"
        line = f"{self.name}: {value}"
        if against_bar and self.bar is not None:
            word = "at least" if self.higher_is_better else "at most"
            line += f"\n    {self.verdict()}: {word} {self.bar:g} {self.unit}" + (
                f" (peer: {self.peer})" if self.peer else ""
            )
        return f"{line}\n    {self.method}"
