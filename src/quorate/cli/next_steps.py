"""The steps from a new quorate.toml to a running cluster. `quorate init` and `quorate join` each print those that are
left, and the tutorial takes the same ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import click

from quorate.tools.installation.layout import start_command

Step = tuple[str, str]  # a command, and where and why to run it

KEYGEN: Step = ("quorate keygen", "on this node: the cluster's key")
INVITE: Step = ("quorate invite", "on this node: prints the `quorate join` for the other nodes")
DOCTOR: Step = ("quorate doctor", "when fencing and the services are configured: says whether a failover will work")


def starting_steps() -> Iterator[Step]:
    """Yield the steps that follow once each node has the settings and the key."""
    yield start_command(), "on each node"
    yield "crm status", "shows when all nodes are online"
    yield DOCTOR


def print_steps(steps: Iterable[Step]) -> None:
    click.echo("Next, in this order:")
    for number, (command, explanation) in enumerate(steps, start=1):
        click.echo(f"  {number}. {command:<18}  {explanation}")
