"""Chooses which of several copies of a harmless service stays (decision 0630).

The copy that stays is not restarted, and nothing that depends on it is. The other copy is only stopped. The choice is
made before the constraints are known, so it is revised when they are, and again after the placement.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import dropwhile

from quorate.model.addresses.reports import ADDRESS_AGENT, address_trouble, address_verdict, probe_report
from quorate.model.cib.overlap import FAILOVER_ATTRIBUTE_PREFIX
from quorate.model.values import parse_integer, score_or_zero

from ..cluster import Cluster, Node, Resource, ResourceVariant
from ..cluster.healing import is_changing_on
from .tallies import Tallies

LocationScore = Callable[[Resource, Node], int]  # The sum of the location constraints that name exactly this resource.
_Choices = Mapping[Resource, Node | None]  # The survivors that have been chosen so far.


def needs_no_fence_device(cluster: Cluster, rsc: Resource) -> bool:
    """Return whether a cluster without a fence device manages the resource.

    A deleted resource no longer says that it was harmless. It is stopped if a harmless service remains, or if an
    `ocf:quorate:address` has been deleted too.
    """
    if not rsc.removed:
        return rsc.skips_fencing
    return bool(cluster.overlaps.harmless_ids) or any(
        other.removed and other.agent == ADDRESS_AGENT for other in cluster.resources
    )


def set_surplus_aside(cluster: Cluster, tallies: Tallies) -> bool:
    """Leave each harmless service one copy in the tallies. Return whether any had more."""
    choices: dict[Resource, Node | None] = {}
    for members in _harmless_units(cluster):
        doubled = [member for member in members if _online_hosts(member) and len(_copy_hosts(member)) > 1]
        if doubled:
            survivor = _best_host(cluster, members, _online_hosts(doubled[0]), choices, lambda rsc, node: 0)
            choices |= {member: survivor for member in doubled if survivor in member.running_on}
        elif yielded := list(dropwhile(lambda member: not _has_yielded(member), members)):
            # The survivor is in another partition. An ordinary stop might wait for a dependent on a lost node.
            choices |= {member: None for member in yielded if member.running_on == yielded[0].running_on}
    for member, choice in choices.items():
        _keep_only(
            cluster, tallies, member, cluster.node_by_name.get(cluster.assumptions.survivors.get(member.id, ""), choice)
        )
    return bool(choices)


def preferred_survivors(cluster: Cluster, location_score: LocationScore) -> dict[str, str]:
    """Return the changes to `Assumptions.survivors` that the location constraints call for."""
    choices: dict[Resource, Node] = {}
    for members in _harmless_units(cluster):
        if doubled := [member for member in members if member.surplus_nodes and member.running_on]:
            hosts = [*_online_hosts(doubled[0]), *doubled[0].surplus_nodes]
            survivor = _best_host(cluster, members, hosts, choices, location_score)
            if all(_may_survive(cluster, member, survivor) for member in doubled):
                choices |= dict.fromkeys(doubled, survivor)
    return {member.id: node.name for member, node in choices.items()}


def assigned_survivors(cluster: Cluster, node_of: Callable[[Resource], Node | None]) -> dict[str, str]:
    """Return the surplus copies on whose nodes their services have been placed. They would only be restarted."""
    return {
        member.id: node.name
        for members in _harmless_units(cluster)
        for member in members
        if member.running_on and (node := node_of(member)) is not None and _may_survive(cluster, member, node)
    }


def _harmless_units(cluster: Cluster) -> list[list[Resource]]:
    """Return the harmless primitives of each primitive, group or clone instance. Those with an address come first."""
    units = [
        [member for member in unit.children or [unit] if member.is_harmless and member.managed]
        for top in (cluster.resources if cluster.overlaps.harmless_ids else ())
        for unit in (top.children if top.kind is ResourceVariant.CLONE else [top])
    ]
    return sorted(units, key=lambda members: not _addresses_among(members))


def _addresses_among(resources: Sequence[Resource]) -> list[Resource]:
    return [rsc for rsc in resources if rsc.is_harmless and rsc.agent == ADDRESS_AGENT]


def _has_yielded(rsc: Resource) -> bool:
    troubles = filter(None, (address_trouble(node.attributes, rsc.id) for node in _online_hosts(rsc)))
    return any(trouble.has_yielded and trouble.obstacle and trouble.obstacle.kind == "node" for trouble in troubles)


def _service_reports(resources: Sequence[Resource], node: Node) -> Iterator[bool]:
    """Yield whether the node has served during a split, for each of the addresses about which it says that."""
    for rsc in _addresses_among(resources):
        if (report := probe_report(node.attributes, rsc.id)) is not None and report.has_served is not None:
            yield report.has_served


def _do_all_report(resources: Sequence[Resource], nodes: list[Node]) -> bool:
    return all(list(_service_reports(resources, node)) for node in nodes)


def _online_hosts(rsc: Resource) -> list[Node]:
    return [node for node in rsc.running_on if node.online and not node.unclean]


def _copy_hosts(rsc: Resource) -> list[Node]:
    """Return the nodes whose copy may be given up. That includes a member that is to be fenced, which gets no stop."""
    return [node for node in rsc.running_on if node.online and (not node.unclean or rsc.skips_fencing)]


def _best_host(
    cluster: Cluster, members: list[Resource], nodes: list[Node], choices: _Choices, location_score: LocationScore
) -> Node:
    """Return the node of the best copy: the one whose address works, then the most complete one, then by its claim.

    The lowest node ID breaks a tie, as it does between nodes that cannot talk.
    """
    return min(
        nodes,
        key=lambda node: (
            sum(address_trouble(node.attributes, member.id) is not None for member in members),
            -sum(
                node in (*rsc.running_on, *rsc.surplus_nodes) and not is_changing_on(cluster, rsc, node)
                for rsc in members
            ),
            _claim_rank(cluster, members, node, nodes, choices, location_score),
            score_or_zero(node.id),
        ),
    )


def _claim_rank(
    cluster: Cluster,
    members: list[Resource],
    node: Node,
    nodes: list[Node],
    choices: _Choices,
    location_score: LocationScore,
) -> tuple[int, ...]:
    """Return a key by which the best claim sorts first.

    An address stays where it has served, or else on a node that has been fit for a while, at the higher location score
    as in VRRP, or where it was before the split. Another service stays where the addresses do. Without such reports, as
    for IPaddr2 or an older release, the copy that failed over last stays, because the clients' ARP caches may point there.
    """
    failed_over_at = max(
        parse_integer(node.attributes.get(FAILOVER_ATTRIBUTE_PREFIX + rsc.id, "0")) or 0 for rsc in members
    )
    if _do_all_report(members, nodes):
        score = sum(location_score(rsc, node) for rsc in dict.fromkeys([members[0].top, *members]))
        verdicts = filter(None, (address_verdict(node.attributes, rsc.id) for rsc in members))
        is_settling = any(verdict.is_settling for verdict in verdicts)
        return -sum(_service_reports(members, node)), is_settling, -score, failed_over_at
    addresses = _addresses_among(cluster.all_resources) if _do_all_report(cluster.all_resources, nodes) else []
    return -sum(
        node in rsc.running_on if rsc not in choices else choices[rsc] is node for rsc in addresses
    ), -failed_over_at


def _may_survive(cluster: Cluster, member: Resource, node: Node) -> bool:
    """Return whether the surplus copy on this node may take the place of the chosen one. Both must be healthy."""
    hosts = [*member.running_on, node]
    if node not in member.surplus_nodes or member.failed or any(failure.node is node for failure in member.failures):
        return False
    return _do_all_report(cluster.all_resources, hosts) and not any(
        is_changing_on(cluster, member, host) for host in hosts
    )


def _keep_only(cluster: Cluster, tallies: Tallies, member: Resource, survivor: Node | None) -> None:
    tally = tallies.resources[member.index]
    others = [tallies.nodes[node.index] for node in _copy_hosts(member) if node is not survivor]
    tally.surplus_nodes = tuple(node for node in others if node.is_healthy)
    tally.running_on = [node for node in tally.running_on if node not in others]
    if survivor is None or not is_changing_on(cluster, member, survivor):
        tally.unfinished = tuple(op._replace(begins_run=False) for op in tally.unfinished)
    if not member.blocked and all(failure.node is not survivor for failure in member.failures):
        tally.failures = tally.lost_on = ()  # The failure of a surplus copy restarts nothing.
