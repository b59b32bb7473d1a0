# Derived from Pacemaker: lib/pacemaker/pcmk_sched_colocation.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Applies colocation constraints to node scores and to promotion priorities.

A colocation places its dependent relative to its primary. It works in both directions: the primary's node changes the
dependent's scores (`apply_colocation_to_scores`), and the dependent's preferences influence where the primary goes
(`add_dependent_scores`). Score tables map node indexes to scores.
"""

from __future__ import annotations

from quorate.model.values import INFINITY, add_scores

from ..constraints.colocations import has_influence, this_with_colocations, with_this_colocations
from ..working_set import Colocation, Node, Resource, Role, WorkingSet
from ..working_set.parts import role_bearing_resource
from ..working_set.reasons import Cause, Reason
from ..working_set.terms import CLONE, GROUP

# Flags for `add_colocated_scores`.
SELECT_ACTIVE = 1  # Ignore a resource whose scores would leave no node available.
SELECT_NONNEGATIVE = 2  # Do not let a merge make a score negative.
SELECT_THIS_WITH = 4  # Follow colocations to primaries instead of to dependents.
# With SELECT_NONNEGATIVE, marks a score that would have turned negative. It becomes 1 at the end.
FILTERED_SCORE = -100 * INFINITY


def is_node_available(node: Node, score: int | None = None) -> bool:
    """Return whether the node can run resources and, if `score` is given, whether the score is not negative."""
    if not node.online or node.shutdown or node.unclean or node.standby or node.maintenance:
        return False
    return score is None or score >= 0


def has_available_node(ws: WorkingSet, allowed: dict[int, int]) -> bool:
    """Return whether any node in the score table is available and has a non-negative score."""
    nodes = ws.nodes
    for index, score in allowed.items():
        if score >= 0 and is_node_available(nodes[index]):
            return True
    return False


def node_attribute_for(node: Node, name: str, rsc: Resource | None = None) -> str | None:
    """Return a node attribute.

    On a guest node, read it from the host if `rsc` has `container-attribute-target=host`.
    """
    if name == "#uname":
        return node.name
    if rsc is not None and node.is_guest and rsc.meta.get("container-attribute-target") == "host":
        connection = node.remote_resource
        if connection is not None and connection.container is not None:
            container = connection.container
            host = (
                container.assigned_node
                if not rsc.provisional
                else (container.running_on[0] if container.running_on else None)
            )
            return host.attributes.get(name) if host is not None else None
    return node.attributes.get(name)


def colocation_attribute(node: Node, name: str, rsc: Resource) -> str | None:
    """Return the attribute value by which a colocation compares nodes. For a bundled resource, use the value of the
    container's host.
    """
    if node.is_bundle_node and _is_colocated_by_host(rsc):
        connection = node.remote_resource
        assert connection is not None and connection.container is not None
        host = connection.container.assigned_node
        if host is None:
            return None
        return host.name if name == "#uname" else host.attributes.get(name)
    return node_attribute_for(node, name, rsc)


def _is_colocated_by_host(rsc: Resource) -> bool:
    """Return whether the resource runs inside a bundle, so that colocations refer to its container's host.

    Nothing else can run on a bundle node, so a colocation with the node itself would be useless.
    """
    top = rsc.top
    return top.kind is CLONE and top.parent is not None


class ColocationEffect:
    """What a colocation affects: nothing, the dependent's location, or the dependent's role."""

    NOTHING, LOCATION, ROLE = range(3)


def colocation_effect(dependent: Resource, primary: Resource, constraint: Colocation, preview: bool = False) -> int:
    """Return the colocation's current `ColocationEffect`. With `preview`, ignore whether the two resources have been
    assigned yet.
    """
    if not preview and primary.provisional:
        return ColocationEffect.NOTHING
    role_dependent, role_primary = role_bearing_resource(dependent), role_bearing_resource(primary)
    if (
        constraint.dependent_role >= Role.UNPROMOTED
        and role_dependent.parent is not None
        and role_dependent.top.promotable
        and not role_dependent.provisional
    ):
        return ColocationEffect.ROLE
    if not preview and not dependent.provisional:
        return ColocationEffect.NOTHING
    if constraint.dependent_role is not Role.UNKNOWN and constraint.dependent_role is not role_dependent.next_role:
        return ColocationEffect.NOTHING
    if constraint.primary_role is not Role.UNKNOWN and constraint.primary_role is not role_primary.next_role:
        return ColocationEffect.NOTHING
    return ColocationEffect.LOCATION


def apply_colocation_to_scores(ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Move the dependent's scores towards (or away from) where the primary was assigned."""
    name = constraint.node_attribute
    score = constraint.score
    target = primary.assigned_node
    value: str | None = None
    if target is not None:
        value = colocation_attribute(target, name, primary)
    elif score < 0:
        return
    scores = dict(dependent.allowed_node_scores)
    for index in scores:
        if target is None:
            scores[index] = add_scores(scores[index], -score)
            continue
        if colocation_attribute(ws.nodes[index], name, dependent) == value:
            if score < INFINITY:
                scores[index] = add_scores(scores[index], score)
        elif score >= INFINITY:
            scores[index] = add_scores(scores[index], -INFINITY)
    if score >= INFINITY or score <= -INFINITY or has_available_node(ws, scores):
        dependent.allowed_node_scores = scores
        dependent.reasons.append(Reason(Cause.COLOCATION, constraint, -1, score))


def apply_colocation_to_priority(dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Apply a role-specific colocation to the dependent's promotion priority."""
    if dependent.assigned_node is None:
        return
    if primary.assigned_node is None:
        if constraint.score >= INFINITY and constraint.dependent_role is Role.PROMOTED:
            add_promotion_priority(role_bearing_resource(dependent), -INFINITY)
        return
    if (
        constraint.primary_role is not Role.UNKNOWN
        and constraint.primary_role is not role_bearing_resource(primary).next_role
    ):
        return
    name = constraint.node_attribute
    score = constraint.score
    if colocation_attribute(dependent.assigned_node, name, dependent) != colocation_attribute(
        primary.assigned_node, name, primary
    ):
        if score < INFINITY or constraint.dependent_role is not Role.PROMOTED:
            return
        score = -score  # It must be promoted on another node.
    elif constraint.dependent_role is Role.UNPROMOTED:
        score = -score
    add_promotion_priority(role_bearing_resource(dependent), score)


def add_promotion_priority(instance: Resource, score: int) -> None:
    """Add `score` to the instance's promotion priority. For a member of a cloned group, add it to the group's priority
    too.
    """
    instance.priority = add_scores(score, instance.priority)
    if instance.parent is not None and instance.parent.kind is GROUP:
        instance.parent.priority = add_scores(score, instance.parent.priority)


def _round(value: float) -> int:
    return int(value - 0.5) if value < 0 else int(value + 0.5)


def _best_matching_score(
    ws: WorkingSet, rsc: Resource, name: str, value: str | None, constraint: Colocation | None
) -> int:
    """Return the resource's best score among the available nodes whose attribute `name` equals `value`."""
    best_score = -INFINITY
    for index, score in node_scores_for_colocation(ws, rsc, constraint).items():
        node = ws.nodes[index]
        if score > best_score and is_node_available(node) and colocation_attribute(node, name, rsc) == value:
            best_score = score
    return best_score


def node_scores_for_colocation(ws: WorkingSet, rsc: Resource, constraint: Colocation | None) -> dict[int, int]:
    """Return the resource's node scores as they count for the constraint.

    A group's location constraints are applied only to its first member, which the others follow. If the dependent is a
    later member, this function adds the group's location scores to that member's own.
    """
    group = rsc.parent
    if (
        constraint is None
        or not constraint.explicit
        or rsc is not constraint.dependent
        or group is None
        or group.kind is not GROUP
        or group.children[0] is rsc
    ):
        return rsc.allowed_node_scores
    group_locations = [location for location in group.locations if location.role in (Role.UNKNOWN, rsc.next_role)]
    if not group_locations:
        return rsc.allowed_node_scores
    scores = dict(rsc.allowed_node_scores)
    for location in group_locations:
        for index, score in location.scores.items():
            if index in scores:
                scores[index] = add_scores(scores[index], score)
    return scores


def _can_displace_primary(constraint: Colocation, score: int) -> bool:
    """Return whether the primary of an anti-colocation should prefer a node on which its dependent has a negative
    score.

    Moving the primary there makes room for the dependent. That is done only if the dependent has a single allowed node
    left and the score outweighs the primary's stickiness. A blocked dependent cannot use the room.
    """
    if constraint.primary.stickiness >= -score or constraint.dependent.blocked or not has_influence(constraint):
        return False
    return sum(allowed >= 0 for allowed in constraint.dependent.allowed_node_scores.values()) == 1


def merge_scores(
    ws: WorkingSet,
    scores: dict[int, int],
    source: Resource,
    target: Resource,
    constraint: Colocation | None,
    factor: float,
    nonnegative: bool,
) -> None:
    """Add the source's scores, scaled by `factor`, to `scores`. Nodes are matched by the constraint's attribute."""
    name = constraint.node_attribute if constraint is not None else "#uname"
    matches_by_name = name == "#uname" and not _is_colocated_by_host(target)
    nodes = ws.nodes
    allowed = node_scores_for_colocation(ws, source, constraint)
    cache: dict[str | None, int] = {}
    for index, current_score in scores.items():
        node = nodes[index]
        if matches_by_name:
            score = allowed.get(index, -INFINITY)
            if score > -INFINITY and not is_node_available(node):
                score = -INFINITY
        else:
            value = colocation_attribute(node, name, target)
            if value not in cache:
                cache[value] = _best_matching_score(ws, source, name, value, constraint)
            score = cache[value]
        if score == 0 and -INFINITY <= current_score <= INFINITY:
            continue  # The usual case: the source has no preference for this node.
        if factor < 0 and score < 0 and (constraint is None or not _can_displace_primary(constraint, score)):
            continue
        if current_score == FILTERED_SCORE:
            continue
        scaled_score = factor * score
        delta = _round(scaled_score)
        if delta == 0 and score != 0:
            if factor > 0.0:
                delta = 1
            elif factor < 0.0:
                delta = -1
        total = add_scores(max(-INFINITY, min(INFINITY, delta)), current_score)
        if nonnegative and total < 0 and current_score > 0:
            scores[index] = FILTERED_SCORE
            continue
        if nonnegative and total < 0 and current_score == 0:
            continue
        scores[index] = total


def add_colocated_scores(
    ws: WorkingSet,
    source: Resource,
    target: Resource | None,
    base_scores: dict[int, int] | None,
    constraint: Colocation | None,
    factor: float,
    flags: int,
) -> dict[int, int] | None:
    """Return the given scores plus those of `source` and, recursively, of the resources colocated with it.

    If no scores are given, start from the source's own. A result of None means that there is nothing to change.
    """
    if source.kind is GROUP:
        return _add_group_scores(ws, source, target, base_scores, constraint, factor, flags)
    if source.is_merging_scores:
        return base_scores
    source.is_merging_scores = True
    try:
        if base_scores is None:
            scores = dict(source.allowed_node_scores)
            if target is None:
                target = source
        else:
            assert target is not None
            scores = dict(base_scores)
            merge_scores(ws, scores, source, target, constraint, factor, bool(flags & SELECT_NONNEGATIVE))
        if has_available_node(ws, scores):
            for other_constraint in (
                this_with_colocations(source) if flags & SELECT_THIS_WITH else with_this_colocations(source)
            ):
                other_rsc = other_constraint.primary if flags & SELECT_THIS_WITH else other_constraint.dependent
                if not flags & SELECT_THIS_WITH and not has_influence(other_constraint):
                    continue
                other_factor = factor * other_constraint.score / INFINITY
                merged_scores = add_colocated_scores(
                    ws, other_rsc, target, scores, other_constraint, other_factor, flags | SELECT_ACTIVE
                )
                if merged_scores is not None:
                    scores = merged_scores
        elif flags & SELECT_ACTIVE:
            return base_scores
        if flags & SELECT_NONNEGATIVE:
            for index, score in scores.items():
                if score == FILTERED_SCORE:
                    scores[index] = 1
        return scores
    finally:
        source.is_merging_scores = False


def _add_group_scores(
    ws: WorkingSet,
    source: Resource,
    target: Resource | None,
    base_scores: dict[int, int] | None,
    constraint: Colocation | None,
    factor: float,
    flags: int,
) -> dict[int, int] | None:
    if source.is_merging_scores or not source.children:
        return base_scores
    source.is_merging_scores = True
    try:
        member = source.children[-1] if base_scores is None else source.children[0]
        return add_colocated_scores(ws, member, target, base_scores, constraint, factor, flags)
    finally:
        source.is_merging_scores = False


def add_dependent_scores(ws: WorkingSet, constraint: Colocation, target: Resource) -> None:
    """Add a dependent's node preferences to the scores of its primary `target`, scaled by the colocation's score."""
    if not has_influence(constraint):
        return
    factor = constraint.score / INFINITY
    flags = SELECT_ACTIVE | (SELECT_NONNEGATIVE if target.kind is CLONE else 0)
    merged_scores = add_colocated_scores(
        ws, constraint.dependent, target, target.allowed_node_scores, constraint, factor, flags
    )
    if merged_scores is not None:
        previous_scores = target.allowed_node_scores
        target.allowed_node_scores = merged_scores
        # `ws.score_ledger` records the cause of each score change, if that was requested
        if ws.score_ledger is not None:
            ws.score_ledger.record_changes(target, Cause.COLOCATION, constraint, previous_scores)
