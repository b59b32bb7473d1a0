"""`quorate explain`: explains the current state of a resource (`tools/explain`), or a past incident from a node's
recording.

A recording holds the inputs of a node's manager. It consists of segments, one per file.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from quorate.tools.failure import CommandFailed, Exit

from .explain_resource import explain as of_resource

if TYPE_CHECKING:
    from quorate.analysis.replay.sources import Film, FoundRecordings
    from quorate.tools.history.incidents.account import Incident

LAST = "last"


def found_in(films: Sequence[Film], at_ns: int | None, resource: str | None) -> Incident | None:
    """Find an incident in a node's recording segments.

    The search starts with the last segment, or with those around `at_ns`. It extends to earlier ones only if nothing
    was found, or if the incident may have started there.
    """
    from quorate.analysis.incidents.facts import FactReader
    from quorate.model.ids import SECOND
    from quorate.tools.history.incidents.account import QUIET_NS, chosen, incidents

    around = 600 * SECOND
    end = len([film for film in films if at_ns is None or film.opening.wall_ns <= at_ns + around])
    start = (
        end - 1
        if at_ns is None
        else max(0, len([film for film in films if film.opening.wall_ns <= at_ns - around]) - 1)
    )
    while end:
        reader = FactReader()
        found = incidents(reader.of_all(films[start:end]))
        incident = chosen([one for one in found if resource is None or one.concerns(resource)], at_ns)
        if incident is None:
            is_whole = at_ns is not None and reader.begins_whole
        else:
            is_whole = incident.begins - films[start].opening.wall_ns > QUIET_NS and (
                reader.begins_whole or incident.goes_on
            )
        if is_whole or not start:
            return incident
        start = max(0, start - (end - start))
    return None


def about(found: FoundRecordings, at: str, resource: str | None, node: str | None) -> tuple[str, Incident]:
    """Return the node whose recording best covers the incident, and the incident. Raises CommandFailed."""
    from quorate.analysis.replay import sources, terminal
    from quorate.tools.history.incidents.account import IncidentCause

    if node is not None and node not in found.films:
        raise CommandFailed(
            Exit.NOSUCH, f"there is no recording of {node}; there are: {', '.join(sorted(found.films))}"
        )
    ends = {name: sources.ends_ns(films[-1]) for name, films in sorted(found.films.items())}
    # The node whose recording ends last has seen the most.
    tellers = [node] if node else sorted(ends, key=lambda name: -ends[name])
    at_ns = None if at == LAST else terminal.moment(at, ends[tellers[0]])
    first: tuple[str, Incident] | None = None
    for teller in tellers:
        incident = found_in(found.films[teller], at_ns, resource)
        if incident is not None and not incident.is_cut and incident.cause is not IncidentCause.UNRECORDED:
            return teller, incident
        first = first or (None if incident is None else (teller, incident))
    if first is None:
        which = f" that concerns {resource}" if resource else ""
        raise CommandFailed(Exit.NOSUCH, f"the recording of {tellers[0]} has no incident{which}")
    return first


def of_incident(path: Path, at: str, resource: str | None, node: str | None) -> Iterator[str]:
    """Yield the lines of the command's output for an incident. Raises CommandFailed."""
    from quorate.analysis.incidents import text
    from quorate.analysis.replay.sources import find

    found = find(path)
    teller, incident = about(found, at, resource, node)
    yield from (f"Left out: {problem}" for problem in found.problems)
    yield from text.lines(incident, teller)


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
        context.invoke(of_resource, resource=resource, node=node, as_json=as_json, file=file)
        return
    from quorate.analysis.replay.terminal import say

    from .replay import own_recording

    if as_json or file is not None:
        raise click.UsageError("--json and --xml-file do not go with --incident")
    say(of_incident(Path(recording) if recording is not None else own_recording(os.environ), incident, resource, node))
