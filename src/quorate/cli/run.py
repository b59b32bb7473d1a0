"""`quorate run`: start this node's supervisor, the process that starts and watches all other quorate processes."""

from __future__ import annotations

import click

from quorate.supervisor.run import run_node

from .wrapper import config_option


@click.command()
@config_option
def run(config: str | None) -> int:
    """Run quorate on this node until it is stopped.

    On SIGTERM, the node first moves its services to other nodes and then leaves the cluster. On a second SIGTERM, it
    exits at once and its services continue to run. If a watchdog is armed, it then resets the node.
    """
    return run_node(config)
