"""What the nodes of a running cluster report about its virtual IPs, and the points of the health summary about that.

A report counts only if its node is online and it is about the IP that is configured now.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address

import msgspec
from msgspec.structs import replace

from quorate.core.scheduler.cluster import Cluster, Node, Resource, Role
from quorate.core.scheduler.cluster.queries import parameters
from quorate.core.scheduler.constraints import Constraints
from quorate.model.addresses.parameters import AddressParameterError, parse_address_parameters
from quorate.model.addresses.remedies import agent_change_command
from quorate.model.addresses.reports import (
    ADDRESS_AGENT,
    STOCK_ADDRESS_AGENTS,
    AddressTrouble,
    ProbeReport,
    address_verdict,
    probe_report,
)
from quorate.model.addresses.trouble_messages import format_disconnection, format_trouble
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.values import INFINITY
from quorate.model.words import in_words

from .findings import HealthStatement, make_point
from .point_text import format_point, format_point_with_command


class AddressState(msgspec.Struct, frozen=True, kw_only=True):
    """One virtual IP with the current reports about it, by node."""

    rsc: Resource
    ip: str
    troubles: Mapping[str, AddressTrouble]
    probes: Mapping[str, ProbeReport]
    # For a stock IPaddr2: the command that makes it follow the carrier. It is "" if the other agent would refuse the
    # parameters.
    agent_change: str = ""

    @property
    def is_stock(self) -> bool:
        return self.rsc.agent != ADDRESS_AGENT

    @property
    def holders(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.rsc.running_on if node.online)

    @property
    def disconnected_nodes(self) -> tuple[str, ...]:
        return tuple(node for node, trouble in self.troubles.items() if trouble.is_disconnected)

    @property
    def failing_nodes(self) -> set[str]:
        """The nodes from which a check bans the address."""
        return {
            node for node, trouble in self.troubles.items() if any(check.is_fatal for check in trouble.failed_checks)
        }

    @property
    def is_unreachable(self) -> bool:
        """Whether the address is started, but only on nodes that are cut off from its network."""
        return bool(self.holders) and {*self.holders} <= {*self.disconnected_nodes}

    @property
    def waiting_node(self) -> str:
        """The node that does not start the address because another node still answers for it, or ""."""
        waiting_nodes = (
            node for node, trouble in self.troubles.items() if trouble.obstacle and trouble.obstacle.kind == "node"
        )
        return "" if self.rsc.running_on else next(waiting_nodes, "")


def address_states(cluster: Cluster) -> tuple[AddressState, ...]:
    """Return the state of each virtual IP that the nodes report on. Clones and invalid addresses are left out."""
    return tuple(
        _address_state(cluster, rsc, ip)
        for rsc in cluster.all_resources
        if (rsc.agent == ADDRESS_AGENT or rsc.agent in STOCK_ADDRESS_AGENTS)
        and not rsc.removed
        and rsc.top_with_bundle.bundle is None
        and rsc.enclosing_clone is None
        and (
            ip := next(
                filter(None, (_configured_ip(cluster, rsc, node) for node in (*rsc.running_on, *cluster.nodes))), ""
            )
        )
    )


def _address_state(cluster: Cluster, rsc: Resource, ip: str) -> AddressState:
    troubles, probes = {}, {}
    for node in (node for node in cluster.ordered_nodes if node.online):
        node_ip = _configured_ip(cluster, rsc, node)
        if (trouble := address_verdict(node.attributes, rsc.id)) is not None and trouble.ip == node_ip:
            troubles[node.name] = trouble
        if (report := probe_report(node.attributes, rsc.id)) is not None and report.ip == node_ip:
            probes[node.name] = report
    return AddressState(rsc=rsc, ip=ip, troubles=troubles, probes=probes, agent_change=_agent_change(cluster, rsc))


def _configured_ip(cluster: Cluster, rsc: Resource, node: Node) -> str:
    """Return the canonical form of the resource's IP on this node, or "" if it is invalid."""
    try:
        return str(ip_address(parameters(rsc, node).get("ip", "")))
    except ValueError:
        return ""


def _agent_change(cluster: Cluster, rsc: Resource) -> str:
    if rsc.agent == ADDRESS_AGENT:
        return ""
    try:
        for node in cluster.nodes:
            parse_address_parameters(parameters(rsc, node))
    except AddressParameterError:
        return ""
    # The resource has a copy into which the template is merged.
    primitives = cluster.cib.iterfind("configuration/resources//primitive")
    return next((agent_change_command(primitive) for primitive in primitives if primitive.get("id") == rsc.id), "")


def unreachable_resources(cluster: Cluster) -> dict[str, Sentence]:
    """Return the addresses that run but cannot be reached, and their groups: the reason, by resource ID."""
    return {
        rsc.id: format_point(replace(_unreachable_point(cluster, address), next_step=""), cluster.now)
        for address in address_states(cluster)
        if address.is_unreachable
        for rsc in (address.rsc, address.rsc.top)
    }


def unreachable_notes(cluster: Cluster, rsc: Resource) -> Iterator[Sentence]:
    """Yield a message for each address of the resource that cannot be reached, with the command that moves it."""
    for address in address_states(cluster):
        if address.is_unreachable and rsc in (address.rsc, address.rsc.top):
            point = _unreachable_point(cluster, address)
            yield (
                format_point_with_command(point, cluster.now)
                if point.has_condition
                else format_point(point, cluster.now)
            )


def address_notes(cluster: Cluster, rsc: Resource) -> Iterator[LocalizedText]:
    """Yield why an address of the resource cannot be reached, or what keeps it from starting."""
    yield from unreachable_notes(cluster, rsc)
    if reason := obstacle_reason(address_states(cluster), rsc):
        yield reason


def awaited_service_ids(constraints: Constraints, addresses: Sequence[AddressState]) -> frozenset[str]:
    """Return the top-level resources that are stopped here only because an absent node still serves their address.

    These are the address's own service and the harmless ones that must run with it.
    """
    services = {address.rsc.top.id for address in addresses if address.waiting_node}
    pending = [part for address in addresses if address.waiting_node for part in (address.rsc, address.rsc.top)]
    while pending:
        for colocation in constraints.by_primary.get(pending.pop(), ()):
            dependent = colocation.dependent.top
            is_harmless = all(part.skips_fencing for part in dependent.children or [dependent])
            if colocation.score >= INFINITY and is_harmless and dependent.id not in services:
                services.add(dependent.id)
                pending += [dependent, *dependent.children]
    return frozenset(services)


def obstacle_reason(addresses: Sequence[AddressState], rsc: Resource) -> LocalizedText:
    """Return what keeps a stopped address of this resource from starting, or ""."""
    reasons = (
        format_trouble(node, trouble)
        for address in addresses
        if address.rsc.top is rsc.top and not address.rsc.running_on
        for node, trouble in address.troubles.items()
        if trouble.obstacle is not None
    )
    return next(reasons, "")


def unreachable_points(cluster: Cluster, addresses: Sequence[AddressState]) -> Iterator[HealthStatement]:
    """Yield a point for each address that is started and cannot be reached."""
    return (_unreachable_point(cluster, address) for address in addresses if address.is_unreachable)


def awaited_points(addresses: Sequence[AddressState]) -> Iterator[HealthStatement]:
    """Yield a point for each address that an absent node still serves. That is no outage."""
    for address in addresses:
        if node := address.waiting_node:
            obstacle = address.troubles[node].obstacle
            assert obstacle is not None
            point = make_point(
                "notice", "served-there", name=address.rsc.id, ip=address.ip, holder=obstacle.node, node=node
            )
            yield replace(point, services=(address.rsc.top.id,))


def _unreachable_point(cluster: Cluster, address: AddressState) -> HealthStatement:
    rsc, holder = address.rsc, address.holders[0]
    point = replace(
        make_point("error", "unreachable", name=rsc.id, ip=address.ip),
        services=(rsc.top.id,),
        reason=format_disconnection(holder, address.troubles[holder]),
    )
    has_other_node = any(
        node.online and not node.is_remote_or_guest and node.name not in address.troubles for node in cluster.nodes
    )
    if address.agent_change and has_other_node:
        return replace(point, next_step=say("cluster.stock-stays"), commands=(address.agent_change,))
    return replace(
        point, next_step=_advise_on(holder, address.troubles[holder]), commands=(f"quorate explain {rsc.id}",)
    )


def _advise_on(node: str, trouble: AddressTrouble) -> Sentence:
    if trouble.failed_checks and not trouble.cannot_serve:
        return say("address.repair-check", node=node)
    lacks_interface = trouble.is_nic_missing or trouble.is_nic_gone or not trouble.nic
    return say("outage.check-interface") if lacks_interface else say("cluster.check-cable")


def standby_points(addresses: Sequence[AddressState]) -> Iterator[HealthStatement]:
    """Yield a point for each node that could not serve a running address, because it is cut off from its network."""
    for address in addresses:
        for node in address.disconnected_nodes if address.holders else ():
            if node not in address.holders:
                point = make_point("warning", "next-carrier", name=address.rsc.id, ip=address.ip, node=node)
                yield _with_advice(point, address, node, format_disconnection(node, address.troubles[node]))


def _with_advice(point: HealthStatement, address: AddressState, node: str, reason: Sentence) -> HealthStatement:
    step = _advise_on(node, address.troubles[node])
    return replace(point, services=(address.rsc.top.id,), reason=reason, next_step=step)


def unfit_points(addresses: Sequence[AddressState]) -> list[HealthStatement]:
    """Return a point for each node whose check fails or whose NIC flaps. A group gets one for each reason."""
    points: dict[tuple[str, str], HealthStatement] = {}
    for address in addresses:
        for node, trouble in address.troubles.items():
            if trouble.is_degraded and not trouble.cannot_serve and address.rsc.target_role is not Role.STOPPED:
                code = "unfit-holder" if node in address.holders else "unfit-standby"
                point = make_point("warning", code, name=address.rsc.id, ip=address.ip, node=node)
                reason = format_trouble(node, trouble)
                points.setdefault((address.rsc.top.id, in_words(reason)), _with_advice(point, address, node, reason))
    return sorted(points.values(), key=lambda point: point.code != "unfit-holder")


def conflict_points(addresses: Sequence[AddressState]) -> Iterator[HealthStatement]:
    """Yield a point for each running address for which a machine outside the cluster answers too."""
    for address in addresses:
        macs = tuple(sorted({report.foreign_mac for report in address.probes.values()} - {""}))
        if macs and address.holders:
            yield replace(
                make_point("warning", "address-conflict", name=address.rsc.id, ip=address.ip, macs=macs),
                services=(address.rsc.top.id,),
                next_step=say("cluster.remove-foreign"),
            )
