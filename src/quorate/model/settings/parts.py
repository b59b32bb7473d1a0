"""What the settings of a node are made of."""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping, Sequence
from typing import ClassVar

import msgspec

NODES_MAX = 32
LINKS_MAX = 8


def host_and_port(text: str) -> tuple[str, int] | None:
    """The address and port of `192.168.1.11:5480` or `[::1]:5480`; None for what is neither."""
    address, _, port = text.rpartition(":")
    try:
        found = str(ipaddress.ip_address(address.removeprefix("[").removesuffix("]"))), int(port)
    except ValueError:
        return None
    return found if 1 <= found[1] <= 65_535 else None


class ConfiguredNode(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    id: int
    votes: int = 1


class UdpLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="udp"):
    """A link by UDP unicast. `addresses` has one for every node of the cluster. `number`, of every kind of link: its own for life; packets
    carry it."""

    name: str
    port: int
    addresses: Mapping[str, str]
    kind: ClassVar[str] = "udp"
    number: int = 0


class MulticastLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="multicast"):
    """One datagram to `group` reaches all; each node sends from its own address in `addresses`."""

    name: str
    port: int
    addresses: Mapping[str, str]
    group: str
    ttl: int = 1
    kind: ClassVar[str] = "multicast"
    number: int = 0


class BroadcastLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="broadcast"):
    """One datagram to `broadcast` reaches all on the network of `addresses`."""

    name: str
    port: int
    addresses: Mapping[str, str]
    broadcast: str = "255.255.255.255"
    kind: ClassVar[str] = "broadcast"
    number: int = 0


class SerialLink(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind", tag="serial"):
    """A link by a serial cable. `devices` has exactly two nodes."""

    name: str
    baud: int
    devices: Mapping[str, str]
    kind: ClassVar[str] = "serial"
    number: int = 0


NetworkLink = UdpLink | MulticastLink | BroadcastLink
Link = NetworkLink | SerialLink


class Quorum(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [quorum]. `auto_tie_breaker_node`: "lowest", "highest", or names of nodes separated by spaces."""

    two_node: bool = False
    wait_for_all: bool = False
    last_man_standing: bool = False
    last_man_standing_window_ms: int = 10_000
    auto_tie_breaker: bool = False
    auto_tie_breaker_node: str = "lowest"

    def tie_breakers(self, nodes: Sequence[ConfiguredNode]) -> tuple[str, ...]:
        """Names of nodes in the order in which they break a tie; empty: nobody does. `nodes` in any order."""
        if not self.auto_tie_breaker:
            return ()
        if self.auto_tie_breaker_node in ("lowest", "highest"):
            ordered = sorted(nodes, key=lambda node: node.id, reverse=self.auto_tie_breaker_node == "highest")
            return tuple(node.name for node in ordered)
        return tuple(self.auto_tie_breaker_node.split())


class WatchdogSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [watchdog]. `device` "": there is none."""

    device: str = ""
    timeout_ms: int = 15_000
