"""Keeps placement from relying on what cannot happen. See "Revisions" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from msgspec.structs import replace

from ..cluster import CLONE, GROUP, PRIMITIVE, Cluster, Node, Resource
from ..cluster.queries import instances_of, is_active_now
from ..constraints.inheritance import as_primary
from ..order.phases import work_of
from ..order.plan import Plan
from ..order.providers import find_kept_providers
from ..placement import Restrictions
from . import Draft


def keep_providers(draft: Draft) -> Restrictions:
    """Block the providers that would have to stop beneath a blocked resource."""
    plan, places = draft.plan, find_kept_providers(draft.cluster, draft.constraints)
    names = {rsc.id for rsc, node in places if plan.steps.find(rsc, "stop", node) in plan.needed}
    return replace(draft.restrictions, kept=draft.restrictions.kept | names)


def ban_futile_instances(draft: Draft) -> Restrictions:
    """Ban clones from the nodes where their instances can never start, if that harms another resource."""
    bans = draft.restrictions.futile_bans
    return replace(draft.restrictions, futile_bans=bans | (_ban_unsupported(draft) - bans or _ban_stuck(draft)))


def free_idle_capacity(draft: Draft) -> Restrictions:
    """Ban what cannot start from the nodes on which a running service has to stop for lack of room."""
    cluster, placement, plan = draft.cluster, draft.placement, draft.plan
    is_waiting = not cluster.has_quorum or any(node.unclean or node.pending for node in cluster.nodes)
    if not cluster.policy.idle_capacity or cluster.options.placement_strategy == "default" or is_waiting:
        return draft.restrictions
    crowded = {
        node
        for rsc, assignment in placement.assignments.items()
        for node in rsc.running_on
        if assignment.node is None and rsc.utilization and assignment.reported_scores.get(node, -1) >= 0
    }
    bans = set(draft.restrictions.futile_bans)
    for rsc in cluster.resources if crowded else ():
        starts = work_of(plan.steps, rsc, "start") if rsc.kind in (PRIMITIVE, GROUP) else ()
        if all(start in plan.impossible for start in starts):
            users = (start for start in starts if start.resource and start.resource.utilization and not start.is_pseudo)
            bans.update((rsc.id, start.node.name) for start in users if start.node and start.node in crowded)
    return replace(draft.restrictions, futile_bans=frozenset(bans))


def _ban_unsupported(draft: Draft) -> set[tuple[str, str]]:
    """Return bans for the instances that lack their interleaved provider, if placement has relied on one of them.

    It has if something is colocated with the clone, if an instance is to be promoted, or if another node is left over.
    A provider with few instances is banned too, so that it does not move to the node that has become emptier.
    """
    cluster = draft.cluster
    gaps = [gap for gap in draft.gaps if gap.clone.kind is CLONE and cluster.policy.stuck_instance]
    if not any(
        clone.promotable or _has_spare_node(cluster, clone) or as_primary(draft.constraints, clone)
        for clone in {gap.clone for gap in gaps}
    ):
        return set()
    bans = {(gap.clone.id, gap.node.name) for gap in gaps}
    sparse = [gap for gap in gaps if len(instances_of(gap.provider)) < len(cluster.nodes)]
    return bans | {(gap.provider.id, gap.node.name) for gap in sparse}


def _ban_stuck(draft: Draft) -> set[tuple[str, str]]:
    """An instance that waits for quorum or for fencing is not stuck, because that wait can end."""
    cluster, plan = draft.cluster, draft.plan
    if not cluster.has_quorum or plan.steps.of(None, "stonith"):
        return set()
    clones = (rsc for rsc in cluster.all_resources if rsc.kind is CLONE and is_active_now(rsc))
    stuck = [(clone, node) for clone in clones for node in _list_stuck_nodes(plan, clone)]
    is_harmful = stuck and (_has_restart(plan) or any(_has_dependent_on(draft, clone, node) for clone, node in stuck))
    return {(clone.id, node.name) for clone, node in stuck if is_harmful}


def _list_stuck_nodes(plan: Plan, clone: Resource) -> list[Node]:
    """Return the nodes of the clone's needed starts, if all are impossible and none is a recovery."""
    nodes = []
    for start in work_of(plan.steps, clone, "start"):
        if start in plan.needed and (rsc := start.resource) and start.node:
            if plan.is_taken(start) or not rsc.managed or start.node in rsc.running_on:
                return []
            nodes.append(start.node)
    return nodes


def _has_restart(plan: Plan) -> bool:
    return any(
        step.task == "stop" and not step.is_pseudo and plan.taken(step.resource, "start", step.node)
        for step in plan.inputs
    )


def _has_dependent_on(draft: Draft, clone: Resource, node: Node) -> bool:
    kinds = (PRIMITIVE, GROUP) if draft.cluster.policy.stuck_instance else (PRIMITIVE,)
    dependents = (tie.dependent for tie in as_primary(draft.constraints, clone) if tie.mandatory and tie.score > 0)
    return any(dependent.kind in kinds and node in draft.placement.nodes_of(dependent) for dependent in dependents)


def _has_spare_node(cluster: Cluster, collective: Resource) -> bool:
    return len(instances_of(collective)) < len(cluster.nodes) * (
        collective.clone.clone_node_max if collective.clone else 1
    )
