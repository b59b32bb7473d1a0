"""`quorate engine`: switch between quorate's own heartbeats and Corosync."""

from __future__ import annotations

import click

from quorate.model.settings import changes as change
from quorate.tools.changes.cluster import SettingsClient
from quorate.tools.changes.proposal import ChangeOptions, propose_settings, settings_change_command
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.setup import corosync


@click.command()
@click.argument("name", type=click.Choice(["heartbeat", "corosync"]))
@click.option(
    "--files", is_flag=True, help="Only write corosync.conf and a key on this node. You copy them to the other nodes."
)
@settings_change_command
def engine(cluster: SettingsClient, options: ChangeOptions, name: str, files: bool) -> int:
    """Change between quorate's own heartbeats and Corosync on all nodes, while services run."""
    # The engine is the membership and messaging layer. `cluster.shared_settings` is the part of quorate.toml that all
    # nodes share, and `options` holds the common options, such as --dry-run and --force.
    new_settings = change.change_engine(cluster.shared_settings, name)
    if files:
        if name != "corosync":
            raise CommandFailed(Exit.USAGE, "--files goes with corosync: the embedded engine needs only the key file")
        return corosync.write_corosync_files(new_settings.apply_to(cluster.settings), None, options.force)
    propose_settings(cluster, options, new_settings)  # asks the cluster to commit the new settings
    return Exit.OK
