"""Reads what the predicting commands claim from their output."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any

from .judge import STAYS_DOWN, Claim
from .outages import PRIMARY

_SECONDS = r"(\d+(?:\.\d+)?) s\b"
_NO_OUTAGE = re.compile(r"without an (interruption|outage)| starts? on ")
_NO_RECOVERY = re.compile(r"no node can run| stops?$|no other node can be promoted|will be blocked")
_PRIMARY_IS_LOST = re.compile(r"Nobody can write|primary.* (is demoted|becomes a standby)")


class UnreadableOutput(Exception):
    """A command has not printed the prediction that the campaign expects of it."""


def names_in(text: str, names: Collection[str]) -> list[str]:
    """Return those of `names` that are words of `text`, outside of quoted commands."""
    words = re.findall(r"[\w-]+", re.sub(r"`[^`]*`", "", text))
    return [word for word in dict.fromkeys(words) if word in names]


def claims_of_warning(output: str, names: Collection[str]) -> list[Claim]:
    """Read the output of `quorate stop` or `crm node standby`."""
    claims = [Claim(PRIMARY)] if PRIMARY in names and _PRIMARY_IS_LOST.search(output) else []
    for clause in re.split(r"\n|[;.] ", output):
        if not _NO_OUTAGE.search(clause):
            seconds = STAYS_DOWN if _NO_RECOVERY.search(clause) else _seconds(clause)
            claims += [Claim(name, seconds) for name in names_in(clause, names) if name != PRIMARY]
    return claims


def claims_of_update(plan: str) -> list[Claim]:
    """Read the plan of an update."""
    claims = []
    for line in plan.splitlines():
        move = re.match(r" *(?:then |At the end )?(\S+) (?:moves from|restarts|stops)\b", line)
        if move is not None and not _NO_OUTAGE.search(line):
            claims.append(Claim(move[1], _seconds(line)))
        elif "has the primary" in line:
            claims.append(Claim(PRIMARY))
    return claims


def claims_of_drill(report: Mapping[str, Any]) -> list[Claim]:
    claims = []
    for way in filter(None, (report["there"], report["back"])):
        impacts = [(service["name"], service) for service in way["services"] if service["interrupted"]]
        impacts += [(PRIMARY, primary) for primary in way["primaries"] if primary["from"] != primary["to"]]
        claims += [
            Claim(name, None if impact["outage_ms"] is None else impact["outage_ms"] / 1000) for name, impact in impacts
        ]
    return claims


def _seconds(text: str) -> float | None:
    match = re.search(_SECONDS, text)
    return float(match[1]) if match else None


def claims_of_apply(report: Mapping[str, Any]) -> list[Claim]:
    outage = report["outage"]
    return [
        *(Claim(name, seconds) for name, seconds in outage["away_s"].items()),
        *(Claim(name, STAYS_DOWN) for name in (*outage["stops"], *outage["lost"])),
    ]


def claims_of_console(effects: Mapping[str, Any]) -> list[Claim]:
    summary = effects["text"]
    stopped = summary["said"]["fields"]["names"] if summary["code"] == "effects.stops" else ()
    return [
        *(Claim(name, seconds) for name, seconds in effects["stopped_s"].items()),
        *(Claim(name, STAYS_DOWN) for name in stopped),
    ]


def claims_of_proof(proof: Mapping[str, Any], fault_text: str, lost_node: str) -> list[Claim]:
    """Read the verdict on a fault in which `lost_node`, the active node, goes off."""
    fault = next((fault for fault in proof["faults"] if fault["fault"] == fault_text), None)
    if fault is None or fault["verdict"] == "not-played":
        raise UnreadableOutput(f'the proof has not simulated "{fault_text}"')
    stays_down = fault["services"] if fault["verdict"] in ("stays-down", "all-down") else ()
    names = dict.fromkeys((*fault["services"], *(name for name, seconds in fault["outages"].items() if seconds)))
    claims = [Claim(name, STAYS_DOWN if name in stays_down else fault["outages"].get(name)) for name in names]
    return claims + [
        Claim(PRIMARY, STAYS_DOWN if effect["seconds"] is None else effect["seconds"])
        for effect in proof["store"]
        if (effect["fault"], effect["lost"]) == (fault["id"], lost_node)
    ]


def claims_of_doctor(report: Mapping[str, Any], names: Collection[str]) -> dict[str, list[Claim]]:
    """Return, by node, the services that the doctor says would stay down if that node were lost."""
    claims: dict[str, list[Claim]] = {}
    for finding in report["findings"]:
        if finding["code"] == "no-other-node":
            match = re.match(r"(.*) can (?:run|be promoted) only on (\w+)", finding["what"])
            if match is None:
                raise UnreadableOutput(f"the doctor names no node in: {finding['what']}")
            claims.setdefault(match[2], []).extend(Claim(name, STAYS_DOWN) for name in names_in(match[1], names))
    return claims
