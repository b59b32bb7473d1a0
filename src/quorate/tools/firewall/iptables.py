"""The rules of iptables, from `iptables-save -t filter`. ufw writes such rules. Sources: iptables(8), iptables-extensions(8)."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence

from .rules import Match, Packet, Rule, Verdict, comes_by, drops, every, is_within, some, unless

_VERDICTS: Mapping[str, Verdict] = {
    "ACCEPT": "accept", "DROP": "drop", "REJECT": "drop", "RETURN": "return", "LOG": "next", "NFLOG": "next", "": "next",
}  # fmt: skip
_PLAIN = ("tcp", "udp", "multiport", "conntrack", "state", "comment", "addrtype")  # extensions that their options say all about


def is_closed(saved: str, packet: Packet) -> bool:
    """Whether the saved rules drop a packet for certain. Raises ValueError for what iptables has not written."""
    lines = saved.splitlines()
    policies = {words[0][1:]: words[1] for words in (line.split() for line in lines if line.startswith(":"))}
    chains: dict[str, list[Rule]] = {name: [] for name in policies}
    for _, chain, *words in (shlex.split(line) for line in lines if line.startswith("-A ")):
        at = next((at for at, word in enumerate(words) if word in ("-j", "-g")), len(words))
        matches, target = every(_matches(words[:at], packet)), "".join(words[at + 1 : at + 2])
        if target in policies:
            chains[chain].append(Rule(matches, "jump" if words[at] == "-j" else "goto", target))
        else:
            chains[chain].append(Rule(matches, _VERDICTS[target]) if target in _VERDICTS else Rule(matches and None, "accept"))
    return drops(chains, "INPUT", policies.get("INPUT", "ACCEPT"))


def _matches(words: Sequence[str], packet: Packet) -> Iterator[Match]:
    for at, word in enumerate(words):
        if word.startswith("-") and (at == 0 or words[at - 1] != "--comment"):
            yield unless(at > 0 and words[at - 1] == "!", _match(word, "".join(words[at + 1 : at + 2]), packet))


def _match(option: str, value: str, packet: Packet) -> Match:
    match option:
        case "-p":
            return value in (packet.protocol, "all")
        case "-s" | "-d":
            return is_within(packet.source if option == "-s" else packet.destination, value)
        case "-i":
            return comes_by(packet, value, "+")
        case "--dport" | "--dports":
            return some(int(each.split(":")[0]) <= packet.port <= int(each.split(":")[-1]) for each in value.split(","))
        case "--ctstate" | "--state":
            return "NEW" in value.split(",")
        case "--dst-type":
            return "LOCAL" in value.split(",")
        case "--comment":
            return True
        case "-m":
            return value in _PLAIN or None
    return None
