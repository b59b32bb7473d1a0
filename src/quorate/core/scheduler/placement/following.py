# Derived from Pacemaker (pcmk_sched_colocation.c, pcmk_sched_clone.c, pcmk_sched_bundle.c, pcmk_sched_group.c,
# pcmk_sched_promotable.c, pcmk_sched_instances.c, pcmk_sched_primitive.c): _follow_each, _follow_collective,
# _follow_counterpart, _follow_any, _locate_partners, list_promotion_terms, _list_promotion_targets, is_pairwise,
# find_hosts.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""What a placed primary means for its dependent. See "Following" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence

from quorate.model.values import INFINITY

from ..cluster import BUNDLE, CLONE, PRIMITIVE, Node, Resource, Role
from ..cluster.queries import (
    instances_of,
    is_colocated,
    is_interleaved,
    primitives_below,
    role_bearing_resource,
)
from ..constraints import Colocation, Constraints
from ..constraints.values import NODE_NAME_ATTRIBUTE
from ..cycles import index_links, list_reachable
from .decisions import Decisions
from .ranking import find_best_node
from .scores import ScoreTable, add_terms


def follow(decisions: Decisions, rsc: Resource, colocation: Colocation) -> ScoreTable:
    """Return the primitive's scores, given where the primary has been placed."""
    primary = colocation.primary
    if not decisions.is_decided(primary):
        return decisions.scores[rsc].by_node
    if primary.kind < CLONE:
        table = _follow_each(decisions, rsc, colocation, [primary])
    else:
        table = _follow_collective(decisions, rsc, colocation)
    if colocation.dependent_role >= Role.UNPROMOTED:
        return table
    if colocation.score <= -INFINITY and colocation.primary_role < Role.UNPROMOTED:
        return _avoid_unmanaged(decisions, table, colocation, rsc.running_on)
    if primary.kind is BUNDLE and colocation.primary_role >= Role.UNPROMOTED:
        return _require_role(decisions, table, colocation, {*rsc.running_on, *colocation.dependent.running_on})
    return table


def list_promotion_terms(decisions: Decisions, colocation: Colocation, host: Node) -> list[int]:
    """Return what the colocation adds to the claim of the dependent's instance on this host."""
    role, score, site = colocation.dependent_role, colocation.score, site_of(host, colocation)
    if role < Role.UNPROMOTED or not decisions.is_decided(colocation.primary):
        return []
    near, far = (-score, 0) if role is Role.UNPROMOTED else (score, -INFINITY if score >= INFINITY else 0)
    return [
        near if any(node and site_of(node, colocation) == site for node in nodes) else far
        for nodes in _list_promotion_targets(decisions, colocation, host)
    ]


def lacks_counterpart(decisions: Decisions, instance: Resource) -> bool:
    """Return whether the placed instance needs one of another collective, which has none on its host."""
    return any(
        decisions.host_of(instance) not in find_hosts(decisions, tie)
        for tie in decisions.problem.followed[instance.top_with_bundle]
        if tie.score >= INFINITY and is_pairwise(tie) and not is_by_role(tie) and decisions.is_decided(tie.primary)
    )


def find_hosts(decisions: Decisions, colocation: Colocation) -> dict[Node, list[Resource]]:
    """Return by node the instances of a clone or bundle on which the dependent can rely."""
    primary = colocation.primary
    needs_promotion = (
        primary.kind is BUNDLE and colocation.primary_role is Role.PROMOTED and not is_pairwise(colocation)
    )
    role = colocation.primary_role if primary.promotable or needs_promotion else Role.UNKNOWN
    hosts: dict[Node, list[Resource]] = {}
    for instance in decisions.instances_of(primary):
        node = decisions.node_of(instance)
        if node is not None and (is_by_role(colocation) or instance not in decisions.problem.unreliable):
            if has_role(decisions, instance, role):
                hosts.setdefault(node, []).append(instance)
    return hosts


def has_role(decisions: Decisions, rsc: Resource, role: Role) -> bool:
    return not role or decisions.role_of(role_bearing_resource(rsc)) is role


def is_by_role(colocation: Colocation) -> bool:
    return colocation.primary.promotable and colocation.primary_role is not Role.UNKNOWN


def is_pairwise(colocation: Colocation) -> bool:
    """Return whether each instance of the dependent has one counterpart. A ban concerns all (decision 0112)."""
    dependent, primary = colocation.dependent, colocation.primary
    if dependent.kind < CLONE or primary.kind < CLONE:
        return False
    if primary.kind is BUNDLE:
        return True
    is_alike = instances_per_node(dependent) == instances_per_node(primary)
    return is_alike and is_interleaved(dependent) and colocation.score > -INFINITY


def instances_per_node(rsc: Resource) -> int:
    return rsc.bundle.replicas_per_host if rsc.bundle else rsc.clone.clone_node_max if rsc.clone else 1


def site_of(node: Node, colocation: Colocation) -> Node | str | None:
    """Return a value that is equal for the nodes that the colocation counts as one."""
    if colocation.node_attribute == NODE_NAME_ATTRIBUTE:
        return node
    value = node.attributes.get(colocation.node_attribute)
    return value and value.lower()


def _follow_collective(decisions: Decisions, rsc: Resource, colocation: Colocation) -> ScoreTable:
    table, is_required = decisions.scores[rsc].by_node, colocation.score >= INFINITY
    if is_pairwise(colocation) and not is_by_role(colocation):
        return _follow_counterpart(decisions, rsc, colocation)
    if is_required or is_by_role(colocation):
        return _follow_any(decisions, table, colocation)
    return _follow_each(decisions, rsc, colocation, decisions.instances_of(colocation.primary))


def _follow_counterpart(decisions: Decisions, rsc: Resource, colocation: Colocation) -> ScoreTable:
    """Apply the colocation to the primary's instance on the best node. With `avoided-instances`, others repel too."""
    table, cluster, hosts = decisions.scores[rsc].by_node, decisions.problem.cluster, find_hosts(decisions, colocation)
    best = find_best_node(decisions, table, [node for node in hosts if node in table])
    # A finite score counts on all hosts only if it already repels the instance, which would otherwise move between them.
    is_repelled = colocation.score < 0 and (colocation.mandatory or best in rsc.running_on)
    if is_repelled and cluster.policy.avoided_instances and has_role(decisions, rsc, colocation.dependent_role):
        # Where the two run side by side already, only the counterpart repels, so that an import moves nothing.
        shared = {node for node in rsc.running_on if node in hosts and node in hosts[node][0].running_on} - {best}
        nodes = (node for node in hosts if node not in shared)
        partners = _locate_partners(decisions, colocation, (hosts[node][0] for node in nodes))
        total = _add_on_sites(table, colocation, {node: colocation.score for node in partners if node is not None})
        return total if colocation.mandatory or decisions.has_open_node(total) else table
    if best is not None:
        return _follow_each(decisions, rsc, colocation, hosts[best][:1])
    return dict.fromkeys(cluster.nodes, -INFINITY) if colocation.score >= INFINITY else table


def _avoid_unmanaged(
    decisions: Decisions, table: ScoreTable, colocation: Colocation, present_nodes: Container[Node]
) -> ScoreTable:
    """Let the dependent enter no site where an unmanaged part of its rival runs, or is arriving."""
    problem = decisions.problem
    if not (problem.unmanaged and problem.cluster.policy.unmanaged_rival):
        return table
    parts = problem.unmanaged.intersection(primitives_below(colocation.primary))
    hosts = [node for part in parts if not part.replica or part.replica.container is part for node in part.running_on]
    hosts += (
        op.migration_target for op in problem.cluster.pending_operations if op.rsc in parts and op.migration_target
    )
    if not (sites := {site_of(node, colocation) for node in hosts}):
        return table
    bans = [node for node in table if site_of(node, colocation) in sites and node not in present_nodes]
    return {**table, **dict.fromkeys(bans, -INFINITY)}


def _require_role(
    decisions: Decisions, table: ScoreTable, colocation: Colocation, present_nodes: Container[Node]
) -> ScoreTable:
    """Ban the sites on which no replica of the bundle will have the role that a mandatory colocation names.

    Where the colocation is broken already, the dependent may stay: Pacemaker and earlier releases settle in such states,
    and an import or upgrade stops nothing.
    """
    bundle, role, problem = colocation.primary, colocation.primary_role, decisions.problem
    has_roles = bundle.bundle is not None and bundle.bundle.child is not None and bundle.bundle.child.promotable
    if colocation.score < INFINITY or not (has_roles and problem.cluster.policy.required_role):
        return table
    sites_now: set[object] = set()
    sites_next: set[object] = set()
    for container in instances_of(bundle):
        present_role = role_bearing_resource(container).role
        if (Role.UNPROMOTED if present_role is Role.STARTED else present_role) is role:
            sites_now.update(site_of(node, colocation) for node in container.running_on)
        if (host := decisions.node_of(container)) and has_role(decisions, container, role):
            sites_next.add(site_of(host, colocation))
    bans = [
        node
        for node, score in table.items()
        if score > -INFINITY and (site := site_of(node, colocation)) not in sites_next
        if node not in present_nodes or site in sites_now
    ]
    if not bans or _needs(problem.constraints, bundle, colocation.dependent):
        return table  # A bundle that needs its dependent would never get as far as a promotion.
    return {**table, **dict.fromkeys(bans, -INFINITY)}


def _needs(constraints: Constraints, rsc: Resource, other: Resource) -> bool:
    """Return whether mandatory colocations and orders lead from the first resource to the second."""
    pairs = [(tie.dependent, tie.primary) for tie in constraints.colocations if tie.score >= INFINITY]
    pairs += (
        (order.then, first)
        for order in constraints.orders
        if order.is_mandatory
        for first in order.firsts
        if order.first_task in ("start", "promote")
    )
    needs = index_links((dependent.top_with_bundle, provider.top_with_bundle) for dependent, provider in pairs)
    return other.top_with_bundle in list_reachable(needs, [rsc.top_with_bundle])


def _follow_each(
    decisions: Decisions, rsc: Resource, colocation: Colocation, primaries: Iterable[Resource]
) -> ScoreTable:
    """Apply the colocation once for each partner in these primitives or groups."""
    table, score = decisions.scores[rsc].by_node, colocation.score
    if not has_role(decisions, rsc, colocation.dependent_role):
        return table
    for node in _locate_partners(decisions, colocation, primaries):
        if node is None:
            total = add_terms(table, dict.fromkeys(table, -max(score, 0)))
        else:
            total = _add_on_sites(table, colocation, {node: 0 if score >= INFINITY else score})
        if colocation.mandatory or decisions.has_open_node(total):
            table = total
    return table


def _follow_any(decisions: Decisions, table: ScoreTable, colocation: Colocation) -> ScoreTable:
    """Apply the colocation once, to all hosts of a clone or bundle together."""
    score, is_for_promoted = colocation.score, colocation.dependent_role is Role.PROMOTED
    if score >= INFINITY and is_by_role(colocation) and is_for_promoted and colocation.primary_role is Role.PROMOTED:
        return table
    terms: dict[Node, int] = {}
    first_hosts: dict[object, Node] = {}
    for node, instances in find_hosts(decisions, colocation).items():
        first = first_hosts.setdefault(site_of(node, colocation), node)
        if score < INFINITY:
            terms[first] = terms.get(first, 0) + score * len(instances)
        elif node is first:
            part = next(primitives_below(instances[0]))
            is_inherited = is_by_role(colocation) and part not in decisions.problem.unmanaged
            terms[node] = decisions.scores[part].by_node.get(node, 0) if is_inherited else 0
    total = _add_on_sites(table, colocation, terms)
    is_binding = (score > 0 or colocation.mandatory) and not is_for_promoted
    return total if is_binding or decisions.has_open_node(total) else table


def _add_on_sites(table: ScoreTable, colocation: Colocation, terms: ScoreTable) -> ScoreTable:
    """Add each term on the whole site of its node. With INFINITY, ban all other sites."""
    if colocation.node_attribute != NODE_NAME_ATTRIBUTE:
        by_site = {site_of(node, colocation): term for node, term in terms.items()}
        terms = {node: by_site[site] for node in table if (site := site_of(node, colocation)) in by_site}
    if colocation.score >= INFINITY:
        table = {node: score if node in terms else -INFINITY for node, score in table.items()}
    return add_terms(table, terms)


def _list_promotion_targets(decisions: Decisions, colocation: Colocation, host: Node) -> list[list[Node | None]]:
    """Return, for each time that the colocation counts towards a claim, the nodes on whose sites it is met."""
    primary = colocation.primary
    primaries: Sequence[Resource]
    if primary.kind < CLONE:
        primaries = [primary]
    elif is_by_role(colocation) and colocation.dependent_role is Role.PROMOTED:
        ignored = decisions.problem.unreliable if colocation.score > -INFINITY else frozenset()
        return [[node for node, hosted in find_hosts(decisions, colocation).items() if not ignored.issuperset(hosted)]]
    elif is_pairwise(colocation):
        primaries = find_hosts(decisions, colocation).get(host, [])[:1]
    else:
        primaries = instances_of(primary) if colocation.score < INFINITY else ()
    return [[node] for node in _locate_partners(decisions, colocation, primaries)]


def _locate_partners(decisions: Decisions, colocation: Colocation, primaries: Iterable[Resource]) -> list[Node | None]:
    """Return the node of each primitive that represents one of these primitives or groups, and has the role."""
    partners: list[Resource] = []
    for rsc in primaries:
        if rsc.kind is PRIMITIVE:
            partners.append(rsc)
        elif is_colocated(rsc):  # The whole group runs if its last member does, and some of it if its first does.
            partners += rsc.children[-1:] if colocation.score >= INFINITY else rsc.children[:1]
        elif colocation.score < INFINITY:
            partners += rsc.children
    return [decisions.node_of(rsc) for rsc in partners if has_role(decisions, rsc, colocation.primary_role)]
