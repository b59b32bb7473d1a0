"""The command `quorate keygen`, which creates the cluster key and performs the steps of a key rotation.

Each key has an epoch, a number that grows with every new key. During a rotation the key file holds both keys, the newer
one first.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Sequence
from pathlib import Path

import click

from quorate.base.locations import config_path
from quorate.base.optional_files import is_present
from quorate.model.files import authkey
from quorate.model.settings import SettingsError
from quorate.tools.failure import Exit, print_error_and_return
from quorate.tools.node.node_files import query_manager_status, read_keys, read_settings, write_atomically


@click.command()
@click.argument("path", required=False)
@click.option("--force", is_flag=True, help="Replace an existing key file. The new key has the next epoch.")
@click.option(
    "--rotate", is_flag=True, help="Begin to change the key of a running cluster: add the next key to the file."
)
@click.option("--finish", is_flag=True, help="End the change of the key: keep only the newer key.")
def keygen(path: str | None, force: bool, rotate: bool, finish: bool) -> int:
    """Create the key file of the cluster.

    PATH is the file to write. Default: the key file that quorate.toml names, else /etc/quorate/authkey."""
    if force + rotate + finish > 1:
        return print_error_and_return(
            Exit.USAGE, "--force, --rotate and --finish do different things: give one of them"
        )
    try:
        key_file = Path(path) if path else _key_path()
        if not path and _is_corosync():
            return print_error_and_return(
                Exit.USAGE,
                "the engine of this node is Corosync, which has its own key: create it with corosync-keygen (`quorate init` has made "
                "one), the same for all nodes; change it while it runs with `corosync-cfgtool -R`",
            )
    except SettingsError as error:
        for settings_error in error.problems:
            click.echo(f"error: {settings_error}", err=True)
        return print_error_and_return(
            Exit.CONFIG, "the path of the key file is unknown: fix the errors above, or name the key file as PATH"
        )
    if rotate or finish:
        return _rotate_key(key_file, finish)
    epoch = 1
    if is_present(key_file) or key_file.is_symlink():
        if not force:
            return print_error_and_return(
                Exit.EXISTS,
                f"{key_file} exists; every node needs the same key, so keep it, change it with --rotate, or replace it on all "
                "nodes after --force",
            )
        epoch = _next_epoch(key_file)
    key = authkey.AuthKey(epoch=epoch, secret=secrets.token_bytes(authkey.SECRET_BYTES))
    return _write_keys(
        key_file,
        [key],
        f"{key_file}: new key, epoch {epoch}. Every node needs it: `quorate invite` gives it to the others.",
    )


def _rotate_key(key_file: Path, finish: bool) -> int:
    """Begin a key rotation by adding the next key to the file, or finish it by removing the older key."""
    try:
        keys = read_keys(key_file)
    except authkey.AuthKeyError as error:
        return print_error_and_return(Exit.CONFIG, str(error))
    epochs = " and ".join(str(key.epoch) for key in keys)
    if finish:
        if len(keys) < 2:
            return print_error_and_return(
                Exit.USAGE, f"{key_file}: no change is under way, there is one key, epoch {epochs}"
            )
        obstacle = _reason_to_keep_old_key(key_file, keys[0].epoch)
        if obstacle:
            return print_error_and_return(Exit.TEMPFAIL, f"{key_file}: {obstacle}")
        return _write_keys(
            key_file,
            [keys[0]],
            f"{key_file}: epoch {keys[0].epoch} only. Copy it to every node and run `quorate key reload` there; `quorate key "
            "status` shows when the former key is refused.",
        )
    if len(keys) > 1:
        return print_error_and_return(
            Exit.EXISTS,
            f"{key_file}: a change is under way, there are keys of epoch {epochs}; copy the file to every node, `quorate key "
            "reload` on each, and end it with --finish",
        )
    epoch = authkey.next_epoch(keys[0].epoch)
    key = authkey.AuthKey(epoch=epoch, secret=secrets.token_bytes(authkey.SECRET_BYTES))
    return _write_keys(
        key_file,
        [key, keys[0]],
        f"{key_file}: next key, epoch {epoch}, beside epoch {keys[0].epoch}. Bring it to every node (`quorate invite NODE`, "
        "or copy it) and run `quorate key reload` there; when `quorate key status` says that all send with it, `quorate keygen --finish`.",
    )


def _write_keys(key_file: Path, keys: Sequence[authkey.AuthKey], success_message: str) -> int:
    try:
        write_atomically(key_file, authkey.format_key_file(keys), mode=0o600)
    except OSError as error:
        return print_error_and_return(
            Exit.CANTCREAT, f"{key_file} cannot be written ({error.strerror}); run as root or name another place"
        )
    click.echo(success_message)
    return Exit.OK


def _reason_to_keep_old_key(key_file: Path, newest_epoch: int) -> str:
    """Return why the older key cannot be removed yet, or "" if it can.

    Nodes that lack the newer key still need the file with both keys. Nothing is checked if this node is not running or
    uses another key file.
    """
    try:
        settings = read_settings(config_path(None))
    except SettingsError:
        return ""
    if os.path.realpath(settings.key_file) != os.path.realpath(key_file):
        return ""
    status = query_manager_status(settings)
    if status is None or not status.key_epoch:
        return ""
    # The engine, the local heartbeat and membership process, must have loaded the new key.
    if status.key_epoch != newest_epoch:
        return f"the engine has epoch {status.key_epoch} and not {newest_epoch}: run `quorate key reload` here, then wait for the others"
    online_nodes = {node.name for node in status.nodes if node.in_view}
    lagging_nodes = [name for name in status.nodes_with_old_key if name in online_nodes]
    if not lagging_nodes:
        return ""
    return (
        f"{' '.join(lagging_nodes)} does not use epoch {newest_epoch} yet, and needs this file with both keys: copy it there and run "
        "`quorate key reload` there (`quorate key status` shows when all have it)"
    )


def _is_corosync() -> bool:
    """Return whether this node's engine (its membership layer) is Corosync.

    Raises SettingsError if quorate.toml exists but is unusable.
    """
    config_file = config_path(None)
    return is_present(config_file) and read_settings(config_file).engine == "corosync"


def _key_path() -> Path:
    """Return the path of this node's key file.

    Raises SettingsError if quorate.toml exists but is unusable, because falling back to the default could change the
    wrong file.
    """
    config_file = config_path(None)
    return Path(read_settings(config_file).key_file) if is_present(config_file) else Path("/etc/quorate/authkey")


def _next_epoch(key_file: Path) -> int:
    try:
        newest_epoch = authkey.parse_key_file(key_file.read_text("ascii", "replace"), str(key_file))[0].epoch
    except (OSError, authkey.AuthKeyError):
        return 1
    return authkey.next_epoch(newest_epoch)
