"""`quorate takeover`: start the failover from a lost node now, or forbid it."""

from __future__ import annotations

import os

import click

from quorate.model.alerts import answers
from quorate.model.messages import protocol

from .alert import send_request
from .wrapper import config_option


def _parse_decision_and_node(
    context: click.Context, parameter: click.Parameter, arguments: tuple[str, ...]
) -> tuple[str, str]:
    """Return (decision, node). Accept the two arguments in either order, because users type both."""
    if len(arguments) != 2:
        node = next((word for word in arguments if word not in answers.DECISIONS), "NODE")
        raise click.UsageError(
            f"give a decision and one node (now|no NODE), for example: quorate takeover now {node}", context
        )
    decision, node = arguments if arguments[0] in answers.DECISIONS else arguments[::-1]
    if decision not in answers.DECISIONS:
        raise click.BadParameter(
            f"say {' or '.join(answers.DECISIONS)}, and the node: quorate takeover now {arguments[0]}"
        )
    return decision, node


@click.command()
@click.argument("decision_and_node", nargs=-1, metavar="now|no NODE", callback=_parse_decision_and_node)
@click.option("--force", is_flag=True, help="Start it even if there is evidence that the node is alive.")
@config_option
def takeover(decision_and_node: tuple[str, str], force: bool, config: str | None) -> int:
    """Start the failover from the lost NODE now, or forbid it (no).

    Use it while the failover waits for a delay or for a decision. The latest decision applies until NODE boots again.
    It does not replace fencing or an arbiter: they must still allow the failover.
    """
    decision, node = decision_and_node
    request = protocol.FailoverDecisionRequest(
        serial=1,
        request=f"takeover-{os.urandom(8).hex()}",
        node=node,
        decision=decision,
        client="quorate takeover",
        forced=force,
    )
    return send_request(config, request, f"{decision}: recorded in the cluster's log")
