"""Finds clones of a virtual IP, and converts their agent to `ocf:quorate:SharedAddress` and back.

IPaddr2 shares an address among clone instances through the iptables target CLUSTERIP, which kernels no longer have.
`ocf:quorate:address` runs on one node only. A clone of either would take a served address away.

This module only edits elements. The shell and `quorate apply` decide when to convert, and report it.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator

import msgspec

from quorate.model.addresses.reports import ADDRESS_AGENT, STOCK_ADDRESS_AGENTS
from quorate.model.cib.document import Element
from quorate.model.cib.resolved import Resolver, resolve_resource
from quorate.model.values import is_true, score_or_zero

SHARED_AGENT = "ocf:quorate:SharedAddress"
STOCK_AGENT = "ocf:heartbeat:IPaddr2"
_SHARES_MAX = 64  # the agent's limit
_MULTICAST_MAC = re.compile(r"[0-9a-f][13579bdf](:[0-9a-f]{2}){5}", re.IGNORECASE)
_SHARED_HASH_BY_STOCK_HASH = {
    "sourceip": "sourceip",
    "sourceip-sourceport": "sourceip-sourceport",
    "sourceip-sourceport-destport": "sourceip-sourceport",
}
# SharedAddress does without these. They only tune how the address is labelled, checked or announced.
_DISPENSABLE_PARAMETERS = frozenset(
    {
        *("arp_interval", "arp_count", "arp_count_refresh", "arp_bg", "arp_sender", "send_arp_opts", "run_arping"),
        *(
            "broadcast",
            "iflabel",
            "flush_routes",
            "nodad",
            "probe",
            "monitor_retries",
            "arp_repeat_delay",
            "arp_refresh",
        ),
        *("trace_ra", "trace_file", "trace_dir"),
    }
)
_FLAGS_WITHOUT_EQUIVALENT = ("lvs_support", "lvs_ipv6_addrlabel", "noprefixroute", "unique_clone_address")
_MAPPED_PARAMETERS = frozenset({"ip", "nic", "cidr_netmask", "netmask", "mac", "clusterip_hash"})


class ClonedAddress(msgspec.Struct, frozen=True, kw_only=True):
    """A virtual IP in a clone that its agent cannot serve."""

    clone: Element
    primitive: Element
    agent: str
    is_unique: bool  # whether the clone is globally unique, which asks for load sharing

    @property
    def clone_id(self) -> str:
        return self.clone.get("id", "")

    @property
    def primitive_id(self) -> str:
        return self.primitive.get("id", "")


def cloned_addresses(configuration: Element) -> Iterator[ClonedAddress]:
    """Yield each virtual IP that a clone would put on several nodes with an agent that cannot do so."""
    resolver = Resolver(configuration)
    for clone in configuration.iterfind("resources/clone"):
        for primitive in clone.iter("primitive"):
            resource = resolver.resource(primitive)
            agent = resource.agent
            if agent != ADDRESS_AGENT and agent not in STOCK_ADDRESS_AGENTS:
                continue
            # With unique_clone_address, each instance of IPaddr2 has an address of its own.
            has_own_addresses = is_true(resource.parameters().get("unique_clone_address"))
            if not has_own_addresses and clone_meta(clone, "clone-max") not in ("0", "1"):
                yield ClonedAddress(clone=clone, primitive=primitive, agent=agent, is_unique=_is_unique(clone))


def is_in_unique_clone(primitive: Element) -> bool:
    return any(_is_unique(clone) for clone in primitive.iterancestors("clone"))


def agent_of(element: Element) -> str:
    return f"{element.get('class')}:{element.get('provider')}:{element.get('type')}"


def clone_meta(clone: Element, name: str) -> str | None:
    return resolve_resource(clone).meta.get(name)


def format_problem(address: ClonedAddress) -> str:
    """Return why the clone cannot run as it is configured."""
    reason = (
        "serves an address on one node only"
        if address.agent == ADDRESS_AGENT
        else "needs CLUSTERIP for that, which kernels no longer have"
    )
    return f"{address.clone_id}: {address.primitive_id} cannot be shared by several nodes: {address.agent} {reason}"


def sharing_obstacle(address: ClonedAddress) -> str:
    """Return why `convert_to_shared` cannot convert the address, or "" if it can."""
    primitive = address.primitive
    parameters = resolve_resource(primitive).parameters()
    if not address.is_unique:
        return "needs a clone with globally-unique=true"
    if is_true(clone_meta(address.clone, "promotable")):
        return "cannot be promoted"
    if score_or_zero(clone_meta(address.clone, "clone-max") or "0") > _SHARES_MAX:
        return f"allows at most clone-max={_SHARES_MAX}"
    if not has_plain_parameters(primitive) or "ip" not in parameters:
        return "must be named by hand where parameters come from a template, a rule or a reference"
    if ":" in parameters["ip"]:
        return "works only with IPv4"
    for name, value in parameters.items():
        is_unused_flag = name in _FLAGS_WITHOUT_EQUIVALENT and not is_true(value)
        if not (name in _MAPPED_PARAMETERS or name in _DISPENSABLE_PARAMETERS or is_unused_flag or not value):
            return f"has nothing like {name}={value}"
    if (mac := parameters.get("mac")) and not _MULTICAST_MAC.fullmatch(mac):
        return f"needs an Ethernet multicast address, which mac={mac} is not"
    if (hash_mode := parameters.get("clusterip_hash")) and hash_mode not in _SHARED_HASH_BY_STOCK_HASH:
        return f"has nothing like clusterip_hash={hash_mode}"
    netmask = parameters.get("cidr_netmask") or parameters.get("netmask") or "32"
    try:
        ipaddress.IPv4Interface(f"{parameters['ip']}/{netmask}")
    except ValueError:
        return f"needs a valid address and netmask, which {parameters['ip']}/{netmask} is not"
    return ""


def has_plain_parameters(primitive: Element) -> bool:
    """Return whether the primitive has all its parameters in itself, without a template, a rule or a reference."""
    return "template" not in primitive.attrib and not any(
        element.tag == "rule" or "id-ref" in element.attrib
        for attribute_set in primitive.iterchildren("instance_attributes")
        for element in attribute_set.iter("instance_attributes", "nvpair", "rule")
    )


def convert_to_shared(primitive: Element) -> list[str]:
    """Make the primitive a SharedAddress, and return the parameters that were dropped. There must be no obstacle."""
    parameters = resolve_resource(primitive).parameters()
    kept = {name: (name, parameters[name]) for name in ("ip", "mac") if parameters.get(name)}
    if nic := parameters.get("nic"):
        kept["nic"] = ("nic", nic.partition(":")[0])  # IPaddr2 takes a label after the colon.
    if name := next((name for name in ("cidr_netmask", "netmask") if parameters.get(name)), ""):
        kept[name] = ("cidr_netmask", str(ipaddress.IPv4Network(f"0.0.0.0/{parameters[name]}").prefixlen))
    if hash_mode := parameters.get("clusterip_hash"):
        kept["clusterip_hash"] = ("hash", _SHARED_HASH_BY_STOCK_HASH[hash_mode])
    return _replace_agent(primitive, SHARED_AGENT, kept)


def convert_to_single(primitive: Element, agent: str) -> list[str]:
    """Give a SharedAddress an agent that serves it on one node, and return the parameters that were dropped."""
    parameters = resolve_resource(primitive).parameters()
    kept = {name: (name, value) for name, value in parameters.items() if name in ("ip", "nic", "cidr_netmask")}
    return _replace_agent(primitive, agent, kept)


def set_agent(primitive: Element, agent: str) -> None:
    for attribute, value in zip(("class", "provider", "type"), agent.split(":"), strict=True):
        primitive.set(attribute, value)


def _replace_agent(primitive: Element, agent: str, kept: dict[str, tuple[str, str]]) -> list[str]:
    """Set the agent. `kept` has the new name and value of each parameter that stays. Return the names of the others."""
    set_agent(primitive, agent)
    dropped = []
    for attribute_set in primitive.iterchildren("instance_attributes"):
        for pair in attribute_set.findall("nvpair"):
            name = pair.get("name", "")
            if name in kept:
                pair.set("name", kept[name][0])
                pair.set("value", kept[name][1])
            else:
                attribute_set.remove(pair)
                dropped.append(name)
    return dropped


def _is_unique(clone: Element) -> bool:
    return resolve_resource(clone).is_globally_unique
