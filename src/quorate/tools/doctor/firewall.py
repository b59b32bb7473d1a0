"""Finds the cluster ports that this node's firewall blocks, and the commands that open them.

`quorate doctor` uses this. It evaluates the nftables and iptables rules that are loaded in the kernel, whichever tool
wrote them. Only root can read these rules.
"""

from __future__ import annotations

import ipaddress
import os
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any, Literal

import msgspec

from quorate.diagnosis.doctor import MachineProblem, NetworkInterface
from quorate.model.encoding.untrusted import decode_json
from quorate.model.messages import enrolment
from quorate.model.sentences import LocalizedText, say, with_remedy
from quorate.model.settings import SerialLink, Settings
from quorate.model.storage import dlm

# Evaluation of rule chains for one packet. The nftables and iptables parsers decide for each rule whether it matches.
# If that cannot be decided, both branches are followed, so a port counts as closed only if every branch ends in a drop.


MatchResult = bool | None  # None means unknown
Verdict = Literal["accept", "drop", "return", "jump", "goto", "next"]
_DEPTH_MAX = 16  # the maximum nesting of jumps, as in the kernel


class Packet(msgspec.Struct, frozen=True, kw_only=True):
    """The first packet of a connection from another machine. A field that is "" is unknown."""

    ip_version: int = msgspec.field(name="version")  # 4 or 6.
    protocol: str
    port: int
    source: str = ""
    destination: str = ""
    interface: str = ""


class FirewallRule(msgspec.Struct, frozen=True):
    """A firewall rule, evaluated for one packet."""

    match_result: MatchResult
    verdict: Verdict
    target_chain: str = ""  # For a jump or goto.


def _all_match(matches: Iterable[MatchResult]) -> MatchResult:
    """Combine matches with a three-valued AND."""
    values = set(matches)
    return False if False in values else None if None in values else True


def _any_match(matches: Iterable[MatchResult]) -> MatchResult:
    """Combine matches with a three-valued OR."""
    values = set(matches)
    return True if True in values else None if None in values else False


def _negate_if(is_negated: bool, match: MatchResult) -> MatchResult:
    return match if match is None else match != is_negated


def _address_match(address: str, network: str) -> MatchResult:
    try:
        subnet = ipaddress.ip_network(network, strict=False)
        # An unknown address may be in any network except loopback.
        return ipaddress.ip_address(address) in subnet if address else False if subnet.is_loopback else None
    except ValueError:
        return None


def _interface_match(packet: Packet, name: str, wildcard: str) -> MatchResult:
    if not packet.interface:
        return False if name == "lo" else None
    return packet.interface.startswith(name[:-1]) if name.endswith(wildcard) else packet.interface == name


def _is_dropped(chains: Mapping[str, Sequence[FirewallRule]], first_chain: str, policy: str) -> bool:
    """Return whether the rules certainly drop the packet. `policy` is the default policy of `first_chain`."""
    verdicts = _possible_verdicts(chains, first_chain, 0, {})
    return "accept" not in verdicts and ("return" not in verdicts or policy.lower() == "drop")


def _possible_verdicts(
    chains: Mapping[str, Sequence[FirewallRule]], name: str, depth: int, verdicts_by_chain: dict[str, set[str]]
) -> set[str]:
    """Return all verdicts with which the packet can leave the chain `name`. `verdicts_by_chain` caches the results."""
    if name in verdicts_by_chain:
        return verdicts_by_chain[name]
    if depth > _DEPTH_MAX:
        return {"accept"}
    verdicts: set[str] = set()
    for rule in chains.get(name, ()):
        if rule.match_result is False or rule.verdict == "next":
            continue
        rule_verdicts = (
            _possible_verdicts(chains, rule.target_chain, depth + 1, verdicts_by_chain)
            if rule.verdict in ("jump", "goto")
            else {rule.verdict}
        )
        may_return = rule.verdict == "jump" and "return" in rule_verdicts
        verdicts |= rule_verdicts - {"return"} if may_return else rule_verdicts
        if rule.match_result and not may_return:
            break
    else:
        verdicts.add("return")
    verdicts_by_chain[name] = verdicts
    return verdicts


# The nftables rules, from `nft --json list ruleset`. firewalld writes such rules. Source: libnftables-json(5).


Json = Any
_NFTABLES_FAMILIES = {4: ("inet", "ip"), 6: ("inet", "ip6")}
_PROTOCOL_NUMBERS = {"tcp": 6, "udp": 17}
_TRANSPORT_PROTOCOLS = ("tcp", "udp", "icmp", "icmpv6", "igmp", "sctp", "dccp", "esp", "ah", "udplite")
_STATEMENTS_WITHOUT_EFFECT = ("counter", "log", "mangle", "continue")


def _dropping_nftables_chain(ruleset: Sequence[Mapping[str, Json]], packet: Packet) -> tuple[str, str, str] | None:
    """Return the family, table and name of a chain that drops the packet, or None if no chain does."""
    for chain in (entry["chain"] for entry in ruleset if "chain" in entry):
        if chain.get("hook") != "input" or chain["family"] not in _NFTABLES_FAMILIES[packet.ip_version]:
            continue
        table_key = chain["family"], chain["table"]
        if any(
            "dormant" in table.get("flags", ())
            for table in _objects_of_kind(ruleset, "table")
            if (table["family"], table["name"]) == table_key
        ):
            continue
        sets = {
            f"@{named_set['name']}": named_set.get("elem", [])
            for named_set in _objects_of_kind(ruleset, "set")
            if (named_set["family"], named_set["table"]) == table_key
        }
        chains: dict[str, list[FirewallRule]] = {}
        for rule in (
            candidate
            for candidate in _objects_of_kind(ruleset, "rule")
            if (candidate["family"], candidate["table"]) == table_key
        ):
            chains.setdefault(rule["chain"], []).extend(_nftables_rules(rule["expr"], packet, sets))
        if _is_dropped(chains, chain["name"], chain.get("policy", "accept")):
            return *table_key, chain["name"]
    return None


def _objects_of_kind(ruleset: Sequence[Mapping[str, Json]], kind: str) -> Iterator[Json]:
    return (entry[kind] for entry in ruleset if kind in entry)


def _nftables_rules(
    statements: Sequence[Mapping[str, Json]], packet: Packet, sets: Mapping[str, Json]
) -> Iterator[FirewallRule]:
    """Convert the statements of one nftables rule to evaluated rules. A verdict map gives one rule for each entry."""
    matches: list[MatchResult] = []
    for statement in statements:
        ((kind, value),) = statement.items()
        if kind == "match":
            matches.append(_nftables_match(value["left"], value["right"], value["op"], packet, sets))
        elif kind == "vmap" and isinstance(value["data"], dict):
            for key, verdict in value["data"]["set"]:
                yield _rule_for_statement(
                    _all_match([*matches, _nftables_match(value["key"], key, "==", packet, sets)]), verdict
                )
        elif kind == "limit":
            matches.append(None)
        elif kind not in _STATEMENTS_WITHOUT_EFFECT:
            yield _rule_for_statement(_all_match(matches), statement)
            matches.append(None)  # an unknown statement may also be a condition


def _rule_for_statement(match_result: MatchResult, statement: Mapping[str, Json]) -> FirewallRule:
    """Convert a verdict statement to a rule. An unknown statement counts as one that may accept the packet."""
    ((kind, value),) = statement.items()
    if kind in ("jump", "goto"):
        return FirewallRule(match_result, "jump" if kind == "jump" else "goto", value["target"])
    if kind in ("drop", "reject", "return"):
        return FirewallRule(match_result, "return" if kind == "return" else "drop")
    return FirewallRule(
        match_result if kind in ("accept", "continue") else match_result and None,
        "next" if kind == "continue" else "accept",
    )


def _nftables_match(left: Json, right: Json, operator: str, packet: Packet, sets: Mapping[str, Json]) -> MatchResult:
    if not isinstance(left, dict):
        return None
    payload = left.get("payload", {})
    header = payload.get("protocol")
    if (
        header in ("ip", "ip6")
        and header != _NFTABLES_FAMILIES[packet.ip_version][1]
        or header in _TRANSPORT_PROTOCOLS
        and header != packet.protocol
    ):
        # the rule tests a header that this packet does not have, so it cannot match with any operator
        return False
    if operator not in ("==", "!=", "in"):
        return None
    field = payload.get("field") or next(
        (f"{kind} {left[kind].get('key')}" for kind in ("meta", "ct") if kind in left), ""
    )
    if isinstance(right, str) and right.startswith("@"):
        right = sets.get(right, [None])
    values = right.get("set", [right]) if isinstance(right, dict) else right if isinstance(right, list) else [right]
    return _negate_if(operator == "!=", _any_match(_field_match(field, value, packet) for value in values))


def _field_match(field: str, value: Json, packet: Packet) -> MatchResult:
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
            return value in (packet.protocol, _PROTOCOL_NUMBERS[packet.protocol])
        case "meta nfproto":
            return value == f"ipv{packet.ip_version}"
        case "saddr" | "daddr":
            return _address_match(packet.source if field == "saddr" else packet.destination, str(value))
        case "meta iifname" | "meta iif":
            return _interface_match(packet, str(value), "*")
        case "ct state":
            return value == "new"
        case "ct status":
            return False if value in ("dnat", "snat") else None
    return None


# The iptables rules, from `iptables-save -t filter`. ufw writes such rules. Sources: iptables(8),
# iptables-extensions(8).


_VERDICT_BY_IPTABLES_TARGET: Mapping[str, Verdict] = {
    "ACCEPT": "accept",
    "DROP": "drop",
    "REJECT": "drop",
    "RETURN": "return",
    "LOG": "next",
    "NFLOG": "next",
    "": "next",
}
# match extensions that have no condition besides their options
_KNOWN_EXTENSIONS = (
    "tcp",
    "udp",
    "multiport",
    "conntrack",
    "state",
    "comment",
    "addrtype",
)


def _is_closed_by_iptables(saved_rules: str, packet: Packet) -> bool:
    """Return whether the saved rules certainly drop a packet. Raises ValueError if the text is not output of
    iptables-save.
    """
    lines = saved_rules.splitlines()
    policies = {args[0][1:]: args[1] for args in (line.split() for line in lines if line.startswith(":"))}
    chains: dict[str, list[FirewallRule]] = {name: [] for name in policies}
    for _, chain, *args in (shlex.split(line) for line in lines if line.startswith("-A ")):
        index = next((index for index, arg in enumerate(args) if arg in ("-j", "-g")), len(args))
        matches, target = _all_match(_iptables_matches(args[:index], packet)), "".join(args[index + 1 : index + 2])
        if target in policies:
            chains[chain].append(FirewallRule(matches, "jump" if args[index] == "-j" else "goto", target))
        else:
            chains[chain].append(
                FirewallRule(matches, _VERDICT_BY_IPTABLES_TARGET[target])
                if target in _VERDICT_BY_IPTABLES_TARGET
                else FirewallRule(matches and None, "accept")  # an unknown target may accept the packet
            )
    return _is_dropped(chains, "INPUT", policies.get("INPUT", "ACCEPT"))


def _iptables_matches(args: Sequence[str], packet: Packet) -> Iterator[MatchResult]:
    for index, arg in enumerate(args):
        if arg.startswith("-") and (index == 0 or args[index - 1] != "--comment"):
            yield _negate_if(
                index > 0 and args[index - 1] == "!", _iptables_match(arg, "".join(args[index + 1 : index + 2]), packet)
            )


def _iptables_match(option: str, value: str, packet: Packet) -> MatchResult:
    match option:
        case "-p":
            return value in (packet.protocol, "all")
        case "-s" | "-d":
            return _address_match(packet.source if option == "-s" else packet.destination, value)
        case "-i":
            return _interface_match(packet, value, "+")
        case "--dport" | "--dports":
            return _any_match(
                int(port_range.split(":")[0]) <= packet.port <= int(port_range.split(":")[-1])
                for port_range in value.split(",")
            )
        case "--ctstate" | "--state":
            return "NEW" in value.split(",")
        case "--dst-type":
            return "LOCAL" in value.split(",")
        case "--comment":
            return True
        case "-m":
            return value in _KNOWN_EXTENSIONS or None
    return None


PROBLEM_CODE = "port-closed"
FIREWALL_SERVICE_BY_PORT = {(5405, "udp"): "quorate", (7480, "tcp"): "quorate-console"}  # as in packages/firewall
_UFW_SERVICE_FILE = "/etc/ufw/applications.d/quorate"  # pip does not install it
_PROGRAM_SEARCH_PATH = "/usr/sbin:/sbin:/usr/bin:/bin"
_TIMEOUT_SECONDS = 5

RunProgram = Callable[..., str]


def _program_output(program: str, *args: str) -> str:
    """Return the output of a program, or "" if it is not installed or fails."""
    try:
        argv = [shutil.which(program, path=_PROGRAM_SEARCH_PATH) or program, *args]
        return subprocess.run(
            argv, capture_output=True, text=True, errors="replace", timeout=_TIMEOUT_SECONDS, check=True
        ).stdout
    except (OSError, subprocess.SubprocessError):
        return ""


def firewall_problems(
    settings: Settings,
    interfaces: Mapping[str, NetworkInterface],
    run: RunProgram = _program_output,
    *,
    has_dlm: bool = False,
) -> Iterator[MachineProblem]:
    """Yield one problem for each port that the firewall blocks. `run` runs a program and returns its output."""
    run = cache(run)
    reported_ports: set[tuple[str, int]] = set()
    for purpose, packet in _expected_packets(settings, interfaces, has_dlm):
        # A port that is closed for heartbeats is not reported again for invitations.
        if {(packet.protocol, packet.port), ("udp", packet.port)} & reported_ports:
            continue
        try:
            fix = _fix_for_blocked_port(packet, run)
        except (ValueError, LookupError, TypeError, AttributeError):
            continue  # rules in an unknown form allow no conclusion
        if fix is not None:
            reported_ports.add((packet.protocol, packet.port))
            description = say(
                "confinement.port-closed", protocol=packet.protocol.upper(), port=str(packet.port), purpose=purpose
            )
            yield MachineProblem(
                code=PROBLEM_CODE,
                place=say("confinement.firewall"),
                localized_message=with_remedy(description, fix[0]),
                lines=fix[1],
                is_fatal=False,
            )


def _expected_packets(
    settings: Settings, interfaces: Mapping[str, NetworkInterface], has_dlm: bool
) -> Iterator[tuple[LocalizedText, Packet]]:
    """Yield the packets that other machines send to this one, each with its purpose."""

    def make_packet(protocol: str, local_address: str, port: int, source: str = "") -> Packet:
        address = ipaddress.ip_address(local_address)
        nic = interfaces.get(str(address))
        return Packet(
            ip_version=address.version,
            protocol=protocol,
            port=port,
            source=source,
            destination="" if address.is_unspecified else local_address,
            interface=nic.interface if nic else "",
        )

    def is_reachable(local_address: str) -> bool:
        try:
            return not ipaddress.ip_address(local_address).is_loopback
        except ValueError:
            return False  # a host name, not an address

    for link in settings.my_links:
        if not isinstance(link, SerialLink) and is_reachable(local_address := link.addresses[settings.node]):
            peer_addresses = [address for node, address in link.addresses.items() if node != settings.node]
            for address in peer_addresses if has_dlm and link.number == 0 else ():
                yield say("dlm.port-purpose"), make_packet("tcp", local_address, dlm.TCP_PORT, address)
            yield from (
                (
                    say("confinement.for-link", name=link.name),
                    make_packet("udp", local_address, link.port, peer_address),
                )
                for peer_address in peer_addresses
            )
            for address in peer_addresses if link.number == 0 else ():
                yield say("confinement.for-invitations"), make_packet("tcp", local_address, enrolment.PORT, address)
    listeners = (
        (say("confinement.for-console"), settings.console.listen),
        (say("confinement.for-metrics"), settings.console.metrics_listen),
        (say("confinement.for-answers"), settings.alerts.listen),
    )
    yield from (
        (purpose, make_packet("tcp", *endpoint))
        for purpose, endpoint in listeners
        if endpoint and is_reachable(endpoint[0])
    )


def _fix_for_blocked_port(packet: Packet, run: RunProgram) -> tuple[LocalizedText, tuple[str, ...]] | None:
    """Return the remedy and its commands, or None if the packet is not blocked."""
    program = "iptables" if packet.ip_version == 4 else "ip6tables"
    saved_rules = run(f"{program}-save", "-t", "filter")
    is_closed_by_iptables = _is_closed_by_iptables(saved_rules, packet)
    chain = _dropping_nftables_chain(
        decode_json(run("nft", "--json", "list", "ruleset") or "{}").get("nftables", ()), packet
    )
    port, service = f"{packet.port}/{packet.protocol}", FIREWALL_SERVICE_BY_PORT.get((packet.port, packet.protocol))
    if is_closed_by_iptables and ":ufw" in saved_rules:
        return say("confinement.open-port"), (
            f"ufw allow {service if service and os.path.exists(_UFW_SERVICE_FILE) else port}",
        )
    if (chain is not None and chain[1] == "firewalld") or (is_closed_by_iptables and ":INPUT_ZONES" in saved_rules):
        option = (
            f"--add-service={service}"
            if service in run("firewall-cmd", "--get-services").split()  # it knows a new one only after a reload
            else f"--add-port={port}"
        )
        # no --reload, which would discard the rules that are not permanent
        args = f"{_zone_option(packet, run)}{option}"
        return say("confinement.open-port"), (f"firewall-cmd {args}", f"firewall-cmd --permanent {args}")
    if is_closed_by_iptables:
        return say("confinement.open-and-keep-port"), (
            f"{program} -I INPUT -p {packet.protocol} --dport {packet.port} -j ACCEPT",
        )
    if chain is not None:
        rule = f"{shlex.join(chain)} {packet.protocol} dport {packet.port} accept"
        return say("confinement.open-and-keep-port"), (f"nft insert rule {rule}",)
    return None


def _zone_option(packet: Packet, run: RunProgram) -> str:
    """Return the `--zone` option for the firewalld zone that handles this packet, or "" for the default zone."""
    zone, source_zone, interface_zone = "", "", ""
    for line in run("firewall-cmd", "--get-active-zones").splitlines():
        kind, *names = line.split() or [""]
        if not line.startswith(" "):
            zone = kind
        elif kind == "interfaces:" and packet.interface in names:
            interface_zone = zone
        elif kind == "sources:" and packet.source and any(_address_match(packet.source, name) for name in names):
            source_zone = zone
    return f"--zone={shlex.quote(matching_zone)} " if (matching_zone := source_zone or interface_zone) else ""
