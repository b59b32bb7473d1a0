"""Moves resources away from the disks that the built-in check reports as failed, as `node-health-strategy` asks.

Nobody has configured that check, and Pacemaker has none. So it counts as red only for the resources that use the disk,
and only if everything that would run without it still runs somewhere. Constraints, capacities and promotion scores all
bear on that, so the plans with and without the check are compared.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from quorate.model.state.failed_disks import MOUNTS_ATTRIBUTE, uses_failed_disk

from ..cluster import PRIMITIVE, Cluster, Role
from ..cluster.queries import parameters
from ..constraints import Constraints
from ..constraints.locations import tolerates_bad_health
from ..placement import Placement, Restrictions
from . import Draft


def avoid_failed_disks(plan: Callable[[Restrictions], Draft], restrictions: Restrictions) -> Draft:
    """Return the draft that `plan` makes with those bans that cost no service. Each round has fewer bans."""
    baseline = plan(restrictions)
    bans = _find_bans(baseline.cluster)
    while bans:
        candidate = plan(replace(restrictions, disk_bans=bans))
        lost_services = _list_services(baseline.placement) - _list_services(candidate.placement)
        if not lost_services:
            return candidate
        needed_ids = _with_primaries(baseline.constraints, {top_id for top_id, _, _ in lost_services})
        if not (costly_bans := {ban for ban in bans if ban[0] in needed_ids}):
            break
        bans -= costly_bans
    return baseline


def _find_bans(cluster: Cluster) -> frozenset[tuple[str, str]]:
    if cluster.options.node_health_strategy == "none":
        return frozenset()
    may_starts_wait = not cluster.has_quorum or any(node.unclean for node in cluster.nodes)
    return frozenset(
        (rsc.top.id, node.name)
        for node in cluster.nodes
        if (mounts := node.attributes.get(MOUNTS_ATTRIBUTE))
        for rsc in cluster.all_resources
        if rsc.kind is PRIMITIVE
        and not rsc.is_bundled
        and not tolerates_bad_health(rsc.top)
        and not (may_starts_wait and node in rsc.top.running_on)
        and uses_failed_disk(mounts, parameters(rsc, node).values())
    )


def _list_services(placement: Placement) -> set[tuple[str, str, Role]]:
    """Return the top-level ID, the name and the roles of whatever has a node. One anonymous instance is enough."""
    return {
        (rsc.top.id, rsc.id if rsc.unique else rsc.definition.id, role)
        for rsc, assignment in placement.assignments.items()
        for role in (Role.STARTED, Role.PROMOTED)
        if assignment.role >= role
    }


def _with_primaries(constraints: Constraints, top_ids: set[str]) -> set[str]:
    """Return these top-level resources, and those on whose placement they depend."""
    dependencies = [(tie.dependent.top.id, tie.primary.top.id) for tie in constraints.colocations if tie.mandatory]
    while primary_ids := {primary for dependent, primary in dependencies if dependent in top_ids} - top_ids:
        top_ids = top_ids | primary_ids
    return top_ids
