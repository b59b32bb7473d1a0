"""The ports of this node that its firewall closes, each with the command that opens it. Only root can read the rules."""

from __future__ import annotations

import ipaddress
import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator, Mapping
from functools import cache

from quorate.core.doctor import Card, Problem
from quorate.model.sentences import Said, say, with_remedy
from quorate.model.settings import SerialLink, Settings

from . import iptables, nftables
from .rules import Packet, is_within

CODE = "port-closed"
SERVICES = {(5405, "udp"): "quorate", (7480, "tcp"): "quorate-console"}  # as in packages/firewall
_FILES = {"firewalld": "/usr/lib/firewalld/services/quorate.xml", "ufw": "/etc/ufw/applications.d/quorate"}  # pip does not install them
_PROGRAMS = "/usr/sbin:/sbin:/usr/bin:/bin"
_SECONDS = 5

Ask = Callable[..., str]


def output(program: str, *words: str) -> str:
    """The output of a program; "" where it is not installed, or fails."""
    try:
        argv = [shutil.which(program, path=_PROGRAMS) or program, *words]
        return subprocess.run(argv, capture_output=True, text=True, errors="replace", timeout=_SECONDS, check=True).stdout
    except (OSError, subprocess.SubprocessError):
        return ""


def problems(settings: Settings, cards: Mapping[str, Card], ask: Ask = output) -> Iterator[Problem]:
    """The problems of ports that the firewall closes, one for each port. `ask` runs a program."""
    ask, told = cache(ask), set()
    for purpose, packet in _expected(settings, cards):
        if (packet.protocol, packet.port) in told:
            continue
        try:
            found = _opening(packet, ask)
        except (ValueError, LookupError, TypeError, AttributeError):
            continue  # rules in a form that is not known here: nothing is concluded from them
        if found is not None:
            told.add((packet.protocol, packet.port))
            what = say("confinement.port-closed", protocol=packet.protocol.upper(), port=str(packet.port), purpose=purpose)
            yield Problem(code=CODE, place=say("confinement.firewall"), said=with_remedy(what, found[0]), lines=found[1], fatal=False)


def _expected(settings: Settings, cards: Mapping[str, Card]) -> Iterator[tuple[Said, Packet]]:
    """What other machines send to this one."""

    def packet(protocol: str, own: str, port: int, source: str = "") -> Packet:
        address = ipaddress.ip_address(own)
        card = cards.get(str(address))
        return Packet(
            version=address.version, protocol=protocol, port=port, source=source, destination="" if address.is_unspecified else own,
            interface=card.interface if card else "",
        )  # fmt: skip

    def is_reachable(own: str) -> bool:
        try:
            return not ipaddress.ip_address(own).is_loopback
        except ValueError:
            return False  # a name

    for link in settings.my_links:
        if not isinstance(link, SerialLink) and is_reachable(own := link.addresses[settings.node]):
            others = (address for node, address in link.addresses.items() if node != settings.node)
            yield from ((say("confinement.for-link", name=link.name), packet("udp", own, link.port, other)) for other in others)
    served = (
        (say("confinement.for-console"), settings.console.listen), (say("confinement.for-metrics"), settings.console.metrics),
        (say("confinement.for-answers"), settings.alerts.listen),
    )  # fmt: skip
    yield from ((purpose, packet("tcp", *place)) for purpose, place in served if place and is_reachable(place[0]))


def _opening(packet: Packet, ask: Ask) -> tuple[Said, tuple[str, ...]] | None:
    """The remedy and its commands; None: it is not closed."""
    program = "iptables" if packet.version == 4 else "ip6tables"
    saved = ask(f"{program}-save", "-t", "filter")
    by_iptables = iptables.is_closed(saved, packet)
    chain = nftables.closed_by(json.loads(ask("nft", "--json", "list", "ruleset") or "{}").get("nftables", ()), packet)
    port, service = f"{packet.port}/{packet.protocol}", SERVICES.get((packet.port, packet.protocol))
    if by_iptables and ":ufw" in saved:
        return say("confinement.open-port"), (f"ufw allow {service if service and os.path.exists(_FILES['ufw']) else port}",)
    if (chain is not None and chain[1] == "firewalld") or (by_iptables and ":INPUT_ZONES" in saved):
        what = f"--add-service={service}" if service and os.path.exists(_FILES["firewalld"]) else f"--add-port={port}"
        words = f"{_zone(packet, ask)}{what}"  # no --reload: it would take away the rules that are not permanent
        return say("confinement.open-port"), (f"firewall-cmd {words}", f"firewall-cmd --permanent {words}")
    if by_iptables:
        return say("confinement.open-and-keep-port"), (f"{program} -I INPUT -p {packet.protocol} --dport {packet.port} -j ACCEPT",)
    if chain is not None:
        rule = f"{shlex.join(chain)} {packet.protocol} dport {packet.port} accept"
        return say("confinement.open-and-keep-port"), (f"nft insert rule {rule}",)
    return None


def _zone(packet: Packet, ask: Ask) -> str:
    """The option for the zone of firewalld that has this packet; "": its default zone."""
    zone, by_source, by_interface = "", "", ""
    for line in ask("firewall-cmd", "--get-active-zones").splitlines():
        kind, *names = line.split() or [""]
        if not line.startswith(" "):
            zone = kind
        elif kind == "interfaces:" and packet.interface in names:
            by_interface = zone
        elif kind == "sources:" and packet.source and any(is_within(packet.source, name) for name in names):
            by_source = zone
    return f"--zone={shlex.quote(found)} " if (found := by_source or by_interface) else ""
