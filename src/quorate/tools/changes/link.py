"""`quorate link`: the heartbeat paths, and changing them while the cluster runs."""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.model.settings import SerialLink
from quorate.model.settings import changes as change
from quorate.model.settings.raw import ChangeError

from ..failure import Exit
from .cluster import ChangedCluster, end_of, known_settings, show_table
from .proposal import Wishes, changing, propose, told

_KEYS = ("kind", "port", "group", "ttl", "broadcast", "baud")


@click.group()
def link() -> None:
    """List, add, change or remove heartbeat links while the cluster runs."""


@link.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--config", metavar="PATH", help="This node's quorate.toml. Default: $QUORATE_CONFIG, else the file in /etc/quorate.")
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


@link.command()
@click.argument("name")
@click.argument("ends", metavar="NODE=ADDRESS... [port=NUMBER ...]", nargs=-1, required=True)
@changing
def add(cluster: ChangedCluster, wishes: Wishes, name: str, ends: Sequence[str]) -> int:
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


@link.command()
@click.argument("name")
@changing
def remove(cluster: ChangedCluster, wishes: Wishes, name: str) -> int:
    """Remove the link NAME."""
    propose(cluster, wishes, change.link_removed(cluster.agreed, name))
    return Exit.OK


def _parted(words: Sequence[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Ends by node, and other keys."""
    pairs = pairs_of(words)
    return (
        {name: value for name, value in pairs.items() if name not in _KEYS},
        {name: value for name, value in pairs.items() if name in _KEYS},
    )


def pairs_of(words: Sequence[str]) -> dict[str, str]:
    found: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals or not name:
            raise ChangeError(f"{word!r} is not of the form NAME=VALUE")
        if name in found:
            raise ChangeError(f"{name} is given twice")
        found[name] = value
    return found
