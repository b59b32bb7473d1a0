"""Moves resources away from the disks that the built-in check reports as failed, as `node-health-strategy` asks.

Nobody has configured that check, and Pacemaker has none. So it counts as red only for the resources that use the disk,
and only if everything that would run without it still runs somewhere. Constraints, capacities and promotion scores all
bear on that, so the plans with and without the check are compared.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, TypeVar

from quorate.model.state.failed_disks import MOUNTS_ATTRIBUTE, uses_failed_disk
from quorate.model.values import is_true

from ..constraints.locations import add_location
from ..facts.options import health_score
from ..facts.resource_options import parameters
from ..working_set import ResourceVariant, Role, WorkingSet


class _Plan(Protocol):
    working_set: WorkingSet | None


PlanT = TypeVar("PlanT", bound=_Plan)
DiskBans = frozenset[tuple[str, int]]  # the ID of a top-level resource, and the index of a node
PASSES_MAX = 3  # If these find no harmless plan, nothing moves.


def avoid_failed_disks(plan: Callable[[DiskBans], PlanT]) -> PlanT:
    """Return the schedule that `plan` makes with those bans that cost no service."""
    baseline = plan(frozenset())
    assert baseline.working_set is not None
    bans = _find_bans(baseline.working_set)
    for _ in range(PASSES_MAX):
        if not bans:
            break
        candidate = plan(bans)
        assert candidate.working_set is not None
        lost_services = _list_services(baseline.working_set) - _list_services(candidate.working_set)
        if not lost_services:
            return candidate
        needed_ids = _with_primaries(baseline.working_set, {top_id for top_id, _, _ in lost_services})
        bans = frozenset(ban for ban in bans if ban[0] not in needed_ids)
    return baseline


def apply_disk_bans(ws: WorkingSet, bans: DiskBans) -> None:
    """Give the nodes of `bans` the score of a red node."""
    for rsc in ws.resources if bans else ():
        for node in ws.nodes:
            if (rsc.id, node.index) in bans:
                add_location(ws, ws.options.node_health_strategy, rsc).scores[node.index] = health_score(ws, "red")


def _find_bans(ws: WorkingSet) -> DiskBans:
    if ws.options.node_health_strategy == "none":
        return frozenset()
    may_starts_wait = not ws.has_quorum or any(node.unclean for node in ws.nodes)
    return frozenset(
        (rsc.top.id, node.index)
        for node in ws.nodes
        if (mounts := node.attributes.get(MOUNTS_ATTRIBUTE))
        for rsc in ws.all_resources
        if rsc.kind is ResourceVariant.PRIMITIVE
        and not is_true(rsc.top.meta.get("allow-unhealthy-nodes"))
        and not (may_starts_wait and node in rsc.top.running_on)
        and uses_failed_disk(mounts, parameters(ws, rsc, node).values())
    )


def _list_services(ws: WorkingSet) -> set[tuple[str, str, Role]]:
    """Return the top-level ID, the name and the roles of whatever has a node. One anonymous instance is enough."""
    return {
        (rsc.top.id, rsc.id if rsc.unique else rsc.id.partition(":")[0], role)
        for rsc in ws.all_resources
        if rsc.kind is ResourceVariant.PRIMITIVE and rsc.assigned_node is not None
        for role in (Role.STARTED, Role.PROMOTED)
        if rsc.next_role >= role
    }


def _with_primaries(ws: WorkingSet, top_ids: set[str]) -> set[str]:
    """Return these top-level resources, and those on whose placement they depend."""
    dependencies = [
        (rsc.top.id, colocation.primary.top.id)
        for rsc in ws.all_resources
        for colocation in rsc.this_with
        if colocation.mandatory
    ]
    while primary_ids := {primary for dependent, primary in dependencies if dependent in top_ids} - top_ids:
        top_ids = top_ids | primary_ids
    return top_ids
