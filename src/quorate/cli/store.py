"""`quorate store`: show, back up, restore and recover quorate's key-value store.

The store is replicated between two nodes. Programs such as Patroni use it in place of etcd.
"""

from __future__ import annotations

import json
import os
import time
from pathlib import Path

import click
import msgspec

from quorate.base.locations import config_path
from quorate.model.settings import Settings
from quorate.model.store import requests
from quorate.model.words import in_words
from quorate.store.commands import backups
from quorate.tools.command_line.staging import config_option, with_error_reporting
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.monitor.formatting import format_count
from quorate.tools.node.node_files import has_stack_exited, read_settings, require_manager_access
from quorate.tools.store import patroni
from quorate.tools.store.client import StoreConnection, format_job, format_refusal, reply_error

_HELP_SETTINGS = {"help_option_names": ["-h", "--help"]}
LEAVE_TIMEOUT_SECONDS = 15.0  # how long `leave` waits for the other node to continue alone
ACCEPT_LOSS_TIMEOUT_SECONDS = 15.0  # how long `accept-loss` waits for the decision to reach the disk


@click.group(context_settings=_HELP_SETTINGS)
def store() -> None:
    """Show, save and restore the store of two nodes, or make it writable after the loss of a disk."""


@store.command(context_settings=_HELP_SETTINGS)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--patroni", "for_patroni", is_flag=True, help="Print the lines that patroni.yml needs.")
@with_error_reporting
def status(as_json: bool, for_patroni: bool) -> int:
    """Show whether the store works, and why not. Exit code 0: values can be changed; 75: not now."""
    if for_patroni:
        return patroni.show_patroni_config()
    with StoreConnection(os.environ) as connection:
        state = connection.query_state()
        while not state.is_counted:  # Each request continues where the last one stopped.
            state = connection.query_state()
        problem = (
            format_refusal(requests.UnavailableReply(state.why, subject=state.other, because=state.because))
            if state.why  # `why` is the reason why the store accepts no changes; "" if it does
            else ""
        )
        if as_json:
            fields = {
                name: getattr(state, name) for name in state.__struct_fields__ if name not in ("because", "is_counted")
            }
            click.echo(json.dumps({**fields, "jobs": msgspec.to_builtins(state.jobs), "text": problem}))
            return Exit.TEMPFAIL if problem else 0
        mode_text = (
            f"works on {state.node} and {state.other}" if state.mode == "both" else f"works on {state.node} alone"
        )
        click.echo(f"The store {'does not accept changes: ' + problem if problem else mode_text}")
        if problem and state.reads_work is not None:
            click.echo(
                f"Reads {'work' if state.reads_work else 'are refused'}, and leases "
                f"{'work' if state.leases_work else 'are refused'}."
                + ("" if state.reads_work else f" The disk of {state.node} has:")
            )
        key_summary = f"{format_count(state.keys, 'key')}, {state.claims} of them by quorate claim"
        click.echo(f"{key_summary}; {format_count(state.leases, 'lease')}; revision {state.revision}")
        for name, job in state.jobs.items():
            click.echo(f"On {state.node}, {format_job(name, job)}")
        if state.stranded_claims:
            click.echo(in_words(requests.stranded_message(state.other, state.stranded_claims)))
        for path in state.kept:  # files with values that the store has set aside
            click.echo(f"Discarded values are in {path}. Check whether one is still needed, then delete the file")
        return Exit.TEMPFAIL if problem else 0


@store.command(context_settings=_HELP_SETTINGS)
@click.argument("file")
@with_error_reporting
def backup(file: str) -> int:
    """Write the values of the store into FILE ("-": standard output), as JSON.

    Keys with a lease are left out, because they belong to running programs.
    """
    with StoreConnection(os.environ) as connection:
        data, count = backups.create_backup(connection, time.time())
    if file == "-":
        click.echo(data, nl=False)
        return 0
    backups.write_backup_file(Path(file), data)
    click.echo(f"{format_count(count, 'key')} saved in {file}")
    return 0


@store.command(context_settings=_HELP_SETTINGS)
@click.argument("file", type=click.Path(path_type=Path))
@config_option
@with_error_reporting
def restore(file: Path, config: str | None) -> int:
    """Restore the values in FILE, written by `quorate store backup`, atomically on both nodes.

    Other keys are deleted, except those with a lease. The previous values are saved in a file.
    """
    values = backups.read_backup_file(file)
    state_dir = Path(read_settings(config_path(config)).state_dir)
    with StoreConnection(os.environ) as connection:
        data, _ = backups.create_backup(connection, time.time())
        previous_backup = state_dir / f"store-before-{int(time.time())}.json"
        backups.write_backup_file(previous_backup, data)
        backups.restore_values(connection, values)
    click.echo(f"{format_count(len(values), 'key')} restored from {file}. The previous values are in {previous_backup}")
    return 0


@store.command(name="accept-loss", context_settings=_HELP_SETTINGS)
@click.argument("node")
@with_error_reporting
def accept_loss(node: str) -> int:
    """Open the store with the values of this node, although NODE may have had newer ones.

    Use this only if the disk of NODE is permanently lost. NODE must never start alone from its old disk afterwards,
    because that disk has no record of this decision.
    """
    with StoreConnection(os.environ) as connection:
        start_time = time.clock_gettime(time.CLOCK_BOOTTIME)
        old_state = connection.send_request(requests.AcceptLossRequest(node))
        if not isinstance(old_state, requests.StoreState):
            raise reply_error(old_state)
        while connection.query_state().generation == old_state.generation:  # wait until the decision is on the disk
            if time.clock_gettime(time.CLOCK_BOOTTIME) - start_time > ACCEPT_LOSS_TIMEOUT_SECONDS:
                click.echo("The decision is not on the disk of this node yet. See: quorate store status", err=True)
                return Exit.TEMPFAIL
            time.sleep(0.1)
        click.echo(f"The values of this node are now authoritative. Never start the old disk of {node} alone")
        return 0


@store.command(context_settings=_HELP_SETTINGS)
@with_error_reporting
def leave() -> int:
    """Take this node out of the store, so that the other node continues alone. Do this before another node replaces
    this one in [store], and before this node is downgraded to an older release of quorate.
    """
    with StoreConnection(os.environ) as connection:
        start_time = time.clock_gettime(time.CLOCK_BOOTTIME)
        while True:
            state = connection.send_request(requests.LeaveStoreRequest())
            if not isinstance(state, requests.StoreState):
                raise reply_error(state)
            if state.is_released:  # the other node continues alone
                click.echo(
                    f"{state.other} goes on alone. Now remove {state.node} from [store] in quorate.toml on all nodes"
                )
                return 0
            if time.clock_gettime(time.CLOCK_BOOTTIME) - start_time > LEAVE_TIMEOUT_SECONDS:
                click.echo(
                    f"This node has left the store, but {state.other} does not go on yet. On {state.other}: quorate store status",
                    err=True,
                )
                return Exit.TEMPFAIL
            time.sleep(0.3)


@store.command(context_settings=_HELP_SETTINGS)
@config_option
@with_error_reporting
def forget(config: str | None) -> int:
    """Move the store's files on this node aside, so that it starts with the values of the other node.

    Do this before the first start of a node whose disk or virtual machine was restored from an older image, because its
    copy of the store may be outdated. quorate must be stopped on this node.
    """
    new_path = _move_files_aside(read_settings(config_path(config)))
    click.echo(
        f"The store's files are in {new_path} now. Delete them when the other node works"
        if new_path
        else "This node has no values of a store"
    )
    return 0


STORE_DIRECTORY = "store"


def _move_files_aside(settings: Settings) -> str:
    """Rename the store's directory. Return its new path, or "" if it did not exist.

    Raises CommandFailed while quorate is running, because the store would keep writing to the files.
    """
    require_manager_access(settings)
    if not has_stack_exited(settings):
        raise CommandFailed(Exit.UNSAFE, "quorate runs on this node. First: quorate stop")
    directory = Path(settings.state_dir) / STORE_DIRECTORY
    new_path = directory.with_name(f"{STORE_DIRECTORY}.forgotten-{int(time.time())}")
    try:
        directory.rename(new_path)
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise CommandFailed(Exit.CANTCREAT, f"{directory}: {error.strerror}") from None
    return str(new_path)
