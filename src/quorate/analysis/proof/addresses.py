"""What `quorate prove` assumes about the virtual IPs of a cluster: which NIC has each, and what its probes can see."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable

import msgspec

from quorate.model.addresses.reports import combined_verdict, probe_report
from quorate.model.cib import Cib
from quorate.model.cib.status import transient_attributes
from quorate.model.settings import SerialLink, Settings
from quorate.simulation.addresses.lan import Lans, Proxy, network_of

from .configured import ConfiguredService, parameter
from .networks import NetworkSegment


class NodeNic(msgspec.Struct, kw_only=True):
    """A NIC that every node has."""

    network: str
    links: list[str] = msgspec.field(default_factory=list)  # the heartbeat links on it
    addresses: list[ConfiguredService] = msgspec.field(default_factory=list)


def node_nics(
    settings: Settings, cib: Cib, segments: Iterable[NetworkSegment], services: Iterable[ConfiguredService]
) -> list[NodeNic]:
    """Return the NICs that carry a heartbeat link or a virtual IP."""
    hosts = {
        link.name: next(iter(link.addresses.values())) for link in settings.links if not isinstance(link, SerialLink)
    }
    nics = {
        segment.name: NodeNic(network=segment.name, links=list(segment.links))
        for segment in segments
        if segment.links and segment.links[0] in hosts
    }
    for service in services:
        if not service.ip:
            continue
        shared_nics = (nic for nic in nics.values() if nic.links and _is_in_subnet(hosts[nic.links[0]], service, cib))
        network = network_of(service.ip)
        (next(shared_nics, None) or nics.setdefault(network, NodeNic(network=network))).addresses.append(service)
    return list(nics.values())


def _is_in_subnet(host: str, service: ConfiguredService, cib: Cib) -> bool:
    """Return whether the address's `cidr_netmask` puts a host into its subnet."""
    primitive = cib.find_id(service.id)
    netmask = parameter(cib, primitive, "cidr_netmask") if primitive is not None else None
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(f"{service.ip}/{netmask}", strict=False)
    except ValueError:  # There is no netmask, or the host is a name.
        return False


def apply_probe_verdicts(lans: Lans, settings: Settings, cib: Cib, services: Iterable[ConfiguredService]) -> None:
    """Let each simulated LAN mislead the probes as the real one does, according to the status section."""
    for service in services:
        if not service.is_builtin_address:
            continue
        reports = (probe_report(transient_attributes(cib, node.name), service.id) for node in settings.nodes)
        verdict = combined_verdict(report for report in reports if report is not None)
        if verdict == "proxied":
            lans.of(service.ip).proxy = Proxy.INSTEAD
        elif verdict in ("blind", "unavailable"):
            lans.of(service.ip).is_blind = True
