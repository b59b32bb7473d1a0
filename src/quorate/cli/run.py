"""`quorate run`: start this node's supervisor, the process that starts and watches all other quorate processes."""

from __future__ import annotations

import click

from quorate.supervisor.run import finish_unit, run_node

from .wrapper import config_option


@click.command()
@config_option
@click.option("--finish-unit", "unit", metavar="UNIT", hidden=True)
def run(config: str | None, unit: str | None) -> int:
    """Run quorate on this node until it is stopped.

    On SIGTERM, the node first moves its services to other nodes and then leaves the cluster. On a second SIGTERM, it
    exits at once and its services continue to run. If a watchdog is armed, it then resets the node.
    """
    if unit is not None:
        finish_unit(config, unit)
        return 0
    return run_node(config)
