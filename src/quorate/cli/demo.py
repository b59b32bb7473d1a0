"""`quorate demo`: start three nodes on this machine and show a failover."""

from __future__ import annotations

import click

from quorate.lab import demonstration

from .lab import become_root


@click.command()
@click.option(
    "--keep", is_flag=True, help="Leave the cluster running. `quorate lab --help` shows what you can do with it."
)
@click.option("--console", is_flag=True, help="As --keep, and print a link to the console for this machine's browser.")
@click.option(
    "--engine",
    default="heartbeat",
    show_default=True,
    help=f"The membership and messaging layer: {' or '.join(sorted(demonstration.STACKS))}.",
)
def demo(keep: bool, console: bool, engine: str) -> int:
    """Show a failover: start a cluster on this machine, and kill its active node.

    The cluster has three nodes and a web server with a virtual IP (floating IP). The nodes are namespaces, so they do
    not change this machine or its network. You need not be root if this system allows user namespaces.
    """
    become_root()
    return demonstration.run_demo(engine, keep or console, console)
