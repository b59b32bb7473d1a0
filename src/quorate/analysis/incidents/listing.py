"""Lists incidents as text and as JSON. In JSON, times are seconds since the epoch."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.analysis.replay.terminal import format_date_time
from quorate.core.incidents.timeline import timeline_steps
from quorate.model.ids import SECOND
from quorate.model.incident_text import summary
from quorate.model.incident_text.downtimes import known_until, list_service_outages
from quorate.model.incident_text.steps import format_step, shorten
from quorate.model.incidents import Incident, Interruption, total_downtime_ns


class ServiceDowntime(msgspec.Struct, frozen=True, kw_only=True):
    """All interruptions of one primitive in an incident."""

    resource: str
    service: str  # The top-level resource.
    promoted: bool
    down: bool | None  # None if that is not known.
    down_since: float
    up_at: float | None
    downtime_min_s: float
    downtime_max_s: float


class IncidentStep(msgspec.Struct, frozen=True):
    at: float
    text: str
    output: list[str]


class IncidentDocument(msgspec.Struct, frozen=True, kw_only=True):
    """One incident. The fields are the keys of the JSON output."""

    id: str
    source: str  # "cluster", "stored" or "recording"
    started_at: float
    ended_at: float | None
    open: bool
    planned: bool
    cause: str
    cause_text: str
    change: str | None
    nodes: list[str]
    services: list[ServiceDowntime]
    steps: list[IncidentStep]


class IncidentList(msgspec.Struct, frozen=True):
    incidents: list[IncidentDocument]  # Newest first.


def build_document(incident: Incident, source: str, now: int | None) -> IncidentDocument:
    change = summary.leading_change(incident)
    return IncidentDocument(
        id=incident.id,
        source=source,
        started_at=incident.started_at / SECOND,
        ended_at=None if incident.ended_at is None else incident.ended_at / SECOND,
        open=incident.is_ongoing,
        planned=incident.is_planned or incident.is_harmless,
        cause=incident.cause.value,
        cause_text=summary.format_cause(incident),
        change=None if change is None else format_step(change, is_fence_target=False, is_cause=True),
        nodes=sorted({fact.node for fact in incident.facts if fact.node}),
        services=list(_downtimes(incident, now)),
        steps=[IncidentStep(at / SECOND, text, output) for at, text, output in timeline_steps(incident)],
    )


def _downtimes(incident: Incident, now: int | None) -> Iterator[ServiceDowntime]:
    outages_by_primitive: dict[tuple[str, bool], list[Interruption]] = {}
    for outage in incident.interruptions:
        outages_by_primitive.setdefault((outage.resource, outage.is_promoted), []).append(outage)
    for outages in outages_by_primitive.values():
        first, last = outages[0], outages[-1]
        certain = [outage for outage in outages if outage.until is not None or not outage.unconfirmed_node]
        min_ns, _ = total_downtime_ns(certain, known_until(incident, now))
        _, max_ns = total_downtime_ns(outages, known_until(incident, now))
        yield ServiceDowntime(
            resource=first.resource,
            service=first.service or first.resource,
            promoted=first.is_promoted,
            down=None if last.until is None and not incident.is_ongoing else last.until is None,
            down_since=first.detected_at / SECOND,
            up_at=None if last.until is None else last.until / SECOND,
            downtime_min_s=min_ns / SECOND,
            downtime_max_s=max_ns / SECOND,
        )


def format_list(incidents: Sequence[Incident], now: int | None) -> Iterator[str]:
    """Yield a table with one line for each incident."""
    if not incidents:
        yield "No incident is recorded."
        return
    rows = [("ID", "BEGAN", "STATE", "DOWNTIME", "SERVICES", "CAUSE"), *(_row(incident, now) for incident in incidents)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()


def _row(incident: Incident, now: int | None) -> tuple[str, ...]:
    outages = [outage for outage in list_service_outages(incident, now) if not outage.has_never_stopped]
    services = list(dict.fromkeys(outage.name for outage in outages))
    closed_state = "planned" if incident.is_harmless else "unknown" if incident.ended_at is None else "over"
    downtime_ns = max((outage.most_ns for outage in outages), default=0)
    return (
        incident.id or "-",
        format_date_time(incident.started_at),
        "OPEN" if incident.is_ongoing else closed_state,
        summary.format_duration(downtime_ns) if services else "-",
        summary.format_names(services) or "-",
        shorten(summary.format_cause(incident)),
    )
