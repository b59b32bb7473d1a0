"""Check whether this node could use proposed settings: its address, port and device, its key, its clock and its
arbiters.

Each node runs these checks on request before the cluster changes its settings, and replies with a `Fitness` report.
Only what would be new on this node is tested. Nothing is changed.
"""

from __future__ import annotations

import contextlib
import functools
import os
import re
import socket
import struct
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec

from quorate.base import locations
from quorate.model.files import authkey
from quorate.model.messages.courier import Fitness
from quorate.model.sentences import halves, say
from quorate.model.settings import Link, MulticastLink, SerialLink, Settings, SettingsError, text_of_file
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.text import written
from quorate.model.words import in_words

from ..enrolment.keys import carried
from ..node_files import read_keys, read_settings
from ..setup import corosync
from ..setup.check import examine_link, faulty_arbiters


def fitness(config: Path, agreed: Agreed) -> Fitness:
    """Check the proposed settings `agreed` on the node whose quorate.toml is `config`, and return the report."""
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
    """Yield the problems with this node's endpoint of each link that is new or has moved."""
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
    """Yield the reasons why a different membership engine could not start here. It would take over the links' ports
    from the current one.
    """
    if agreed.engine == present.engine:
        return
    if agreed.engine == "heartbeat":
        if locations.corosync_runs() and not _runs_corosync(present):
            yield "its Corosync is run by somebody else (systemd?) and would keep the ports; stop all nodes to change the engine"
        return
    if locations.corosync_runs():
        yield "a Corosync runs here already, and not for this cluster; stop it first (systemctl disable --now corosync)"
    wanted = agreed.over(present)
    faults = [found for found in corosync.examine(wanted) if found.fatal]
    if faults:
        first = in_words(say("flaws.at", place=faults[0].place, problem=halves(faults[0].said)[0]))
        more = f" (and {len(faults) - 1} more)" if faults[1:] else ""
        yield f"{first}{more}; `quorate engine corosync --files` writes Corosync's file and key for all nodes"


def _runs_corosync(present: Settings) -> bool:
    """Return whether Corosync runs as a child of this node's supervisor."""
    try:
        supervisor = Path(present.run_dir, "supervisor.lock").read_text(errors="replace").strip()
        children = Path(f"/proc/{supervisor}/task/{supervisor}/children").read_text(errors="replace").split()
        return any(Path(f"/proc/{child}/comm").read_text(errors="replace").strip() == "corosync" for child in children)
    except OSError:
        return False


def _arbiters(config: Path, present: Settings, agreed: Agreed) -> dict[str, str]:
    """Test the new or changed arbiters (quorum tie-breakers) as this node would use them, and return the problems by
    arbiter name.

    The proposed settings are written to a temporary file, because `faulty_arbiters` needs one.
    """
    changed = [arbiter for arbiter in agreed.arbiters if arbiter not in present.arbiters]
    if not changed:
        return {}
    with tempfile.NamedTemporaryFile("w", suffix=".toml", encoding="utf-8") as file:
        file.write(written(text_of_file(config.read_bytes(), str(config)), agreed))
        file.flush()
        wanted = msgspec.structs.replace(present, arbiters=tuple(changed), source=file.name)
        return {name: in_words(problem) for name, problem in faulty_arbiters(wanted).items()}


def _keys(present: Settings, engine: str, objections: list[str]) -> tuple[str, ...]:
    """Return the key fingerprints of the embedded engine, or of Corosync if the cluster is switching to it.

    The key of a running Corosync need not be compared: with a different key it would not receive anything from its
    peers. If the embedded engine's key cannot be read, the error is appended to `objections`.
    """
    if engine == "corosync":
        return (
            ()
            if present.engine == engine or objections
            else carried(msgspec.structs.replace(present, engine=engine)).marks
        )
    try:
        return tuple(authkey.fingerprint(key) for key in read_keys(Path(present.key_file)))
    except authkey.AuthKeyError as error:
        objections.append(str(error))
        return ()


def environment_of(settings: Settings) -> dict[str, str]:
    """Return the environment in which a client connects to the node that `settings` describes."""
    return {**os.environ, "QUORATE_RUN": settings.run_dir}


# Finding out whether a busy UDP port is held by this node itself or by another program. A link that is being changed
# keeps its old socket until all nodes have the new settings, so the node may hold a port that appears in no file. The
# kernel lists sockets by inode, and lists the open sockets of each process.


_ROOT = Path("/proc")


def is_held_by_node(settings: Settings, address: str, port: int) -> bool:
    """Return whether a port is held by a process under this node's supervisor, or by Corosync if that is the engine.

    Also return True if the port is no longer held, which means that the old link has just been closed. Return False if
    the holder cannot be determined.
    """
    wanted = _inodes(address, port)
    if not wanted:
        return True
    supervisor = _supervisor(settings)
    for process in _processes():
        if wanted & _sockets(process) and (
            (settings.engine == "corosync" and _name(process) == "corosync") or supervisor in _ancestors(process)
        ):
            return True
    return False


def _inodes(address: str, port: int) -> set[str]:
    """Return the inodes of the UDP sockets bound to this port, on this address or a wildcard. An IPv6 wildcard may also
    cover IPv4.
    """
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    places = {f"{_as_listed(each)}:{port:04X}" for each in (packed, bytes(4), bytes(16))}
    found = set()
    for table in ("udp", "udp6"):
        with contextlib.suppress(OSError):
            for line in (_ROOT / "net" / table).read_text("ascii", "replace").splitlines()[1:]:
                words = line.split()
                if words[1] in places:
                    found.add(words[9])
    return found


def _as_listed(packed: bytes) -> str:
    """Format an address as /proc/net does: every four bytes as one hexadecimal number in host byte order."""
    order = "<" if sys.byteorder == "little" else ">"
    return "".join(f"{word:08X}" for word in struct.unpack(f"{order}{len(packed) // 4}I", packed))


def _supervisor(settings: Settings) -> int:
    """Return the PID of this node's supervisor, or 0 if none has run."""
    try:
        return int(Path(settings.run_dir, "supervisor.lock").read_text("ascii", "replace"))
    except (OSError, ValueError):
        return 0


def _processes() -> Iterator[int]:
    yield from (int(name) for name in os.listdir(_ROOT) if name.isdecimal())


def _sockets(process: int) -> set[str]:
    """Return the inodes of a process's open sockets. The set is empty if the process has exited or belongs to another
    user.
    """
    found = set()
    with contextlib.suppress(OSError):
        for descriptor in os.scandir(_ROOT / str(process) / "fd"):
            with contextlib.suppress(OSError):
                if match := re.fullmatch(r"socket:\[(\d+)\]", os.readlink(descriptor.path)):
                    found.add(match[1])
    return found


def _name(process: int) -> str:
    with contextlib.suppress(OSError):
        return (_ROOT / str(process) / "comm").read_text("utf-8", "replace").strip()
    return ""


def _ancestors(process: int) -> Iterator[int]:
    """Yield `pid`, then its parent's PID, and so on."""
    while process > 1:
        yield process
        try:
            after_name = (_ROOT / str(process) / "stat").read_text("utf-8", "replace").rpartition(")")[2]
        except OSError:
            return
        process = int(after_name.split()[1])
