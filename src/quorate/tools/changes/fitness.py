"""Check whether this node could use proposed cluster settings.

The checks cover its link addresses, ports and devices, its key, its clock and its arbiters (external tie-breakers).

Each node runs these checks on request before the cluster changes its settings, and replies with a `CheckSettingsResult`
report. Only what would be new on this node is tested. Nothing is changed.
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
from quorate.base.process_stat import read_stat
from quorate.model.files import authkey
from quorate.model.messages.peer_requests import CheckSettingsResult
from quorate.model.sentences import say, unpack_remedy
from quorate.model.settings import Link, MulticastLink, SerialLink, Settings, SettingsError, decode_file
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.text import update_settings_text
from quorate.model.words import in_words

from ..enrolment.keys import load_transfer_key
from ..node.node_files import read_keys, read_settings
from ..setup import corosync
from ..setup.check import examine_link, faulty_arbiters


def check_proposed_settings(config: Path, proposal: AgreedSettings) -> CheckSettingsResult:
    """Check the proposed cluster-wide settings on the node whose quorate.toml is `config`, and return the report."""
    start_time = time.time()
    objections: list[str] = []
    arbiter_problems: dict[str, str] = {}
    fingerprints: tuple[str, ...] = ()
    file_settings = None
    try:
        current = read_settings(config)
    except SettingsError as error:
        objections.append(f"its configuration cannot be used: {error.problems[0]}")
    else:
        file_settings = AgreedSettings.from_settings(current)
        if not file_settings.is_equivalent(proposal) and not _is_replaceable(config.resolve()):
            objections.append(
                f"{config} cannot be rewritten, so the node would restart with the old settings; "
                "make it writable, or make the change in the files of all nodes"
            )
        objections += _link_problems(current, proposal)
        objections += _engine_problems(current, proposal)
        arbiter_problems = _arbiter_problems(config, current, proposal)
        fingerprints = _key_fingerprints(current, proposal.engine, objections)
    now = time.time()
    return CheckSettingsResult(
        objections=tuple(objections),
        warnings=tuple(f"arbiter {name}: {problem}" for name, problem in arbiter_problems.items()),
        arbiter_problems=arbiter_problems,
        key_fingerprints=fingerprints,
        file_settings=file_settings,
        wall_ms=int(now * 1000),
        took_ms=max(0, int((now - start_time) * 1000)),
    )


def _is_replaceable(path: Path) -> bool:
    return os.access(path, os.W_OK) and os.access(path.parent, os.W_OK)


def _link_problems(current: Settings, proposal: AgreedSettings) -> Iterator[str]:
    """Yield the problems with this node's endpoint of each link that is new or has moved."""
    name = proposal.name_of(current.node_id)
    if name is None:
        return
    proposed_settings = msgspec.structs.replace(proposal.apply_to(current), node=name)
    current_endpoints = {_endpoint(link, current.node) for link in current.my_links}
    is_own_port = functools.partial(is_port_held_by_node, current)
    for link in proposed_settings.my_links:
        if _endpoint(link, name) not in current_endpoints:
            yield from (
                f"link {link.name}: {in_words(problem.full_message)}"
                for problem in examine_link(proposed_settings, link, is_own_port)
            )


def _endpoint(link: Link, node: str) -> tuple[object, ...]:
    if isinstance(link, SerialLink):
        return (link.devices[node],)
    return (link.addresses[node], link.port, link.group if isinstance(link, MulticastLink) else "")


def _engine_problems(current: Settings, proposal: AgreedSettings) -> Iterator[str]:
    """Yield the reasons why the proposed engine (the membership layer) could not start here, if it differs from the
    current one.

    The new engine would take over the links' ports from the current one. "heartbeat" is quorate's own, embedded engine.
    """
    if proposal.engine == current.engine:
        return
    if proposal.engine == "heartbeat":
        if locations.is_corosync_running() and not _is_corosync_supervised(current):
            yield "its Corosync is not run by quorate (perhaps by systemd) and would keep the ports; stop all nodes to change the engine"
        return
    if locations.is_corosync_running():
        yield "Corosync is already running here, but not for this cluster; stop it first (systemctl disable --now corosync)"
    proposed = proposal.apply_to(current)
    fatal_problems = [problem for problem in corosync.examine_corosync(proposed) if problem.is_fatal]
    if fatal_problems:
        first_problem = in_words(
            say(
                "flaws.at", place=fatal_problems[0].place, problem=unpack_remedy(fatal_problems[0].localized_message)[0]
            )
        )
        more_text = f" (and {len(fatal_problems) - 1} more)" if fatal_problems[1:] else ""
        yield f"{first_problem}{more_text}; `quorate engine corosync --files` writes Corosync's file and key for all nodes"


def _is_corosync_supervised(current: Settings) -> bool:
    """Return whether Corosync runs as a child of the supervisor, the parent of this node's quorate processes."""
    try:
        supervisor_pid = Path(current.run_dir, "supervisor.lock").read_text(errors="replace").strip()
        children = Path(f"/proc/{supervisor_pid}/task/{supervisor_pid}/children").read_text(errors="replace").split()
        return any(Path(f"/proc/{child}/comm").read_text(errors="replace").strip() == "corosync" for child in children)
    except OSError:
        return False


def _arbiter_problems(config: Path, current: Settings, proposal: AgreedSettings) -> dict[str, str]:
    """Test the new or changed arbiters (quorum tie-breakers) as this node would use them, and return the problems by
    arbiter name.

    The proposed settings are written to a temporary file, because `faulty_arbiters` needs one.
    """
    changed_arbiters = [arbiter for arbiter in proposal.arbiters if arbiter not in current.arbiters]
    if not changed_arbiters:
        return {}
    with tempfile.NamedTemporaryFile("w", suffix=".toml", encoding="utf-8") as file:
        file.write(update_settings_text(decode_file(config.read_bytes(), str(config)), proposal))
        file.flush()
        proposed = msgspec.structs.replace(current, arbiters=tuple(changed_arbiters), source=file.name)
        return {name: in_words(problem) for name, problem in faulty_arbiters(proposed).items()}


def _key_fingerprints(current: Settings, engine: str, objections: list[str]) -> tuple[str, ...]:
    """Return the key fingerprints of the embedded engine, or of Corosync if the cluster is switching to it.

    If Corosync is already the engine, the result is empty: a node with another key could not be a member. If the
    embedded engine's key cannot be read, the error is appended to `objections`.
    """
    if engine == "corosync":
        return (
            ()
            if current.engine == engine or objections
            else load_transfer_key(msgspec.structs.replace(current, engine=engine)).fingerprints
        )
    try:
        return tuple(authkey.fingerprint(key) for key in read_keys(Path(current.key_file)))
    except authkey.AuthKeyError as error:
        objections.append(str(error))
        return ()


def client_environment(settings: Settings) -> dict[str, str]:
    """Return the environment in which a client connects to the node that `settings` describes."""
    return {**os.environ, "QUORATE_RUN": settings.run_dir}


# Finding out whether a busy UDP port is held by this node itself or by another program. A link that is being changed
# keeps its old socket until all nodes have the new settings, so the node may hold a port that appears in no file. The
# kernel lists sockets by inode, and lists the open sockets of each process.


_PROC = Path("/proc")


def is_port_held_by_node(settings: Settings, address: str, port: int) -> bool:
    """Return whether a port is held by a process under this node's supervisor, or by Corosync if that is the engine.

    Also return True if the port is no longer held, which means that the old link has just been closed. Return False if
    the holder cannot be determined.
    """
    port_inodes = _udp_socket_inodes(address, port)
    if not port_inodes:
        return True
    supervisor_pid = _supervisor_pid(settings)
    for pid in _all_pids():
        if port_inodes & _socket_inodes(pid) and (
            (settings.engine == "corosync" and _process_name(pid) == "corosync") or supervisor_pid in _ancestors(pid)
        ):
            return True
    return False


def _udp_socket_inodes(address: str, port: int) -> set[str]:
    """Return the inodes of the UDP sockets bound to this port, on this address or a wildcard. An IPv6 wildcard may also
    cover IPv4.
    """
    packed_address = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    endpoints = {f"{_format_proc_address(candidate)}:{port:04X}" for candidate in (packed_address, bytes(4), bytes(16))}
    inodes = set()
    for table in ("udp", "udp6"):
        with contextlib.suppress(OSError):
            for line in (_PROC / "net" / table).read_text("ascii", "replace").splitlines()[1:]:
                fields = line.split()
                if fields[1] in endpoints:
                    inodes.add(fields[9])
    return inodes


def _format_proc_address(packed: bytes) -> str:
    """Format an address as /proc/net does: every four bytes as one hexadecimal number in host byte order."""
    order = "<" if sys.byteorder == "little" else ">"
    return "".join(f"{word:08X}" for word in struct.unpack(f"{order}{len(packed) // 4}I", packed))


def _supervisor_pid(settings: Settings) -> int:
    """Return the PID of this node's supervisor, or 0 if none has run."""
    try:
        return int(Path(settings.run_dir, "supervisor.lock").read_text("ascii", "replace"))
    except (OSError, ValueError):
        return 0


def _all_pids() -> Iterator[int]:
    yield from (int(name) for name in os.listdir(_PROC) if name.isdecimal())


def _socket_inodes(pid: int) -> set[str]:
    """Return the inodes of a process's open sockets. The set is empty if the process has exited or belongs to another
    user.
    """
    inodes = set()
    with contextlib.suppress(OSError):
        for descriptor in os.scandir(_PROC / str(pid) / "fd"):
            with contextlib.suppress(OSError):
                if match := re.fullmatch(r"socket:\[(\d+)\]", os.readlink(descriptor.path)):
                    inodes.add(match[1])
    return inodes


def _process_name(pid: int) -> str:
    with contextlib.suppress(OSError):
        return (_PROC / str(pid) / "comm").read_text("utf-8", "replace").strip()
    return ""


def _ancestors(pid: int) -> Iterator[int]:
    """Yield `pid`, then its parent's PID, and so on."""
    while pid > 1:
        yield pid
        if (stat := read_stat(pid)) is None:
            return
        pid = stat.parent_pid
