"""`quorate fronts`: start the background process that holds all volume exports of this node.

A volume export, or *front*, is a block device that sits between a volume on shared disks and the iSCSI targets that
serve the volume to clients. It is used where two nodes act as redundant storage controllers.
"""

from __future__ import annotations

import click

from quorate.storage.volume_export.keeper import start_holder


@click.command()
@click.option("--foreground", is_flag=True, help="Stay in the foreground. Do not restart after a failure.")
def fronts(foreground: bool) -> int:
    """Serve the volumes that two controllers export.

    The agent ocf:quorate:VolumeFront starts this command. You do not need to run it. It returns when agents can use it,
    and its background process exits after the last volume has stopped.
    """
    return start_holder(foreground)
