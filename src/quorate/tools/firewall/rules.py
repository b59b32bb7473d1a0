"""What becomes of a packet in chains of rules. `nftables` and `iptables` read the rules; each says for each rule whether it matches.

A rule that cannot be judged may match or not, and both ways are followed. So a port counts as closed only if every way ends in a drop.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

import msgspec

Match = bool | None  # None: it cannot be said
Verdict = Literal["accept", "drop", "return", "jump", "goto", "next"]
_DEPTH_MAX = 16  # of jumps, as in the kernel


class Packet(msgspec.Struct, frozen=True, kw_only=True):
    """The first of a connection, from another machine. "": not known."""

    version: int
    protocol: str
    port: int
    source: str = ""
    destination: str = ""
    interface: str = ""


class Rule(msgspec.Struct, frozen=True):
    """A rule of a firewall, as it applies to one packet. `chain`: to which it jumps or goes."""

    matches: Match
    verdict: Verdict
    chain: str = ""


def every(matches: Iterable[Match]) -> Match:
    found = set(matches)
    return False if False in found else None if None in found else True


def some(matches: Iterable[Match]) -> Match:
    found = set(matches)
    return True if True in found else None if None in found else False


def unless(is_negated: bool, match: Match) -> Match:
    return match if match is None else match != is_negated


def is_within(address: str, network: str) -> Match:
    try:
        wanted = ipaddress.ip_network(network, strict=False)
        return ipaddress.ip_address(address) in wanted if address else False if wanted.is_loopback else None
    except ValueError:
        return None


def comes_by(packet: Packet, name: str, wildcard: str) -> Match:
    if not packet.interface:
        return False if name == "lo" else None
    return packet.interface.startswith(name[:-1]) if name.endswith(wildcard) else packet.interface == name


def drops(chains: Mapping[str, Sequence[Rule]], first: str, policy: str) -> bool:
    """Whether the rules drop the packet for certain. `policy`: of the chain `first`."""
    ends = _ends(chains, first, 0, {})
    return "accept" not in ends and ("return" not in ends or policy.lower() == "drop")


def _ends(chains: Mapping[str, Sequence[Rule]], name: str, depth: int, known: dict[str, set[str]]) -> set[str]:
    if name in known:
        return known[name]
    if depth > _DEPTH_MAX:
        return {"accept"}
    ends: set[str] = set()
    for rule in chains.get(name, ()):
        if rule.matches is False or rule.verdict == "next":
            continue
        reached = _ends(chains, rule.chain, depth + 1, known) if rule.verdict in ("jump", "goto") else {rule.verdict}
        comes_back = rule.verdict == "jump" and "return" in reached
        ends |= reached - {"return"} if comes_back else reached
        if rule.matches and not comes_back:
            break
    else:
        ends.add("return")
    known[name] = ends
    return ends
