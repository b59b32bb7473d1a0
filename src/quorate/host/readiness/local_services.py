"""Finds the programs outside the cluster that a service talks to on its own node, such as a milter, php-fpm or a cache.

The active node reports each listener that the service's configuration names or that its processes are connected to. The
other nodes are then asked whether anything listens there, and about the program's main configuration file. No socket is
ever connected to.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from quorate.base.cgroups import is_service_cgroup
from quorate.base.checks.programs import output
from quorate.base.optional_files import read_text_or_empty
from quorate.base.unit_guards import GuardFiles
from quorate.model.agents.programs import is_valid_name, unit_name
from quorate.model.readiness import Look, ReadinessFact

from .digests import FileDigester
from .file_facts import path_facts
from .paths import has_configuration_name, is_below
from .units import query_units

RESOLVER_FILE = "/etc/resolv.conf"
ETC = "/etc"
_MAIN_FILES_MAX = 4  # per program
_PID = re.compile(r'\("([^"]*)",pid=(\d+)')
_LOOPBACK = r"(?<![\w.:-])(?:localhost|127(?:\.\d{1,3}){3}|::1)(?![\w.-])|(?<=:)(?:localhost|127(?:\.\d{1,3}){3})\b"
_LOOPBACK_PORT = re.compile(rf"(?:{_LOOPBACK})\]?[:#](\d{{1,5}})\b|\b(\d{{1,5}})@(?:{_LOOPBACK})")
_HOST_SETTING = re.compile(rf"""(?:host|server|address)\w*["']?[\s=:>]+["']?(?:{_LOOPBACK})""", re.IGNORECASE)
_PORT_SETTING = re.compile(r"""port["']?[\s=:>]+["']?(\d{1,5})\b""", re.IGNORECASE)
_RESOLVER_SETTING = re.compile(rf"\bresolver\s+\[?(?:{_LOOPBACK})(?!\]?:\d)")
_SOCKET_PATH = re.compile(r"[\w./@+-]+")
NAME_SERVER = re.compile(r"^nameserver\s+(\S+)", re.MULTILINE)
_WILDCARDS = ("*", "0.0.0.0", "::")
_SYSTEM_SOCKETS = ("/run/systemd/", "/run/user/", "/run/dbus/", "/run/quorate/", "/run/nscd/", "/dev/")
# The libraries of these daemons know their sockets, so a configuration names only the daemon or its PAM module.
_DAEMON_WORDS = {"saslauthd": "saslauthd", "sssd_pam": "pam_sss", "nslcd": "pam_ldap", "winbindd": "pam_winbind"}
_CONTAINER_AGENTS = frozenset(("docker", "podman", "docker-compose"))
_CONTAINER_PROGRAMS = ("docker-proxy", "conmon", "rootlessport")


class Socket(NamedTuple):
    """A row of `ss`. For a Unix socket, `address` is its path, and `port` and `peer_port` are inodes."""

    protocol: str
    is_listening: bool
    address: str
    port: str
    peer_address: str
    peer_port: str
    program: str
    pids: frozenset[int]

    @property
    def name(self) -> str:
        return self.address if self.protocol == "unix" else f"{self.protocol}/{self.port}"

    @property
    def is_local(self) -> bool:
        """Whether a client on this node can reach it by a path or a loopback address."""
        if self.protocol == "unix":
            return self.address.startswith("/")
        return self.address in _WILDCARDS or _is_loopback(self.address)


def _is_loopback(address: str) -> bool:
    return address == "::1" or address.startswith(("127.", "::ffff:127."))


def parse_sockets(text: str) -> Iterator[Socket]:
    """Yield the sockets in the output of `ss -Hanp`."""
    for line in text.splitlines():
        fields, owners = line.partition(" users:")[0].split(), _PID.findall(line)
        if len(fields) == 8 and fields[0].startswith("u_"):
            protocol, ends = "unix", [re.sub(r"^/var/run/", "/run/", fields[4]), *fields[5:]]
        elif len(fields) == 6 and fields[0] in ("tcp", "udp"):
            protocol, ends = fields[0], [part for end in fields[4:] for part in end.rsplit(":", 1)]
            ends = [part.partition("%")[0].strip("[]") for part in ends]
        else:
            continue
        if len(ends) == 4:
            is_listening = fields[1] == "LISTEN" or (fields[1] == "UNCONN" and fields[0] in ("udp", "u_dgr"))
            program, pids = owners[0][0] if owners else "", frozenset(int(pid) for _, pid in owners)
            yield Socket(protocol, is_listening, ends[0], ends[1], ends[2], ends[3], program, pids)


class LocalServices:
    """The sockets of this node. They are listed once, when first needed. The methods raise LocalizedError or NotChecked."""

    def __init__(self, request: Look) -> None:
        self._request = request

    @cached_property
    def _listeners(self) -> list[Socket]:
        sockets = parse_sockets(output(["ss", "-Hlnptux"]))
        return [socket for socket in sockets if socket.is_listening and socket.is_local]

    @cached_property
    def _connections(self) -> list[Socket]:
        """The Unix and loopback connections. A busy server has too many others to list."""
        loopback = ["dst", "127.0.0.0/8", "or", "dst", "[::1]"]
        return [*parse_sockets(output(["ss", "-Hnpx"])), *parse_sockets(output(["ss", "-Hnptu", *loopback]))]

    @cached_property
    def _cluster_pids(self) -> set[int]:
        """The processes of the units that the cluster runs, and of those that they start."""
        names = [name for name in self._request.cluster_units if is_valid_name("systemd", name)]
        if not names or not GuardFiles().has_systemd():
            return set()
        pids = {pid for name in names for unit in query_units((unit_name(name),)) for pid in unit.pids}
        return pids | {1} if any(name.endswith(".socket") for name in names) else pids

    def used_facts(self, texts: Mapping[str, str], pids: Collection[int]) -> Iterator[ReadinessFact]:
        """Yield the listeners outside the cluster that a running service uses. `texts` is its configuration by origin."""
        others = [
            socket
            for socket in self._listeners
            if socket.pids and socket.pids.isdisjoint(pids) and not socket.address.startswith(_SYSTEM_SOCKETS)
        ]
        origins = dict.fromkeys(self._list_connected(others, pids), "")
        for origin, text in texts.items() if others else ():
            origins |= dict.fromkeys(_list_named(others, text), origin)
        for socket, origin in origins.items():
            if not self._is_run_by_cluster(socket):
                yield ReadinessFact("local-service", socket.name, socket.program, origin)
                yield from self._main_file_facts(socket, texts)

    def _main_file_facts(self, socket: Socket, known_paths: Collection[str]) -> Iterator[ReadinessFact]:
        """Yield the content of the files in /etc that a listener's command names, or that are named after its program.

        Another node's program may work with other files, so they are optional.
        """
        words = re.split(r"[\0 =()]", read_text_or_empty(f"/proc/{min(socket.pids)}/cmdline"))
        words += (f"{ETC}/{socket.program}.conf", f"{ETC}/{socket.program}/{socket.program}.conf")
        paths = dict.fromkeys(os.path.normpath(word) for word in words if has_configuration_name(word))
        digester = FileDigester(self._request.salt, self._request.marks)
        for path in [path for path in paths if is_below(path, (ETC,)) and path not in known_paths][:_MAIN_FILES_MAX]:
            if not is_below(os.path.realpath(path), self._request.disks) and os.path.isfile(path):
                facts = path_facts(path, socket.program, digester)
                yield from (fact for fact in facts if fact.kind in ("path", "link", "digest", "unread"))
                yield ReadinessFact("optional", path, "yes")

    def listener_fact(self, name: str) -> ReadinessFact:
        """Answer another node's "local-service" fact."""
        programs = (socket.program or "?" for socket in self._listeners if socket.name == name)
        return ReadinessFact("local-service", name, next(programs, ""))

    def resolver_facts(self) -> Iterator[ReadinessFact]:
        """Yield a fact if this node asks only name servers of its own, and none of them listens."""
        servers = NAME_SERVER.findall(read_text_or_empty(RESOLVER_FILE))
        if not servers or not all(map(_is_loopback, servers)):
            return
        listeners = [
            socket
            for socket in self._listeners
            if socket.name == "udp/53" and socket.address in (*servers, *_WILDCARDS)
        ]
        is_outside = any(socket.pids and not self._is_run_by_cluster(socket) for socket in listeners)
        yield ReadinessFact("resolver", RESOLVER_FILE, "outside" if is_outside else "cluster" if listeners else "down")

    def _list_connected(self, listeners: Sequence[Socket], pids: Collection[int]) -> list[Socket]:
        if not listeners or not pids:
            return []
        path_by_inode = {socket.port: socket.address for socket in self._connections if socket.protocol == "unix"}
        names = {
            path_by_inode.get(socket.peer_port)
            if socket.protocol == "unix"
            else f"{socket.protocol}/{socket.peer_port}"
            for socket in self._connections
            if not socket.pids.isdisjoint(pids)
        }
        # Each node may have a resolver of its own choice, which `resolver_facts` covers.
        return [socket for socket in listeners if socket.name in names and socket.port != "53"]

    def _is_run_by_cluster(self, socket: Socket) -> bool:
        if socket.program in _CONTAINER_PROGRAMS and not _CONTAINER_AGENTS.isdisjoint(self._request.cluster_agents):
            return True
        return any(map(_is_started_by_agent, socket.pids)) or not socket.pids.isdisjoint(self._cluster_pids)


def _is_started_by_agent(pid: int) -> bool:
    cgroup = read_text_or_empty(f"/proc/{pid}/cgroup").rpartition("0::")[2].strip()
    return is_service_cgroup(Path(cgroup)) or "OCF_RESOURCE_INSTANCE=" in read_text_or_empty(f"/proc/{pid}/environ")


def _list_named(listeners: Sequence[Socket], text: str) -> Iterator[Socket]:
    """Yield the listeners that a text names. Postfix names a socket relative to its queue directory."""
    ports = {port for match in _LOOPBACK_PORT.findall(text) for port in match}
    ports.update(_PORT_SETTING.findall(text) if _HOST_SETTING.search(text) else ())
    ports.update(("53",) if _RESOLVER_SETTING.search(text) else ())
    paths = {
        re.sub(r"^/var/run/", "/run/", os.path.normpath(word)) for word in _SOCKET_PATH.findall(text) if "/" in word
    }
    for socket in listeners:
        if socket.protocol != "unix":
            is_named = socket.port in ports
        else:
            is_named = any(socket.address.endswith(f"/{path.lstrip('/')}") for path in paths if "/" in path.strip("/"))
            is_named |= socket.program in _DAEMON_WORDS and _DAEMON_WORDS[socket.program] in text
        if is_named:
            yield socket
