"""`quorate updater`: start the service that does this node's part of `quorate update`."""

from __future__ import annotations

import click

from quorate.host.update.service import REMOTE_KEY_FILE, run_updater

from .wrapper import config_option


@click.command()
@config_option
@click.option("--key", default=REMOTE_KEY_FILE, show_default=True, help="On a remote node: its key file.")
def updater(config: str | None, key: str) -> int:
    """Do this node's part of `quorate update`, and let reboots wait for their turn.

    systemd starts it together with quorate, as the unit quorate-updater."""
    return run_updater(config, key)
