"""Finds the periods in which the resources of an incident were down.

They come from the recorded interruptions, which stay complete when the record drops the steps of a long incident.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.cib.crash_loops import LOOP_CRASHES
from quorate.model.ids import SECOND
from quorate.model.incidents import Incident, Interruption, primitive_name
from quorate.model.incidents.crashes import CRASH_GAP_NS_MAX, find_crash_loop, is_crash

from ..values import DownPeriod


def list_down_periods(incident: Incident) -> Iterator[DownPeriod]:
    """Yield a period for each interruption, or a single one for a series of them."""
    for series in _split_into_series(incident.interruptions):
        if sum(gap.count for gap in series) >= LOOP_CRASHES:
            yield _build_period(incident, series)
        else:
            yield from (_build_period(incident, [gap]) for gap in series)


def _split_into_series(gaps: Sequence[Interruption]) -> list[list[Interruption]]:
    """Group the interruptions of each resource that follow each other as closely as the crashes of a loop."""
    all_series: dict[tuple[str, bool], list[list[Interruption]]] = {}
    for gap in sorted(gaps, key=lambda gap: gap.detected_at):
        series = all_series.setdefault((gap.resource, gap.is_promoted), [])
        if series and gap.detected_at - (series[-1][-1].until or gap.detected_at) <= CRASH_GAP_NS_MAX:
            series[-1].append(gap)
        else:
            series.append([gap])
    return [series for of_resource in all_series.values() for series in of_resource]


def _build_period(incident: Incident, series: Sequence[Interruption]) -> DownPeriod:
    first, last = series[0], series[-1]
    count, until = sum(gap.count for gap in series), last.until
    is_series = count >= LOOP_CRASHES
    crashes = [fact for fact in incident.facts if is_crash(fact) and primitive_name(fact.resource) == first.resource]
    latest_crash = find_crash_loop(incident.facts)
    if is_series and incident.is_ongoing and until and latest_crash and until >= latest_crash.at:
        until = None  # It runs at this moment, but only until the next crash.
    is_end_unknown = until is None and not incident.is_ongoing
    if is_end_unknown:
        until = incident.last_activity_at
    return DownPeriod(
        resource=first.resource,
        service=first.service or first.resource,
        began_at=first.detected_at // SECOND,
        ended_at=None if until is None else until // SECOND,
        count=count,
        is_crash_loop=is_series and len(crashes) >= LOOP_CRASHES,
        is_promoted=first.is_promoted,
        is_end_unknown=is_end_unknown,
        unconfirmed_node=last.unconfirmed_node if last.until is None else "",
    )
