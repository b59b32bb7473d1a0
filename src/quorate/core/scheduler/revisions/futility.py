"""Keeps placement from relying on what cannot happen. See "Revisions" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from quorate.model.values import INFINITY

from ..cluster import BUNDLE, CLONE, GROUP, PRIMITIVE, Cluster, Node, Resource, Role
from ..cluster.queries import instances_of, is_active_now, primitives_below
from ..constraints.inheritance import as_primary
from ..order.edges import BLOCKS
from ..order.interleaving import withdraw_unsupported
from ..order.phases import work_of
from ..order.plan import Plan
from ..order.providers import find_kept_providers
from ..placement import Placement, Restrictions, place
from ..placement.base import is_frozen
from . import Draft


def keep_providers(draft: Draft) -> Restrictions:
    """Block the providers that would have to stop beneath a blocked resource, or that cannot restart."""
    plan, places = draft.plan, find_kept_providers(draft.cluster, draft.constraints)
    names = {rsc.id for rsc, node in places if plan.steps.find(rsc, "stop", node) in plan.needed}
    if draft.cluster.policy.blocked_restart and plan.impossible and names <= draft.restrictions.kept:
        names = {rsc.id for rsc in draft.constraints.by_primary if _has_futile_restart(draft, rsc)}
    return replace(draft.restrictions, kept=draft.restrictions.kept | names)


def ban_needless_moves(draft: Draft) -> Restrictions:
    """Keep a service that can stay from moving onto a kept instance, if its clone or one beneath it is banned there.

    Nothing else is banned there, because a ban also moves the service's other primaries, and can leave it no node.
    Moves onto a clone that is not banned itself remain, if without them some resource would not run or be promoted.
    """
    providers = filter(None, map(draft.cluster.resource_by_id.get, draft.restrictions.kept))
    kept = {(rsc.top, node) for rsc in providers if rsc.top.kind is CLONE for node in rsc.running_on}
    leaving = {(clone, node) for clone, node in kept if draft.placement.scores_of(clone).get(node, 0) < 0}
    if (restrictions := _ban_moves_onto(draft, leaving)) != draft.restrictions:
        return restrictions
    while above := ({(rsc, node) for clone, node in leaving for rsc in _list_bound(draft, clone)} & kept) - leaving:
        leaving |= above
    if (restrictions := _ban_moves_onto(draft, leaving)) == draft.restrictions:
        return restrictions
    trial, _ = withdraw_unsupported(draft.constraints.orders, place(draft.cluster, draft.constraints, restrictions))
    return draft.restrictions if _count_roles(draft.placement) - _count_roles(trial) else restrictions


def ban_futile_instances(draft: Draft) -> Restrictions:
    """Ban clones from the nodes where their instances can never start, if that harms another resource."""
    bans = draft.restrictions.futile_bans
    return replace(draft.restrictions, futile_bans=bans | (_ban_unsupported(draft) - bans or _ban_stuck(draft)))


def free_idle_capacity(draft: Draft) -> Restrictions:
    """Ban what cannot start from the nodes on which a running service has to stop for lack of room.

    An instance that lacks its interleaved provider also yields its room to a service that has yet to start.
    """
    cluster, placement, plan = draft.cluster, draft.placement, draft.plan
    is_waiting = not cluster.has_quorum or any(node.unclean or node.pending for node in cluster.nodes)
    is_waiting = is_waiting and not is_frozen(cluster)  # A frozen partition is to keep what it runs.
    if not cluster.policy.idle_capacity or cluster.options.placement_strategy == "default" or is_waiting:
        return draft.restrictions
    withdrawn = {part: gap for gap in draft.gaps for part in primitives_below(gap.instance) if part.utilization}
    shortages = [
        (rsc, node)
        for rsc, assignment in placement.assignments.items()
        if assignment.node is None and rsc.utilization and rsc not in withdrawn
        for node, score in assignment.reported_scores.items()
        if score >= 0
    ]
    crowded = {node for rsc, node in shortages if node in rsc.running_on}
    bans = set(draft.restrictions.futile_bans)
    for gap in withdrawn.values():
        if gap.clone.kind is CLONE and any(node is gap.node and rsc.top is not gap.clone for rsc, node in shortages):
            bans.add((gap.clone.id, gap.node.name))
    for rsc in cluster.resources if crowded else ():
        starts = work_of(plan.steps, rsc, "start") if rsc.kind in (PRIMITIVE, GROUP, CLONE) else ()
        if all(start in plan.impossible for start in starts):
            users = (start for start in starts if start.resource and start.resource.utilization and not start.is_pseudo)
            bans.update((rsc.id, start.node.name) for start in users if start.node and start.node in crowded)
    return replace(draft.restrictions, futile_bans=frozenset(bans))


def _list_bound(draft: Draft, clone: Resource) -> set[Resource]:
    """Return the top-level resources that must run with the clone."""
    return {tie.dependent.top for tie in as_primary(draft.constraints, clone) if tie.score >= INFINITY}


def _ban_moves_onto(draft: Draft, places: set[tuple[Resource, Node]]) -> Restrictions:
    bans = {
        (rsc.id, node.name, clone.id)
        for clone, node in places
        for rsc in _list_bound(draft, clone)
        if _moves_by_choice(draft, rsc, node)
    }
    return replace(draft.restrictions, needless_moves=draft.restrictions.needless_moves | bans)


def _moves_by_choice(draft: Draft, rsc: Resource, target: Node) -> bool:
    """Return whether a healthy primitive or group is to move to the target, although its node would do."""
    parts = list(primitives_below(rsc))
    if rsc.kind not in (PRIMITIVE, GROUP) or draft.placement.nodes_of(rsc) != [target]:
        return False
    if any(part.failed or target in part.running_on for part in parts):
        return False
    return any(draft.placement.scores_of(parts[0]).get(node, -INFINITY) >= 0 for node in parts[0].running_on)


def _count_roles(placement: Placement) -> Counter[tuple[str, Role]]:
    """Count the instances of each primitive that are to run, and those that are to be promoted as well."""
    placed = [(rsc.history_id, wanted.role) for rsc, wanted in placement.assignments.items() if wanted.node]
    return Counter((name, Role.STARTED) for name, _ in placed) + Counter(
        (name, role) for name, role in placed if role is Role.PROMOTED
    )


def _has_futile_restart(draft: Draft, rsc: Resource) -> bool:
    """Return whether a healthy primitive cannot stop for a restart in place, which only stops its dependents."""
    plan = draft.plan
    if rsc.kind is not PRIMITIVE or rsc.parent or rsc.failed or len(rsc.running_on) != 1:
        return False
    stop, start = (plan.steps.find(rsc, task, rsc.running_on[0]) for task in ("stop", "start"))
    cause = plan.impossible.get(start) if start else None
    if cause is None or cause.kind is not BLOCKS or cause.first is not stop:
        return False
    successors = (edge.then for edge in plan.edges if edge.first is stop)
    if any(step.task in ("stop", "demote") and step in plan.needed for step in successors):
        return False  # To block it would hold up a provider's recovery.
    dependents = (tie.dependent for tie in as_primary(draft.constraints, rsc) if tie.mandatory and tie.score > 0)
    return any(plan.is_taken(step) for dependent in dependents for step in work_of(plan.steps, dependent, "stop"))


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
    kinds = (CLONE, BUNDLE) if cluster.policy.stuck_instance else (CLONE,)
    clones = (rsc for rsc in cluster.all_resources if rsc.kind in kinds and is_active_now(rsc))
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
    # A ban would also stop the other replicas on a host.
    hosts = {node for container in instances_of(clone) for node in container.running_on} if clone.bundle else ()
    return [node for node in nodes if node not in hosts]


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
