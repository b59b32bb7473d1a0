"""Checks of the nodes' keepalived.conf files for mismatches that would make two nodes master. The split-brain detector
uses them; there is no I/O here.

VRRP instances on two nodes belong together if they share a name or a virtual IP. They must then have the same
virtual_router_id, VRRP version, authentication, advertisement interval and addresses. They must not both start as
MASTER with the same priority. Each finding is a warning, because a mismatch does not prove a split brain. The
detector's probes of the virtual IPs do that.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.detector.core import DetectorFinding, PluginState
from quorate.model.files.keepalived import KeepalivedConf, VrrpInstance
from quorate.model.sentences import LocalizedText, Sentence, say


def check_configurations(configurations: Mapping[str, KeepalivedConf]) -> tuple[DetectorFinding, ...]:
    """Return the findings within each configuration and between each pair. `configurations` is keyed by node name."""
    findings: list[DetectorFinding] = []
    names = list(configurations)
    for node in names:
        findings += _check_node(node, configurations[node])
    for index, first_node in enumerate(names):
        for second_node in names[index + 1 :]:
            findings += _check_node_pair(
                first_node, configurations[first_node].instances, second_node, configurations[second_node].instances
            )
    return tuple(findings)


def primary_nodes_by_address(configurations: Mapping[str, KeepalivedConf]) -> dict[str, str]:
    """Map each virtual IP to the node that should hold it, which is the one with the highest priority.

    The value is "" if several nodes have that priority, or if that node does not preempt the current holder.
    """
    claims_by_address: dict[str, list[tuple[int, str, bool]]] = {}
    for node, configuration in configurations.items():
        for instance in configuration.instances:
            for address in instance.addresses:
                claims_by_address.setdefault(address, []).append((instance.priority, node, instance.preempts))
    primary_by_address = {}
    for address, claims in claims_by_address.items():
        highest_priority = max(claims)[0]
        top_claims = [(node, preempts) for priority, node, preempts in claims if priority == highest_priority]
        primary_by_address[address] = top_claims[0][0] if len(top_claims) == 1 and top_claims[0][1] else ""
    return primary_by_address


def _check_node(node: str, configuration: KeepalivedConf) -> Iterator[DetectorFinding]:
    for problem in configuration.problems:
        location = say("vrrp.file-of", file=problem.file or "keepalived.conf", node=node)
        if problem.line:
            location = say("flaws.line-of", element=location, line=problem.line)
        description = say("flaws.at", place=location, problem=problem.message)
        yield _finding("keepalived-unreadable", node, description, say("vrrp.correct-it"), (node,))
    if not configuration.instances:
        description = say("vrrp.no-instance", node=node)
        yield _finding("no-instance", node, description, say("vrrp.add-instance"), (node,))
    instance_by_router_id: dict[tuple[str, int, bool], str] = {}
    for instance in configuration.instances:
        if instance.router_id is None:
            continue
        is_ipv6 = any(":" in address for address in instance.addresses)
        key = (instance.interface, instance.router_id, is_ipv6)
        if key in instance_by_router_id:
            yield _finding(
                "router-id-twice",
                f"{node}/{instance.name}",
                say(
                    "vrrp.router-id-twice",
                    node=node,
                    one=instance_by_router_id[key],
                    other=instance.name,
                    id=instance.router_id,
                    interface=instance.interface,
                ),
                say("vrrp.own-router-id"),
                (node,),
            )
        instance_by_router_id.setdefault(key, instance.name)


def _check_node_pair(
    first_node: str, first_instances: Sequence[VrrpInstance], second_node: str, second_instances: Sequence[VrrpInstance]
) -> Iterator[DetectorFinding]:
    paired_names: set[str] = set()
    for instance in first_instances:
        partner = next((candidate for candidate in second_instances if candidate.name == instance.name), None) or next(
            (candidate for candidate in second_instances if set(candidate.addresses) & set(instance.addresses)), None
        )
        if partner is not None:
            paired_names.add(partner.name)
            yield from _check_instance_pair(first_node, instance, second_node, partner)
    for instance in first_instances:
        for other_instance in second_instances:
            is_related = other_instance.name == instance.name or set(other_instance.addresses) & set(instance.addresses)
            if (
                not is_related
                and instance.router_id is not None
                and instance.router_id == other_instance.router_id
                and instance.interface == other_instance.interface
            ):
                yield _finding(
                    "router-id-clash",
                    f"{instance.name}/{other_instance.name}",
                    say(
                        "vrrp.router-id-clash",
                        one=instance.name,
                        one_node=first_node,
                        other=other_instance.name,
                        other_node=second_node,
                        id=instance.router_id,
                        interface=instance.interface,
                    ),
                    say("vrrp.other-router-id"),
                    (first_node, second_node),
                )


def _check_instance_pair(
    first_node: str, instance: VrrpInstance, second_node: str, partner: VrrpInstance
) -> Iterator[DetectorFinding]:
    """Yield the findings for two instances that belong together."""
    for code, description, remedy in (
        *_differences(first_node, instance, second_node, partner),
        *_conflicts(first_node, instance, second_node, partner),
    ):
        yield _finding(code, instance.name, description, remedy, (first_node, second_node))


def _differences(
    first_node: str, instance: VrrpInstance, second_node: str, partner: VrrpInstance
) -> Iterator[tuple[str, Sentence, Sentence]]:
    """Yield (code, description, remedy) for each setting that must be equal and is not."""
    name = instance.name
    if instance.router_id != partner.router_id:
        first_id, second_id = _format_router_id(instance.router_id), _format_router_id(partner.router_id)
        description = say(
            "vrrp.router-id-mismatch", instance=name, id=first_id, one=first_node, other_id=second_id, other=second_node
        )
        yield "router-id-mismatch", description, say("vrrp.same-router-id")
    if instance.version != partner.version:
        description = say(
            "vrrp.version-mismatch",
            instance=name,
            version=instance.version,
            one=first_node,
            other_version=partner.version,
            other=second_node,
        )
        yield "vrrp-version-mismatch", description, say("vrrp.same-version")
    if instance.authentication != partner.authentication:
        description = say("vrrp.authentication-mismatch", instance=name, one=first_node, other=second_node)
        yield "authentication-mismatch", description, say("vrrp.same-authentication")
    if (seconds := instance.advertisement_s) != partner.advertisement_s:
        description = say(
            "vrrp.interval-mismatch",
            instance=name,
            seconds=seconds,
            one=first_node,
            other_seconds=partner.advertisement_s,
            other=second_node,
        )
        yield "interval-mismatch", description, say("vrrp.same-interval")
    if unshared_addresses := tuple(sorted(set(instance.addresses) ^ set(partner.addresses))):
        description = say(
            "vrrp.addresses-mismatch", instance=name, addresses=unshared_addresses, one=first_node, other=second_node
        )
        yield "addresses-mismatch", description, say("vrrp.same-addresses")


def _conflicts(
    first_node: str, instance: VrrpInstance, second_node: str, partner: VrrpInstance
) -> Iterator[tuple[str, Sentence, Sentence]]:
    """Yield (code, description, remedy) for settings that are valid on each node alone but conflict with each other."""
    if instance.state == partner.state == "MASTER" and instance.priority == partner.priority:
        description = say(
            "vrrp.both-master", instance=instance.name, one=first_node, other=second_node, priority=instance.priority
        )
        yield "both-master", description, say("vrrp.make-one-backup")
    if bool(instance.peers) != bool(partner.peers):
        yield (
            "method-mismatch",
            say("vrrp.method-mismatch", instance=instance.name, one=first_node, other=second_node),
            say("vrrp.same-method"),
        )


def _finding(
    code: str, subject: str, description: Sentence, remedy: Sentence, nodes: tuple[str, ...]
) -> DetectorFinding:
    return DetectorFinding(
        state=PluginState.WARNING, code=code, subject=subject, problem=description, remedy=remedy, nodes=nodes
    )


def _format_router_id(router_id: int | None) -> LocalizedText:
    return say("vrrp.not-given") if router_id is None else str(router_id)
