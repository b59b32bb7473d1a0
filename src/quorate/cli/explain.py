"""`quorate explain`: explain the current state of a resource, or a past incident.

An incident is a chain of events from a first cause, such as a lost node, to the cluster's response.
"""

from __future__ import annotations

import os
from pathlib import Path

import click

from .explain_resource import explain as explain_resource

LAST = "last"  # the value of --incident if no time is given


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
    metavar="[TIME|ID|list]",
    help="Show the open or latest incident, or the one at TIME or with this ID. 'list' lists them all.",
)
@click.option(
    "--recording",
    help="With --incident: a report or a directory with recordings, instead of the cluster's record.",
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
    from quorate.analysis.incidents.command import IncidentQuery, explain_incident, explain_recorded
    from quorate.analysis.replay.terminal import print_lines
    from quorate.tools.invocation import invocation_from_process

    from .replay import local_recording_dir

    if file is not None:
        raise click.UsageError("--xml-file does not go with --incident")
    query = IncidentQuery(selector=incident, resource=resource, node=node, as_json=as_json)
    if recording is not None:
        print_lines(explain_recorded(Path(recording), query))
    else:
        print_lines(explain_incident(invocation_from_process("quorate", []), local_recording_dir(os.environ), query))
