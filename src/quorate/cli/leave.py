"""`quorate leave --forget`: remove this node from its cluster permanently.

A node that has left can no longer change the settings, so it asks another node to remove it. That node moves this
node's resources away, stops it, and then deletes it from the settings. Its reply cannot reach a stopped node, so this
command only knows that the local node has stopped.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

import click
import msgspec

from quorate.core.doctor import cost_of_leaving
from quorate.model.cib import Cib
from quorate.model.cib.node_names import mentions
from quorate.model.messages import courier
from quorate.model.messages.courier import SeeOut
from quorate.model.settings import changes as change
from quorate.model.untrusted import decode_msgpack
from quorate.model.words import in_words
from quorate.tools.changes.cluster import ChangedCluster
from quorate.tools.changes.fitness import environment_of
from quorate.tools.changes.proposal import Wishes, changing, confirmed, propose
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node_files import LEAVING_SECONDS, has_left, who_stays
from quorate.tools.peer_requests import ask_peers

_LEFT = ".left"  # appended to the names of quorate.toml and the key file after leaving


@click.command()
@click.option("--forget", is_flag=True, help="Required: it confirms that the node leaves for good.")
@changing
def leave(cluster: ChangedCluster, wishes: Wishes, forget: bool) -> int:
    """Remove this node from the cluster for good.

    Its services move to other nodes, quorate stops here, and the other nodes delete this node from their list."""
    own = cluster.settings.node
    if not forget:
        raise CommandFailed(
            Exit.USAGE, "`quorate stop` leaves until the next start; `quorate leave --forget` leaves for good"
        )
    agreed = change.node_removed(cluster.agreed, own)
    others = [name for name in cluster.here if name != own]
    if not others:
        raise CommandFailed(
            Exit.TEMPFAIL, f"no other node is up that could take {own} out of the list; start one first"
        )
    propose(cluster, msgspec.structs.replace(wishes, dry_run=True), agreed)
    _tell_cost(cluster, own, wishes.force)
    if wishes.dry_run or not confirmed(wishes, f"Does {own} leave the cluster for good?"):
        return Exit.OK
    click.echo(f"{others[0]} empties and stops {own}, and takes it out of the list ...")
    _be_seen_out(cluster, SeeOut(node=own, force=wishes.force), others[0])
    for path in (cluster.path, Path(cluster.settings.key_file)):
        if path.exists():
            os.replace(path, path.with_name(path.name + _LEFT))
    click.echo(
        f"{own} has left. `quorate node list` on {others[0]} shows who stays. {cluster.path} is {cluster.path.name}{_LEFT} here."
    )
    return Exit.OK


def _tell_cost(cluster: ChangedCluster, own: str, forced: bool) -> None:
    """Warn about the impact of this node leaving. Raises CommandFailed if it would affect services and --force is not
    given.
    """
    status = cluster.status()
    cib = Cib.parse(status.cib or b"")
    cost = cost_of_leaving(cib, status, cluster.settings, [own], int(time.time()))
    if cost.services and not forced:
        raise CommandFailed(Exit.UNSAFE, f"{in_words(cost.said)}; nothing was done; --force leaves all the same")
    if cost.services:
        click.echo(f"warning: {in_words(cost.said)}", err=True)
    for each in mentions(cib, own):
        if each.is_meant:
            click.echo(f"warning: {in_words(each.what)} {each.id} still names {own}", err=True)


def _be_seen_out(cluster: ChangedCluster, work: SeeOut, other: str) -> None:
    """Ask `peer` to remove this node, and wait until the cluster stack has stopped here.

    Raises CommandFailed with the peer's objection, if it has one.
    """
    try:
        outcome = ask_peers(environment_of(cluster.settings), work, (other,), seconds=LEAVING_SECONDS)
    except CommandFailed as failure:
        if failure.code in (Exit.INSUFFICIENT_PRIV, Exit.UNAVAILABLE):
            raise
    else:
        answer = outcome.answers.get(other, courier.NodeAnswer())
        against = decode_msgpack(answer.data, str) if answer.data else ""
        if answer.reason == courier.NOT_UP.code:
            against = answer.problem
        if against:
            raise CommandFailed(Exit.ERROR, f"{other}: {against}")
    # any other outcome means that the connection was cut because this node is leaving
    if who_stays((work.node,), lambda: () if has_left(cluster.settings) else (work.node,)):
        raise CommandFailed(Exit.TIMEOUT, f"{work.node} has not stopped yet; `crm_mon -1` shows what holds it")
