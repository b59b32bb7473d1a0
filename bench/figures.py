"""The result of a benchmark: samples with their unit, the target, and the method in one sentence."""

from __future__ import annotations

import statistics

import msgspec


class NotHere(Exception):
    """The benchmark does not apply to this stack, or needs software that is missing. This is not a failure.

    The message gives the reason, or says how to install the software.
    """


class Figure(msgspec.Struct, frozen=True, kw_only=True):
    """One measured quantity.

    `bar` is the target for quorate. `peer` is what Corosync 3.1.7 with Pacemaker 2.1.5 achieved when the target was
    set.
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

    def verdict(self) -> str:
        if self.bar is None:
            return ""
        is_met = self.median >= self.bar if self.higher_is_better else self.median <= self.bar
        return "within the bar" if is_met else "MISSES the bar"

    def text(self, against_bar: bool) -> str:
        value = f"{self.median:.{self.digits}f} {self.unit}"
        if len(self.samples) > 1:
            value += f"  (median of {len(self.samples)}: {min(self.samples):.{self.digits}f} to {max(self.samples):.{self.digits}f})"
        line = f"{self.name}: {value}"
        if against_bar and self.bar is not None:
            word = "at least" if self.higher_is_better else "at most"
            line += f"\n    {self.verdict()}: {word} {self.bar:g} {self.unit}" + (
                f" (peer then: {self.peer})" if self.peer else ""
            )
        return f"{line}\n    {self.method}"
