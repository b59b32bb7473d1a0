"""`quorate link`: list, add, change or remove heartbeat links while the cluster runs."""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.model.settings import SerialLink
from quorate.model.settings import changes as change
from quorate.tools.changes.cluster import ChangedCluster, end_of, known_settings, show_table
from quorate.tools.changes.proposal import Wishes, changing, propose, told
from quorate.tools.failure import Exit
from quorate.tools.staging import config_option

from .set import pairs_of

_KEYS = ("kind", "port", "group", "ttl", "broadcast", "baud")


@click.group()
def link() -> None:
    """List, add, change or remove heartbeat links while the cluster runs."""


@link.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@config_option
def list_links(as_json: bool, config: str | None) -> int:
    """Show the kind, the port and the addresses of each link. `quorate links` shows which links are up."""
    return told(lambda: show_table(_rows(config), as_json))


def _rows(config: str | None) -> list[dict[str, object]]:
    agreed, _ = known_settings(config)
    return [
        {
            "link": each.name,
            "kind": each.kind,
            "port": "-" if isinstance(each, SerialLink) else each.port,
            **{node.name: end_of(each, node.name) for node in agreed.nodes},
        }
        for each in agreed.links
    ]


@link.command("add")
@click.argument("name")
@click.argument("ends", metavar="NODE=ADDRESS... [port=NUMBER ...]", nargs=-1, required=True)
@changing
def add_link(cluster: ChangedCluster, wishes: Wishes, name: str, ends: Sequence[str]) -> int:
    """Add the link NAME.

    Give an address (or a serial device) for each node. You can also set port=, kind=, group=, ttl= and baud=."""
    propose(cluster, wishes, change.link_added(cluster.agreed, name, *_parted(ends)))
    return Exit.OK


@link.command("change")
@click.argument("name")
@click.argument("ends", metavar="NODE=ADDRESS... [port=NUMBER ...]", nargs=-1, required=True)
@changing
def change_link(cluster: ChangedCluster, wishes: Wishes, name: str, ends: Sequence[str]) -> int:
    """Change the addresses or the port of the link NAME."""
    propose(cluster, wishes, change.link_changed(cluster.agreed, name, *_parted(ends)))
    return Exit.OK


@link.command("remove")
@click.argument("name")
@changing
def remove_link(cluster: ChangedCluster, wishes: Wishes, name: str) -> int:
    """Remove the link NAME."""
    propose(cluster, wishes, change.link_removed(cluster.agreed, name))
    return Exit.OK


def _parted(words: Sequence[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Split NAME=VALUE arguments into the endpoints by node name and the link options."""
    pairs = pairs_of(words)
    return (
        {name: value for name, value in pairs.items() if name not in _KEYS},
        {name: value for name, value in pairs.items() if name in _KEYS},
    )
