"""Checks of the nodes' keepalived.conf files for mismatches that would make two nodes master. The split-brain detector
uses them; there is no I/O here.

VRRP instances on two nodes belong together if they share a name or a virtual IP. They must then have the same
virtual_router_id, VRRP version, authentication, advertisement interval and addresses. Their priorities must differ, or
only one may be master. Each finding is a warning, because an actual split brain shows in the probes of the addresses.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.core.detector import Judgement, PluginState
from quorate.model.files.keepalived import Instance, KeepalivedConf
from quorate.model.sentences import Said, Sentence, say


def compare(configurations: Mapping[str, KeepalivedConf]) -> tuple[Judgement, ...]:
    """Return the findings within each configuration and between each pair. `configurations` is keyed by node name."""
    findings: list[Judgement] = []
    names = list(configurations)
    for node in names:
        findings += _within(node, configurations[node])
    for place, one in enumerate(names):
        for other in names[place + 1 :]:
            findings += _between(one, configurations[one].instances, other, configurations[other].instances)
    return tuple(findings)


def primaries(configurations: Mapping[str, KeepalivedConf]) -> dict[str, str]:
    """Map each virtual IP to the node that should hold it, which is the one with the highest priority.

    The value is "" if several nodes have that priority, or if that node does not preempt the current holder.
    """
    best: dict[str, list[tuple[int, str, bool]]] = {}
    for node, configuration in configurations.items():
        for instance in configuration.instances:
            for address in instance.addresses:
                best.setdefault(address, []).append((instance.priority, node, instance.preempts))
    found = {}
    for address, claims in best.items():
        highest = max(claims)[0]
        leading = [(node, preempts) for priority, node, preempts in claims if priority == highest]
        found[address] = leading[0][0] if len(leading) == 1 and leading[0][1] else ""
    return found


def _within(node: str, configuration: KeepalivedConf) -> Iterator[Judgement]:
    for problem in configuration.problems:
        place = say("vrrp.file-of", file=problem.file or "keepalived.conf", node=node)
        if problem.line:
            place = say("flaws.line-of", element=place, line=problem.line)
        what = say("flaws.at", place=place, problem=problem.what)
        yield _finding("keepalived-unreadable", node, what, say("vrrp.correct-it"), (node,))
    if not configuration.instances:
        what = say("vrrp.no-instance", node=node)
        yield _finding("no-instance", node, what, say("vrrp.add-instance"), (node,))
    seen: dict[tuple[str, int, bool], str] = {}
    for instance in configuration.instances:
        if instance.router_id is None:
            continue
        family = any(":" in address for address in instance.addresses)
        key = (instance.interface, instance.router_id, family)
        if key in seen:
            yield _finding(
                "router-id-twice",
                f"{node}/{instance.name}",
                say(
                    "vrrp.router-id-twice",
                    node=node,
                    one=seen[key],
                    other=instance.name,
                    id=instance.router_id,
                    interface=instance.interface,
                ),
                say("vrrp.own-router-id"),
                (node,),
            )
        seen.setdefault(key, instance.name)


def _between(one: str, ours: Sequence[Instance], other: str, theirs: Sequence[Instance]) -> Iterator[Judgement]:
    paired: set[str] = set()
    for mine in ours:
        partner = next((each for each in theirs if each.name == mine.name), None) or next(
            (each for each in theirs if set(each.addresses) & set(mine.addresses)), None
        )
        if partner is not None:
            paired.add(partner.name)
            yield from _pair(one, mine, other, partner)
    for mine in ours:
        for stranger in theirs:
            related = stranger.name == mine.name or set(stranger.addresses) & set(mine.addresses)
            if (
                not related
                and mine.router_id is not None
                and mine.router_id == stranger.router_id
                and mine.interface == stranger.interface
            ):
                yield _finding(
                    "router-id-clash",
                    f"{mine.name}/{stranger.name}",
                    say(
                        "vrrp.router-id-clash",
                        one=mine.name,
                        one_node=one,
                        other=stranger.name,
                        other_node=other,
                        id=mine.router_id,
                        interface=mine.interface,
                    ),
                    say("vrrp.other-router-id"),
                    (one, other),
                )


def _pair(one: str, mine: Instance, other: str, partner: Instance) -> Iterator[Judgement]:
    """Yield the findings for two instances that belong together."""
    for code, what, remedy in (*_differences(one, mine, other, partner), *_conflicts(one, mine, other, partner)):
        yield _finding(code, mine.name, what, remedy, (one, other))


def _differences(one: str, mine: Instance, other: str, partner: Instance) -> Iterator[tuple[str, Sentence, Sentence]]:
    """Yield (code, description, remedy) for each setting that must be equal and is not."""
    name = mine.name
    if mine.router_id != partner.router_id:
        ours, theirs = _shown(mine.router_id), _shown(partner.router_id)
        what = say("vrrp.router-id-mismatch", instance=name, id=ours, one=one, other_id=theirs, other=other)
        yield "router-id-mismatch", what, say("vrrp.same-router-id")
    if mine.version != partner.version:
        what = say(
            "vrrp.version-mismatch",
            instance=name,
            version=mine.version,
            one=one,
            other_version=partner.version,
            other=other,
        )
        yield "vrrp-version-mismatch", what, say("vrrp.same-version")
    if mine.authentication != partner.authentication:
        what = say("vrrp.authentication-mismatch", instance=name, one=one, other=other)
        yield "authentication-mismatch", what, say("vrrp.same-authentication")
    if (seconds := mine.advertisement_s) != partner.advertisement_s:
        what = say(
            "vrrp.interval-mismatch",
            instance=name,
            seconds=seconds,
            one=one,
            other_seconds=partner.advertisement_s,
            other=other,
        )
        yield "interval-mismatch", what, say("vrrp.same-interval")
    if only := tuple(sorted(set(mine.addresses) ^ set(partner.addresses))):
        what = say("vrrp.addresses-mismatch", instance=name, addresses=only, one=one, other=other)
        yield "addresses-mismatch", what, say("vrrp.same-addresses")


def _conflicts(one: str, mine: Instance, other: str, partner: Instance) -> Iterator[tuple[str, Sentence, Sentence]]:
    """Yield (code, description, remedy) for settings that are valid on each node alone but conflict with each other."""
    if mine.state == partner.state == "MASTER" and mine.priority == partner.priority:
        what = say("vrrp.both-master", instance=mine.name, one=one, other=other, priority=mine.priority)
        yield "both-master", what, say("vrrp.make-one-backup")
    if bool(mine.peers) != bool(partner.peers):
        yield (
            "method-mismatch",
            say("vrrp.method-mismatch", instance=mine.name, one=one, other=other),
            say("vrrp.same-method"),
        )


def _finding(code: str, subject: str, what: Sentence, remedy: Sentence, nodes: tuple[str, ...]) -> Judgement:
    return Judgement(state=PluginState.WARNING, code=code, subject=subject, what=what, remedy=remedy, nodes=nodes)


def _shown(router_id: int | None) -> Said:
    return say("vrrp.not-given") if router_id is None else str(router_id)
