"""`quorate claim`: a name that at most one node has."""

from __future__ import annotations

import os

import click

from quorate.model.store import requests
from quorate.tools.staging import told

from ..failure import CommandFailed, Exit
from . import holding
from .client import StoreConnection, failure

_HELP = {"help_option_names": ["-h", "--help"]}
NAME_MAX = 200


@click.command(context_settings={**_HELP, "ignore_unknown_options": False})
@click.argument("name")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
@click.option(
    "--wait",
    "wait_seconds",
    type=click.FloatRange(0),
    default=0.0,
    metavar="SECONDS",
    help="Wait so long for the claim.",
)
@click.option(
    "--for",
    "for_seconds",
    type=click.IntRange(5, 30 * 86400),
    metavar="SECONDS",
    help="The claim ends by itself after so long.",
)
@click.option("--release", is_flag=True, help="Give the claim back.")
@click.option("--show", is_flag=True, help="Only say which node has the claim.")
@told
def claim(name: str, command: tuple[str, ...], wait_seconds: float, for_seconds: int | None, release: bool, show: bool) -> int:
    """Claim NAME for this node: at most one node has it. With a COMMAND (after --), run it while this node has the claim.

    Exit codes: 0 if this node has the claim now, or had it already; 1 if another node or command has it; 75 if this cannot be decided now.
    With a COMMAND: the exit code of the command, or 75 if the claim was lost and the command was ended."""
    if not name.strip() or len(name) > NAME_MAX or not name.isprintable():
        raise click.UsageError(f"NAME has 1 to {NAME_MAX} printable characters")
    if release + show + bool(command) + (for_seconds is not None) > 1:
        raise click.UsageError("--release, --show, --for and a COMMAND exclude each other")
    with StoreConnection(os.environ) as connection:
        if show:
            answer = connection.ask(requests.Claims(name))
            if not isinstance(answer, requests.Held):
                raise failure(answer)
            found = answer.claims[0] if answer.claims else requests.Claimed(name, "", is_mine=False)
            click.echo(f"{found.node or 'no node'} has the claim {name}")
            return 0 if found.is_mine else 1
        if release:
            found = holding.give_back(connection, name)
            if found.node:
                _say(found)
            return 1 if found.node else 0
        holder = holding.new_holder() if command else ""
        found = holding.take(connection, name, holder=holder, ttl_ms=1000 * (for_seconds or 0), wait_seconds=wait_seconds)
        if not found.is_mine or not command:
            return _say(found)
        return _run(connection, name, holder, command)


def _say(found: requests.Claimed) -> int:
    """Who has it is only said where it is not who asked."""
    if not found.is_mine:
        click.echo(f"{found.node} has the claim {found.name}")
    return 0 if found.is_mine else 1


def _run(connection: StoreConnection, name: str, holder: str, command: tuple[str, ...]) -> int:
    try:
        code = holding.Runner(connection, name, holder).run(command)
    except OSError as error:
        click.echo(f"error: {command[0]}: cannot be started: {error.strerror}", err=True)
        code = Exit.NOT_INSTALLED
    if code is None:
        click.echo(f"error: this node has lost the claim {name}, and the command was ended", err=True)
        code = Exit.TEMPFAIL
    _give_back(connection, name, holder)
    return code


def _give_back(connection: StoreConnection, name: str, holder: str) -> None:
    """Give a claim back, and warn if that fails. The exit code is the command's, whatever comes of this."""

    def wait(why: CommandFailed) -> None:
        click.echo(f"The claim {name} cannot be given back yet: {why.message}. Trying for two minutes; Ctrl-C ends this", err=True)

    try:
        holding.give_back(connection, name, holder=holder, is_late=wait)
    except (CommandFailed, KeyboardInterrupt) as error:
        why = f": {error.message}" if isinstance(error, CommandFailed) else ""
        click.echo(f"warning: the claim {name} is not given back yet{why}. Later: quorate claim {name} --release", err=True)
