"""Applies `overlap=harmless` to the status: a lost node does not hold up a harmless service, and of two copies one stays.

The copy that stays is not restarted, and nothing that depends on it is. The other copy is only stopped. The choice is
made before the constraints are known, so it is revised when they are, and again after the placement.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import dropwhile

from quorate.model.addresses.reports import ADDRESS_AGENT, address_trouble, address_verdict, probe_report
from quorate.model.cib.overlap import FAILOVER_ATTRIBUTE_PREFIX
from quorate.model.values import score_or_zero

from ..working_set import Node, Resource, ResourceVariant, WorkingSet
from .failcounts import parse_score_integer
from .healing import is_changing_on


def is_history_void(ws: WorkingSet, node: Node, resource: str) -> bool:
    """Return whether the resource counts as stopped on the node, because it is harmless and the node is lost.

    The cluster still waits for a node that has left with its services running, or whose failover is postponed.
    """
    if node.online or node.is_remote_or_guest or node.maintenance or node.index in ws.stage_cache.get("waited_for", ()):
        return False
    if not ws.overlaps.is_harmless(resource):
        return False
    name = resource.partition(":")[0]
    rsc = ws.resource_by_id.get(name) or ws.resource_by_id.get(f"{name}:0")
    return rsc is not None and rsc.managed and rsc.skips_fencing


def needs_no_fence_device(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether a cluster without a fence device manages the resource.

    A deleted resource no longer says that it was harmless. It is stopped if a harmless service remains, or if an
    `ocf:quorate:address` has been deleted too.
    """
    if not rsc.removed:
        return rsc.skips_fencing
    return bool(ws.overlaps.harmless_ids) or any(
        other.removed and other.agent == ADDRESS_AGENT for other in ws.resources
    )


def resolve_overlaps(ws: WorkingSet) -> None:
    """Choose the surviving copy of each harmless service that runs on several nodes. Call this before placement."""
    for unit, members in _harmless_units(ws):
        doubled = [member for member in members if _online_hosts(member) and len(_copy_hosts(member)) > 1]
        if doubled:
            survivor = _best_host(ws, members, _online_hosts(doubled[0]))
            _keep_only(ws, unit, [member for member in doubled if survivor in member.running_on], survivor)
        elif yielded := list(dropwhile(lambda member: not _has_yielded(member), members)):
            # The survivor is in another partition. An ordinary stop might wait for a dependent on a lost node.
            _keep_only(ws, unit, [member for member in yielded if member.running_on == yielded[0].running_on], None)


def keep_preferred_copies(ws: WorkingSet) -> None:
    """Choose again, now that the location constraints are known. Call this before the stickiness is applied."""
    for unit, members in _harmless_units(ws):
        if doubled := [member for member in members if member.surplus_nodes and member.running_on]:
            survivor = _best_host(ws, members, _online_hosts(doubled[0]) + doubled[0].surplus_nodes)
            _change_survivor(ws, unit, doubled, survivor)


def keep_assigned_copies(ws: WorkingSet) -> None:
    """Keep a surplus copy on whose node the service has been placed, as in a failback. It would only be restarted."""
    for unit, members in _harmless_units(ws):
        for member in members:
            if member.surplus_nodes and member.running_on and member.assigned_node is not None:
                _change_survivor(ws, unit, [member], member.assigned_node)


def _harmless_units(ws: WorkingSet) -> list[tuple[Resource, list[Resource]]]:
    """Return each primitive, group or clone instance with its harmless primitives. Those with an address come first."""
    units = [
        (unit, [member for member in unit.children or [unit] if member.is_harmless and member.managed])
        for top in (ws.resources if ws.overlaps.harmless_ids else ())
        for unit in (top.children if top.kind is ResourceVariant.CLONE else [top])
    ]
    return sorted(units, key=lambda pair: not _addresses_among(pair[1]))


def _addresses_among(resources: list[Resource]) -> list[Resource]:
    return [rsc for rsc in resources if rsc.is_harmless and rsc.agent == ADDRESS_AGENT]


def _has_yielded(rsc: Resource) -> bool:
    troubles = filter(None, (address_trouble(node.attributes, rsc.id) for node in _online_hosts(rsc)))
    return any(trouble.has_yielded and trouble.obstacle and trouble.obstacle.kind == "node" for trouble in troubles)


def _service_reports(resources: list[Resource], node: Node) -> Iterator[bool]:
    """Yield whether the node has served during a split, for each of the addresses about which it says that."""
    for rsc in _addresses_among(resources):
        if (report := probe_report(node.attributes, rsc.id)) is not None and report.has_served is not None:
            yield report.has_served


def _do_all_report(resources: list[Resource], nodes: list[Node]) -> bool:
    return all(list(_service_reports(resources, node)) for node in nodes)


def _online_hosts(rsc: Resource) -> list[Node]:
    return [node for node in rsc.running_on if node.online and not node.unclean]


def _copy_hosts(rsc: Resource) -> list[Node]:
    """Return the nodes whose copy may be given up. That includes a member that is to be fenced, which gets no stop."""
    return [node for node in rsc.running_on if node.online and (not node.unclean or rsc.skips_fencing)]


def _best_host(ws: WorkingSet, members: list[Resource], nodes: list[Node]) -> Node:
    """Return the node of the best copy: the one whose address works, then the most complete one, then by its claim.

    The lowest node ID breaks a tie, as it does between nodes that cannot talk.
    """
    return min(
        nodes,
        key=lambda node: (
            sum(address_trouble(node.attributes, member.id) is not None for member in members),
            -sum(node in rsc.running_on + rsc.surplus_nodes and not is_changing_on(ws, rsc, node) for rsc in members),
            _claim_rank(ws, members, node, nodes),
            score_or_zero(node.id),
        ),
    )


def _claim_rank(ws: WorkingSet, members: list[Resource], node: Node, nodes: list[Node]) -> tuple[int, ...]:
    """Return a key by which the best claim sorts first.

    An address stays where it has served, or else on a node that has been fit for a while, at the higher location score
    as in VRRP, or where it was before the split. Another service stays where the addresses do. Without such reports, as
    for IPaddr2 or an older release, the copy that failed over last stays, because the clients' ARP caches may point there.
    """
    failed_over_at = max(
        parse_score_integer(node.attributes.get(FAILOVER_ATTRIBUTE_PREFIX + rsc.id, "0")) for rsc in members
    )
    if _do_all_report(members, nodes):
        locations = [location for rsc in dict.fromkeys([members[0].top, *members]) for location in rsc.locations]
        score = sum(location.scores.get(node.index, 0) for location in locations)
        verdicts = filter(None, (address_verdict(node.attributes, rsc.id) for rsc in members))
        is_settling = any(verdict.is_settling for verdict in verdicts)
        return -sum(_service_reports(members, node)), is_settling, -score, failed_over_at
    addresses = _addresses_among(ws.all_resources) if _do_all_report(ws.all_resources, nodes) else []
    return -sum(node in rsc.running_on for rsc in addresses), -failed_over_at


def _change_survivor(ws: WorkingSet, unit: Resource, members: list[Resource], node: Node) -> None:
    """Keep the surplus copies on this node in place of the chosen ones, if all are healthy."""
    for member in members:
        hosts = [*member.running_on, node]
        if node not in member.surplus_nodes or member.failed or not _do_all_report(ws.all_resources, hosts):
            return
        if any(failure.node is node for failure in member.failures) or any(
            is_changing_on(ws, member, host) for host in hosts
        ):
            return
    for member in members:
        member.running_on = member.running_on + member.surplus_nodes
    if node not in unit.running_on:
        unit.running_on = [*unit.running_on, node]
    _keep_only(ws, unit, members, node)


def _keep_only(ws: WorkingSet, unit: Resource, members: list[Resource], survivor: Node | None) -> None:
    for member in members:
        member.surplus_nodes = [node for node in _online_hosts(member) if node is not survivor]
        other_hosts = [node for node in _copy_hosts(member) if node is not survivor]
        member.running_on = [node for node in member.running_on if node not in other_hosts]
        if not member.blocked and all(failure.node is not survivor for failure in member.failures):
            member.failed = member.stop_on_failure = False  # The failure of a surplus copy restarts nothing.
            ws.early_actions[:] = [
                (task, rsc, node, text)
                for task, rsc, node, text in ws.early_actions
                if not (task == "stop" and rsc is member and node in other_hosts)
            ]
        member.start_pending &= survivor is not None and is_changing_on(ws, member, survivor)
    if unit.children:
        unit.running_on = [node for node in unit.running_on if any(node in rsc.running_on for rsc in unit.children)]
