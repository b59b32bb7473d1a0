"""`quorate set` and `quorate engine`: times, votes and rules of quorum, and the group layer, of the running cluster."""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.model.settings import changes as change
from quorate.model.settings.options import SETTABLE

from ..failure import CommandFailed, Exit
from ..setup import corosync
from .cluster import ChangedCluster
from .link import pairs_of
from .proposal import Wishes, changing, propose


@click.command("set", help=f"Set {', '.join(SETTABLE)}, votes.NODE, or an option of [quorum] on all nodes.")
@click.argument("values", metavar="NAME=VALUE...", nargs=-1, required=True)
@changing
def set_options(cluster: ChangedCluster, wishes: Wishes, values: Sequence[str]) -> int:
    propose(cluster, wishes, change.options_set(cluster.agreed, pairs_of(values)))
    return Exit.OK


@click.command()
@click.argument("name", type=click.Choice(["heartbeat", "corosync"]))
@click.option("--files", is_flag=True, help="Only write corosync.conf and a key on this node. You copy them to the other nodes.")
@changing
def engine(cluster: ChangedCluster, wishes: Wishes, name: str, files: bool) -> int:
    """Change between quorate's own heartbeats and Corosync on all nodes, while services run."""
    following = change.engine_changed(cluster.agreed, name)
    if files:
        if name != "corosync":
            raise CommandFailed(Exit.USAGE, "--files goes with corosync: the embedded engine needs only the key file")
        return corosync.write(following.over(cluster.settings), None, wishes.force)
    propose(cluster, wishes, following)
    return Exit.OK
