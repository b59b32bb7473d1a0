"""Compares the facts that nodes report about a service (`model/readiness`), to find what would keep it from starting on
each node.

This is the readiness check of a failover drill, hence the `drill.` message codes. The module does no I/O. The node
where the service runs is the *reference*, because the service is known to work there. A `ReadinessProblem` is one
problem found on a node.

Most facts must be equal, and a difference is a problem of the other node. Some facts, such as a missing library, are
reported only when something is wrong. Others need their own rule (`files`, `special`). A fact that one node has not
reported is never equal: `evidence` accounts for it.

Things that a service creates for itself, such as logs, PID files and sockets, are not compared.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from quorate.model.comparison import Comparison
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.model.sentences import Sentence, say
from quorate.model.state.drills import ReadinessProblem

from .compared_service import ComparedService
from .evidence import list_compared_items, list_missing_facts, list_questions
from .node_names import is_name_of, is_same_host
from .runtime_paths import is_created_at_runtime
from .special import SPECIAL_CHECKS
from .surroundings import list_unknown_passwords

Severity = Literal["error", "warning"]
FactsByKey = dict[tuple[str, str], ReadinessFact]  # by (kind, name)
FOLLOW_UP_FACTS_MAX = 400  # per node, because the follow-up questions travel in one message
PEER_KIND = "peer"  # An item of this kind asks nothing. It is a name or an address of another node.
_PEER_ADDRESSES_MAX = 16  # per node


class _EqualityRule(msgspec.Struct, frozen=True):
    """How to report one kind of fact that must be the same as on the reference node.

    If a message code is empty, that case is not reported.
    """

    missing_code: str = ""  # message code if the node lacks the item
    differs_code: str = ""  # message code if the node has a different value
    severity: Severity = "error"


_EQUALITY_RULES: Mapping[str, _EqualityRule] = {
    "program": _EqualityRule("drill.no-program"),
    "mount-point": _EqualityRule("drill.no-mount-point", "drill.no-mount-point"),
    "user": _EqualityRule("drill.no-user"),
    "group": _EqualityRule("drill.no-group"),
    "module": _EqualityRule("drill.no-module"),
    "disk": _EqualityRule("drill.no-disk"),
    "disk-kind": _EqualityRule("", "drill.disk-kind"),
    "volume-group": _EqualityRule("drill.no-volume-group"),
    "locale": _EqualityRule("drill.no-locale"),
    "host": _EqualityRule("drill.no-host", "drill.other-host"),
    "card": _EqualityRule("drill.no-card", "drill.card-down"),  # a network interface
    # this kind and the next two describe the interface that serves an address
    "network-of": _EqualityRule("drill.no-network", "drill.other-network", "warning"),
    "link-of": _EqualityRule("", "drill.link-down"),
    "mtu-of": _EqualityRule("", "drill.mtu", "warning"),
    "setting": _EqualityRule("", "drill.setting", "warning"),  # a kernel setting (sysctl)
    "limits": _EqualityRule("", "drill.limits", "warning"),
    "way-out": _EqualityRule("drill.no-way-out"),  # a default route
}
# Facts that are reported only when something is wrong. If the reference reports the same, it is not a problem of this
# node.
_DEFECT_RULES: Mapping[str, tuple[str, Severity]] = {
    "damaged": ("drill.damaged", "error"),  # a file differs from what its package installed
    "unfinished": ("drill.unfinished", "error"),  # a package is only partly installed
    "library": ("drill.no-library", "error"),
    "made": ("drill.no-folder", "error"),  # a directory that the service needs is missing
    "secret": ("drill.no-secret", "error"),
    "mounted": ("drill.mounted", "error"),  # a file system is mounted outside the cluster
    "needed-unit": ("readiness.no-needed-unit", "error"),
    "forbidden-path": ("readiness.forbidden-path", "error"),
    "unwritable": ("readiness.unwritable", "error"),
    "stale-copy": ("readiness.stale-copy", "warning"),  # in a chroot
    "stale-map": ("readiness.stale-map", "warning"),
    "unreadable-disk": ("drill.unreadable-disk", "error"),
}


def reference_node(service: str, answers: Mapping[str, Readiness]) -> str | None:
    """Return the node where the service runs, or else the node that reports the most facts about it."""
    reports = {node: answer.services[service] for node, answer in sorted(answers.items()) if service in answer.services}
    if not reports:
        return None
    return max(
        reports, key=lambda node: (reports[node].is_active, sum(bool(fact.value) for fact in reports[node].facts))
    )


def follow_up_requests(
    answers: Mapping[str, Readiness], details: Mapping[str, Readiness] | None = None
) -> dict[str, dict[str, tuple[tuple[str, str], ...]]]:
    """Return the facts to request in a further round, by node and service. `details` has the answers of earlier ones.

    The other nodes are asked about the paths, users and so on that only the reference has reported. The round also
    fetches the line-by-line details of files that differ. For these, each node is told the names and addresses of its
    peers.
    """
    requests: dict[str, dict[str, dict[tuple[str, str], None]]] = {}
    for service, comparison in _list_comparisons(answers, details or {}, 0):
        for node, item in () if comparison.is_reference else list_questions(comparison):
            node_requests = requests.setdefault(node, {})
            if sum(map(len, node_requests.values())) < FOLLOW_UP_FACTS_MAX:
                node_requests.setdefault(service, {})[item] = None
    for node, node_requests in requests.items():
        next(iter(node_requests.values())).update({(PEER_KIND, word): None for word in _peer_words(answers, node)})
    return {
        node: {service: tuple(facts) for service, facts in facts_by_service.items()}
        for node, facts_by_service in requests.items()
    }


def merge_details(details: Mapping[str, Readiness], answers: Mapping[str, Readiness]) -> dict[str, Readiness]:
    """Return the answers of the earlier follow-up rounds with those of one more."""
    merged = dict(details)
    for node, answer in answers.items():
        reports = dict(details[node].services) if node in details else {}
        for service in answer.services:
            facts = _facts_by_key(details, node, service) | _facts_by_key(answers, node, service)
            reports[service] = PrimitiveReport(facts=tuple(facts.values()))
        merged[node] = Readiness(node=node, services=reports)
    return merged


def find_unchecked(
    answers: Mapping[str, Readiness], details: Mapping[str, Readiness]
) -> dict[tuple[str, Sentence], tuple[str, ...]]:
    """Return the services for each node and each message about facts that were not obtained from it."""
    services: dict[tuple[str, Sentence], tuple[str, ...]] = {}
    for service, comparison in _list_comparisons(answers, details, 0):
        messages = [
            (comparison.node, say("readiness.unread", path=fact.name, why=fact.value))
            for fact in comparison.node_facts("unread")
            if ("leads-to-disk", fact.name) not in comparison.facts
        ]
        messages += [(comparison.node, message) for message in list_unknown_passwords(comparison)]
        names_by_node: dict[str, dict[str, None]] = {}
        for node, fact in () if comparison.is_reference else list_missing_facts(comparison):
            names_by_node.setdefault(node, {})[fact.name] = None
        messages += [(node, say("readiness.unanswered", names=tuple(names))) for node, names in names_by_node.items()]
        for key in messages:
            services[key] = tuple(dict.fromkeys((*services.get(key, ()), service)))
    return services


def list_compared(answers: Mapping[str, Readiness], details: Mapping[str, Readiness]) -> tuple[Comparison, ...]:
    """Return what was compared for each service and each node other than its reference."""
    return tuple(
        Comparison(service=service, node=pair.node, reference=pair.reference, items=list_compared_items(pair))
        for service, pair in _list_comparisons(answers, details, 0)
        if not pair.is_reference
    )


def _list_comparisons(
    answers: Mapping[str, Readiness], details: Mapping[str, Readiness], now: int
) -> Iterator[tuple[str, ComparedService]]:
    """Yield each service with its facts on each node that has reported it, including the reference."""
    address_owners = {address: node for node, answer in sorted(answers.items()) for address in answer.addresses}
    for service in _service_names(answers):
        if (reference := reference_node(service, answers)) is None:
            continue
        reference_facts = _facts_by_key(answers, reference, service) | _facts_by_key(details, reference, service)
        for node, answer in sorted(answers.items()):
            if service in answer.services:
                yield (
                    service,
                    ComparedService(
                        node=node,
                        reference=reference,
                        facts=_facts_by_key(answers, node, service) | _facts_by_key(details, node, service),
                        facts_on_reference=reference_facts,
                        now=now,
                        is_active=answer.services[service].is_active,
                        packages=answer.packages,
                        addresses=answer.addresses,
                        address_owners=address_owners,
                    ),
                )


def find_problems(
    answers: Mapping[str, Readiness], details: Mapping[str, Readiness], now: int
) -> tuple[ReadinessProblem, ...]:
    """Return the problems that would keep the nodes from running the services, the most severe first.

    `details` has the answers to `follow_up_requests`. A problem that affects several services is reported once.
    """
    by_message: dict[tuple[str, Sentence], tuple[list[str], Severity]] = {}
    for service, comparison in _list_comparisons(answers, details, now):
        for severity, message in _compare_service(comparison):
            services, _ = by_message.setdefault((comparison.node, message), ([], severity))
            if service not in services:
                services.append(service)
    problems = [
        ReadinessProblem(node=node, services=tuple(services), severity=severity, localized_message=message)
        for (node, message), (services, severity) in by_message.items()
    ]
    return tuple(sorted(problems, key=lambda problem: (problem.severity, problem.node)))


def _peer_words(answers: Mapping[str, Readiness], node: str) -> Iterator[str]:
    """Yield the names and addresses of the other nodes. An address that `node` has too identifies nobody."""
    for peer, answer in sorted(answers.items()):
        if peer != node:
            yield from (peer, peer.partition(".")[0])
            yield from [address for address in answer.addresses if address not in answers[node].addresses][
                :_PEER_ADDRESSES_MAX
            ]


def _service_names(answers: Mapping[str, Readiness]) -> Sequence[str]:
    return tuple(dict.fromkeys(service for _, answer in sorted(answers.items()) for service in answer.services))


def _facts_by_key(answers: Mapping[str, Readiness], node: str, service: str) -> FactsByKey:
    answer = answers.get(node)
    report = answer.services.get(service) if answer is not None else None
    return {(fact.kind, fact.name): fact for fact in report.facts} if report is not None else {}


def _compare_service(comparison: ComparedService) -> Iterator[tuple[Severity, Sentence]]:
    if comparison.node != comparison.reference:
        for (kind, name), fact in comparison.facts_on_reference.items():
            rule = _EQUALITY_RULES.get(kind)
            if rule is not None and fact.value and not _is_own_host_entry(comparison, fact):
                yield from _compare_fact(comparison, rule, fact, comparison.facts.get((kind, name)))
        for (kind, name), fact in comparison.facts.items():
            if kind in _DEFECT_RULES and fact.value != getattr(
                comparison.facts_on_reference.get((kind, name)), "value", ""
            ):
                code, severity = _DEFECT_RULES[kind]
                if not _needs_no_message(comparison, fact):
                    yield severity, say(code, name=name, value=fact.value, by=fact.referenced_by)
    for check in SPECIAL_CHECKS:
        yield from check(comparison)


def _compare_fact(
    comparison: ComparedService, rule: _EqualityRule, fact: ReadinessFact, node_fact: ReadinessFact | None
) -> Iterator[tuple[Severity, Sentence]]:
    """Yield a problem if the node's fact differs from the reference's. `find_unchecked` lists the facts that the node has not
    reported.
    """
    code = (
        ""
        if node_fact is None or node_fact.value == fact.value
        else rule.differs_code
        if node_fact.value
        else rule.missing_code
    )
    if node_fact is not None and code:
        value = node_fact.value
        yield (
            rule.severity,
            say(
                code,
                name=fact.name,
                value=value,
                other=fact.value,
                reference=comparison.reference,
                by=fact.referenced_by,
            ),
        )


def _is_own_host_entry(comparison: ComparedService, fact: ReadinessFact) -> bool:
    """Return whether the nodes differ in a host name only because each has an entry for itself in /etc/hosts."""
    if fact.kind != "host":
        return False
    if node_address := comparison.node_value("host", fact.name):
        address_by_node = {comparison.reference: fact.value, comparison.node: node_address}
        return is_same_host(fact.name, address_by_node, comparison.address_owners)
    # The name is not needed if the service names only the node that it is on, on both nodes.
    return (
        is_name_of(fact.name, comparison.reference)
        and any(is_name_of(host.name, comparison.node) for host in comparison.node_facts("host"))
        and not any(is_name_of(host.name, comparison.node) for host in comparison.reference_facts("host"))
    )


def _needs_no_message(comparison: ComparedService, fact: ReadinessFact) -> bool:
    """Return whether a missing directory needs no message, because another message reports it or it is created at run
    time.
    """
    is_queue = (
        fact.name.startswith("/var/spool/") and fact.name.count("/") > 3
    )  # Postfix makes these at its first start.
    return fact.kind == "made" and (
        is_queue
        or is_created_at_runtime(fact.name, "folder")
        or comparison.facts_on_reference.get(("path", fact.name)) is not None
    )
