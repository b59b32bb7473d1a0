"""The findings about a virtual IP that is a node's heartbeat address, another machine's address, or no address at all.

A stock agent finds a node's address already present, reports the resource as running, and removes the address when it
stops. The node then loses its heartbeat link.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.fencing.devices import device_address
from quorate.model.secrets import MARK
from quorate.model.sentences import Sentence, say
from quorate.model.settings import SerialLink, Settings
from quorate.model.text.patterns import lazy_pattern

from .findings import Finding, Severity, location_in_configuration

NODE_ADDRESS_CODE = "address-of-node"
LOCAL_ADDRESS_PARAMETERS = {
    **dict.fromkeys(("IPaddr", "IPaddr2", "SharedAddress", "address"), "ip"),
    "IPv6addr": "ipv6addr",
}
# The agents that move an address, each with the parameter that holds it.
_PARAMETER_BY_AGENT = {
    **LOCAL_ADDRESS_PARAMETERS,
    **dict.fromkeys(
        ("VIPArip", "aws-vpc-move-ip", "gcp-vpc-move-ip", "gcp-vpc-move-route", "openstack-virtual-ip"), "ip"
    ),
    **dict.fromkeys(("awsvip", "ocivip"), "secondary_private_ip"),
    "gcp-vpc-move-vip": "alias_ip",
}
_URL_HOST = lazy_pattern(r"://(?:[^/@]*+@)?(\[[^\]/]*+\]|[^:/?]++)")
_LEADING_ZEROS = lazy_pattern(r"\b0+(?=\d)")


def node_address_findings(cib: Cib, settings: Settings, now: int) -> Iterator[Finding]:
    """Yield a finding for each virtual IP that a node uses for its heartbeats."""
    owners = {
        address: (node, link.name)
        for link in settings.links
        if not isinstance(link, SerialLink)
        for node, text in link.addresses.items()
        if (address := _canonical_address(text))
    }
    for resource, name, text in _virtual_ips(cib, now):
        owner = owners.get(_canonical_address(text.partition("/")[0]))
        if owner is not None and not resource.parameters().get("network_namespace"):
            yield Finding(
                code=NODE_ADDRESS_CODE,
                severity=Severity.UNSAFE,
                problem=say("commit.address-of-node", resource=resource.id, address=text, node=owner[0], link=owner[1]),
                location=location_in_configuration(resource.id),
                remedy=say("commit.change-without-stop"),
                remedy_lines=(
                    f"crm resource maintenance {resource.id} on",
                    f"crm resource param {resource.id} set {name} ADDRESS",
                    f"crm --wait resource refresh {resource.id}",
                    f"crm resource maintenance {resource.id} off",
                ),
            )


def foreign_addresses(cib: Cib, settings: Settings | None, now: int) -> Iterator[Sentence]:
    """Yield a message for each virtual IP at which the cluster expects a fence device or an arbiter."""
    owners = {
        _canonical_address(device_address(resource.parameters())): ("commit.address-of-device", resource.id)
        for resource in Resolver(cib.root, now).primitives()
        if resource.is_fence_device
    }
    for arbiter in () if settings is None else settings.arbiters:
        hosts = arbiter.options.get("addresses", "").replace(",", " ").split()
        for host in (*hosts, *_URL_HOST.findall(arbiter.options.get("url", ""))):
            owners[_canonical_address(host.strip("[]"))] = ("commit.address-of-arbiter", arbiter.name)
    owners.pop("", None)
    for resource, _, text in _virtual_ips(cib, now) if owners else ():
        if owner := owners.get(_canonical_address(text.partition("/")[0])):
            yield say(owner[0], resource=resource.id, address=text, owner=owner[1])


def malformed_addresses(cib: Cib, now: int) -> Iterator[tuple[str, str, str]]:
    """Yield the resource, the parameter and the value of each virtual IP that a stock agent cannot use."""
    for resource, name, text in _virtual_ips(cib, now):
        if (
            resource.provider == "heartbeat"
            and resource.agent_type in LOCAL_ADDRESS_PARAMETERS
            and not _canonical_address(text)
        ):
            yield resource.id, name, text


def _virtual_ips(cib: Cib, now: int) -> Iterator[tuple[ResolvedResource, str, str]]:
    resolver = Resolver(cib.root, now)
    for resource in resolver.primitives():
        if resource.agent_class == "ocf" and (name := _PARAMETER_BY_AGENT.get(resource.agent_type)):
            nodes = resolver.cluster_nodes() if resource.has_parameter_rules else []
            for text in dict.fromkeys(resource.parameters(node).get(name) for node in (None, *nodes)):
                if text and text != MARK:
                    yield resource, name, text


def _canonical_address(text: str) -> str:
    """Return the one spelling of an address, or "" if it is none."""
    try:
        address = ipaddress.ip_address(_LEADING_ZEROS.sub("", text.strip().partition("%")[0]))
    except ValueError:
        return ""
    return str(address.ipv4_mapped or address) if isinstance(address, ipaddress.IPv6Address) else str(address)
