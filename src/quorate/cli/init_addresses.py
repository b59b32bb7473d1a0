"""The option `--virtual-ip` of `quorate init`: check the addresses, and build the cluster's first configuration.

A node that is alone may not change the configuration. So the addresses are stored as the first generation of the CIB,
before the node starts, as `quorate import` does. The other nodes receive it when they join.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface

from quorate import __version__
from quorate.base.checks.programs import NotChecked
from quorate.core.manager.configuration import ManagerConfiguration
from quorate.core.manager.initial_cib import initial_cib
from quorate.host.probes import ProbeError, neighbour
from quorate.host.readiness.network import Nic, list_nics
from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.agents.kinds import holds_data
from quorate.model.cib import Cib
from quorate.model.cib.nvpairs import sanitize_id
from quorate.model.settings import Settings
from quorate.tools.enrolment.invite import is_address_among, node_addresses
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import invocation_from_process
from quorate.tools.shell.session import Session

VirtualIp = IPv4Interface | IPv6Interface

ADDRESS_ID = "vip"  # the only address, or the group of all
ADDRESSES_MAX = 32
_PROBE_SECONDS = 0.6
_UNIT_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.@-]{0,127}")


class _FirstSession(Session):
    """A crm shell session on the CIB of a cluster that has not started yet."""

    def __init__(self, cib: Cib) -> None:
        super().__init__(invocation_from_process("quorate", []))
        self._first_cib = cib

    def cib(self) -> Cib:
        return self._first_cib


def check_addresses(texts: Sequence[str], settings: Settings) -> list[VirtualIp]:
    """Return the addresses with their prefix lengths, if this machine can serve them all. Raises CommandFailed."""
    if len(texts) > ADDRESSES_MAX:
        raise CommandFailed(Exit.USAGE, f"give at most {ADDRESSES_MAX} virtual IPs; add others with `crm configure`")
    try:
        nics = list_nics()
    except NotChecked as error:
        raise CommandFailed(Exit.ERROR, f"{error}; nothing was written, so run this again") from None
    nic_by_address: dict[VirtualIp, str] = {}
    for text in texts:
        address, nic = _locate_address(text, settings, nics)
        if any(address.ip == other.ip for other in nic_by_address):
            raise _refusal(text, "it is given twice")
        nic_by_address[address] = nic
    for text, (address, nic) in zip(texts, nic_by_address.items(), strict=True):
        try:
            macs = asyncio.run(neighbour.holders(str(address.ip), _PROBE_SECONDS, interface_name=nic, until_first=True))
        except ProbeError as error:
            raise _refusal(text, f"cannot check that it is free: {error}", Exit.UNAVAILABLE) from None
        if macs:
            raise _refusal(
                text,
                f"another machine ({', '.join(sorted(macs))}) answers for it on {nic}; choose a free address, "
                "or if keepalived serves it, use `quorate import --from keepalived`",
                Exit.EXISTS,
            )
    return list(nic_by_address)


def build_first_cib(settings: Settings, addresses: Sequence[VirtualIp], unit: str | None) -> Cib:
    """Return the configuration of a new cluster that serves the addresses, in front of `unit`. Raises CommandFailed."""
    staged = _FirstSession(initial_cib(ManagerConfiguration.from_settings(settings, __version__))).staged
    if unit is not None:
        unit = unit.removesuffix(".service")
        if not _UNIT_NAME.fullmatch(unit):
            raise CommandFailed(Exit.USAGE, f"--service {unit}: give the name of a systemd service, such as nginx")
        if holds_data(unit):
            raise CommandFailed(
                Exit.USAGE,
                f"--service {unit}: it holds data, so it must not run on all nodes at once; leave it out, and add it "
                "when the cluster has fencing (docs/start/tutorial.md)",
            )
        if staged.agent_registry.metadata(f"systemd:{unit}") is None:
            raise CommandFailed(Exit.NOSUCH, f"--service {unit}: systemd has no such unit; install it on all nodes")
    for line in _configuration_lines(addresses, unit):
        staged.create(line.split())
    if errors := [finding.text for finding in staged.findings() if finding.is_error]:
        raise CommandFailed(Exit.CONFIG, errors[0])
    return staged.cib


def _configuration_lines(addresses: Sequence[VirtualIp], unit: str | None) -> Iterator[str]:
    names = [f"{ADDRESS_ID}-{number}" for number in range(1, len(addresses) + 1)] if addresses[1:] else [ADDRESS_ID]
    for name, address in zip(names, addresses, strict=True):
        # A deprecated address does not become the source of the node's own connections.
        lifetime = "preferred_lft=0 " if address.version == 6 else ""
        yield (
            f"primitive {name} {ADDRESS_AGENT} params ip={address.ip} cidr_netmask={address.network.prefixlen} "
            f"{lifetime}meta overlap=harmless op monitor interval=10s"
        )
    if addresses[1:]:
        yield f"group {ADDRESS_ID} {' '.join(names)}"
    if unit is not None:
        # A clone keeps the service running on the standby, so that a failover moves only the address.
        name = sanitize_id(unit)
        name = f"service-{name}" if name.startswith(ADDRESS_ID) else name
        yield f"primitive {name} systemd:{unit} meta overlap=harmless op monitor interval=10s"
        yield f"clone {name}-clone {name}"
        yield f"colocation {ADDRESS_ID}-with-{name} inf: {ADDRESS_ID} {name}-clone"


def _locate_address(text: str, settings: Settings, nics: Sequence[Nic]) -> tuple[VirtualIp, str]:
    """Return the address with its prefix length, and the interface that is on its network. Raises CommandFailed."""
    try:
        address = ip_interface(text)
    except ValueError:
        raise _refusal(text, "that is not an IP address; write it like 10.0.0.100/24 or 2001:db8::100/64") from None
    ip = ip_address(address.ip.packed)
    if "%" in text or ip.is_multicast or ip.is_loopback or ip.is_unspecified or ip.is_link_local:
        raise _refusal(text, "clients cannot use a loopback, link-local or multicast address; choose another")
    for node in settings.nodes:
        if is_address_among(str(ip), node_addresses(settings, node.name)):
            raise _refusal(text, f"that is the address of node {node.name}; choose one that no machine has")
    own_addresses = [(ip_interface(network), nic.name) for nic in nics for network in nic.networks]
    if holder := next((name for own, name in own_addresses if own.ip == ip), None):
        raise _refusal(text, f"this machine has that address on {holder}; remove it there, or choose a free one")
    matches = [(own.network, name) for own, name in own_addresses if ip in own.network]
    if not matches:
        networks = dict.fromkeys(
            str(own.network) for own, _ in own_addresses if not (own.is_loopback or own.is_link_local)
        )
        raise _refusal(text, f"no interface is on its network; this machine is on {', '.join(networks) or 'none'}")
    network, nic = max(matches, key=lambda match: match[0].prefixlen)
    if "/" not in text:
        address = ip_interface(f"{ip}/{network.prefixlen}")
    if address.network.prefixlen < network.prefixlen:
        raise _refusal(text, f"the network of {nic} is {network}; write {ip}/{network.prefixlen}")
    for subnet in (network, address.network):
        is_broadcast = ip.version == 4 and ip == subnet.broadcast_address
        if subnet.num_addresses > 2 and (is_broadcast or ip == subnet.network_address):
            kind = "broadcast" if is_broadcast else "network"
            raise _refusal(text, f"that is the {kind} address of {subnet}; choose a free host address in it")
    return address, nic


def _refusal(text: str, reason: str, code: int = Exit.USAGE) -> CommandFailed:
    return CommandFailed(code, f"--virtual-ip {text}: {reason}")
