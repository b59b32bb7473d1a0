"""`quorate links`: the state of the heartbeat links to each other node."""

from __future__ import annotations

import sys

import click

from quorate.tools.monitor.overview import format_links

from .json_output import json_option, print_json
from .status import colour_if_enabled, fetch_status


@click.command()
@json_option
def links(as_json: bool) -> None:
    """Show the state of the heartbeat links to each other node."""
    reply = fetch_status()
    if as_json:
        rows = [
            {"peer": link.peer, "link": link.link, "kind": link.kind, "address": link.address or None, "up": link.up}
            for link in reply.links
        ]
        print_json({"node": reply.node, "links": rows})
    else:
        click.echo(colour_if_enabled(format_links(reply.links)), nl=False)
    sys.exit(0 if all(link.up for link in reply.links) else 1)
