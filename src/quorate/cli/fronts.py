"""`quorate fronts`: start the process that holds this node's volume exports.

A *front* is a volume export: the device between a volume on shared disks and its iSCSI targets. One background process
holds all fronts of the node. The code calls it the *holder* or the *keeper*.
"""

from __future__ import annotations

import click

from quorate.host.volume_export.keeper import start_holder


@click.command()
@click.option("--foreground", is_flag=True, help="Stay in the foreground. Do not restart after a failure.")
def fronts(foreground: bool) -> int:
    """Serve the volumes that two controllers export.

    The agent ocf:quorate:VolumeFront starts this command. You do not need to run it. It returns when agents can use it,
    and its background process exits after the last volume has stopped.
    """
    return start_holder(foreground)
