"""`quorate store`: how the store of two nodes is, a backup of its values, and what a person decides about it."""

from __future__ import annotations

import json
import os
import time
from pathlib import Path

import click

from quorate.base.locations import config_path
from quorate.model.settings import Settings
from quorate.model.store import requests
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.monitor.words import plural
from quorate.tools.node_files import has_left, read_settings
from quorate.tools.staging import config_option, told
from quorate.tools.store import backups, patroni
from quorate.tools.store.client import StoreConnection, failure, sentence

_HELP = {"help_option_names": ["-h", "--help"]}
RELEASE_SECONDS = 15.0  # for the other node to go on alone
ACCEPT_SECONDS = 15.0  # for the disk


@click.group(context_settings=_HELP)
def store() -> None:
    """Show, save and restore the store of two nodes, or open it after the loss of a disk."""


@store.command(context_settings=_HELP)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--patroni", "for_patroni", is_flag=True, help="Print the lines that patroni.yml needs.")
@told
def status(as_json: bool, for_patroni: bool) -> int:
    """Show whether the store works, and why not. Exit code 0: values can be changed; 75: not now."""
    if for_patroni:
        return patroni.show()
    with StoreConnection(os.environ) as connection:
        looks = connection.looks()
        why = sentence(requests.Unavailable(looks.why, about=looks.other, because=looks.because)) if looks.why else ""
        if as_json:
            fields = {name: getattr(looks, name) for name in looks.__struct_fields__ if name != "because"}
            click.echo(json.dumps({**fields, "text": why}))
            return Exit.TEMPFAIL if why else 0
        works = f"works on {looks.node} and {looks.other}" if looks.mode == "both" else f"works on {looks.node} alone"
        click.echo(f"The store {'does not accept changes: ' + why if why else works}")
        keys = f"{plural(looks.keys, 'key')}, {looks.claims} of them by quorate claim"
        click.echo(f"{keys}; {plural(looks.leases, 'lease')}; revision {looks.revision}")
        for path in looks.kept:
            click.echo(
                f"Values that do not count any more are in {path}. Look whether something is missing, then delete it"
            )
        return Exit.TEMPFAIL if why else 0


@store.command(context_settings=_HELP)
@click.argument("file")
@told
def backup(file: str) -> int:
    """Write the values of the store into FILE ("-": standard output), as JSON.

    Keys with a lease are left out: they belong to programs that run."""
    with StoreConnection(os.environ) as connection:
        data, count = backups.taken(connection, time.time())
    if file == "-":
        click.echo(data, nl=False)
        return 0
    backups.write(Path(file), data)
    click.echo(f"{plural(count, 'key')} saved in {file}")
    return 0


@store.command(context_settings=_HELP)
@click.argument("file", type=click.Path(path_type=Path))
@config_option
@told
def restore(file: Path, config: str | None) -> int:
    """Give the store the values of FILE, which `quorate store backup` has written, on both nodes and all at once.

    Other keys are deleted, but for those with a lease. What was there before is kept in a file."""
    values = backups.read(file)
    state = Path(read_settings(config_path(config)).state_dir)
    with StoreConnection(os.environ) as connection:
        data, _ = backups.taken(connection, time.time())
        former = state / f"store-before-{int(time.time())}.json"
        backups.write(former, data)
        backups.restore(connection, values)
    click.echo(f"{plural(len(values), 'key')} restored from {file}. The values of before are in {former}")
    return 0


@store.command(name="accept-loss", context_settings=_HELP)
@click.argument("node")
@told
def accept_loss(node: str) -> int:
    """Open the store with the values of this node, although NODE may have had newer ones.

    Only if the disk of NODE is lost for good. Its old disk must never start alone afterwards: it does not know of this decision."""
    with StoreConnection(os.environ) as connection:
        began = time.clock_gettime(time.CLOCK_BOOTTIME)
        former = connection.ask(requests.Accept(node))
        if not isinstance(former, requests.StoreState):
            raise failure(former)
        while connection.looks().generation == former.generation:  # until the decision is on the disk
            if time.clock_gettime(time.CLOCK_BOOTTIME) - began > ACCEPT_SECONDS:
                click.echo("The decision is not on the disk of this node yet. See: quorate store status", err=True)
                return Exit.TEMPFAIL
            time.sleep(0.1)
        click.echo(f"The values of this node count. Never start the old disk of {node} alone")
        return 0


@store.command(context_settings=_HELP)
@told
def leave() -> int:
    """Take this node out of the store: the other one goes on alone. Do this before another node takes the place of this one in [store], and
    before this node gets an older release of quorate."""
    with StoreConnection(os.environ) as connection:
        began = time.clock_gettime(time.CLOCK_BOOTTIME)
        while True:
            looks = connection.ask(requests.Part())
            if not isinstance(looks, requests.StoreState):
                raise failure(looks)
            if looks.is_released:
                click.echo(
                    f"{looks.other} goes on alone. Now remove {looks.node} from [store] in quorate.toml on all nodes"
                )
                return 0
            if time.clock_gettime(time.CLOCK_BOOTTIME) - began > RELEASE_SECONDS:
                click.echo(
                    f"This node has left the store, but {looks.other} does not go on yet. On {looks.other}: quorate store status",
                    err=True,
                )
                return Exit.TEMPFAIL
            time.sleep(0.3)


@store.command(context_settings=_HELP)
@config_option
@told
def forget(config: str | None) -> int:
    """Put the store's files of this node aside, so that it begins with the values of the other one.

    Do this before the first start of a node whose disk or virtual machine comes from an older image: it cannot know what has happened
    since.
    quorate must be stopped on this node."""
    kept = _put_aside(read_settings(config_path(config)))
    click.echo(
        f"The store's files are in {kept} now. Delete them when the other node works"
        if kept
        else "This node has no values of a store"
    )
    return 0


# Putting the store's files of a stopped node aside.


DIRECTORY = "store"


def _put_aside(settings: Settings) -> str:
    """Where they are now; "": there were none. Raises CommandFailed while quorate runs: its store would write on."""
    if not has_left(settings):
        raise CommandFailed(Exit.UNSAFE, "quorate runs on this node. First: quorate stop")
    place = Path(settings.state_dir) / DIRECTORY
    aside = place.with_name(f"{DIRECTORY}.forgotten-{int(time.time())}")
    try:
        place.rename(aside)
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise CommandFailed(Exit.CANTCREAT, f"{place}: {error.strerror}") from None
    return str(aside)
