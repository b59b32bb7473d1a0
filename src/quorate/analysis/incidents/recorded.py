"""Finds incidents in recordings: those of a report, those that the incident record lacks, and those for `what-if`.

A recording is a log of every input of a node's manager. It consists of segments, one per file.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from quorate.analysis.replay import sources, terminal
from quorate.analysis.replay.sources import FoundRecordings, RecordingSegment
from quorate.core.incidents.grouping import QUIET_PERIOD_NS, group_into_incidents
from quorate.model.ids import SECOND
from quorate.model.incidents import Incident, IncidentCause, select_incident
from quorate.tools.failure import CommandFailed, Exit

from .facts import FactReader

LAST = "last"  # the value of --incident if no time is given


class FoundIncident(NamedTuple):
    """An incident, and the node that has recorded it."""

    node: str
    incident: Incident
    later_move: Incident | None  # The latest harmless move, if it was passed over for this incident.


def find_incident(
    segments: Sequence[RecordingSegment], at_ns: int | None, resource_name: str | None
) -> FoundIncident | None:
    """Find an incident in a node's recording segments.

    The search starts with the last segment, or with those around `at_ns`. It extends to earlier segments only if
    nothing was found, if the incident may have started earlier, or if no time is given and nothing went wrong in it.
    """

    margin_ns = 600 * SECOND
    end = len([segment for segment in segments if at_ns is None or segment.header.wall_ns <= at_ns + margin_ns])
    start = (
        end - 1
        if at_ns is None
        else max(0, len([segment for segment in segments if segment.header.wall_ns <= at_ns - margin_ns]) - 1)
    )
    while end:
        reader = FactReader()
        candidates = [
            candidate
            for candidate in group_into_incidents(reader.read_all(segments[start:end]))
            if resource_name is None or candidate.involves_resource(resource_name)
        ]
        incident = select_incident(candidates, at_ns)
        if incident is None:
            has_read_far_enough = at_ns is not None and reader.starts_healthy
        elif at_ns is None and incident.is_harmless:
            has_read_far_enough = False
        else:
            has_read_far_enough = incident.started_at - segments[start].header.wall_ns > QUIET_PERIOD_NS and (
                reader.starts_healthy or incident.is_ongoing
            )
        if has_read_far_enough or not start:
            if incident is None:
                return None
            latest = candidates[-1]
            is_passed_over = at_ns is None and latest is not incident and latest.is_harmless
            return FoundIncident(segments[start].header.node, incident, latest if is_passed_over else None)
        start = max(0, start - (end - start))
    return None


def select_recorded(
    recordings: FoundRecordings, time_text: str, resource: str | None, node: str | None
) -> FoundIncident:
    """Return the incident from the recording that covers it best. Raises CommandFailed."""

    candidate_nodes = _candidate_nodes(recordings, node)
    end_ns = sources.end_time_ns(recordings.segments_by_node[candidate_nodes[0]][-1])
    at_ns = None if time_text == LAST else terminal.parse_time_ns(time_text, end_ns)
    fallback: FoundIncident | None = None
    for recording_node in candidate_nodes:
        found = find_incident(recordings.segments_by_node[recording_node], at_ns, resource)
        if found is None:
            continue
        incident = found.incident
        # Another node may have recorded the failure that preceded a harmless move.
        may_hide_failure = at_ns is None and incident.is_harmless
        if not (incident.is_truncated or incident.cause is IncidentCause.RECORDING_GAP or may_hide_failure):
            return found
        fallback = fallback or found
    if fallback is None:
        qualifier = f" that concerns {resource}" if resource else ""
        raise CommandFailed(Exit.NOSUCH, f"the recording of {candidate_nodes[0]} has no incident{qualifier}")
    return fallback


def list_recorded(recordings: FoundRecordings, node: str | None) -> list[Incident]:
    """Return all incidents in the recording of one node, oldest first. Raises CommandFailed."""
    segments = recordings.segments_by_node[_candidate_nodes(recordings, node)[0]]
    return group_into_incidents(FactReader().read_all(segments))


def _candidate_nodes(recordings: FoundRecordings, node: str | None) -> list[str]:
    if node is not None and node not in recordings.segments_by_node:
        raise CommandFailed(
            Exit.NOSUCH, f"there is no recording of {node}; there are: {', '.join(sorted(recordings.segments_by_node))}"
        )
    end_times_ns = {
        name: sources.end_time_ns(segments[-1]) for name, segments in sorted(recordings.segments_by_node.items())
    }
    # The node whose recording ends last has seen the most.
    return [node] if node else sorted(end_times_ns, key=lambda name: -end_times_ns[name])
