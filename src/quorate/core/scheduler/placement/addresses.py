"""Bans an `ocf:quorate:address` from the nodes that report that they cannot serve it, and ranks the others."""

from __future__ import annotations

from quorate.model.addresses.reports import ADDRESS_AGENT, AddressTrouble, address_trouble, address_verdict
from quorate.model.cib.detour import PREFER_ID_PREFIX
from quorate.model.values import INFINITY

from ..facts.activity import add_node_score
from ..facts.healing import is_free_of_data, is_running_on
from ..working_set import Node, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.parts import current_node
from ..working_set.reasons import Cause, Reason
from .colocations import is_node_available
from .readiness import available_nodes, awaited_clones, required_clones, running_followers


def apply_address_troubles(ws: WorkingSet) -> None:
    """Ban each address from the nodes that have met an obstacle, and from those that are cut off from its network.

    Being cut off counts only if the service could run on a node that is not, and would lose none of its other addresses
    there. Otherwise a move would gain nothing, and a stop would take down whatever depends on the address. But a node
    that is alone gives up a harmless address without a carrier, because an absent node has probably taken it.

    A foreign machine's answer counts for all nodes. Otherwise the address's group would move, only to hear it again.
    """
    for rsc in ws.all_resources:
        if rsc.agent_type != "address" or rsc.agent != ADDRESS_AGENT or not rsc.managed:
            continue
        troubles = {
            node.index: trouble
            for node in ws.nodes
            if node.online and (trouble := address_trouble(node.attributes, rsc.id)) is not None
        }
        if not troubles:
            continue
        companions = _companions(rsc)
        clones = required_clones(rsc) if is_free_of_data(ws, rsc) else []
        alternatives = [
            node
            for node in ws.nodes
            if node.index not in troubles
            and _can_run_all(companions, node)
            and all(is_running_on(ws, clone, node) for clone in clones)
        ]
        awaited_clones(ws).extend(clones)
        foreign = next(filter(_hears_foreign_machine, troubles.values()), None)
        for node in ws.nodes:
            trouble = troubles.get(node.index)
            if trouble is not None and (
                trouble.obstacle is not None
                or _has_better_node(companions, node, alternatives)
                or _must_release(node, trouble)
            ):
                _ban(rsc, node, trouble)
            elif foreign is not None and node.online and node not in rsc.running_on:
                _ban(rsc, node, foreign)


def ban_less_fit_nodes(ws: WorkingSet, rsc: Resource) -> None:
    """Keep the primitive and its addresses off nodes that flap or have only just recovered.

    It chooses among the nodes that all other rules allow, and bans one only for another that remains.
    """
    if rsc.enclosing_clone is not None or not is_free_of_data(ws, rsc) or len(nodes := available_nodes(ws, rsc)) < 2:
        return
    members = dict.fromkeys([*running_followers(rsc), *rsc.top.children])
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
        if trouble is None or any(_is_moved_to(member, node, trouble) for member in members):
            continue
        rivals = [other for other in nodes if other is not node and _is_no_worse(verdicts[other], troubles)]
        has_steady_rival = any(_is_steady(verdicts[other], is_served=holder is node) for other in rivals)
        if holder in rivals or (trouble.is_flapping and has_steady_rival):
            _ban(rsc, node, trouble)


def _is_no_worse(troubles: list[AddressTrouble], others: list[AddressTrouble]) -> bool:
    """Return whether a node with `troubles` can serve, and fails no more checks than one with `others`."""
    count, other_count = (sum(len(trouble.failed_checks) for trouble in side) for side in (troubles, others))
    return count <= other_count and not any(trouble.cannot_serve for trouble in troubles)


def _is_steady(troubles: list[AddressTrouble], *, is_served: bool) -> bool:
    return not any(trouble.is_flapping or (trouble.is_settling and is_served) for trouble in troubles)


def _is_moved_to(rsc: Resource, node: Node, trouble: AddressTrouble) -> bool:
    """Return whether a `crm resource move` has asked for this node since its last fault."""
    return any(
        reason.cause is Cause.LOCATION
        and reason.node == node.index
        and str(reason.subject).startswith(PREFER_ID_PREFIX)
        and reason.subject not in trouble.old_moves
        for reason in rsc.reasons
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


def _companions(address: Resource) -> list[Resource]:
    """Return the resources that must run on the same node as the address, and the address itself."""
    found, pending = {}, [address]
    while pending:
        rsc = pending.pop()
        if rsc.index in found:
            continue
        found[rsc.index] = rsc
        pending += [rsc.parent] if rsc.parent is not None and rsc.parent.kind is ResourceVariant.GROUP else []
        pending += rsc.children if rsc.kind is ResourceVariant.GROUP else []
        pending += [colocation.primary for colocation in rsc.this_with if colocation.score >= INFINITY]
        pending += [
            colocation.dependent
            for colocation in rsc.with_this
            if colocation.score >= INFINITY and colocation.dependent.running_on
        ]
    return list(found.values())


def _can_run_all(resources: list[Resource], node: Node) -> bool:
    return all(is_node_available(node, rsc.allowed_node_scores.get(node.index, -1)) for rsc in resources)


def _ban(rsc: Resource, node: Node, trouble: AddressTrouble) -> None:
    add_node_score(rsc, node, -INFINITY)
    rsc.reasons.append(Reason(Cause.ADDRESS, trouble, node.index, -INFINITY))
