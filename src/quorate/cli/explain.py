"""`quorate explain`: explain the current state of a resource, or a past incident.

An incident is a chain of events from a first cause, such as a lost node, to the cluster's response. It is reconstructed
from a node's recording, a log of every input of the node's main daemon. A recording consists of segments, one per file.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import click

from quorate.tools.failure import CommandFailed, Exit

from .explain_resource import explain as explain_resource

if TYPE_CHECKING:
    from quorate.analysis.replay.sources import FoundRecordings, RecordingSegment
    from quorate.model.incidents import Incident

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
    from quorate.analysis.incidents.facts import FactReader
    from quorate.core.incidents.grouping import QUIET_PERIOD_NS, group_into_incidents
    from quorate.model.ids import SECOND
    from quorate.model.incidents import select_incident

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


def select_incident(
    recordings: FoundRecordings, time_text: str, resource: str | None, node: str | None
) -> FoundIncident:
    """Return the incident from the recording that covers it best. Raises CommandFailed."""
    from quorate.analysis.replay import sources, terminal
    from quorate.model.incidents import IncidentCause

    if node is not None and node not in recordings.segments_by_node:
        raise CommandFailed(
            Exit.NOSUCH, f"there is no recording of {node}; there are: {', '.join(sorted(recordings.segments_by_node))}"
        )
    end_times_ns = {
        name: sources.end_time_ns(segments[-1]) for name, segments in sorted(recordings.segments_by_node.items())
    }
    # The node whose recording ends last has seen the most.
    candidate_nodes = [node] if node else sorted(end_times_ns, key=lambda name: -end_times_ns[name])
    at_ns = None if time_text == LAST else terminal.parse_time_ns(time_text, end_times_ns[candidate_nodes[0]])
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


def format_incident(path: Path, time_text: str, resource: str | None, node: str | None) -> Iterator[str]:
    """Yield the lines of the command's output for an incident. Raises CommandFailed."""
    from quorate.analysis.incidents import text
    from quorate.analysis.replay.sources import find_recordings
    from quorate.analysis.replay.terminal import format_date_time

    recordings = find_recordings(path)
    recording_node, incident, later_move = select_incident(recordings, time_text, resource, node)
    yield from (f"Left out: {problem}" for problem in recordings.problems)
    yield from text.format_incident(incident, recording_node)
    if later_move is not None:
        yield ""
        yield "Later, services moved without a failure. To see the last move, run:"
        yield f"  quorate explain --incident '{format_date_time(later_move.started_at)}'"


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("resource", required=False)
@click.option("-N", "--node", help="Say only why RESOURCE is not on this node, and what would move it there.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option(
    "-x", "--xml-file", "file", help="Use the CIB in this file instead of the cluster's ('-': standard input)."
)
@click.option(
    "--incident",
    is_flag=False,
    flag_value=LAST,
    metavar="[TIME]",
    help="Show what went wrong at TIME, or last: from the first cause to what was done.",
)
@click.option(
    "--recording",
    help="With --incident: a report or a directory with recordings, instead of this node's.",
    metavar="PATH",
)
@click.pass_context
def explain(
    context: click.Context,
    resource: str | None,
    node: str | None,
    as_json: bool,
    file: str | None,
    incident: str | None,
    recording: str | None,
) -> None:
    """Explain why RESOURCE runs where it does, or why it does not run. Without a name, show the state of all resources.
    With --incident, explain what happened in an incident.

    The command also says why RESOURCE is not on another node, and what would move it.
    """
    if incident is None:
        if recording is not None:
            raise click.UsageError("--recording needs --incident")
        context.invoke(explain_resource, resource=resource, node=node, as_json=as_json, file=file)
        return
    from quorate.analysis.replay.terminal import print_lines

    from .replay import local_recording_dir

    if as_json or file is not None:
        raise click.UsageError("--json and --xml-file do not go with --incident")
    print_lines(
        format_incident(
            Path(recording) if recording is not None else local_recording_dir(os.environ), incident, resource, node
        )
    )
