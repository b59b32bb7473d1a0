"""What a node says of settings that it does not have yet: its address, port and device, its key, its clock, its arbiters.

Only what would be new here is tried. Nothing is changed.
"""

from __future__ import annotations

import functools
import os
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec

from quorate.model.files import authkey
from quorate.model.messages.courier import Fitness
from quorate.model.sentences import halves, say
from quorate.model.settings import Link, MulticastLink, SerialLink, Settings, SettingsError, text_of_file
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.text import written
from quorate.model.words import in_words

from ..enrolment.keys import carried
from ..setup import corosync
from ..setup.check import examine_link, faulty_arbiters
from ..setup.files import read_keys, read_settings
from ..setup.ports import is_held_by_node


def fitness(config: Path, agreed: Agreed) -> Fitness:
    began = time.time()
    objections: list[str] = []
    arbiters: dict[str, str] = {}
    keys: tuple[str, ...] = ()
    file = None
    try:
        present = read_settings(config)
    except SettingsError as error:
        objections.append(f"its configuration cannot be used: {error.mistakes[0]}")
    else:
        file = Agreed.of(present)
        objections += _ends(present, agreed)
        objections += _engine(present, agreed)
        arbiters = _arbiters(config, present, agreed)
        keys = _keys(present, agreed.engine, objections)
    now = time.time()
    return Fitness(
        objections=tuple(objections),
        warnings=tuple(f"arbiter {name}: {problem}" for name, problem in arbiters.items()),
        arbiters=arbiters,
        keys=keys,
        file=file,
        wall_ms=int(now * 1000),
        took_ms=max(0, int((now - began) * 1000)),
    )


def _ends(present: Settings, agreed: Agreed) -> Iterator[str]:
    """The problems of this node's end of each link that is new or elsewhere."""
    name = agreed.name_of(present.node_id)
    if name is None:
        return
    wanted = msgspec.structs.replace(agreed.over(present), node=name)
    known = {_end(link, present.node) for link in present.my_links}
    is_own = functools.partial(is_held_by_node, present)
    for link in wanted.my_links:
        if _end(link, name) not in known:
            yield from (f"link {link.name}: {in_words(found.whole)}" for found in examine_link(wanted, link, is_own))


def _end(link: Link, node: str) -> tuple[object, ...]:
    if isinstance(link, SerialLink):
        return (link.devices[node],)
    return (link.addresses[node], link.port, link.group if isinstance(link, MulticastLink) else "")


def _engine(present: Settings, agreed: Agreed) -> Iterator[str]:
    """Whether another engine could start here. It would take the links' ports over from the present one."""
    if agreed.engine == present.engine:
        return
    if agreed.engine == "heartbeat":
        if corosync.is_running() and not _runs_corosync(present):
            yield "its Corosync is run by somebody else (systemd?) and would keep the ports; stop all nodes to change the engine"
        return
    if corosync.is_running():
        yield "a Corosync runs here already, and not for this cluster; stop it first (systemctl disable --now corosync)"
    wanted = agreed.over(present)
    faults = [found for found in corosync.examine(wanted) if found.fatal]
    if faults:
        first = in_words(say("flaws.at", place=faults[0].place, problem=halves(faults[0].said)[0]))
        more = f" (and {len(faults) - 1} more)" if faults[1:] else ""
        yield f"{first}{more}; `quorate engine corosync --files` writes Corosync's file and key for all nodes"


def _runs_corosync(present: Settings) -> bool:
    """Whether this node's supervisor does."""
    try:
        supervisor = Path(present.run_dir, "supervisor.lock").read_text().strip()
        children = Path(f"/proc/{supervisor}/task/{supervisor}/children").read_text().split()
        return any(Path(f"/proc/{child}/comm").read_text().strip() == "corosync" for child in children)
    except OSError:
        return False


def _arbiters(config: Path, present: Settings, agreed: Agreed) -> dict[str, str]:
    """What is wrong with those that are new or changed, asked by this node as they would be. `faulty_arbiters` wants a file."""
    changed = [arbiter for arbiter in agreed.arbiters if arbiter not in present.arbiters]
    if not changed:
        return {}
    with tempfile.NamedTemporaryFile("w", suffix=".toml", encoding="utf-8") as file:
        file.write(written(text_of_file(config.read_bytes(), str(config)), agreed))
        file.flush()
        wanted = msgspec.structs.replace(present, arbiters=tuple(changed), source=file.name)
        return {name: in_words(problem) for name, problem in faulty_arbiters(wanted).items()}


def _keys(present: Settings, engine: str, objections: list[str]) -> tuple[str, ...]:
    """The fingerprints of the keys of the embedded engine, or of Corosync where it is to come. A running Corosync's key needs no
    comparison: with another it hears nobody."""
    if engine == "corosync":
        return () if present.engine == engine or objections else carried(msgspec.structs.replace(present, engine=engine)).marks
    try:
        return tuple(authkey.fingerprint(key) for key in read_keys(Path(present.key_file)))
    except authkey.AuthKeyError as error:
        objections.append(str(error))
        return ()


def environment_of(settings: Settings) -> dict[str, str]:
    """The environment in which a client reaches this very node."""
    return {**os.environ, "QUORATE_RUN": settings.run_dir}
