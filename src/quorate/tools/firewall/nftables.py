"""The rules of nftables, from `nft --json list ruleset`. firewalld writes such rules. Source: libnftables-json(5)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .rules import Match, Packet, Rule, comes_by, drops, every, is_within, some, unless

Json = Any
_FAMILIES = {4: ("inet", "ip"), 6: ("inet", "ip6")}
_NUMBERS = {"tcp": 6, "udp": 17}
_OTHER_PROTOCOLS = ("tcp", "udp", "icmp", "icmpv6", "igmp", "sctp", "dccp", "esp", "ah", "udplite")
_WITHOUT_EFFECT = ("counter", "log", "mangle", "continue")


def closed_by(ruleset: Sequence[Mapping[str, Json]], packet: Packet) -> tuple[str, str, str] | None:
    """Family, table and name of a chain that drops the packet."""
    for chain in (each["chain"] for each in ruleset if "chain" in each):
        if chain.get("hook") != "input" or chain["family"] not in _FAMILIES[packet.version]:
            continue
        place = chain["family"], chain["table"]
        if any("dormant" in each.get("flags", ()) for each in _all(ruleset, "table") if (each["family"], each["name"]) == place):
            continue
        sets = {f"@{each['name']}": each.get("elem", []) for each in _all(ruleset, "set") if (each["family"], each["table"]) == place}
        chains: dict[str, list[Rule]] = {}
        for rule in (each for each in _all(ruleset, "rule") if (each["family"], each["table"]) == place):
            chains.setdefault(rule["chain"], []).extend(_rules(rule["expr"], packet, sets))
        if drops(chains, chain["name"], chain.get("policy", "accept")):
            return *place, chain["name"]
    return None


def _all(ruleset: Sequence[Mapping[str, Json]], kind: str) -> Iterator[Json]:
    return (each[kind] for each in ruleset if kind in each)


def _rules(statements: Sequence[Mapping[str, Json]], packet: Packet, sets: Mapping[str, Json]) -> Iterator[Rule]:
    """The rules that the statements of one nftables rule come to. A map of verdicts is a rule for each entry."""
    matches: list[Match] = []
    for statement in statements:
        ((kind, value),) = statement.items()
        if kind == "match":
            matches.append(_match(value["left"], value["right"], value["op"], packet, sets))
        elif kind == "vmap" and isinstance(value["data"], dict):
            for key, verdict in value["data"]["set"]:
                yield _rule(every([*matches, _match(value["key"], key, "==", packet, sets)]), verdict)
        elif kind == "limit":
            matches.append(None)
        elif kind not in _WITHOUT_EFFECT:
            yield _rule(every(matches), statement)
            matches.append(None)  # what is not known here may also be a condition


def _rule(matches: Match, statement: Mapping[str, Json]) -> Rule:
    ((kind, value),) = statement.items()
    if kind in ("jump", "goto"):
        return Rule(matches, "jump" if kind == "jump" else "goto", value["target"])
    if kind in ("drop", "reject", "return"):
        return Rule(matches, "return" if kind == "return" else "drop")
    return Rule(matches if kind in ("accept", "continue") else matches and None, "next" if kind == "continue" else "accept")


def _match(left: Json, right: Json, operator: str, packet: Packet, sets: Mapping[str, Json]) -> Match:
    if not isinstance(left, dict):
        return None
    payload = left.get("payload", {})
    header = payload.get("protocol")
    if header in ("ip", "ip6") and header != _FAMILIES[packet.version][1] or header in _OTHER_PROTOCOLS and header != packet.protocol:
        return False  # whatever the operator is
    if operator not in ("==", "!=", "in"):
        return None
    field = payload.get("field") or next((f"{kind} {left[kind].get('key')}" for kind in ("meta", "ct") if kind in left), "")
    if isinstance(right, str) and right.startswith("@"):
        right = sets.get(right, [None])
    values = right.get("set", [right]) if isinstance(right, dict) else right if isinstance(right, list) else [right]
    return unless(operator == "!=", some(_is(field, value, packet) for value in values))


def _is(field: str, value: Json, packet: Packet) -> Match:
    if field == "dport" and isinstance(value, dict) and "range" in value:
        return bool(value["range"][0] <= packet.port <= value["range"][1])
    if isinstance(value, dict) and "prefix" in value:
        value = f"{value['prefix']['addr']}/{value['prefix']['len']}"
    if not isinstance(value, (str, int)):
        return None
    match field:
        case "dport":
            return value == packet.port if isinstance(value, int) else None
        case "protocol" | "nexthdr" | "meta l4proto":
            return value in (packet.protocol, _NUMBERS[packet.protocol])
        case "meta nfproto":
            return value == f"ipv{packet.version}"
        case "saddr" | "daddr":
            return is_within(packet.source if field == "saddr" else packet.destination, str(value))
        case "meta iifname" | "meta iif":
            return comes_by(packet, str(value), "*")
        case "ct state":
            return value == "new"
        case "ct status":
            return False if value in ("dnat", "snat") else None
    return None
