"""Works out which things fail together with a network, for the fault simulation of `quorate prove`.

Heartbeat links, arbiters (third parties that help to decide quorum), fence devices and other hosts in one network are
assumed to be behind one switch. The cabling is unknown, so networks are inferred from addresses, as /24 (IPv6: /64). A
host that is known only by name gets a network of its own.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Sequence
from urllib.parse import urlsplit

import msgspec

from quorate.model.arbiters import Arbiter, Nature
from quorate.model.fencing.devices import FenceDevice
from quorate.model.settings import SerialLink, Settings
from quorate.simulation.addresses.lan import network_of

UNKNOWN_NETWORK = "elsewhere"  # the name of an unknown network
_ADDRESS_PARAMETERS = ("ip", "ipaddr", "ipaddress", "hostname", "host", "url")


class NetworkSegment(msgspec.Struct, kw_only=True):
    """One network, with the names of everything in it."""

    name: str
    links: list[str] = msgspec.field(default_factory=list)
    arbiters: list[str] = msgspec.field(default_factory=list)
    devices: list[str] = msgspec.field(default_factory=list)
    hosts: list[str] = msgspec.field(default_factory=list)


def network_segments(
    settings: Settings, devices: Sequence[FenceDevice], hosts: Iterable[str] = ()
) -> tuple[NetworkSegment, ...]:
    """Return the networks. Those with heartbeat links come first, in the order of quorate.toml."""
    segments: dict[str, NetworkSegment] = {}

    def segment_of(address: str) -> NetworkSegment:
        name = network_of(address)
        return segments.setdefault(name, NetworkSegment(name=name))

    for link in settings.links:
        if isinstance(link, SerialLink):
            segments[link.name] = NetworkSegment(name=link.name, links=[link.name])
            continue
        addresses = list(link.addresses.values())
        segment = (
            segment_of(addresses[0])
            if not _is_loopback(addresses[0])
            else segments.setdefault(link.name, NetworkSegment(name=link.name))
        )
        segment.links.append(link.name)
    for arbiter in settings.arbiters:
        for address in hosts_of(arbiter):
            if not _is_loopback(address) and arbiter.name not in segment_of(address).arbiters:
                segment_of(address).arbiters.append(arbiter.name)
    for device in devices:
        address = next((device.parameters[name] for name in _ADDRESS_PARAMETERS if device.parameters.get(name)), "")
        host = _parse_host(address)
        if not _is_loopback(host):
            (
                segment_of(host) if host else segments.setdefault(UNKNOWN_NETWORK, NetworkSegment(name=UNKNOWN_NETWORK))
            ).devices.append(device.id)
    for host in hosts:
        if host not in segment_of(host).hosts:
            segment_of(host).hosts.append(host)
    return tuple(segments.values())


def hosts_of(arbiter: Arbiter) -> tuple[str, ...]:
    """Return the host names and addresses at which an arbiter is reached over a network."""
    # A `POSTPONE` arbiter only delays failover. Disk and command arbiters have no network address.
    if arbiter.nature is Nature.POSTPONE or arbiter.kind in ("disk", "command"):
        return ()
    if arbiter.kind == "reference":  # this kind of arbiter is a list of addresses that must answer
        return tuple(arbiter.option("addresses").split())
    host = _parse_host(arbiter.option("url"))
    return (host,) if host else ()


def _parse_host(text: str) -> str:
    if "://" not in text:
        return text
    try:
        return urlsplit(text).hostname or ""
    except ValueError:
        return ""


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
