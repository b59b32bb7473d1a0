"""Bans an `ocf:quorate:address` from the nodes that report that they cannot serve it, and ranks the others."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.addresses.reports import ADDRESS_AGENT, AddressTrouble, address_trouble, address_verdict
from quorate.model.cib.drill_constraint import PREFER_ID_PREFIX
from quorate.model.values import INFINITY

from ..cluster import GROUP, Cause, Cluster, Node, Resource, Role
from ..cluster.healing import is_free_of_data, is_running_on
from ..cluster.queries import current_node
from ..constraints import Constraints
from ..cycles import list_reachable
from .decisions import Decisions
from .discovery import list_locations
from .readiness import required_clones, running_followers
from .scores import Scores, is_node_available


def list_address_bans(
    cluster: Cluster, constraints: Constraints, scores: Mapping[Resource, Scores]
) -> Iterator[tuple[Resource, Node, AddressTrouble]]:
    """Yield for each address the nodes that have met an obstacle, and those that are cut off from its network.

    Being cut off counts only if the service could run on a node that is not, and would lose none of its other addresses
    there. Otherwise a move would gain nothing, and a stop would take down whatever depends on the address. But a node
    that is alone gives up a harmless address without a carrier, because an absent node has probably taken it.

    A foreign machine's answer counts for all nodes. Otherwise the address's group would move, only to hear it again.
    """
    for rsc in cluster.all_resources:
        if rsc.agent_type != "address" or rsc.agent != ADDRESS_AGENT or not rsc.managed:
            continue
        troubles = {
            node.index: trouble
            for node in cluster.nodes
            if node.online and (trouble := address_trouble(node.attributes, rsc.id)) is not None
        }
        if not troubles:
            continue
        companions = list_reachable(lambda other: _list_companions(constraints, other), [rsc])
        clones = required_clones(constraints, rsc) if is_free_of_data(cluster, rsc) else []
        alternatives = [
            node
            for node in cluster.nodes
            if node.index not in troubles
            and all(is_node_available(node, scores[other].by_node.get(node, -1)) for other in companions)
            and all(is_running_on(cluster, clone, node) for clone in clones)
        ]
        foreign = next(filter(_hears_foreign_machine, troubles.values()), None)
        for node in cluster.nodes:
            trouble = troubles.get(node.index)
            if trouble is not None and (
                trouble.obstacle is not None
                or _has_better_node(companions, node, alternatives)
                or _must_release(node, trouble)
            ):
                yield rsc, node, trouble
            elif foreign is not None and node.online and node not in rsc.running_on:
                yield rsc, node, foreign


def ban_less_fit_nodes(decisions: Decisions, rsc: Resource, scores: Scores) -> Scores:
    """Keep the primitive and its addresses off nodes that flap or have only just recovered.

    It chooses among the nodes that all other rules allow, and bans one only for another that remains.
    """
    if len(nodes := decisions.open_nodes(scores.by_node)) < 2:
        return scores
    members = dict.fromkeys([*running_followers(decisions, rsc), *rsc.top.children])
    addresses = [
        member for member in members if member.agent == ADDRESS_AGENT and member.target_role is not Role.STOPPED
    ]
    verdicts = {
        node: [verdict for address in addresses if (verdict := address_verdict(node.attributes, address.id))]
        for node in nodes
    }
    holder = current_node(rsc) if all(address.running_on and not address.failed for address in addresses) else None
    for node, troubles in verdicts.items():
        trouble = next((trouble for trouble in troubles if trouble.is_flapping), None)
        trouble = trouble or next((trouble for trouble in troubles if trouble.is_settling and node is not holder), None)
        if trouble is None or any(_is_moved_to(decisions, member, node, trouble) for member in members):
            continue
        rivals = [other for other in nodes if other is not node and _is_no_worse(verdicts[other], troubles)]
        has_steady_rival = any(_is_steady(verdicts[other], is_served=holder is node) for other in rivals)
        if holder in rivals or (trouble.is_flapping and has_steady_rival):
            scores = scores.ban([node], Cause.ADDRESS, trouble)
    return scores


def _is_no_worse(troubles: list[AddressTrouble], others: list[AddressTrouble]) -> bool:
    """Return whether a node with `troubles` can serve, and fails no more checks than one with `others`."""
    count, other_count = (sum(len(trouble.failed_checks) for trouble in side) for side in (troubles, others))
    return count <= other_count and not any(trouble.cannot_serve for trouble in troubles)


def _is_steady(troubles: list[AddressTrouble], *, is_served: bool) -> bool:
    return not any(trouble.is_flapping or (trouble.is_settling and is_served) for trouble in troubles)


def _is_moved_to(decisions: Decisions, rsc: Resource, node: Node, trouble: AddressTrouble) -> bool:
    """Return whether a `crm resource move` has asked for this node since its last fault."""
    return any(
        node in location.scores and location.id.startswith(PREFER_ID_PREFIX) and location.id not in trouble.old_moves
        for location in list_locations(decisions.problem.constraints, rsc)
    )


def _has_better_node(companions: list[Resource], node: Node, alternatives: list[Node]) -> bool:
    return any(_cut_off_ids(companions, other) <= _cut_off_ids(companions, node) for other in alternatives)


def _cut_off_ids(resources: list[Resource], node: Node) -> set[str]:
    """Return the IDs of the wanted harmless addresses among the resources whose network the node does not reach."""
    return {
        rsc.id
        for rsc in resources
        if rsc.is_harmless
        and rsc.target_role is not Role.STOPPED
        and (trouble := address_trouble(node.attributes, rsc.id)) is not None
        and trouble.is_disconnected
    }


def _must_release(node: Node, trouble: AddressTrouble) -> bool:
    """Return whether a lone node gives up its address. A service with data is never stopped for that."""
    return trouble.is_alone and all(rsc.is_harmless or rsc.is_fencing_device for rsc in node.running_resources)


def _hears_foreign_machine(trouble: AddressTrouble) -> bool:
    """Return whether the node still hears one. Without a carrier, it would never notice that the machine has gone."""
    return not trouble.is_disconnected and trouble.obstacle is not None and trouble.obstacle.kind == "foreign"


def _list_companions(constraints: Constraints, rsc: Resource) -> Iterator[Resource]:
    """Yield the resources that are directly bound to run on the same node."""
    if rsc.parent is not None and rsc.parent.kind is GROUP:
        yield rsc.parent
    if rsc.kind is GROUP:
        yield from rsc.children
    yield from (tie.primary for tie in constraints.by_dependent.get(rsc, ()) if tie.score >= INFINITY)
    dependents = (tie.dependent for tie in constraints.by_primary.get(rsc, ()) if tie.score >= INFINITY)
    yield from (dependent for dependent in dependents if dependent.running_on)
