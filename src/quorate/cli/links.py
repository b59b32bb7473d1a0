"""`quorate links`: the state of the heartbeat links to each other node."""

from __future__ import annotations

import sys

import click

from quorate.tools.overview import format_links

from .status import colour_if_enabled, fetch_status


@click.command()
def links() -> None:
    """Show the state of the heartbeat links to each other node."""
    reply = fetch_status()
    click.echo(colour_if_enabled(format_links(reply.links)), nl=False)
    sys.exit(0 if all(link.up for link in reply.links) else 1)
