"""Compares the outcomes of the candidate with those of the peer. These are pure functions."""

from __future__ import annotations

import enum
import statistics
from collections.abc import Sequence

import msgspec

from .outcome import Harm, Outcome

# A downtime is longer only if it exceeds the other one by both of these.
DOWNTIME_FACTOR, DOWNTIME_MARGIN_S = 1.25, 1.0


class Verdict(enum.Enum):
    BETTER = "better"
    EQUAL = "equal"
    WORSE = "worse"
    ERROR = "error"


class Difference(msgspec.Struct, frozen=True):
    """A harm that one stack suffers more than the other."""

    harm: Harm
    text: str


def judge(
    candidate: Sequence[Outcome], peer: Sequence[Outcome], *, compares_times: bool = True
) -> tuple[Verdict, list[Difference]]:
    """Return the verdict on the candidate, with the differences that decide it. No advantage makes up for a harm."""
    if differences := _excess_harms(candidate, peer, compares_times):
        return Verdict.WORSE, differences
    differences = _excess_harms(peer, candidate, compares_times)
    return (Verdict.BETTER if differences else Verdict.EQUAL), differences


def median_downtime_s(outcomes: Sequence[Outcome]) -> float | None:
    """Return the median downtime of the runs in which the service returned, or None if it never did."""
    downtimes = [outcome.downtime_s for outcome in outcomes if outcome.is_served]
    return statistics.median(downtimes) if downtimes else None


def _excess_harms(outcomes: Sequence[Outcome], others: Sequence[Outcome], compares_times: bool) -> list[Difference]:
    """Return what `outcomes` suffer beyond `others`.

    The worst runs are compared, so a repetition never hides a harm. A harm of every run also counts if most of the
    others are free of it, so that one unlucky run excuses nothing.
    """
    differences = []
    for harm, subject in dict.fromkeys(entry for outcome in outcomes for entry in outcome.harms):
        if harm is Harm.WRONG_DOWNTIME and not compares_times:
            continue
        counts, other_counts = ([run.harms.count((harm, subject)) for run in runs] for runs in (outcomes, others))
        if harm is Harm.TWO_OWNERS or max(counts) > max(other_counts) or min(counts) > statistics.median(other_counts):
            tallies = ("/".join(map(str, numbers)) for numbers in (counts, other_counts))
            differences.append(Difference(harm, f"{subject} ({' against '.join(tallies)})"))
    seconds, other_seconds = median_downtime_s(outcomes), median_downtime_s(others)
    if compares_times and seconds is not None and other_seconds is not None:
        if seconds > max(other_seconds * DOWNTIME_FACTOR, other_seconds + DOWNTIME_MARGIN_S):
            differences.append(Difference(Harm.DOWNTIME, f"{seconds:.1f} s against {other_seconds:.1f} s"))
    return differences
