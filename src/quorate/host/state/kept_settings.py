"""Stores the cluster's agreed settings on this node, and computes the settings with which the node's processes start.

The agreed settings are the version of the settings that the cluster has committed for all nodes. They override the
local quorate.toml for nodes, votes, timeouts and arbiters (external tie-breakers). There are two exceptions:

- Heartbeat links come from quorate.toml if it has an address for every agreed node. This is safe because links grant no
  permissions, and it lets a cluster form again after a move to another network.
- The choice of engine (the messaging layer: quorate's own or Corosync) comes from quorate.toml, which the cluster
  rewrites when it changes the engine. It is therefore also possible to stop all nodes, edit the file, and start them
  with another engine.
"""

from __future__ import annotations

import errno
from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.base.inherited_token import AGREED_SETTINGS_FILE as AGREED_SETTINGS_FILE
from quorate.host.places import PlaceError, load_settings, places
from quorate.model.files.toml import values_of
from quorate.model.settings import SerialLink, Settings, decode_file
from quorate.model.settings.agreed import AgreedSettings, NewerFormatError, pack_settings, unpack_settings
from quorate.model.settings.options import ENGINES, TOKEN_MS_FORMER_DEFAULT
from quorate.model.settings.text import update_settings_text

BACKUP_SUFFIX = ".old"  # for the previous text of quorate.toml


def update_config_file(path: Path, agreed_settings: AgreedSettings) -> bool:
    """Update quorate.toml to match the agreed settings, and return whether it changed.

    The file is replaced atomically and keeps its permissions. Its previous text is saved beside it.

    Raises OSError, and SettingsError if the file is not a valid configuration.
    """
    target = path.resolve()  # keep a symlink to the file intact
    data = target.read_bytes()
    old_text = decode_file(data, str(path))
    text = update_settings_text(old_text, agreed_settings)
    if text == old_text:
        return False
    copy_ownership = atomic_file.copy_permissions(target.stat())
    atomic_file.write(target.with_name(target.name + BACKUP_SUFFIX), data, 0o600, prepare=copy_ownership)
    atomic_file.write(target, text.encode(), 0o600, prepare=copy_ownership)
    return True


# Holds a local edit of quorate.toml that a later cluster-wide change has made obsolete.
SUPERSEDED_FILE = "settings.passed"
# Holds the old and the new engine, while an engine switch may not be complete on all nodes.
ENGINE_SWITCH_FILE = "engines"


def load_agreed_settings(state_dir: Path, file_name: str = AGREED_SETTINGS_FILE) -> AgreedSettings | None:
    """Return the agreed settings that this node has stored.

    Return None if nothing was agreed yet or the copy is damaged (the manager then rewrites it). Raises PlaceError.
    """
    path = state_dir / file_name
    try:
        return unpack_settings(path.read_bytes())
    except FileNotFoundError:
        return None
    except NewerFormatError:
        raise PlaceError(
            f"{path}: was written by a newer release; install that again, or restore the directory"
        ) from None
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None


def store_agreed_settings(
    state_dir: Path, agreed_settings: AgreedSettings | None, file_name: str = AGREED_SETTINGS_FILE
) -> None:
    """Store the agreed settings atomically and durably. None deletes the file. Raises OSError."""
    _write_or_delete(state_dir, file_name, None if agreed_settings is None else pack_settings(agreed_settings))


def load_engine_switch(state_dir: Path) -> tuple[str, ...]:
    """Return the two engines between which this node is switching, or () if there is no switch or the file is damaged.
    Raises PlaceError.
    """
    path = state_dir / ENGINE_SWITCH_FILE
    try:
        engines = tuple(path.read_text(errors="replace").split())
    except FileNotFoundError:
        return ()
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None
    return engines if sorted(engines) == sorted(ENGINES) else ()


def store_engine_switch(state_dir: Path, engines: tuple[str, ...]) -> None:
    """Store the two engines of a switch atomically and durably. An empty tuple deletes the file. Raises OSError."""
    _write_or_delete(state_dir, ENGINE_SWITCH_FILE, " ".join(engines).encode() + b"\n" if engines else None)


def _write_or_delete(state_dir: Path, name: str, data: bytes | None) -> None:
    path = state_dir / name
    if data is None:
        atomic_file.remove(path)
        return
    atomic_file.write(path, data, 0o600)


def node_settings(config_path: Path) -> Settings:
    """Return the settings that this node's processes use: its quorate.toml, overridden by the agreed settings.

    Raises PlaceError, SettingsError.
    """
    return with_agreed_settings(load_settings(config_path))


def with_agreed_settings(file_settings: Settings) -> Settings:
    """Return the file's settings, overridden by the agreed ones.

    Raises PlaceError if the stored state belongs to another cluster, or this node is no longer a member.
    """
    state_dir = places(file_settings).state_dir
    agreed_settings = load_agreed_settings(state_dir)
    if agreed_settings is None:
        return file_settings
    if agreed_settings.cluster != file_settings.cluster:
        raise PlaceError(
            f'{state_dir}: belongs to the cluster "{agreed_settings.cluster}", and {file_settings.source} names "{file_settings.cluster}"; '
            "to join that one without what "
            f'this node knows: mv {state_dir} {state_dir}.old; to stay, write cluster = "{agreed_settings.cluster}"'
        )
    # the node may have been renamed
    name = (
        file_settings.node
        if file_settings.node in agreed_settings.node_names
        else agreed_settings.name_of(file_settings.node_id)
    )
    if name is None:
        raise PlaceError(
            f"{file_settings.source}: {file_settings.node} is not a node of {agreed_settings.cluster} any more (there are "
            f"{', '.join(node.name for node in agreed_settings.nodes)}); to join again: "
            f"quorate node add {file_settings.node} {_format_addresses(file_settings)}, on one of them, and here mv "
            f"{state_dir} {state_dir}.old"
        )
    return msgspec.structs.replace(
        agreed_settings.with_links_of(AgreedSettings.from_settings(file_settings)).apply_to(file_settings),
        node=name,
        engine=file_settings.engine,
    )


def _format_addresses(file_settings: Settings) -> str:
    """Return this node's addresses in the form that `quorate node add` takes."""
    return (
        ",".join(link.addresses[file_settings.node] for link in file_settings.links if not isinstance(link, SerialLink))
        or "ADDRESS"
    )


def matches_agreed_settings(file_settings: Settings) -> bool:
    """Return whether the file still matches the stored agreed settings, from which it was last written. Raises
    PlaceError.
    """
    agreed_settings = load_agreed_settings(places(file_settings).state_dir)
    return agreed_settings is not None and AgreedSettings.from_settings(file_settings).is_equivalent(agreed_settings)


def apply_agreed_settings(config_path: Path, state_dir: Path, agreed_settings: AgreedSettings) -> bool:
    """Store the agreed settings, and update quorate.toml unless it was edited locally in the meantime.

    Return True if quorate.toml has local edits and was therefore left alone. Raises the same exceptions as
    `update_config_file`.
    """
    previous_settings, file_settings = (
        load_agreed_settings(state_dir),
        AgreedSettings.from_settings(load_settings(config_path)),
    )
    is_edited = (
        not file_settings.is_equivalent(agreed_settings)
        and previous_settings is not None
        and not file_settings.is_equivalent(previous_settings)
    )
    if not is_edited:
        _follow_agreed_settings(config_path, file_settings, agreed_settings, previous_settings)
    # Store this file last. Once it has changed, other processes expect quorate.toml to be up to date too.
    store_agreed_settings(state_dir, agreed_settings)
    return is_edited


def _follow_agreed_settings(
    path: Path, file_settings: AgreedSettings, agreed: AgreedSettings, previous: AgreedSettings | None
) -> None:
    """Update a quorate.toml without local edits.

    A file that names no token timeout inherits it. It gets a line only for earlier releases, which would read their own
    default into it: once for each new value, and only if it can be written.
    """
    if "token_ms" not in values_of(decode_file(path.read_bytes(), str(path))):
        file_settings = msgspec.structs.replace(file_settings, token_ms=agreed.token_ms)
    if not file_settings.is_equivalent(agreed):
        update_config_file(path, agreed)
    elif agreed.token_ms != (TOKEN_MS_FORMER_DEFAULT if previous is None else previous.token_ms):
        try:
            update_config_file(path, agreed)
        except OSError as error:
            if error.errno not in (errno.EROFS, errno.EPERM, errno.EACCES, errno.EBUSY):  # A bind mount gives EBUSY.
                raise
