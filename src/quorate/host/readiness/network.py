"""Readiness facts about the network: whether a service's ports are free, whether an interface is in its address's
subnet, and the host names that it uses.
"""

from __future__ import annotations

import ipaddress
import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.checks.programs import output
from quorate.model.readiness import Fact
from quorate.model.untrusted import decode_json

_HOLDER = re.compile(r'\("([^"]+)",pid=(\d+)')
_INTERPRETERS = re.compile(
    r"/(?:python|perl|ruby|php|node|java|bash|dash|sh)[\d.]*$"
)  # an interpreter's other scripts listen on ports too
_COMMANDS_MAX = 20
ADDRESS_AGENTS = ("IPaddr2", "IPaddr", "SharedAddress", "IPsrcaddr")
HOSTS = "/etc/hosts"


class Socket(msgspec.Struct, frozen=True):
    """A listening socket. `pid` is 0 if the owner is unknown."""

    protocol: str
    address: str
    port: int
    program: str
    pid: int


class Card(msgspec.Struct, frozen=True):
    """A network interface and its addresses."""

    name: str
    is_up: bool
    networks: tuple[str, ...]
    mtu: int = 0


def sockets() -> tuple[Socket, ...]:
    found = []
    for line in output(["ss", "-Hlntup"]).splitlines():
        fields = line.split()
        if len(fields) < 5 or fields[0] not in ("tcp", "udp"):
            continue
        address, _, port = fields[4].rpartition(":")
        holder = _HOLDER.search(line)
        if port.isdigit():
            program, pid = (holder[1], int(holder[2])) if holder else ("", 0)
            found.append(Socket(fields[0], address.partition("%")[0].strip("[]"), int(port), program, pid))
    return tuple(found)


def cards() -> tuple[Card, ...]:
    try:
        told = decode_json(output(["ip", "-j", "addr", "show"]) or "[]")
    except ValueError:
        return ()
    found = []
    for card in told:
        own = tuple(f"{each['local']}/{each['prefixlen']}" for each in card.get("addr_info", ()) if "local" in each)
        found.append(Card(card.get("ifname", ""), "LOWER_UP" in card.get("flags", ()), own, card.get("mtu", 0)))
    return tuple(found)


def ports(known: Sequence[Socket], programs: Collection[str], pids: Collection[int]) -> Iterator[Fact]:
    """Yield a `serves` fact for each port of the service, identified by its processes or programs, and a `taken` fact
    for every port in use.
    """
    own = () if pids else [program for program in programs if not _INTERPRETERS.search(program)]
    for each in known:
        name = f"{each.protocol} {each.address} {each.port}"
        if each.pid in pids or _program(each.pid) in own:
            yield Fact("serves", name, each.program)
        yield Fact("taken", name, each.program or "?")


def _program(pid: int) -> str:
    try:
        return os.path.realpath(f"/proc/{pid}/exe") if pid else ""
    except OSError:
        return ""


def commands(pids: Iterable[int]) -> dict[str, str]:
    """Return the program and command line of each of the service's processes. They reveal settings that no parameter
    names.
    """
    found = {}
    for pid in sorted(pids)[:_COMMANDS_MAX]:
        try:
            words = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            continue
        found[f"process {pid}"] = f"{_program(pid)} {words}"
    return found


def family(pids: Iterable[int]) -> set[int]:
    """Return these PIDs and those of all their descendants."""
    children: dict[int, list[int]] = {}
    for place in Path("/proc").glob("[0-9]*/stat"):
        try:
            behind = place.read_text(errors="replace").rpartition(")")[2].split()
            children.setdefault(int(behind[1]), []).append(int(place.parent.name))
        except (OSError, IndexError, ValueError):
            continue  # the process has just exited
    found: set[int] = set()
    edge = {pid for pid in pids if pid > 1}
    while edge:
        found |= edge
        edge = {child for pid in edge for child in children.get(pid, ())} - found
    return found


def addresses(agent: str, parameters: Mapping[str, str], known: Sequence[Card]) -> Iterator[Fact]:
    """Yield the facts for a virtual (floating) IP: the local subnet that contains it, and whether that subnet's NIC has
    a link.
    """
    if nic := parameters.get("nic", "").partition(":")[0]:
        yield Fact("card", nic, _state([each for each in known if each.name == nic]), "nic")
    if agent not in ADDRESS_AGENTS:
        return
    try:
        address = ipaddress.ip_address(parameters.get("ip", "").partition("/")[0])
    except ValueError:
        return
    holding = []
    for card in known:
        for text in card.networks:
            own = ipaddress.ip_interface(text)
            if (
                own.version == address.version
                and address in own.network
                and own.ip != address
                and own.network.prefixlen < own.max_prefixlen
            ):
                holding.append((card, str(own.network)))
    yield Fact("network-of", str(address), holding[0][1] if holding else "", "ip")
    if holding:
        yield Fact("link-of", str(address), "up" if any(card.is_up for card, _ in holding) else "down", "ip")
        yield Fact("mtu-of", str(address), str(holding[0][0].mtu), "ip")


def way_out() -> Iterator[Fact]:
    """Yield whether there is a default route, which clients in other networks need."""
    found = output(["ip", "-o", "route", "show", "default"]).strip()
    yield Fact("way-out", "default", "present" if found else "")


def _state(found: Sequence[Card]) -> str:
    return ("up" if found[0].is_up else "down") if found else ""


def names(texts: Iterable[str]) -> Iterator[Fact]:
    """Yield the names in /etc/hosts that the service's files and parameters use, with their addresses."""
    try:
        rows = [line.partition("#")[0].split() for line in Path(HOSTS).read_text(errors="replace").splitlines()]
    except OSError:
        return
    known = {name: row[0] for row in reversed(rows) for name in row[1:]}
    used = {word for text in texts for word in re.findall(r"[A-Za-z0-9][\w.-]*", text)}
    for name in sorted(known.keys() & used):
        if name != "localhost" and not name.startswith("ip6-"):
            yield Fact("host", name, known[name], HOSTS)
