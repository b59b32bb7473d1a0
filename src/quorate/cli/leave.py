"""`quorate leave --forget`: remove this node from its cluster permanently.

A stopped node cannot change the settings, so the local node asks a peer to remove it. The peer moves the resources
away, stops the local node, and then deletes it from the settings. The peer's reply cannot reach a stopped node, so this
command can only confirm that the local node has stopped.

`cluster.shared_settings` is the part of quorate.toml that all nodes share.
"""

from __future__ import annotations

import os
from pathlib import Path

import click
import msgspec

from quorate.base.local_time import local_now
from quorate.diagnosis.doctor import impact_of_leaving
from quorate.diagnosis.prediction.text import format_services
from quorate.model.cib import Cib
from quorate.model.cib.node_names import node_references
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import RemoveNodeRequest
from quorate.model.settings import changes as change
from quorate.model.words import in_words
from quorate.tools.changes.cluster import SettingsClient
from quorate.tools.changes.fitness import client_environment
from quorate.tools.changes.proposal import ChangeOptions, ask_confirmation, propose_settings, settings_change_command
from quorate.tools.cluster.peer_requests import ask_peers
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.node_files import LEAVE_TIMEOUT_S, has_stack_exited, wait_for_nodes_to_leave

_LEFT_SUFFIX = ".left"  # appended to the names of quorate.toml and the key file after leaving


@click.command()
@click.option("--forget", is_flag=True, help="Required: it confirms that the node leaves for good.")
@settings_change_command
def leave(cluster: SettingsClient, options: ChangeOptions, forget: bool) -> int:
    """Remove this node from the cluster for good.

    Its services move to other nodes, quorate stops here, and the other nodes delete this node from their list."""
    local_node = cluster.settings.node
    if not forget:
        raise CommandFailed(
            Exit.USAGE, "`quorate stop` leaves until the next start; `quorate leave --forget` leaves for good"
        )
    new_settings = change.remove_node(cluster.shared_settings, local_node)
    other_nodes = [name for name in cluster.online_nodes if name != local_node]
    if not other_nodes:
        raise CommandFailed(
            Exit.TEMPFAIL, f"no other node is up that could take {local_node} out of the list; start one first"
        )
    # a dry run, because the peer makes the real change
    propose_settings(cluster, msgspec.structs.replace(options, dry_run=True), new_settings)
    _check_impact(cluster, local_node, options.force)
    if options.dry_run or not ask_confirmation(options, f"Does {local_node} leave the cluster for good?"):
        return Exit.OK
    click.echo(f"{other_nodes[0]} moves the services off {local_node}, stops it and removes it from the node list ...")
    _request_removal(cluster, RemoveNodeRequest(node=local_node, force=options.force), other_nodes[0])
    for path in (cluster.path, Path(cluster.settings.key_file)):
        if path.exists():
            os.replace(path, path.with_name(path.name + _LEFT_SUFFIX))
    click.echo(
        f"{local_node} has left. `quorate node list` on {other_nodes[0]} shows who stays. "
        f"{cluster.path} is {cluster.path.name}{_LEFT_SUFFIX} here."
    )
    return Exit.OK


def _check_impact(cluster: SettingsClient, local_node: str, force: bool) -> None:
    """Warn about the impact of this node leaving. Raises CommandFailed if it would affect services and --force is not
    given.
    """
    status = cluster.status()
    cib = Cib.parse(status.cib or b"")
    impact = impact_of_leaving(cib, status, cluster.settings, [local_node], local_now())
    is_unsafe = bool(impact.lost_services or impact.demoted_primaries or impact.failure)
    if is_unsafe and not force:
        raise CommandFailed(Exit.UNSAFE, f"{in_words(impact.message)}; nothing was done; use --force to leave anyway")
    for message in format_services(impact.prediction):
        click.echo(f"note: {in_words(message)}", err=True)
    if is_unsafe:
        click.echo(f"warning: {in_words(impact.message)}", err=True)
    for reference in node_references(cib, local_node):
        if reference.is_certain:
            click.echo(f"warning: {in_words(reference.description)} {reference.id} still names {local_node}", err=True)


def _request_removal(cluster: SettingsClient, request: RemoveNodeRequest, peer: str) -> None:
    """Ask `peer` to remove this node, and wait until the cluster stack has stopped here.

    Raises CommandFailed with the peer's objection, if it has one.
    """
    try:
        outcome = ask_peers(client_environment(cluster.settings), request, (peer,), timeout_seconds=LEAVE_TIMEOUT_S)
    except CommandFailed as failure:
        if failure.code in (Exit.INSUFFICIENT_PRIV, Exit.UNAVAILABLE):
            raise
    else:
        answer = outcome.answers.get(peer, peer_requests.NodeAnswer())
        objection = decode_msgpack(answer.data, str) if answer.data else ""
        if answer.message_code == peer_requests.NODE_OFFLINE_PROBLEM.code:
            objection = answer.problem
        if objection:
            raise CommandFailed(Exit.ERROR, f"{peer}: {objection}")
    # any other outcome means that the connection was cut because this node is leaving
    if wait_for_nodes_to_leave((request.node,), lambda: () if has_stack_exited(cluster.settings) else (request.node,)):
        raise CommandFailed(
            Exit.TIMEOUT, f"{request.node} has not stopped yet; `crm status` shows what it is waiting for"
        )
