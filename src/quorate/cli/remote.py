"""`quorate remote`: start the daemon of a remote node."""

from __future__ import annotations

import click

from quorate.host.remote.daemon import KEY_FILE, RUN_DIR, run_remote_node
from quorate.model.messages import remote


@click.command()
@click.option("--key", "key_file", default=KEY_FILE, show_default=True, help="The key file of this remote node.")
@click.option("--address", help="Listen on this address only. Default: on all.")
@click.option(
    "--port", type=click.IntRange(1, 65535), default=remote.PORT, show_default=True, help="The TCP port to listen on."
)
@click.option("--run-dir", default=RUN_DIR, show_default=True, help="The directory for sockets.")
@click.option("--log-file", default="", help="The log. Default: standard error.")
def run(key_file: str, address: str | None, port: int, run_dir: str, log_file: str) -> int:
    """Run services on this machine for a cluster of which it is not a member.

    The cluster connects through a resource `ocf:pacemaker:remote`, or through `remote-node` of a virtual machine.
    `quorate remote-key NAME`, on a cluster node, creates the key file.
    """
    return run_remote_node(key_file, address, port, run_dir, log_file)
