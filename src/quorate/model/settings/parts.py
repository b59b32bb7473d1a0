"""What the settings of a node are made of, and the mistakes that reading them finds."""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping, Sequence
from typing import ClassVar

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, Sentence, say, with_remedy
from quorate.model.words import in_words

NODES_MAX = 32
LINKS_MAX = 8
NAME_PATTERN = lazy_pattern(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,62}[A-Za-z0-9])?")


def host_and_port(text: str) -> tuple[str, int] | None:
    """The address and port of `192.168.1.11:5480` or `[::1]:5480`; None for what is neither."""
    address, _, port = text.rpartition(":")
    try:
        found = str(ipaddress.ip_address(address.removeprefix("[").removesuffix("]"))), int(port)
    except ValueError:
        return None
    return found if 1 <= found[1] <= 65_535 else None


# ---- mistakes -------------------------------------------------------------------------------------------------------


class Mistake(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that is wrong with the file: where, what, and what to do. `line` 0: not known."""

    source: str
    line: int
    key: str
    what: Said
    remedy: Said

    def __str__(self) -> str:
        return in_words(self.said)

    @property
    def said(self) -> Sentence:
        """The whole sentence."""
        place = say("flaws.line-of", element=self.source, line=self.line) if self.line else self.source
        return say("flaws.at", place=place, problem=say("flaws.at", place=self.key, problem=self.advice) if self.key else self.advice)

    @property
    def advice(self) -> Said:
        """What is wrong and what to do, without the place."""
        return with_remedy(self.what, self.remedy)


class SettingsError(Exception):
    """The file cannot be used. `mistakes` holds all that was found, in the order of the file."""

    def __init__(self, mistakes: Sequence[Mistake]) -> None:
        self.mistakes = tuple(mistakes)
        super().__init__(self.mistakes)

    def __str__(self) -> str:
        return "\n".join(map(str, self.mistakes))


# ---- parts ----------------------------------------------------------------------------------------------------------


class Node(msgspec.Struct, frozen=True, kw_only=True):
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

    def tie_breakers(self, nodes: Sequence[Node]) -> tuple[str, ...]:
        """Names of nodes in the order in which they break a tie; empty: nobody does. `nodes` in any order."""
        if not self.auto_tie_breaker:
            return ()
        if self.auto_tie_breaker_node in ("lowest", "highest"):
            ordered = sorted(nodes, key=lambda node: node.id, reverse=self.auto_tie_breaker_node == "highest")
            return tuple(node.name for node in ordered)
        return tuple(self.auto_tie_breaker_node.split())


class Watchdog(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [watchdog]. `device` "": there is none."""

    device: str = ""
    timeout_ms: int = 15_000
