# Derived from Pacemaker (pcmk_sched_promotable.c, pcmk_sched_colocation.c): elect, _nominate, _list_constraint_terms,
# _rate_nodes, _is_promotable, _list_colocation_terms.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which instances of a clone are promoted. See "Promotion" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import reduce
from typing import NamedTuple

import msgspec

from quorate.model.cib.status_marks import STILL_SOUGHT_ATTRIBUTE
from quorate.model.values import INFINITY, add_scores, score_or_zero

from ..cluster import CLONE, Cause, Cluster, Node, Resource, Role
from ..cluster.queries import current_node, current_role, instances_of, primitives_below
from ..constraints import Colocation
from .base import is_frozen
from .decisions import Decisions, Problem
from .following import find_hosts, is_by_role, is_pairwise, list_partners, site_of
from .influence import consider
from .precedence import rank_instance
from .scores import Scores, ScoreTable
from .wishes import Wishes, link_to_dependent


class Election(msgspec.Struct, frozen=True):
    """The result for one clone."""

    clone_scores: Scores  # How much each node is wanted for the promoted role.
    promotion_scores: Mapping[Resource, int]  # The final score of each instance, best first.
    promoted: Sequence[Resource]


class _Candidate(NamedTuple):
    """An instance, with all that can be said about its promotion without regard to the others."""

    instance: Resource
    node: Node | None
    claim: int = -INFINITY  # How strongly it asks for promotion.
    is_settled: bool = True  # The claim is its final score, whatever else wants or shuns its node.
    is_eligible: bool = False


def elect(decisions: Decisions, dependents: Wishes, clone: Resource) -> Election:
    """Return which of the clone's placed instances are promoted."""
    tables = read_promotion_scores(decisions, clone)
    candidates = [_nominate(decisions, instance, table) for instance, table in tables.items()]
    scores = _rate_nodes(decisions, clone, candidates, dependents)

    def score(candidate: _Candidate) -> int:
        return candidate.claim if candidate.is_settled or candidate.node is None else scores.by_node[candidate.node]

    candidates.sort(
        key=lambda candidate: (
            -score(candidate),
            current_role(candidate.instance) is not Role.PROMOTED,
            not candidate.instance.running_on,
            rank_instance(decisions, dependents, candidate.instance, candidate.claim if candidate.node else 0),
        ),
    )
    eligible = [candidate.instance for candidate in candidates if candidate.is_eligible and score(candidate) >= 0]
    finals = {candidate.instance: score(candidate) for candidate in candidates}
    return Election(scores, finals, _select_promoted(decisions, clone, eligible))


def promotion_score_on(cluster: Cluster, rsc: Resource, node: Node) -> int | None:
    """Return the promotion score that the agent has set for the primitive on the node."""
    container = _find_attribute_container(rsc, node)
    return _read_score(rsc, node if container is None else current_node(container))


def read_promotion_scores(decisions: Decisions, clone: Resource) -> dict[Resource, ScoreTable]:
    """Return the promotion scores of each instance. Those of a group are the sums of its members'.

    A primitive with a history counts only the scores of its own nodes, and of probed nodes that run no instance.
    """
    probed = {index for part in primitives_below(clone) for index in part.known_on}
    vacant = set() if clone.unique else probed.difference(node.index for node in clone.running_on)
    tables: dict[Resource, ScoreTable] = {}
    for instance in clone.children:
        tables[instance] = table = Counter[Node]()
        for part in primitives_below(instance):
            own = {*part.known_on, *(node.index for node in part.running_on)}
            for node, score in decisions.scores[part].by_node.items():
                if score >= 0 and (not own or node.index in own or node.index in vacant):
                    container = _find_attribute_container(part, node)
                    value = _read_score(part, node if container is None else decisions.node_of(container))
                    if value is not None:
                        table[node] += value
    return tables


def _nominate(decisions: Decisions, instance: Resource, promotion_scores: ScoreTable) -> _Candidate:
    node, role, members = decisions.node_of(instance), decisions.role_of(instance), instance.children
    # A group that stays on its node keeps its claim even if one of its members gets no node.
    stays = node in instance.running_on and all(rsc.managed and not rsc.role_limit for rsc in members)
    if node is None or role is Role.UNPROMOTED or (role is Role.STOPPED and not stays):
        return _Candidate(instance, node)
    terms = _list_constraint_terms(decisions, instance, node)
    is_able = all(_is_promotable(decisions, part) for part in (instance, *members))
    if role is Role.PROMOTED:  # A part of it is unmanaged. Constraints can still demote the others.
        is_vetoed = any(member.managed for member in members) and reduce(add_scores, terms, 0) < 0
        return _Candidate(instance, node, INFINITY, instance in decisions.problem.unmanaged, is_able and not is_vetoed)
    claim = reduce(add_scores, terms, promotion_scores.get(node, -1))
    return _Candidate(instance, node, claim, claim < 0, is_able)


def _list_constraint_terms(decisions: Decisions, instance: Resource, node: Node) -> list[int]:
    problem, owner = decisions.problem, instance.top_with_bundle
    locations = problem.constraints.locations.get(owner, ())
    terms = [location.scores.get(node, 0) for location in locations if location.role is Role.PROMOTED]
    host = decisions.host_of(instance) or node
    for colocation in problem.followed[owner]:
        if colocation.dependent_role >= Role.UNPROMOTED and decisions.is_decided(colocation.primary):
            terms += _list_colocation_terms(decisions, colocation, host)
    return terms


def _rate_nodes(decisions: Decisions, clone: Resource, candidates: Sequence[_Candidate], dependents: Wishes) -> Scores:
    """Return the clone's scores for the promoted role."""
    problem, scores, owner = decisions.problem, decisions.scores[clone], clone.top_with_bundle
    if owner.bundle is not None:
        scores = Scores({replica.node: 0 for replica in owner.bundle.replicas if replica.node is not None})
    for instance, node, claim, _, _ in candidates:
        if node is not None:
            scores = scores.add({node: max(claim, 0)}, Cause.PROMOTION, instance.id)
    table = scores.by_node
    containers = {node: _find_attribute_container(clone.children[0], node) for node in table if clone.is_bundled}
    hosts = {
        node: host for node, container in containers.items() if container and (host := decisions.node_of(container))
    }
    for colocation in problem.heeded[owner]:
        if colocation.primary_role is Role.PROMOTED:
            tree = dependents.build(decisions, link_to_dependent(colocation))
            table = consider(table, tree, decisions.available, hosts, clone)
    scores = scores.replace(table, Cause.PROMOTION)
    for need in problem.constraints.tickets.get(owner, ()):
        if need.role is Role.PROMOTED and not need.is_met:
            scores = scores.ban(problem.cluster.nodes, Cause.PROMOTION, need.id)
    return scores


def _select_promoted(decisions: Decisions, clone: Resource, candidates: Sequence[Resource]) -> list[Resource]:
    """Return the first of the ranked candidates that can be promoted within the clone's limits."""
    assert clone.clone is not None
    problem = decisions.problem
    holders = {instance for instance in clone.children if _keeps_promotion(problem, instance)}
    promoted: list[Resource] = []
    for instance in _drop_held(problem, clone, candidates):
        node = decisions.node_of(instance)
        is_left_alone = not any(rsc.managed for rsc in (clone, *primitives_below(instance)))
        has_seat = instance in holders or len(holders) < clone.clone.promoted_max or is_left_alone
        if has_seat and sum(decisions.node_of(other) is node for other in promoted) < clone.clone.promoted_node_max:
            holders.add(instance)
            promoted.append(instance)
    return promoted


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
        STILL_SOUGHT_ATTRIBUTE in failure.xml.attrib
        for part in parts
        if part in problem.unmanaged and part.running_on
        for failure in part.failures
    )
    return incumbents if has_unknown_role or is_frozen(problem.cluster) else candidates


def _is_promotable(decisions: Decisions, part: Resource) -> bool:
    node = decisions.node_of(part)
    if node is None or part in decisions.problem.unmanaged or any(rsc.serves_while_blocked for rsc in part.children):
        return node is not None and current_role(part) is Role.PROMOTED
    return node in decisions.available and decisions.host_of(part) is not None


def _list_colocation_terms(decisions: Decisions, colocation: Colocation, node: Node) -> Iterator[int]:
    """Yield what a colocation of the promoted or the unpromoted role adds to the claim of an instance on the node."""
    primary, is_for_promoted = colocation.primary, colocation.dependent_role is Role.PROMOTED
    reward = colocation.score if is_for_promoted else -colocation.score
    penalty = -INFINITY if is_for_promoted and colocation.score >= INFINITY else 0
    units: Sequence[Resource] = [primary]
    if primary.kind >= CLONE:
        hosts = find_hosts(decisions, colocation)
        neighbours = hosts.get(node, [])
        if is_by_role(colocation) and is_for_promoted:
            if colocation.score > -INFINITY:  # A blocked instance supports no promotion, but may still rule one out.
                hosts = {host: own for host, own in hosts.items() if not decisions.problem.unreliable.issuperset(own)}
            yield reward if site_of(node, colocation) in [site_of(host, colocation) for host in hosts] else penalty
            return
        units = (
            neighbours[:1] if is_pairwise(colocation) else instances_of(primary) if colocation.score < INFINITY else ()
        )
    for host in map(decisions.node_of, list_partners(decisions, colocation, units)):
        yield reward if host is not None and site_of(host, colocation) == site_of(node, colocation) else penalty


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
