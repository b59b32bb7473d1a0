"""`quorate invite`: give quorate.toml and the key to new nodes."""

from __future__ import annotations

import click

from quorate.base.locations import config_path
from quorate.model.files import authkey
from quorate.model.messages import enrolment
from quorate.model.settings import SettingsError, decode_file
from quorate.model.settings.text import with_named_token
from quorate.tools.command_line.staging import config_option
from quorate.tools.enrolment.invite import run_invitation
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.node_files import read_settings


@click.command()
@click.argument("nodes", nargs=-1, metavar="[NODE ...]")
@click.option(
    "--minutes", type=click.IntRange(1, 1440), default=10, show_default=True, help="How many minutes the code is valid."
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=enrolment.PORT,
    show_default=True,
    help="The TCP port to listen on.",
)
@config_option
def invite(nodes: tuple[str, ...], minutes: int, port: int, config: str | None) -> int:
    """Give quorate.toml and the key to new nodes.

    The command prints what to type on the new nodes, and waits for them. Without NODE, it invites all nodes in
    quorate.toml that are not running.
    """
    path = config_path(config)
    try:
        settings = read_settings(path)
        text = with_named_token(decode_file(path.read_bytes(), str(path)), settings.token_ms)
        return run_invitation(settings, text, nodes, minutes, port)
    except SettingsError as error:
        for setting_error in error.problems:
            click.echo(f"error: {setting_error}", err=True)
        return Exit.CONFIG
    except authkey.AuthKeyError as error:
        click.echo(f"error: {error}", err=True)
        return Exit.CONFIG
    except CommandFailed as failure:
        click.echo(f"error: {failure.message}", err=True)
        return failure.code
