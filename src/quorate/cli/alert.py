"""`quorate alert`: send an alert through the manager.

`quorate answer` and `quorate takeover` also use `send_request` from this module.
"""

from __future__ import annotations

from pathlib import Path

import click

from quorate.host import places
from quorate.host.sockets.exchange import NotPermitted, NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model import settings
from quorate.model.alerts import QUORATE_KINDS
from quorate.model.messages import protocol
from quorate.model.reports import ExitCode

from .wrapper import config_option

_TIMEOUT_SECONDS = 30


@click.command()
@click.argument("text", default="This is a test of the alerts")
@click.option(
    "--kind", type=click.Choice(tuple(QUORATE_KINDS)), default="test", show_default=True, help="The kind of the event."
)
@click.option("--task", default="", help="What has happened, in one word (CRM_alert_task). Default: the kind.")
@config_option
def alert(text: str, kind: str, task: str, config: str | None) -> int:
    """Send an alert with TEXT to all recipients of its kind.

    Without --kind it is a test, which goes to every recipient. If an alert agent fails, the log says why. Other programs can use this
    command to report what they have found, for example with --kind split-brain."""
    request = protocol.RaiseAlertRequest(serial=1, kind=kind, task=task or kind, text=text, client="quorate alert")
    return send_request(
        config, request, "queued for {recipients} recipients; if nothing arrives, see `journalctl -u quorate`"
    )


def send_request(config: str | None, request: protocol.Request, success_template: str) -> int:
    """Send a request to the local manager, print the result, and return the exit code."""
    try:
        paths = places.places(places.load_settings(places.config_path(config)))
        reply = ask(Path(paths.manager_socket), request, _TIMEOUT_SECONDS)
    except (places.PlaceError, settings.SettingsError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    except NotRunning as error:
        click.echo(str(error), err=True)
        return ExitCode.INSUFFICIENT_PRIV if isinstance(error, NotPermitted) else ExitCode.ERROR
    if not isinstance(reply, protocol.Reply):
        click.echo("the manager exited before it answered; `crm status` shows the current state", err=True)
        return ExitCode.ERROR
    if reply.rc != 0:
        click.echo(reply.message, err=True)
        return reply.rc
    data = reply.data if isinstance(reply.data, dict) else {}
    click.echo(success_template.format(recipients=data.get("recipients", 0)))
    return 0
