"""The figures of `make bench ONLY=keepalived` and the verdict on them, as pure functions of the labs' records."""

from __future__ import annotations

import enum
import itertools
import math
import statistics
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.lab import AddressHolding, ClientRequest

SECOND = 1e9


class Target(enum.Enum):
    """What quorate must achieve in a row. In every row, it must also serve the client again."""

    NO_LATER = "no later, also at worst"
    STAYS = "the address stays"
    NO_OUTAGE = "no outage"
    UNDISTURBED = "no outage, one holder"
    NOT_WORSE = "not worse"
    SERVED = "may be worse"


class Row(msgspec.Struct, frozen=True):
    """A fault, or its repair."""

    title: str
    target: Target
    are_both_connected: bool = True  # False: one node is off the network, so its address cannot be a second holder


class Sample(msgspec.Struct, frozen=True):
    """One trial of one row."""

    outage_s: float  # 0 if no request failed, and infinite if the client was not served again
    two_holders_s: float
    has_moved: bool = False  # Another node than the original holder has answered the client.


class Comparison(msgspec.Struct, frozen=True):
    row: Row
    keepalived: Sequence[Sample]
    quorate: Sequence[Sample]


def outage_seconds(requests: Iterable[ClientRequest], began: int, ended: int) -> float:
    """Return the sum of the outages in a period. Each lasts from the start of a failed request to the next answer.

    Raises ValueError if the client has made no request, because that is not "no outage".
    """
    inside = [request for request in requests if request.ended_at >= began and request.started_at < ended]
    if not inside:
        raise ValueError("the client has made no request")
    inside.sort(key=lambda request: request.started_at)
    total_ns, counted_until = 0, began
    failed_at: int | None = None
    for has_failed, run in itertools.groupby(inside, key=lambda request: request.answer is None):
        if has_failed:
            failed_at = next(run).started_at
        elif failed_at is not None:
            answered_at = max(counted_until, min(request.ended_at for request in run))
            total_ns += answered_at - max(failed_at, counted_until)
            failed_at, counted_until = None, answered_at
    return total_ns / SECOND if failed_at is None else math.inf


def answering_nodes(requests: Iterable[ClientRequest], began: int, ended: int) -> set[str]:
    return {request.answer for request in requests if request.answer and began <= request.started_at < ended}


def two_holders_seconds(overlaps: Iterable[tuple[AddressHolding, AddressHolding]], began: int, ended: int) -> float:
    """Return how much of a period lies within these pairs of overlapping holdings."""
    spans = (
        min(first.end or ended, second.end or ended, ended) - max(first.begin, second.begin, began)
        for first, second in overlaps
    )
    return sum(max(0, span) for span in spans) / SECOND


def is_target_met(comparison: Comparison, resolution_s: float) -> bool:
    """Return whether quorate meets the row's target. "Not worse" compares only the medians."""
    outages = [sample.outage_s for sample in comparison.quorate]
    peer_outages = [sample.outage_s for sample in comparison.keepalived]
    is_median_met = statistics.median(outages) <= statistics.median(peer_outages) + resolution_s
    verdicts: Mapping[Target, bool] = {
        Target.NO_LATER: is_median_met and max(outages) <= max(peer_outages) + resolution_s,
        Target.STAYS: not any(sample.has_moved or sample.two_holders_s for sample in comparison.quorate),
        Target.NO_OUTAGE: not any(outages),
        Target.UNDISTURBED: not any(outages) and not any(sample.two_holders_s for sample in comparison.quorate),
        Target.NOT_WORSE: is_median_met,
        Target.SERVED: True,
    }
    return math.inf not in outages and verdicts[comparison.row.target]


def format_seconds(seconds: float) -> str:
    return "never served" if seconds == math.inf else f"{max(seconds, 0.01):.2f}" if seconds else "none"


def format_table(comparisons: Iterable[Comparison], resolution_s: float) -> str:
    """Return the Markdown table. Each cell has the median in seconds, and the worst trial in brackets."""
    lines = [
        "| Fault | Outage: keepalived | quorate | Two holders: keepalived | quorate | Target |",
        "|---|---|---|---|---|---|",
    ]
    for comparison in comparisons:
        row, sides = comparison.row, (comparison.keepalived, comparison.quorate)
        outages = [_format_cell([sample.outage_s for sample in side]) for side in sides]
        holders = [
            _format_cell([sample.two_holders_s for sample in side]) if row.are_both_connected else "" for side in sides
        ]
        verdict = "" if is_target_met(comparison, resolution_s) else ": **MISSED**"
        lines.append(f"| {' | '.join([row.title, *outages, *holders, row.target.value + verdict])} |")
    return "\n".join(lines)


def _format_cell(values: Sequence[float]) -> str:
    return f"{format_seconds(statistics.median(values))} ({format_seconds(max(values))})" if any(values) else "none"
