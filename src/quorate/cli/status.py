"""`quorate status`: shows the members, the quorum, and what this node is allowed to do."""

from __future__ import annotations

import os
import sys

import click

from quorate.model.messages import protocol
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import from_process
from quorate.tools.overview import format_json, format_status, query_status
from quorate.tools.terminal import ALARM, GREEN, RED, YELLOW, paint, rule

COLOURS = (
    rule(r"^!! .*", ALARM),
    rule(r"^Quorum: +(NO,.*)", ALARM),
    rule(r"^(?:DC|Rights): +(none)$", ALARM),
    rule(r"^Links: +(.*); see", RED),
    rule(r"^ +\d+  \S+ +(absent|up, manager absent)  votes", RED),
    rule(r"^ +\d+  \S+ +(member, joining)  votes", YELLOW),
    rule(r"^ +\d+  \S+ +(member)  votes", GREEN),
    rule(r"  (DOWN)$", ALARM),  # in the output of `quorate links`
    rule(r"  (up)$", GREEN),
)


def colorize(text: str) -> str:
    return paint(text, COLOURS) if from_process("quorate", []).wants_colours else text


def fetch_status(*, cib: bool = False) -> protocol.StatusReply:
    try:
        return query_status(dict(os.environ), cib=cib)
    except CommandFailed as failure:
        click.echo(f"quorate: {failure.message}", err=True)
        sys.exit(failure.code)


@click.command()
@click.option("--json", "as_data", is_flag=True, help="Print JSON.")
def status(as_data: bool) -> None:
    """Show the members of the cluster, the quorum, and what this node may do."""
    reply = fetch_status(cib=True)
    click.echo(format_json(reply) if as_data else colorize(format_status(reply)), nl=False)
    sys.exit(0 if reply.quorate and all(link.up for link in reply.links) else 1)
