"""Builds the answer of `quorate explain --incident`.

It reads the incident record from the manager, or from the state directory if the manager does not answer. Recordings
are read only on request, or for what the record lacks, such as an incident from before the upgrade that introduced it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import msgspec

from quorate.analysis.replay.sources import find_recordings
from quorate.analysis.replay.terminal import format_date_time, parse_time_ns
from quorate.model.ids import SECOND
from quorate.model.incident_text.downtimes import known_until
from quorate.model.incident_text.steps import shorten
from quorate.model.incident_text.summary import format_cause, format_downtime, format_duration
from quorate.model.incidents import Incident, IncidentCause, select_incident
from quorate.model.messages.protocol import StatusReply
from quorate.tools.backends import open_backend
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.history.stored_incidents import load_incidents
from quorate.tools.invocation import Invocation

from . import listing, text
from .advice import format_advice
from .present import format_blind_spots, lacks_own_fencing, list_waiting_members
from .recorded import LAST, FoundIncident, list_recorded, select_recorded

LIST = "list"
QUERY_TIMEOUT_MS = 10_000
_ID = re.compile(r"[0-9a-f]{8}")


class IncidentQuery(msgspec.Struct, frozen=True, kw_only=True):
    """The arguments of the command."""

    selector: str = LAST  # A time, an id, `LAST` or `LIST`.
    resource: str | None = None
    node: str | None = None  # The node whose recording is to be read.
    as_json: bool = False

    def matches(self, incident: Incident) -> bool:
        return self.resource is None or incident.involves_resource(self.resource)


class _Record(msgspec.Struct, frozen=True):
    """The incident record as this node has it."""

    incidents: Sequence[Incident]
    status: StatusReply | None = None  # None if the present state is not known.
    warning: str = ""


def explain_incident(call: Invocation, recording_dir: Path, query: IncidentQuery) -> Iterator[str]:
    """Yield the output on a node. `recording_dir` is in its state directory. Raises CommandFailed."""
    record = None if query.node else _load_record(call, recording_dir.parent)
    if record is None:
        yield from explain_recorded(recording_dir, query)
        return
    wall_ns = int(call.wall_clock() * SECOND)
    source, now = ("stored", None) if record.status is None else ("cluster", wall_ns)
    notes = [f"Note: {record.warning}, so this may be out of date. Ask another node"] if record.warning else []
    candidates = [incident for incident in record.incidents if query.matches(incident)]
    if query.selector == LIST:
        yield from () if query.as_json else notes
        yield from _format_list(candidates, source, now, query)
        return
    blind_spots = ""
    if query.selector == LAST and record.status is not None and not any(item.is_ongoing for item in record.incidents):
        blind_spots = "" if query.as_json else format_blind_spots(record.status, call.now())
    try:
        incident = _select(record, candidates, recording_dir, query, wall_ns)
    except CommandFailed as failure:
        if not blind_spots:
            raise
        raise CommandFailed(failure.code, f"{failure.message}. At present, {blind_spots}") from None
    if isinstance(incident, FoundIncident):
        yield from _add_blind_spots(_format_found(incident, query, notes), incident.incident, blind_spots, wall_ns)
    elif query.as_json:
        yield from _format_json(listing.build_document(incident, source, now))
    else:
        if record.status is not None:
            notes += format_advice(incident, record.status, wall_ns, call.now())
        notes += _format_neighbours(incident, record.incidents, now)
        members = [] if record.status is None else list_waiting_members(incident, record.status, call.now())
        lines = text.format_incident(incident, now=now, notes=notes, waiting_members=members)
        yield from _add_blind_spots(lines, incident, blind_spots, wall_ns)
        if query.selector == LAST and candidates[-1] is not incident and candidates[-1].is_harmless:
            yield from _format_later_move(candidates[-1])


def explain_recorded(path: Path, query: IncidentQuery) -> Iterator[str]:
    """Yield the output for the recordings in a report or a directory. Raises CommandFailed."""
    if _ID.fullmatch(query.selector):
        raise CommandFailed(Exit.USAGE, "incidents in a recording have no id: name a time, or see `--incident list`")
    recordings = find_recordings(path)
    if query.selector == LIST:
        incidents = [incident for incident in list_recorded(recordings, query.node) if query.matches(incident)]
        lines = _format_list(incidents, "recording", None, query)
    else:
        lines = _format_found(select_recorded(recordings, query.selector, query.resource, query.node), query)
    if not query.as_json:
        yield from (f"Left out: {problem}" for problem in recordings.problems)
    yield from lines


def _load_record(call: Invocation, state_dir: Path) -> _Record | None:
    """Return the record, or None if this node keeps none. Raises CommandFailed."""
    try:
        with closing(open_backend(call, timeout_ms=QUERY_TIMEOUT_MS)) as backend:
            status = backend.status(all_incidents=True)
    except CommandFailed as failure:
        if failure.code == Exit.INSUFFICIENT_PRIV:
            raise
        try:
            incidents = load_incidents(state_dir)
        except OSError as error:
            raise CommandFailed(Exit.NOINPUT, f"{error.filename}: {error.strerror}. {failure.message}") from None
        warning = "quorate does not answer on this node"
    else:
        incidents, warning = status.incidents, f"{status.node} has not joined the cluster"
        if incidents is not None and status.configuration_synced and status.cib:
            warning = f"the record on {status.node} ends before its last fencing" if lacks_own_fencing(status) else ""
            return _Record(incidents, status, warning)
    if incidents is None:
        return None
    # The other nodes may have ended what was open when this node last heard of it.
    return _Record(
        [msgspec.structs.replace(incident, is_truncated=incident.ended_at is None) for incident in incidents],
        warning=warning,
    )


def _select(
    record: _Record, candidates: Sequence[Incident], recording_dir: Path, query: IncidentQuery, now: int
) -> Incident | FoundIncident:
    """Return the incident that is asked for: from the record, or an earlier one from the recordings."""
    qualifier = f" that concerns {query.resource}" if query.resource else ""
    if _ID.fullmatch(query.selector):
        for candidate in candidates:
            if candidate.id == query.selector:
                return candidate
        raise CommandFailed(
            Exit.NOSUCH, f"there is no incident {query.selector}{qualifier}; see `quorate explain --incident list`"
        )
    at = None if query.selector == LAST else parse_time_ns(query.selector, now)
    incident = select_incident(candidates, at)
    if incident is not None and (at is None or at >= record.incidents[0].started_at):
        return incident
    try:
        found = select_recorded(find_recordings(recording_dir), query.selector, query.resource, None)
    except CommandFailed as failure:
        if incident is not None:
            return incident
        detail = "" if failure.code == Exit.NOSUCH else f" (the recordings were not searched: {failure.message})"
        warning = f"; {record.warning}, so ask another node" if record.warning else ""
        raise CommandFailed(Exit.NOSUCH, f"the record has no incident{qualifier}{warning}{detail}") from None
    if incident is None:
        return found
    recorded = found.incident
    is_earlier = recorded.last_activity_at < incident.started_at and recorded.cause is not IncidentCause.RECORDING_GAP
    return found if is_earlier and select_incident([recorded, incident], at) is recorded else incident


def _add_blind_spots(lines: Iterator[str], incident: Incident, blind_spots: str, now: int) -> Iterator[str]:
    """Yield a report. If a present outage could be mistaken for this incident, a warning follows the title."""
    yield next(lines)
    if blind_spots and incident.ended_at is not None:
        age = format_duration(max(0, now - incident.ended_at))
        yield f"Note: no incident is open, and this one ENDED {age} AGO. At present, {blind_spots}"
    yield from lines


def _format_neighbours(incident: Incident, incidents: Sequence[Incident], now: int | None) -> Iterator[str]:
    """Yield one line on the worst other incident that is open, or that was open at the same time as this one."""
    others = [
        other
        for other in incidents
        if other is not incident
        and not (other.is_planned or other.is_harmless)
        and (
            other.is_ongoing
            or (
                (other.ended_at or other.last_activity_at) >= incident.started_at
                and (incident.is_ongoing or other.started_at <= (incident.ended_at or incident.last_activity_at))
            )
        )
    ]
    if others:
        worst = max(
            others, key=lambda other: (bool(other.open_interruptions), other.downtime_ns(known_until(other, now)))
        )
        state = "is NOT OVER" if worst.is_ongoing else f"began at {format_date_time(worst.started_at)}"
        more = f". `--incident list` shows {len(others) - 1} more" if len(others) > 1 else ""
        cause = shorten(format_cause(worst))
        yield f"Also: incident {worst.id} {state} (unavailable: {format_downtime(worst, now)}): {cause}{more}"


def _format_found(found: FoundIncident, query: IncidentQuery, notes: Sequence[str] = ()) -> Iterator[str]:
    if query.as_json:
        yield from _format_json(listing.build_document(found.incident, "recording", None))
        return
    yield from text.format_incident(found.incident, found.node, notes=notes)
    if found.later_move is not None:
        yield from _format_later_move(found.later_move)


def _format_later_move(move: Incident) -> Iterator[str]:
    yield ""
    yield "Later, services moved without a failure. To see the last move, run:"
    yield f"  quorate explain --incident {move.id or repr(format_date_time(move.started_at))}"


def _format_list(incidents: Sequence[Incident], source: str, now: int | None, query: IncidentQuery) -> Iterator[str]:
    if not query.as_json:
        return listing.format_list(incidents[::-1], now)
    return _format_json(
        listing.IncidentList([listing.build_document(incident, source, now) for incident in incidents[::-1]])
    )


def _format_json(document: msgspec.Struct) -> Iterator[str]:
    yield from json.dumps(msgspec.to_builtins(document), indent=2).splitlines()
