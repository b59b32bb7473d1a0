"""The cluster's settings on this node: kept for the next start, and what a node starts by.

What was agreed counts for nodes, votes, times and arbiters, whatever quorate.toml says. Links give no right: they are the file's where
it has an address for every agreed node, so that a cluster that was carried to another network finds itself. The engine is the
file's too, which the cluster writes when it has changed it: all nodes can also be stopped, edited, and started with another one.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.host.places import PlaceError, load_settings, places
from quorate.model.settings import SerialLink, Settings, text_of_file
from quorate.model.settings.agreed import Agreed, NewerFormat, packed, unpacked
from quorate.model.settings.options import ENGINES
from quorate.model.settings.text import written

# Brings quorate.toml in line with what was agreed: whole or not at all, with the rights it had, the former text beside it.
# What the text becomes is decided in `model/settings/text`. Without a change nothing is written.


FORMER = ".old"


def bring_in_line(path: Path, agreed: Agreed) -> bool:
    """Whether anything had to change. Raises OSError, and SettingsError for a file that is no configuration."""
    target = path.resolve()  # a link to it stays one
    data = target.read_bytes()
    former = text_of_file(data, str(path))
    text = written(former, agreed)
    if text == former:
        return False
    as_before = atomic_file.like(target.stat())
    atomic_file.write(target.with_name(target.name + FORMER), data, 0o600, prepare=as_before)
    atomic_file.write(target, text.encode(), 0o600, prepare=as_before)
    return True


NAME = "settings"
PASSED = "settings.passed"  # what an edited quorate.toml said when something else was agreed: nobody's wish any more
BETWEEN = "engines"  # the former and the next one, while a change of the engine may not have ended on all nodes


def kept(state: Path, name: str = NAME) -> Agreed | None:
    """The agreed settings that this node has stored. None: nothing was agreed yet, or the copy is damaged (the manager writes it anew).
    Raises PlaceError."""
    path = state / name
    try:
        return unpacked(path.read_bytes())
    except FileNotFoundError:
        return None
    except NewerFormat:
        raise PlaceError(
            f"{path}: was written by a newer release; install that again, or restore the directory"
        ) from None
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None


def keep(state: Path, agreed: Agreed | None, name: str = NAME) -> None:
    """Store the agreed settings, whole or not at all, and durable; None: no such file. Raises OSError."""
    _write(state, name, None if agreed is None else packed(agreed))


def kept_engines(state: Path) -> tuple[str, ...]:
    """The two engines between which this node is switching. Empty: there are none, or the file is damaged. Raises PlaceError."""
    path = state / BETWEEN
    try:
        found = tuple(path.read_text(errors="replace").split())
    except FileNotFoundError:
        return ()
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None
    return found if sorted(found) == sorted(ENGINES) else ()


def keep_engines(state: Path, between: tuple[str, ...]) -> None:
    """Store the two engines of a switch, whole or not at all, and durable; empty: no such file. Raises OSError."""
    _write(state, BETWEEN, " ".join(between).encode() + b"\n" if between else None)


def _write(state: Path, name: str, data: bytes | None) -> None:
    path = state / name
    if data is None:
        path.unlink(missing_ok=True)
        return
    atomic_file.write(path, data, 0o600)


def node_settings(config: Path) -> Settings:
    """The settings by which this node's processes work: its own file, with what was agreed in place of the file's. Raises PlaceError,
    SettingsError."""
    return with_agreed(load_settings(config))


def with_agreed(file: Settings) -> Settings:
    """The file's settings, with the agreed ones in their place. Raises PlaceError where the stored state belongs to another cluster, or the
    node to none."""
    state = places(file).state
    agreed = kept(state)
    if agreed is None:
        return file
    if agreed.cluster != file.cluster:
        raise PlaceError(
            f'{state}: belongs to the cluster "{agreed.cluster}", and {file.source} names "{file.cluster}"; to join that one without what '
            f'this node knows: mv {state} {state}.old; to stay, write cluster = "{agreed.cluster}"'
        )
    name = file.node if file.node in agreed.names else agreed.name_of(file.node_id)  # it may have been given another
    if name is None:
        raise PlaceError(
            f"{file.source}: {file.node} is not a node of {agreed.cluster} any more (there are "
            f"{', '.join(node.name for node in agreed.nodes)}); to join again: "
            f"quorate node add {file.node} {_addresses(file)}, on one of them, and here mv {state} {state}.old"
        )
    return msgspec.structs.replace(agreed.with_links_of(Agreed.of(file)).over(file), node=name, engine=file.engine)


def _addresses(file: Settings) -> str:
    """The addresses of this node, as `quorate node add` takes them."""
    return ",".join(link.addresses[file.node] for link in file.links if not isinstance(link, SerialLink)) or "ADDRESS"


def is_written(file: Settings) -> bool:
    """Whether it says what it was last written from. Raises PlaceError."""
    agreed = kept(places(file).state)
    return agreed is not None and Agreed.of(file).says_the_same(agreed)


def take(config: Path, state: Path, agreed: Agreed) -> bool:
    """Keep what was agreed, and bring quorate.toml in line with it unless somebody has edited it since. Whether it was left as it is.
    Raises what `bring_in_line` does."""
    former, file = kept(state), Agreed.of(load_settings(config))
    is_edited = not file.says_the_same(agreed) and former is not None and not file.says_the_same(former)
    if not is_edited:
        bring_in_line(config, agreed)
    keep(state, agreed)  # last: others start by both when they see it
    return is_edited
