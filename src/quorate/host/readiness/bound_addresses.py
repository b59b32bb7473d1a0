"""Finds the IP addresses that a service's files and parameters name, and those among them on which it would listen.

A configuration that was copied from another node often has that node's own address. The service's own test cannot find
this, because its sandbox lets it bind any address. `core/readiness` decides whose address each one is.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from quorate.base import kernel
from quorate.model.readiness import ReadinessFact

from .network import Nic, hosts_file_addresses

ADDRESSES_MAX = 200  # per file or parameter
# A directive or option that makes a service listen, with its arguments: listen, Listen, listen-on, ListenAddress,
# listen_addresses, bind, bind-address, --bind, inet_interfaces and so on.
_LISTEN_DIRECTIVE = re.compile(
    r"""(?:^|[;{]|\s--?)[ \t"'-]*+(?:[a-z]{1,20}+[_.])?"""
    r"(?:(?:listen|bind)(?:[-_]?(?:on(?:-v6)?|to|ip|host|addr|address|addresses|stream|datagram))?"
    r"|inet_interfaces|local[-_]address)"
    r"""["']?+[ \t=:]++(\{[^}\n]{0,500}+|[^;#\n]{0,500}+)""",
    re.IGNORECASE | re.MULTILINE,
)
_WORD = re.compile(r"[\w.:-]+")


def own_addresses(nics: Sequence[Nic], virtual_ips: Collection[str]) -> tuple[str, ...]:
    """Return the addresses of this node that do not move with a service."""
    addresses = (_specific_address(network.partition("/")[0]) for nic in nics for network in nic.networks)
    return tuple(dict.fromkeys(address for address in addresses if address and address not in virtual_ips))


def bound_address_facts(
    texts: Mapping[str, str], node_addresses: Collection[str], virtual_ips: Collection[str]
) -> Iterator[ReadinessFact]:
    """Yield the facts about the addresses in `texts`, which are given by the file or parameter that has them.

    A "names-address" fact is an address that occurs anywhere. A "cannot-bind" fact is an address on which the service
    is told to listen, and which is neither this node's nor a virtual IP.
    """
    hosts = hosts_file_addresses()
    for source, text in texts.items():
        for address in _addresses_in(text, {}):
            if address not in virtual_ips:
                yield ReadinessFact("names-address", address, "present", source)
        for arguments in _LISTEN_DIRECTIVE.findall(text):
            if "transparent" in arguments.split():  # With this option, HAProxy can bind any address.
                continue
            addresses = _addresses_in(arguments, hosts)
            # A list with the addresses of all nodes is meant for a service that skips those it does not have.
            if not any(address in node_addresses for address in addresses):
                yield from (
                    ReadinessFact("cannot-bind", address, "absent", source)
                    for address in addresses
                    if address not in virtual_ips and not _allows_nonlocal_bind(address)
                )


def _addresses_in(text: str, hosts: Mapping[str, str]) -> list[str]:
    """Return the addresses in a text, with or without a port. `hosts` has the addresses of the names that count."""
    addresses = (
        _specific_address(hosts.get(host, host))
        for word in dict.fromkeys(_WORD.findall(text))
        for host in ((word,) if word.count(":") > 1 and "." not in word else word.split(":"))
    )
    return list(dict.fromkeys(filter(None, addresses)))[:ADDRESSES_MAX]


def _specific_address(text: str) -> str:
    """Return the canonical form of an address that identifies one machine, or "" for anything else."""
    if text.count(".") != 3 and ":" not in text:
        return ""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return ""
    is_general = address.is_loopback or address.is_unspecified or address.is_link_local or address.is_multicast
    return "" if is_general or address.is_reserved else str(address)


def _allows_nonlocal_bind(address: str) -> bool:
    setting = Path("/proc/sys/net", "ipv6" if ":" in address else "ipv4", "ip_nonlocal_bind")
    return setting.exists() and kernel.read_text(setting).strip() == "1"
