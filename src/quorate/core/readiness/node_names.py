"""Recognizes files, host entries and firewall rules that differ only because each node names itself or its peer."""

from __future__ import annotations

import contextlib
import ipaddress
import re
from collections import Counter
from collections.abc import Iterable, Mapping

# Debian and Ubuntu give a machine's own name this address in /etc/hosts. Source: Debian Reference, chapter 5.1.1.
_OWN_NAME_ADDRESS = "127.0.1.1"
_ADDRESS = re.compile(r"[\w.:]+")


def is_same_host(name: str, address_by_node: Mapping[str, str], address_owners: Mapping[str, str]) -> bool:
    """Return whether `name` is that of a node, and leads to that node in the /etc/hosts of each given node."""
    owners = {
        node if address == _OWN_NAME_ADDRESS else address_owners.get(address, "")
        for node, address in address_by_node.items()
    }
    return _OWN_NAME_ADDRESS in address_by_node.values() and all(is_name_of(name, owner) for owner in owners)


def is_name_of(name: str, node: str) -> bool:
    """Return whether a host name, with or without a domain, is that of a node."""
    return name.partition(".")[0] == node.partition(".")[0]


def shared_networks(words: Iterable[str], other_words: Iterable[str]) -> dict[str, str]:
    """Return the network of each address among the words of two nodes, if both nodes have an address in it.

    Nodes do not exchange prefix lengths, so a network is assumed to be a /24 (IPv6: /64).
    """
    networks, other_networks = _networks(words), _networks(other_words)
    shared = {*networks.values()} & {*other_networks.values()}
    return {address: network for address, network in (networks | other_networks).items() if network in shared}


def _networks(words: Iterable[str]) -> dict[str, str]:
    networks = {}
    for word in words:
        with contextlib.suppress(ValueError):  # The word is a name.
            networks[word] = str(ipaddress.ip_network((word, 64 if ":" in word else 24), strict=False))
    return networks


def first_unmatched_rule(
    node: str, rules: Iterable[str], other_node: str, other_rules: Iterable[str], address_owners: Mapping[str, str]
) -> str:
    """Return the first firewall rule of `node` that `other_node` has neither literally nor for its own peer, or "".

    Each rule of `other_node` stands in for only one rule, so that a rule for one peer does not count for all peers.
    """
    networks = shared_networks(
        (address for address, owner in address_owners.items() if owner == node),
        (address for address, owner in address_owners.items() if owner == other_node),
    )
    network_by_address = {
        address: network for address, network in _networks(address_owners).items() if network in networks.values()
    }

    def with_roles(rule: str, own_node: str) -> str:
        def role(match: re.Match[str]) -> str:
            if (owner := address_owners.get(match[0])) is None:
                return match[0]
            return f"({'own' if owner == own_node else 'peer'}){network_by_address.get(match[0], '')}"

        return _ADDRESS.sub(role, rule)

    own_rules, peer_rules = dict.fromkeys(rules), set(other_rules)
    unused_forms = Counter(with_roles(rule, other_node) for rule in peer_rules.difference(own_rules))
    for rule in own_rules:
        if rule not in peer_rules:
            form = with_roles(rule, node)
            if not unused_forms[form]:
                return rule
            unused_forms[form] -= 1
    return ""
