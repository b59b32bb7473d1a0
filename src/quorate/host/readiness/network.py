"""Readiness facts about the network: whether a service's ports are free, whether an interface is in its address's
subnet, and the host names that it uses.

A `ReadinessFact` is one observation: its kind, the name of the thing, its value ("" if it is missing), and what refers
to it. The readiness check compares these facts between nodes to find out whether a node could start a service.
"""

from __future__ import annotations

import ipaddress
import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.base.checks.programs import NotChecked, output
from quorate.base.optional_files import read_text_or_empty
from quorate.base.process_stat import read_stat
from quorate.host.addresses.snapshot import KernelSnapshot
from quorate.model.readiness import ReadinessFact
from quorate.model.sentences import say

_SOCKET_OWNER = re.compile(r'\("([^"]+)",pid=(\d+)')
# An interpreter does not identify a service, because unrelated scripts that it runs may listen on ports too.
_INTERPRETERS = re.compile(r"/(?:python|perl|ruby|php|node|java|bash|dash|sh)[\d.]*$")
_COMMAND_LINES_MAX = 20
ADDRESS_AGENTS = ("IPaddr2", "IPaddr", "SharedAddress", "IPsrcaddr", "address")
HOSTS_FILE = "/etc/hosts"


class ListeningSocket(msgspec.Struct, frozen=True):
    """A listening socket. `pid` is 0 if the owner is unknown."""

    protocol: str
    address: str
    port: int
    program: str
    pid: int


class Nic(msgspec.Struct, frozen=True):
    """A network interface and its addresses."""

    name: str
    is_up: bool
    networks: tuple[str, ...]
    mtu: int = 0


def listening_sockets() -> tuple[ListeningSocket, ...]:
    listeners = []
    for line in output(["ss", "-Hlntup"]).splitlines():
        fields = line.split()
        if len(fields) < 5 or fields[0] not in ("tcp", "udp"):
            continue
        address, _, port = fields[4].rpartition(":")
        owner = _SOCKET_OWNER.search(line)
        if port.isdigit():
            program, pid = (owner[1], int(owner[2])) if owner else ("", 0)
            listeners.append(ListeningSocket(fields[0], address.partition("%")[0].strip("[]"), int(port), program, pid))
    return tuple(listeners)


def list_nics() -> tuple[Nic, ...]:
    """Return this machine's interfaces. Raises NotChecked."""
    snapshot = KernelSnapshot()
    try:
        snapshot.refresh(())
    except OSError as error:
        raise NotChecked(say("addressing.kernel-unreadable", error=error.strerror or str(error))) from None
    return tuple(
        Nic(
            interface.name,
            interface.has_carrier,
            tuple(f"{entry.ip}/{entry.prefix_length}" for entry in snapshot.entries_on(interface)),
            interface.mtu,
        )
        for interface in snapshot.interfaces.values()
    )


def port_facts(
    listeners: Sequence[ListeningSocket], programs: Collection[str], pids: Collection[int]
) -> Iterator[ReadinessFact]:
    """Yield a `serves` fact for each port of the service, and a `taken` fact for every port in use. The service's ports
    are recognized by its PIDs or, if there are none, by its programs.
    """
    service_programs = () if pids else [program for program in programs if not _INTERPRETERS.search(program)]
    for listener in listeners:
        name = f"{listener.protocol} {listener.address} {listener.port}"
        if listener.pid in pids or executable_of(listener.pid) in service_programs:
            yield ReadinessFact("serves", name, listener.program)
        yield ReadinessFact("taken", name, listener.program or "?")


def executable_of(pid: int) -> str:
    try:
        return os.path.realpath(f"/proc/{pid}/exe") if pid else ""
    except OSError:
        return ""


def process_command_lines(pids: Iterable[int]) -> dict[str, str]:
    """Return the program and command line of each of the service's processes. They reveal settings that no parameter
    names.
    """
    command_lines = {}
    for pid in sorted(pids)[:_COMMAND_LINES_MAX]:
        try:
            command_line = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            continue
        command_lines[f"process {pid}"] = f"{executable_of(pid)} {command_line}"
    return command_lines


def with_descendants(pids: Iterable[int]) -> set[int]:
    """Return these PIDs and those of all their descendants."""
    children: dict[int, list[int]] = {}
    for pid in (int(directory.name) for directory in Path("/proc").glob("[0-9]*")):
        if (stat := read_stat(pid)) is not None:
            children.setdefault(stat.parent_pid, []).append(pid)
    all_pids: set[int] = set()
    frontier = {pid for pid in pids if pid > 1}
    while frontier:
        all_pids |= frontier
        frontier = {child for pid in frontier for child in children.get(pid, ())} - all_pids
    return all_pids


def address_facts(agent: str, parameters: Mapping[str, str], interfaces: Sequence[Nic]) -> Iterator[ReadinessFact]:
    """Yield the facts for a virtual (floating) IP: the local subnet that contains it, and whether that subnet's NIC has
    a link.
    """
    if nic := parameters.get("nic", "").partition(":")[0]:
        # a "card" fact is about a NIC
        yield ReadinessFact(
            "card", nic, _link_state([candidate for candidate in interfaces if candidate.name == nic]), "nic"
        )
    if agent not in ADDRESS_AGENTS:
        return
    try:
        address = ipaddress.ip_address(parameters.get("ip", "").partition("/")[0])
    except ValueError:
        return
    matches = []
    for interface in interfaces:
        for text in interface.networks:
            local_address = ipaddress.ip_interface(text)
            if (
                local_address.version == address.version
                and address in local_address.network
                and local_address.ip != address
                and local_address.network.prefixlen < local_address.max_prefixlen
            ):
                matches.append((interface, str(local_address.network)))
    # these facts give the subnet of the virtual IP, and the link state and MTU of its NIC
    yield ReadinessFact("network-of", str(address), matches[0][1] if matches else "", "ip")
    if matches:
        yield ReadinessFact(
            "link-of", str(address), "up" if any(interface.is_up for interface, _ in matches) else "down", "ip"
        )
        yield ReadinessFact("mtu-of", str(address), str(matches[0][0].mtu), "ip")


def default_route_facts(ip: str) -> Iterator[ReadinessFact]:
    """Yield whether there is a default route of this address's IP version, which clients in other networks need."""
    routes = output(["ip", "-6" if ":" in ip else "-4", "-o", "route", "show", "default"]).strip()
    # a "way-out" fact is about the default route
    yield ReadinessFact("way-out", "default", "present" if routes else "")


def _link_state(matches: Sequence[Nic]) -> str:
    return ("up" if matches[0].is_up else "down") if matches else ""


def hosts_file_addresses() -> dict[str, str]:
    """Return the address of each name in /etc/hosts."""
    return addresses_by_name(read_text_or_empty(HOSTS_FILE))


def addresses_by_name(hosts_text: str) -> dict[str, str]:
    rows = [line.partition("#")[0].split() for line in hosts_text.splitlines()]
    return {name: row[0] for row in reversed(rows) for name in row[1:]}


def host_name_facts(texts: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield the names in /etc/hosts that the service's files and parameters use, with their addresses."""
    hosts = hosts_file_addresses()
    used_words = {word for text in texts for word in re.findall(r"[A-Za-z0-9][\w.-]*", text)}
    for name in sorted(hosts.keys() & used_words):
        if name != "localhost" and not name.startswith("ip6-"):
            yield ReadinessFact("host", name, hosts[name], HOSTS_FILE)
