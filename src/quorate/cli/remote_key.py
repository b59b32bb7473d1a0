"""`quorate remote-key`: derive the key file of a remote node from the cluster's key."""

from __future__ import annotations

import sys

import click

from quorate.host import places
from quorate.host.keys import remote_key_of
from quorate.model import settings
from quorate.model.files import authkey, remote_key
from quorate.model.reports import ExitCode

from .wrapper import config_option


@click.command("remote-key")
@click.argument("name")
@config_option
def remote_key_command(name: str, config: str | None) -> int:
    """Print the key file of the remote node NAME.

    NAME is the id of its resource `ocf:pacemaker:remote`, or the `remote-node` of its virtual machine. The file belongs on that machine
    only, as /etc/quorate/remotekey with mode 0600."""
    if not name.isprintable() or len(name.split()) != 1 or len(name) > remote_key.NAME_MAX:
        click.echo(f"error: {name!r} cannot be the name of a node; use letters, digits, - and .", err=True)
        return ExitCode.USAGE
    try:
        node_settings = places.load_settings(places.config_path(config))
        if name in [node.name for node in node_settings.nodes]:
            click.echo(f"error: {name} is a member of the cluster; a remote node needs a name of its own", err=True)
            return ExitCode.USAGE
        key = remote_key_of(node_settings, name)
    except (places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(f"error: {error}", err=True)
        return ExitCode.CONFIG
    if sys.stdout.isatty():
        click.echo(
            "warning: this is a secret, and the terminal shows it; docs/recipes/remote.md has a line that sends it to the machine",
            err=True,
        )
    click.echo(remote_key.render(key), nl=False)
    return 0
