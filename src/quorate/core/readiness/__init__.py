"""Which nodes could start a service, from the facts that they tell (`model/readiness`): what differs and would matter. Pure.

The node where it runs is the reference: there it works.

Most facts must be equal, and a difference is a lack of the other node. Some are told only where something is wrong, such as a missing
library. Others need a rule of their own (`special`): contents, numbers of users, ports, certificates.

What a service makes for itself is not compared: its logs, its process numbers, its sockets.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from quorate.model.readiness import Fact, Readiness
from quorate.model.sentences import Sentence, say
from quorate.model.state.drills import Lack

from .special import SPECIAL, ComparedService, is_made

Severity = Literal["error", "warning"]
Facts = dict[tuple[str, str], Fact]
ASKED_MAX = 400  # facts about which a node is asked again: they travel in one message
ASKED = ("path", "user", "group", "host", "locale")


class _Rule(msgspec.Struct, frozen=True):
    """Codes of the sentences: where the node has no such thing, and where it has another; "": that is no lack."""

    missing: str = ""
    differs: str = ""
    severity: Severity = "error"


_EQUAL: Mapping[str, _Rule] = {
    "program": _Rule("drill.no-program"),
    "mount-point": _Rule("drill.no-mount-point", "drill.no-mount-point"),
    "user": _Rule("drill.no-user"),
    "group": _Rule("drill.no-group"),
    "module": _Rule("drill.no-module"),
    "disk": _Rule("drill.no-disk"),
    "disk-kind": _Rule("", "drill.disk-kind"),
    "locale": _Rule("drill.no-locale"),
    "host": _Rule("drill.no-host", "drill.other-host"),
    "unit": _Rule("drill.no-unit", "drill.unit-masked"),
    "card": _Rule("drill.no-card", "drill.card-down"),
    "network-of": _Rule("drill.no-network", "drill.other-network", "warning"),
    "link-of": _Rule("", "drill.link-down"),
    "mtu-of": _Rule("", "drill.mtu", "warning"),
    "setting": _Rule("", "drill.setting", "warning"),
    "limits": _Rule("", "drill.limits", "warning"),
    "way-out": _Rule("drill.no-way-out"),
}
# Told only where something is wrong; the same on the reference is no lack of this node
_OWN: Mapping[str, tuple[str, Severity]] = {
    "damaged": ("drill.damaged", "error"),
    "unfinished": ("drill.unfinished", "error"),
    "library": ("drill.no-library", "error"),
    "made": ("drill.no-folder", "error"),
    "secret": ("drill.no-secret", "error"),
    "mounted": ("drill.mounted", "error"),
}


def reference(service: str, answers: Mapping[str, Readiness]) -> str | None:
    """Where it runs; else the node that names most."""
    told = {node: answer.services[service] for node, answer in sorted(answers.items()) if service in answer.services}
    if not told:
        return None
    return max(told, key=lambda node: (told[node].is_active, sum(bool(fact.value) for fact in told[node].facts)))


def questions(answers: Mapping[str, Readiness]) -> dict[str, dict[str, tuple[tuple[str, str], ...]]]:
    """What has to be asked once more, by node and service: what only the reference has found, and files that differ, by line."""
    found: dict[str, dict[str, dict[tuple[str, str], None]]] = {}

    def ask(node: str, service: str, *fact: str) -> None:
        asked = found.setdefault(node, {})
        if sum(map(len, asked.values())) < ASKED_MAX:
            asked.setdefault(service, {})[fact[0], fact[1]] = None

    for service in _services(answers):
        best = reference(service, answers)
        if best is None:
            continue
        theirs = _facts(answers, best, service)
        for node, answer in answers.items():
            if node == best or service not in answer.services:
                continue
            own = _facts(answers, node, service)
            for (kind, name), fact in theirs.items():
                if kind in ASKED and fact.value and (kind, name) not in own:
                    ask(node, service, kind, name)
                elif kind == "content" and (other := own.get((kind, name))) is not None and other.value != fact.value:
                    ask(node, service, "path", name)
                    ask(best, service, "path", name)
    return {node: {service: tuple(facts) for service, facts in asked.items()} for node, asked in found.items()}


def lacks(answers: Mapping[str, Readiness], details: Mapping[str, Readiness], now: int) -> tuple[Lack, ...]:
    """What the nodes lack to run the services. `details` has the answers to `questions`. What is the same for several services is told
    once. The worst comes first."""
    found: dict[tuple[str, Sentence], tuple[list[str], Severity]] = {}
    for service in _services(answers):
        best = reference(service, answers)
        if best is None:
            continue
        theirs = _facts(answers, best, service) | _facts(details, best, service)
        for node in sorted(answers):
            if service not in answers[node].services:
                continue
            own = _facts(answers, node, service) | _facts(details, node, service)
            pair = ComparedService(
                node=node,
                reference=best,
                own=own,
                theirs=theirs,
                now=now,
                is_active=answers[node].services[service].is_active,
                packages=answers[node].packages,
            )
            for severity, said in _of_pair(pair):
                services, _ = found.setdefault((node, said), ([], severity))
                if service not in services:
                    services.append(service)
    told = [
        Lack(node=node, services=tuple(services), severity=severity, said=said)
        for (node, said), (services, severity) in found.items()
    ]
    return tuple(sorted(told, key=lambda each: (each.severity, each.node)))


def _services(answers: Mapping[str, Readiness]) -> Sequence[str]:
    return tuple(dict.fromkeys(service for _, answer in sorted(answers.items()) for service in answer.services))


def _facts(answers: Mapping[str, Readiness], node: str, service: str) -> Facts:
    answer = answers.get(node)
    told = answer.services.get(service) if answer is not None else None
    return {(fact.kind, fact.name): fact for fact in told.facts} if told is not None else {}


def _of_pair(pair: ComparedService) -> Iterator[tuple[Severity, Sentence]]:
    if pair.node != pair.reference:
        for (kind, name), fact in pair.theirs.items():
            rule = _EQUAL.get(kind)
            if rule is not None and fact.value:
                yield from _compared(pair, rule, fact, pair.own.get((kind, name)))
        for (kind, name), fact in pair.own.items():
            if kind in _OWN and fact.value != getattr(pair.theirs.get((kind, name)), "value", ""):
                code, severity = _OWN[kind]
                if not _is_covered(pair, fact):
                    yield severity, say(code, name=name, value=fact.value, by=fact.by)
    for rule_of in SPECIAL:
        yield from rule_of(pair)


def _compared(pair: ComparedService, rule: _Rule, fact: Fact, own: Fact | None) -> Iterator[tuple[Severity, Sentence]]:
    """What the node has not told is unknown, and not missing."""
    code = "" if own is None or own.value == fact.value else rule.differs if own.value else rule.missing
    if own is not None and code:
        value = own.value
        yield (
            rule.severity,
            say(code, name=fact.name, value=value, other=fact.value, reference=pair.reference, by=fact.by),
        )


def _is_covered(pair: ComparedService, fact: Fact) -> bool:
    """Another sentence says it already, or the service makes it."""
    return fact.kind == "made" and (is_made(fact.name, "folder") or pair.theirs.get(("path", fact.name)) is not None)
