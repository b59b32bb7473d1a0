"""Explains which instances of a promotable clone are promoted: the total of each, and the parts of that total.

The scheduler first gives each instance a node, which `causes` explains. The promotion is a second decision, with scores
of its own (see "Promotion" in docs/dev/scheduler/placement.md). The parts are those that the scheduler has recorded.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.scheduler.cluster import Cause, Node, QuorumPolicy, Reason, Resource, Role
from quorate.core.scheduler.cluster.queries import current_role, fail_count_name
from quorate.core.scheduler.constraints import Colocation
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.pipeline import Schedule
from quorate.model.values import add_scores

from . import causes, explanation, stopped
from .explanation import ExplainedCause, cause_kind

AGENT_SCORE = cause_kind(Cause.PROMOTION)
DEPENDENT = "promotion-dependent"


class InstanceRating(msgspec.Struct, frozen=True, kw_only=True):
    """How one instance was rated for promotion, and why."""

    instance: str
    node: str  # For a bundle, this is the node of the container.
    # chosen, possible (others rank higher), forbidden (its total is negative) or unavailable (it is held back)
    verdict: str
    score: int  # The total. The scores of `causes` add up to it.
    is_promoted: bool = msgspec.field(name="promoted")  # It has the role now.
    causes: list[ExplainedCause] = msgspec.field(name="because")


class Promotion(msgspec.Struct, frozen=True, kw_only=True):
    """The decision about a clone's promoted role."""

    resource: str  # The clone or bundle.
    promoted_max: int
    instances: list[InstanceRating]  # Those that have a node, best first.


def explain_promotion(plan: Schedule, rsc: Resource) -> Promotion | None:
    """Explain the promotion in the clone that `rsc` is, contains or belongs to.

    Return None if there is no promotable clone, or if none of its instances has a node.
    """
    top = rsc.top_with_bundle
    clone = top.bundle.child if top.bundle is not None else top
    if clone is None or clone.clone is None:
        return None
    instances = [
        instance
        for instance in plan.placement.promotion_scores
        if instance.parent is clone and instance in plan.placement.promotion_claims
    ]
    chosen = [instance for instance in instances if plan.placement.role_of(instance) is Role.PROMOTED]
    ratings = [_rate_instance(plan, clone, instance, chosen) for instance in instances]
    return Promotion(resource=top.id, promoted_max=clone.clone.promoted_max, instances=ratings) if ratings else None


def _rate_instance(plan: Schedule, clone: Resource, instance: Resource, chosen: list[Resource]) -> InstanceRating:
    node, total = plan.placement.nodes_of(instance)[0], plan.placement.promotion_scores[instance]
    parts = list(_list_parts(plan, clone, instance, node))
    if instance in chosen:
        verdict = "chosen"
    elif total < 0:
        verdict = "forbidden"
    elif (rival := _find_rival(plan, clone, instance, chosen)) is not None:
        verdict = "possible"
        is_tie = plan.placement.promotion_scores[rival] == total
        kind = "promotion-tie" if is_tie and current_role(rival) is Role.PROMOTED else "promotion-taken"
        parts.append(ExplainedCause(kind=kind, resource=rival.id, node=_host_name(plan, rival)))
    else:
        verdict = "unavailable"
        parts.append(_hold_cause(plan, clone, instance))
    if current_role(instance) is Role.PROMOTED and any(part.stickiness for part in primitives(instance)):
        parts.append(ExplainedCause(kind="promotion-stickiness", subject="resource-stickiness", resource=clone.id))
    return InstanceRating(
        instance=instance.id,
        node=_host_name(plan, instance),
        verdict=verdict,
        score=total,
        is_promoted=current_role(instance) is Role.PROMOTED,
        causes=parts,
    )


def _host_name(plan: Schedule, instance: Resource) -> str:
    hosts = plan.placement.nodes_of(instance.replica.container) if instance.replica is not None else []
    return (hosts or plan.placement.nodes_of(instance))[0].name


def _list_parts(plan: Schedule, clone: Resource, instance: Resource, node: Node) -> Iterator[ExplainedCause]:
    """Yield the parts of an instance's total: those of its own claim, and then what the clone has on its node."""
    claim = 0
    for reason in plan.placement.promotion_claims[instance]:
        claim = add_scores(claim, reason.score)
        yield from _convert_claim(plan, instance, node, reason)
    is_managed = all(plan.placement.assignments[part].managed for part in primitives(instance))
    if claim == plan.placement.promotion_scores[instance] and (claim < 0 or not is_managed):
        return  # Such a claim is final.
    for reason in plan.placement.reasons_of(clone):
        if reason.node == node.index and reason.score:
            yield from _convert_clone_score(plan, clone, instance, reason)


def _convert_claim(plan: Schedule, instance: Resource, node: Node, reason: Reason) -> Iterator[ExplainedCause]:
    if reason.cause is Cause.PROMOTION:
        names = ", ".join(f"master-{fail_count_name(part)}" for part in primitives(instance))
        kind = "promotion-unscored" if reason.subject is None else AGENT_SCORE
        yield ExplainedCause(kind=kind, subject=names, node=node.name, score=reason.score)
    elif reason.cause is Cause.TARGET_ROLE:
        yield msgspec.structs.replace(_dictated_role_cause(plan, instance, node), score=reason.score)
    elif reason.score:
        yield from causes.convert_reason(plan, instance, reason)


def _dictated_role_cause(plan: Schedule, instance: Resource, node: Node) -> ExplainedCause:
    """Return why the role of an instance was settled before any score counted."""
    for part in primitives(instance):
        if (obstacle := next(stopped.why_blocked(plan, part), None)) is not None:
            return obstacle
        if part.role_limit_reason == "target-role":
            owner = stopped.option_owner(part, "target-role")
            return ExplainedCause(kind="promotion-target-role", subject="target-role", resource=owner.definition.id)
        if part.role_limit and (failures := explanation.newest_failures([part], node.index)):
            return failures[0]
    return ExplainedCause(kind="promotion-fixed", resource=instance.id, node=node.name)


def _convert_clone_score(
    plan: Schedule, clone: Resource, instance: Resource, reason: Reason
) -> Iterator[ExplainedCause]:
    subject, node = reason.subject, plan.cluster.nodes[reason.node].name
    tickets = {need.id: need for need in plan.constraints.tickets.get(clone.top_with_bundle, ())}
    if reason.cause is not Cause.PROMOTION:
        yield from causes.convert_reason(plan, clone, reason)
    elif isinstance(subject, Colocation):
        dependent = subject.dependent.id
        yield ExplainedCause(kind=DEPENDENT, subject=subject.id, resource=dependent, node=node, score=reason.score)
    elif subject in tickets:
        yield msgspec.structs.replace(stopped.ticket_cause(tickets[str(subject)]), score=reason.score)
    elif subject != instance.id:
        yield ExplainedCause(kind="promotion-neighbour", resource=str(subject), node=node, score=reason.score)


def _find_rival(plan: Schedule, clone: Resource, instance: Resource, chosen: list[Resource]) -> Resource | None:
    """Return the lowest ranked instance that has taken the place of this one, if the limits leave no other."""
    assert clone.clone is not None
    ranking = list(plan.placement.promotion_scores)
    better = [rival for rival in chosen if ranking.index(rival) < ranking.index(instance)]
    neighbours = [rival for rival in better if plan.placement.nodes_of(rival) == plan.placement.nodes_of(instance)]
    if better and len(better) >= clone.clone.promoted_max:
        return better[-1]
    return neighbours[-1] if neighbours and len(neighbours) >= clone.clone.promoted_node_max else None


def _hold_cause(plan: Schedule, clone: Resource, instance: Resource) -> ExplainedCause:
    """Return why an instance is not promoted although its total would suffice."""
    cluster = plan.cluster
    if clone.clone is not None and not (clone.clone.promoted_max and clone.clone.promoted_node_max):
        option = "promoted-node-max" if clone.clone.promoted_max else "promoted-max"
        return ExplainedCause(kind="promotion-limit", subject=option, resource=clone.id)
    if not cluster.has_quorum and cluster.quorum_policy is not QuorumPolicy.IGNORE:
        policy = cluster.quorum_policy.value
        return ExplainedCause(kind=cause_kind(Cause.QUORUM), subject="no-quorum-policy", detail=policy)
    if missing := [part for part in primitives(instance) if plan.placement.node_of(part) is None]:
        return ExplainedCause(kind="promotion-incomplete", resource=missing[0].id)
    obstacles = (cause for part in primitives(instance) for cause in stopped.why_blocked(plan, part))
    return next(obstacles, ExplainedCause(kind="promotion-held", resource=clone.id))
