"""`quorate answer`, `quorate takeover` and `quorate alert`: what a person says to alerts, at a node's command line."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import click

from quorate.host import places
from quorate.host.manager_client import ask
from quorate.host.sockets.exchange import NotRunning
from quorate.model import settings
from quorate.model.alerts import OWN_KINDS, answers
from quorate.model.messages import protocol
from quorate.model.reports import ExitCode

from .wrapper import config_option

_SECONDS = 30
_MAIL_BYTES_MAX = 1024 * 1024


@click.command()
@click.argument("token", required=False)
@click.option("--mail", is_flag=True, help="Read a mail from standard input, and use the token in it.")
@config_option
def answer(token: str | None, mail: bool, config: str | None) -> int:
    """Answer an alert that asks for a decision.

    TOKEN is the text from the alert that stands for your answer. Each token works once."""
    if mail == (token is not None):
        click.echo("give the token, or --mail and the message on standard input", err=True)
        return ExitCode.USAGE
    try:
        given = answers.find(sys.stdin.buffer.read(_MAIL_BYTES_MAX)) if mail else str(token)
    except answers.AnswerError as error:
        click.echo(str(error), err=True)
        return ExitCode.USAGE
    return _send(config, protocol.AnswerGiven(serial=1, token=given, client="quorate answer"), "the answer is taken")


def _word_and_node(context: click.Context, parameter: click.Parameter, given: tuple[str, str]) -> tuple[str, str]:
    """Take the word and the node in either order: people say both."""
    word, node = given if given[0] in answers.WORDS else given[::-1]
    if word not in answers.WORDS:
        raise click.BadParameter(f"say {' or '.join(answers.WORDS)}, and the node: quorate takeover now {given[0]}")
    return word, node


@click.command()
@click.argument("said", nargs=2, metavar="now|no NODE", callback=_word_and_node)
@click.option("--force", is_flag=True, help="Start it even if something shows that the node is alive.")
@config_option
def takeover(said: tuple[str, str], force: bool, config: str | None) -> int:
    """Start the takeover of the lost NODE now, or forbid it (no).

    Use it while the takeover waits for a time or for a decision. The last decision counts, until NODE boots again. It does not replace
    fencing or an arbiter: they must still allow the takeover."""
    word, node = said
    request = protocol.TakeoverAsked(
        serial=1,
        request=f"takeover-{os.urandom(8).hex()}",
        node=node,
        word=word,
        client="quorate takeover",
        forced=force,
    )
    return _send(config, request, f"{word}: taken to the log")


@click.command()
@click.argument("text", default="This is a test of the alerts")
@click.option(
    "--kind", type=click.Choice(tuple(OWN_KINDS)), default="test", show_default=True, help="The kind of the event."
)
@click.option("--task", default="", help="What has happened, in one word (CRM_alert_task). Default: the kind.")
@config_option
def alert(text: str, kind: str, task: str, config: str | None) -> int:
    """Send an alert with TEXT to all recipients of its kind.

    Without --kind it is a test, which goes to every recipient. If an alert agent fails, the log says why. Other programs can use this
    command to report what they have found, for example with --kind split-brain."""
    request = protocol.AlertRaised(serial=1, kind=kind, task=task or kind, text=text, client="quorate alert")
    return _send(config, request, "sent to {recipients} recipients")


def _send(config: str | None, request: protocol.Request, done: str) -> int:
    try:
        where = places.places(places.load_settings(places.config_path(config)))
        reply = ask(Path(where.manager_socket), request, _SECONDS)
    except (places.PlaceError, settings.SettingsError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    except NotRunning as error:
        click.echo(str(error), err=True)
        return ExitCode.ERROR
    if not isinstance(reply, protocol.Reply):
        click.echo("the manager ended before it answered; ask `crm_mon -1` what has become of it", err=True)
        return ExitCode.ERROR
    if reply.rc != 0:
        click.echo(reply.message, err=True)
        return reply.rc
    data = reply.data if isinstance(reply.data, dict) else {}
    click.echo(done.format(recipients=data.get("recipients", 0)))
    return 0
