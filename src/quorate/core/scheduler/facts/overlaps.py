"""Applies `overlap=harmless` to the status: a lost node does not hold up a harmless service, and of two copies one stays.

The copy that stays is not restarted, and nothing that depends on it is. The other copy is only stopped.
"""

from __future__ import annotations

from quorate.model.addresses.reports import ADDRESS_AGENT, address_trouble
from quorate.model.cib.overlap import FAILOVER_ATTRIBUTE_PREFIX
from quorate.model.values import score_or_zero

from ..working_set import Node, Resource, ResourceVariant, WorkingSet
from .failcounts import parse_score_integer
from .in_flight import pending_operations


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
    for top in ws.resources if ws.overlaps.harmless_ids else ():
        for unit in top.children if top.kind is ResourceVariant.CLONE else [top]:
            members = [member for member in unit.children or [unit] if member.is_harmless and member.managed]
            doubled = [member for member in members if _online_hosts(member) and len(_copy_hosts(member)) > 1]
            if doubled:
                survivor = min(_online_hosts(doubled[0]), key=lambda node: _survival_rank(ws, members, node))
                _keep_only(ws, unit, [member for member in doubled if survivor in member.running_on], survivor)


def _online_hosts(rsc: Resource) -> list[Node]:
    return [node for node in rsc.running_on if node.online and not node.unclean]


def _copy_hosts(rsc: Resource) -> list[Node]:
    """Return the nodes whose copy may be given up. That includes a member that is to be fenced, which gets no stop."""
    return [node for node in rsc.running_on if node.online and (not node.unclean or rsc.skips_fencing)]


def _survival_rank(ws: WorkingSet, members: list[Resource], node: Node) -> tuple[int, int, int, int]:
    """Return a key by which the best copy sorts first.

    That is the copy whose address works, then the most complete one, then the one that failed over last, because the
    clients' ARP caches point there. The lowest node ID breaks a tie, as it does between nodes that cannot talk.
    """
    return (
        sum(address_trouble(node.attributes, member.id) is not None for member in members),
        -sum(node in member.running_on and not _is_changing(ws, member, node) for member in members),
        -max(parse_score_integer(node.attributes.get(FAILOVER_ATTRIBUTE_PREFIX + rsc.id, "0")) for rsc in members),
        score_or_zero(node.id),
    )


def _is_changing(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return whether the copy on this node is only starting, or is already stopping."""
    return any(
        pending.rsc is rsc and pending.node is node and pending.op.task in ("start", "stop")
        for pending in pending_operations(ws)
    )


def _keep_only(ws: WorkingSet, unit: Resource, members: list[Resource], survivor: Node) -> None:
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
        member.start_pending &= _is_changing(ws, member, survivor)
    if unit.children:
        unit.running_on = [node for node in unit.running_on if any(node in rsc.running_on for rsc in unit.children)]
