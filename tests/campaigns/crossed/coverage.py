"""Counts which pairs of values from two dimensions the seeds of `python -m tests.campaigns --crossed` have reached."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable

from .plan import DIMENSIONS, can_meet

MISSED_PAIRS_SHOWN = 4


class PairCoverage:
    """The number of seeds for each pair of values."""

    def __init__(self) -> None:
        self._seed_counts: Counter[tuple[str, str]] = Counter()

    def add(self, reached_values: Iterable[str]) -> None:
        self._seed_counts.update(itertools.permutations(reached_values, 2))

    def format_report(self) -> str:
        """Return a line for every two dimensions, with the pairs that were missed or the rarest one, and the total."""
        lines, reached_total, possible_total = [], 0, 0
        for first, second in itertools.combinations(DIMENSIONS, 2):
            pairs = [pair for pair in itertools.product(DIMENSIONS[first], DIMENSIONS[second]) if can_meet(*pair)]
            missed = [",".join(pair) for pair in pairs if not self._seed_counts[pair]]
            rarest = min(pairs, key=self._seed_counts.__getitem__)
            detail = (
                f"missed: {' '.join(missed[:MISSED_PAIRS_SHOWN])}{' ...' * (len(missed) > MISSED_PAIRS_SHOWN)}"
                if missed
                else f"rarest: {','.join(rarest)} ({self._seed_counts[rarest]})"
            )
            lines.append(f"{f'{first} x {second}':26}{len(pairs) - len(missed):4} of {len(pairs):3}  {detail}")
            reached_total += len(pairs) - len(missed)
            possible_total += len(pairs)
        return "\n".join([*lines, f"pairs reached: {reached_total} of {possible_total}"])
