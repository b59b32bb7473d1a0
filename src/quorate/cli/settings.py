"""The commands that show and change what the nodes share: `quorate settings`, `link`, `set`, `engine` and `arbiter`."""

from __future__ import annotations

from collections.abc import Sequence

import click
import msgspec

from quorate.model.arbiters import NATURES
from quorate.model.settings import SerialLink
from quorate.model.settings import changes as change
from quorate.model.settings.agreed import differences
from quorate.model.settings.options import SETTABLE
from quorate.model.settings.raw import ChangeError
from quorate.model.settings.text import text_of
from quorate.model.words import in_words
from quorate.tools.changes.cluster import ChangedCluster, end_of, known_settings, show_table
from quorate.tools.changes.proposal import Wishes, changing, confirmed, propose, told
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.setup import corosync
from quorate.tools.staging import config_option


@click.group(invoke_without_command=True)
@click.pass_context
def settings(context: click.Context) -> int:
    """Show the settings that the nodes share, and compare them with each quorate.toml.

    If somebody has edited a quorate.toml, you can adopt or discard the edit."""
    return told(lambda: _show(None)) if context.invoked_subcommand is None else Exit.OK


@settings.command()
@config_option
def show(config: str | None) -> int:
    """Print the settings that the nodes share, in the format of quorate.toml."""
    return told(lambda: _show(config))


def _show(config: str | None) -> int:
    agreed = ChangedCluster(config).agreed
    click.echo(f"# agreed by all nodes, change number {agreed.epoch}")
    click.echo(text_of(agreed), nl=False)
    return Exit.OK


@settings.command()
@config_option
def diff(config: str | None) -> int:
    """Show where a quorate.toml differs from the shared settings. The exit code is 1 if one differs."""
    return told(lambda: _diff(config))


def _diff(config: str | None) -> int:
    cluster = ChangedCluster(config)
    answers = cluster.answers(cluster.agreed)
    differ = False
    for name, each in answers.found.items():
        what = (
            ("it cannot be used",)
            if each.file is None
            else ()
            if each.is_behind
            else differences(cluster.agreed.bare, each.file)
        )
        differ |= bool(what)
        for text in what:
            click.echo(f"{name}: {in_words(text)}")
    for name, problem in answers.problems.items():
        click.echo(f"warning: {name}: {problem}", err=True)
    if differ:
        click.echo(
            "`quorate settings adopt NODE` makes a file the cluster's; `quorate settings discard` writes the files anew."
        )
    return Exit.ERROR if differ else Exit.OK


@settings.command()
@click.argument("node", required=False)
@changing
def adopt(cluster: ChangedCluster, wishes: Wishes, node: str | None) -> int:
    """Use the quorate.toml of NODE (default: this node) as the settings of all nodes."""
    name = node or cluster.settings.node
    answers = cluster.answers(cluster.agreed)
    found = answers.found.get(name)
    if found is None:
        raise CommandFailed(Exit.NOSUCH, f"{name}: {answers.problems.get(name, 'there is no such node that is up')}")
    file = found.file
    if file is None:
        raise CommandFailed(Exit.CONFIG, "\n".join(f"{name}: {each}" for each in found.objections))
    present = cluster.agreed
    propose(
        cluster,
        wishes,
        msgspec.structs.replace(file, epoch=present.epoch, identity=present.identity),
        ignore_files=True,
    )
    return Exit.OK


@settings.command()
@changing
def discard(cluster: ChangedCluster, wishes: Wishes) -> int:
    """Write the shared settings into quorate.toml on all nodes that run. The old file is kept as *.old."""
    code = _diff(str(cluster.path))
    if code == Exit.OK:
        click.echo("Nothing to do: every file says what was agreed.")
        return Exit.OK
    if wishes.dry_run or not confirmed(wishes, "Write these files anew?"):
        return Exit.OK
    cluster.write_files()
    click.echo("Written.")
    return Exit.OK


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


@click.command("set", help=f"Set {', '.join(SETTABLE)}, votes.NODE, or an option of [quorum] on all nodes.")
@click.argument("values", metavar="NAME=VALUE...", nargs=-1, required=True)
@changing
def set_options(cluster: ChangedCluster, wishes: Wishes, values: Sequence[str]) -> int:
    propose(cluster, wishes, change.options_set(cluster.agreed, pairs_of(values)))
    return Exit.OK


@click.command()
@click.argument("name", type=click.Choice(["heartbeat", "corosync"]))
@click.option(
    "--files", is_flag=True, help="Only write corosync.conf and a key on this node. You copy them to the other nodes."
)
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


@click.group()
def arbiter() -> None:
    """Add, change or remove arbiters while the cluster runs. `quorate arbiters` shows their answers."""


@arbiter.command("add")
@click.argument("name")
@click.argument("kind", type=click.Choice(list(NATURES)))
@click.argument("values", metavar="[KEY=VALUE...]", nargs=-1)
@changing
def add_arbiter(cluster: ChangedCluster, wishes: Wishes, name: str, kind: str, values: Sequence[str]) -> int:
    """Add the arbiter NAME. If it votes, the same change removes two_node."""
    propose(cluster, wishes, change.arbiter_added(cluster.agreed, name, kind, pairs_of(values)))
    return Exit.OK


@arbiter.command("change")
@click.argument("name")
@click.argument("values", metavar="KEY=VALUE...", nargs=-1, required=True)
@changing
def change_arbiter(cluster: ChangedCluster, wishes: Wishes, name: str, values: Sequence[str]) -> int:
    """Change options of the arbiter NAME.

    An example is the new address of a lock service. KEY= without a value removes an option."""
    propose(cluster, wishes, change.arbiter_changed(cluster.agreed, name, pairs_of(values)))
    return Exit.OK


@arbiter.command("remove")
@click.argument("name")
@changing
def remove_arbiter(cluster: ChangedCluster, wishes: Wishes, name: str) -> int:
    """Remove the arbiter NAME. If two nodes then have no arbiter that votes, the same change sets two_node."""
    propose(cluster, wishes, change.arbiter_removed(cluster.agreed, name))
    return Exit.OK
