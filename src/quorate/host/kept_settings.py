"""Stores the cluster's agreed settings on this node, and computes the settings with which the node's processes start.

The agreed settings (`Agreed`) are those that the cluster has committed. They determine nodes, votes, timeouts and
arbiters (external tie-breakers), whatever quorate.toml says.

Heartbeat links grant no permissions, so they come from quorate.toml if it has an address for every agreed node. A
cluster that was moved to another network can thus form again. The choice of engine (the messaging layer: quorate's own
or Corosync) also comes from quorate.toml, which the cluster rewrites when it changes the engine. It is therefore also
possible to stop all nodes, edit the file, and start them with another engine.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.host.places import PlaceError, load_settings, places
from quorate.model.settings import SerialLink, Settings, decode_file
from quorate.model.settings.agreed import Agreed, NewerFormat, pack_settings, unpack_settings
from quorate.model.settings.options import ENGINES
from quorate.model.settings.text import update_text

# Updating quorate.toml to match the agreed settings. The file is replaced atomically and keeps its permissions, and the
# previous text is saved beside it. `model/settings/text` produces the new text. Nothing is written if nothing changes.


BACKUP_SUFFIX = ".old"


def update_config_file(path: Path, agreed: Agreed) -> bool:
    """Update quorate.toml to match the agreed settings, and return whether it changed.

    Raises OSError, and SettingsError if the file is not a valid configuration.
    """
    target = path.resolve()  # keep a symlink to the file intact
    data = target.read_bytes()
    old_text = decode_file(data, str(path))
    text = update_text(old_text, agreed)
    if text == old_text:
        return False
    copy_ownership = atomic_file.copy_permissions(target.stat())
    atomic_file.write(target.with_name(target.name + BACKUP_SUFFIX), data, 0o600, prepare=copy_ownership)
    atomic_file.write(target, text.encode(), 0o600, prepare=copy_ownership)
    return True


NAME = "settings"
# Holds a local edit of quorate.toml that a later cluster-wide change has made obsolete.
SUPERSEDED = "settings.passed"
# Holds the old and the new engine, while an engine switch may not be complete on all nodes.
ENGINE_SWITCH = "engines"


def load_agreed(state: Path, name: str = NAME) -> Agreed | None:
    """Return the agreed settings that this node has stored.

    Return None if nothing was agreed yet or the copy is damaged (the manager then rewrites it). Raises PathError.
    """
    path = state / name
    try:
        return unpack_settings(path.read_bytes())
    except FileNotFoundError:
        return None
    except NewerFormat:
        raise PlaceError(
            f"{path}: was written by a newer release; install that again, or restore the directory"
        ) from None
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None


def store_agreed(state: Path, agreed: Agreed | None, name: str = NAME) -> None:
    """Store the agreed settings atomically and durably. None deletes the file. Raises OSError."""
    _write(state, name, None if agreed is None else pack_settings(agreed))


def load_engine_switch(state: Path) -> tuple[str, ...]:
    """Return the two engines between which this node is switching, or () if there is no switch or the file is damaged.
    Raises PathError.
    """
    path = state / ENGINE_SWITCH
    try:
        engines = tuple(path.read_text(errors="replace").split())
    except FileNotFoundError:
        return ()
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None
    return engines if sorted(engines) == sorted(ENGINES) else ()


def store_engine_switch(state: Path, engines: tuple[str, ...]) -> None:
    """Store the two engines of a switch atomically and durably. An empty tuple deletes the file. Raises OSError."""
    _write(state, ENGINE_SWITCH, " ".join(engines).encode() + b"\n" if engines else None)


def _write(state: Path, name: str, data: bytes | None) -> None:
    path = state / name
    if data is None:
        path.unlink(missing_ok=True)
        return
    atomic_file.write(path, data, 0o600)


def node_settings(config: Path) -> Settings:
    """Return the settings that this node's processes use: its quorate.toml, overridden by the agreed settings.

    Raises PathError, SettingsError.
    """
    return with_agreed(load_settings(config))


def with_agreed(file: Settings) -> Settings:
    """Return the file's settings, overridden by the agreed ones.

    Raises PathError if the stored state belongs to another cluster, or this node is no longer a member.
    """
    state = places(file).state
    agreed = load_agreed(state)
    if agreed is None:
        return file
    if agreed.cluster != file.cluster:
        raise PlaceError(
            f'{state}: belongs to the cluster "{agreed.cluster}", and {file.source} names "{file.cluster}"; to join that one without what '
            f'this node knows: mv {state} {state}.old; to stay, write cluster = "{agreed.cluster}"'
        )
    # the node may have been renamed
    name = file.node if file.node in agreed.names else agreed.name_of(file.node_id)
    if name is None:
        raise PlaceError(
            f"{file.source}: {file.node} is not a node of {agreed.cluster} any more (there are "
            f"{', '.join(node.name for node in agreed.nodes)}); to join again: "
            f"quorate node add {file.node} {_addresses(file)}, on one of them, and here mv {state} {state}.old"
        )
    return msgspec.structs.replace(
        agreed.with_links_of(Agreed.from_settings(file)).apply_to(file), node=name, engine=file.engine
    )


def _addresses(file: Settings) -> str:
    """Return this node's addresses in the form that `quorate node add` takes."""
    return ",".join(link.addresses[file.node] for link in file.links if not isinstance(link, SerialLink)) or "ADDRESS"


def matches_agreed(file: Settings) -> bool:
    """Return whether the file still matches the stored agreed settings, from which it was last written. Raises
    PathError.
    """
    agreed = load_agreed(places(file).state)
    return agreed is not None and Agreed.from_settings(file).is_equivalent(agreed)


def apply_agreed(config: Path, state: Path, agreed: Agreed) -> bool:
    """Store the agreed settings, and update quorate.toml unless it was edited locally in the meantime.

    Return whether it was edited and therefore left alone. Raises the same exceptions as `update_config_file`.
    """
    previous, file = load_agreed(state), Agreed.from_settings(load_settings(config))
    is_edited = not file.is_equivalent(agreed) and previous is not None and not file.is_equivalent(previous)
    if not is_edited:
        update_config_file(config, agreed)
    store_agreed(state, agreed)  # store last: other processes start from both files as soon as they see this one
    return is_edited
