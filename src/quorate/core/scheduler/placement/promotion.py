# Derived from Pacemaker (pcmk_sched_promotable.c): rank_for_promotion, _owns_score, _list_claim_terms,
# _list_constraint_terms, _add_role_demands, _can_be_promoted, sum_agent_scores, select_promoted, _is_eligible,
# _read_score.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which instances of a clone are promoted. See "Promotion" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import reduce

from quorate.model.cib.status_marks import STILL_POSSIBLY_RUNNING_ATTRIBUTE
from quorate.model.values import INFINITY, add_scores, score_or_zero

from ..cluster import Cause, Cluster, Node, Reason, Resource, Role
from ..cluster.queries import current_node, current_role, primitives_below, replicas_of
from .base import is_frozen
from .decisions import Decisions, Problem
from .following import list_promotion_terms
from .influence import Receiver
from .precedence import sort_instances
from .preferences import PreferenceGraph
from .scores import Scores, ScoreTable


def promotion_score_on(cluster: Cluster, rsc: Resource, node: Node) -> int | None:
    """Return the promotion score that the agent has set for the primitive on the node."""
    container = _find_attribute_container(rsc, node)
    return _read_score(rsc, node if container is None else current_node(container))


def sum_agent_scores(decisions: Decisions, instance: Resource, nodes: Iterable[Node]) -> ScoreTable:
    """Return the sum of the promotion scores of the instance's primitives, on those of the nodes that have any."""
    totals: dict[Node, int] = {}
    parts = list(primitives_below(instance))
    for node in nodes:
        for part in parts:
            if decisions.scores[part].by_node.get(node, -INFINITY) >= 0 and _owns_score(part, node):
                container = _find_attribute_container(part, node)
                if (score := _read_score(part, decisions.node_of(container) if container else node)) is not None:
                    totals[node] = totals.get(node, 0) + score
    return totals


def rank_for_promotion(
    decisions: Decisions, dependents: PreferenceGraph, clone: Resource
) -> tuple[Mapping[Resource, int], Scores, Mapping[Resource, Sequence[Reason]]]:
    """Return the final promotion score of each instance, best first, the clone's new scores, and the claims' terms."""
    nodes = {instance: node for instance in clone.children if (node := decisions.node_of(instance))}
    terms = {instance: _list_claim_terms(decisions, instance, node) for instance, node in nodes.items()}
    claims = {instance: _sum_terms(terms[instance]) for instance in nodes}
    scores = decisions.scores[clone]
    if clone.is_bundled:
        scores = Scores({replica.node: 0 for replica in replicas_of(clone.top_with_bundle) if replica.node})
    for instance, node in nodes.items():
        scores = scores.add({node: max(claims[instance], 0)}, Cause.PROMOTION, instance.id)
    scores = _add_role_demands(decisions, dependents, clone, scores)
    finals = dict.fromkeys(clone.children, -INFINITY)
    for instance, claim in claims.items():
        is_fixed = instance in decisions.problem.unmanaged and decisions.role_of(instance) is Role.PROMOTED
        finals[instance] = claim if claim < 0 or is_fixed else scores.by_node[nodes[instance]]
    ranking = sort_instances(decisions, dependents, dict.fromkeys(clone.children, 0) | claims)
    ranking.sort(key=lambda rsc: (-finals[rsc], current_role(rsc) is not Role.PROMOTED, not rsc.running_on))
    return {instance: finals[instance] for instance in ranking}, scores, terms


def select_promoted(decisions: Decisions, clone: Resource, ranking: Mapping[Resource, int]) -> list[Resource]:
    """Return the best eligible instances that `promoted-max` and `promoted-node-max` admit."""
    problem, limits = decisions.problem, clone.clone
    assert limits is not None
    eligible = [instance for instance, score in ranking.items() if score >= 0 and _is_eligible(decisions, instance)]
    is_limited = clone.managed or any(part.managed for part in primitives_below(clone))
    counted = {instance for instance in ranking if _keeps_promotion(problem, instance)}
    promoted: dict[Node | None, list[Resource]] = {}
    for instance in _drop_held(problem, clone, eligible):
        neighbours = promoted.setdefault(decisions.node_of(instance), [])
        has_slot = instance in counted or len(counted) < limits.promoted_max or not is_limited
        if has_slot and len(neighbours) < limits.promoted_node_max:
            neighbours.append(instance)
            counted.add(instance)
    return [instance for instances in promoted.values() for instance in instances]


def _owns_score(part: Resource, node: Node) -> bool:
    """Return whether a promotion score on the node can be about this primitive, and not about another instance."""
    if node in part.running_on or node.index in part.known_on or not (part.running_on or part.known_on):
        return True
    clone = part.top
    if clone.unique or node.index not in clone.known_on or node in clone.running_on:
        return False
    return any(peer.definition is part.definition and node.index in peer.known_on for peer in primitives_below(clone))


def _list_claim_terms(decisions: Decisions, instance: Resource, node: Node) -> list[Reason]:
    """Return the instance's own case for promotion on its node. A role that is already dictated settles it."""
    role = decisions.role_of(instance)
    if role is Role.PROMOTED:
        return [Reason(Cause.TARGET_ROLE, role, node.index, INFINITY)]
    may_stay = node in instance.running_on and all(rsc.managed and not rsc.role_limit for rsc in instance.children)
    if role is Role.UNPROMOTED or (role is Role.STOPPED and not may_stay):
        return [Reason(Cause.TARGET_ROLE, role, node.index, -INFINITY)]
    scores = sum_agent_scores(decisions, instance, [node])
    agent_term = Reason(Cause.PROMOTION, instance if scores else None, node.index, scores.get(node, -1))
    return [agent_term, *_list_constraint_terms(decisions, instance, node)]


def _list_constraint_terms(decisions: Decisions, instance: Resource, node: Node) -> list[Reason]:
    """Return what locations and primaries contribute to the instance's promotion."""
    problem, top = decisions.problem, instance.top_with_bundle
    terms = [
        Reason(Cause.LOCATION, location.id, node.index, location.scores.get(node, 0))
        for location in problem.constraints.locations.get(top, ())
        if location.role is Role.PROMOTED
    ]
    for colocation in problem.followed[top]:
        scores = list_promotion_terms(decisions, colocation, decisions.host_of(instance) or node)
        terms += [Reason(Cause.COLOCATION, colocation, node.index, score) for score in scores]
    return terms


def _sum_terms(terms: Sequence[Reason]) -> int:
    return reduce(add_scores, [term.score for term in terms]) if terms else 0


def _add_role_demands(decisions: Decisions, dependents: PreferenceGraph, clone: Resource, scores: Scores) -> Scores:
    """Add what concerns the promoted role whichever instance has it: its dependents' preferences, and its tickets."""
    problem, top, hosts = decisions.problem, clone.top_with_bundle, {}
    for replica in replicas_of(top):
        if replica.node and (host := decisions.node_of(replica.container)):
            hosts[replica.node] = host
    receiver = Receiver(decisions, dependents, keeps_nodes_open=True, excluded=clone, hosts=hosts)
    for tie in problem.influencing[top]:
        if tie.primary_role is Role.PROMOTED:
            scores = scores.replace(receiver.add(scores.by_node, dependents.find(decisions, tie)), Cause.PROMOTION, tie)
    for need in problem.constraints.tickets.get(top, ()):
        if need.role is Role.PROMOTED and not need.is_met:
            scores = scores.ban(problem.cluster.nodes, Cause.PROMOTION, need.id)
    return scores


def _is_eligible(decisions: Decisions, instance: Resource) -> bool:
    """Return whether the whole instance can be in the promoted role."""
    node = decisions.node_of(instance)
    if node is None or not all(_can_be_promoted(decisions, rsc) for rsc in (instance, *instance.children)):
        return False
    # An unmanaged member has settled the claim, but the constraints still bind the other members.
    is_mixed = decisions.role_of(instance) is Role.PROMOTED and any(member.managed for member in instance.children)
    return not is_mixed or _sum_terms(_list_constraint_terms(decisions, instance, node)) >= 0


def _can_be_promoted(decisions: Decisions, rsc: Resource) -> bool:
    node = decisions.node_of(rsc)
    if rsc in decisions.problem.unmanaged or any(member.serves_while_blocked for member in rsc.children):
        return node is not None and current_role(rsc) is Role.PROMOTED
    return node in decisions.available and decisions.host_of(rsc) is not None


def _keeps_promotion(problem: Problem, instance: Resource) -> bool:
    """Return whether the instance is promoted on a healthy node, and cannot be demoted."""
    return problem.cluster.policy.kept_promotion and any(
        node.online and not node.unclean
        for part in primitives_below(instance)
        if part.role is Role.PROMOTED and part in problem.unmanaged
        for node in part.running_on
    )


def _drop_held(problem: Problem, clone: Resource, candidates: Sequence[Resource]) -> Sequence[Resource]:
    """Return the candidates, or only the promoted ones while another promoted instance may exist unnoticed."""
    parts = list(primitives_below(clone))
    holds = {(rsc.id, "promote") for rsc in (clone, *parts)}
    if holds & problem.restrictions.withheld:
        return []
    incumbents = [instance for instance in candidates if current_role(instance) is Role.PROMOTED]
    if holds & problem.restrictions.pinned:
        return [instance for instance in incumbents if not any(part.failed for part in primitives_below(instance))]
    has_unknown_role = any(
        STILL_POSSIBLY_RUNNING_ATTRIBUTE in failure.xml.attrib
        for part in parts
        if part in problem.unmanaged and part.running_on
        for failure in part.failures
    )
    if has_unknown_role or is_frozen(problem.cluster):
        return incumbents
    return list(dict.fromkeys([*incumbents, *candidates])) if _is_refused(problem, parts) else candidates


def _is_refused(problem: Problem, parts: Sequence[Resource]) -> bool:
    """Return whether a new promotion is refused for lack of split-brain protection. No primary then gives way to it."""
    return not problem.constraints.refused.isdisjoint(parts)


def _shared_id(part: Resource) -> str:
    return part.id if part.unique else part.definition.id


def _find_attribute_container(rsc: Resource, node: Node) -> Resource | None:
    """Return the container of a guest node if the resource keeps its node attributes on that container's host."""
    connection = node.remote_resource
    return connection.container if connection and rsc.meta.get("container-attribute-target") == "host" else None


def _read_score(rsc: Resource, node: Node | None) -> int | None:
    attributes = {} if node is None else node.attributes
    text = attributes.get(f"master-{rsc.history_id}") or attributes.get(f"master-{_shared_id(rsc)}")
    return None if text is None else score_or_zero(text)
