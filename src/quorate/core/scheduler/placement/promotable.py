# Derived in part from Pacemaker: lib/pacemaker/pcmk_sched_promotable.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Chooses which instances of a promotable clone are promoted.

An instance's promotion priority starts as the promotion score that its agent set on the node (summed over the members
of a group). Location and colocation constraints for the promoted role then adjust it. Its rank (`promotion_rank`) adds
the node preferences of the resources that are colocated with the promoted role. Instances are promoted in order of
rank, up to `promoted-max` for the clone and `promoted-node-max` for each node.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator

import msgspec

from quorate.model.cib.status_marks import STILL_SOUGHT_ATTRIBUTE
from quorate.model.values import INFINITY, add_scores, format_score, parse_score

from ..constraints.colocations import has_influence, this_with_colocations, with_this_colocations
from ..facts.activity import set_next_role
from ..facts.failcounts import strip_instance_number
from ..facts.nodes import is_quorate_cib
from ..working_set import CloneInfo, Colocation, Node, QuorumPolicy, Resource, Role, WorkingSet
from ..working_set.parts import is_blocked, primitives_below, sole_node
from ..working_set.reasons import Cause, Reason
from . import assignment
from .colocations import (
    SELECT_ACTIVE,
    SELECT_NONNEGATIVE,
    add_colocated_scores,
    add_promotion_priority,
    colocation_attribute,
    is_node_available,
    node_attribute_for,
)
from .doubts import is_promotion_held
from .instances import compare_instances, restrict_to_matching_nodes

DEFAULT_PROMOTION_PRIORITY = -1  # An instance without a promotion score is not promoted by default.


def add_promotion_scores(ws: WorkingSet, clone: Resource) -> None:
    """Make instances prefer the nodes on which they can be promoted. Call this before they are assigned.

    Positive promotion scores are added to the node scores, and the highest one becomes the instance's priority among
    its siblings. This happens only once, however often the clone is assigned.
    """
    clone_info = _clone_info(clone)
    if clone_info.added_promotion_scores:
        return
    clone_info.added_promotion_scores = True
    for instance in clone.children:
        available_nodes = [index for index in instance.allowed_node_scores if is_node_available(ws.nodes[index])]
        promotion_scores = {index: promotion_score_on(ws, instance, ws.nodes[index]) or 0 for index in available_nodes}
        for index, promotion_score in promotion_scores.items():
            if promotion_score > 0:
                instance.allowed_node_scores[index] = add_scores(instance.allowed_node_scores[index], promotion_score)
        instance.priority = (
            max(instance.priority, *promotion_scores.values()) if promotion_scores else instance.priority
        )


def promotion_score_on(ws: WorkingSet, rsc: Resource, node: Node) -> int | None:
    """Return the resource's promotion score on `node`, or None if it has none."""
    if rsc.children:
        member_scores = [
            score for member in rsc.children if (score := promotion_score_on(ws, member, node)) is not None
        ]
        return sum(member_scores) if member_scores else None
    if rsc.allowed_node_scores.get(node.index, -1) < 0 or not _is_score_trusted(ws, rsc, node):
        return None
    names = [rsc.history_id]
    if not rsc.unique:
        names.append(strip_instance_number(rsc.id))  # The name that agents use while the instance has no history yet.
    for name in names:
        text = node_attribute_for(node, f"master-{name}", rsc)
        if text is not None:
            return parse_score(text, 0) or 0
    return None


def _is_score_trusted(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return whether the promotion score on `node` counts.

    It counts if the resource's state on that node is known. It also counts while no node has reported a state yet.
    """
    if not rsc.unique:
        active_by_node, known_node_indexes = _anonymous_siblings(ws, rsc)
        local_instance = active_by_node.get(node.index)
        if local_instance is rsc or local_instance is None and node.index in known_node_indexes:
            return True
    is_known_anywhere = bool(rsc.running_on or rsc.known_on)
    return not is_known_anywhere or node.index in rsc.known_on or node in rsc.running_on


def _anonymous_siblings(ws: WorkingSet, rsc: Resource) -> tuple[dict[int, Resource], set[int]]:
    """Return where the instances of the anonymous clone member `rsc` are active, and where their state is known.

    The result is (the active instance by node index, the indexes of the nodes with a known state).
    """
    clone, name = rsc.top, strip_instance_number(rsc.id)
    cache: dict[tuple[int, str], tuple[dict[int, Resource], set[int]]] = ws.stage_cache.setdefault("anonymous", {})
    cached = cache.get((clone.index, name))
    if cached is not None:
        return cached
    active_by_node: dict[int, Resource] = {}
    known_node_indexes: set[int] = set()
    for member in _primitives(clone):
        if strip_instance_number(member.id) == name:
            known_node_indexes.update(member.known_on)
            for node in member.running_on:
                active_by_node.setdefault(node.index, member)
    cache[(clone.index, name)] = active_by_node, known_node_indexes
    return active_by_node, known_node_indexes


def _primitives(rsc: Resource) -> Iterator[Resource]:
    if not rsc.children:
        yield rsc
    for child in rsc.children:
        yield from _primitives(child)


def _clone_info(clone: Resource) -> CloneInfo:
    assert clone.clone is not None
    return clone.clone


def _highest_role(rsc: Resource, use_current_role: bool) -> Role:
    """Return the highest role among the resource's primitives, comparing either their current roles or their next
    roles.
    """
    return max((part.role if use_current_role else part.next_role for part in _primitives(rsc)), default=Role.UNKNOWN)


class _PromotionSlots(msgspec.Struct):
    """Tracks how many more instances may be promoted, in total and on each node."""

    free_count: int
    per_node_max: int
    promoted_count_by_node: dict[int, int] = msgspec.field(default_factory=dict)  # Promoted instances by node index.

    def has_free_slot(self, node: Node) -> bool:
        return self.promoted_count_by_node.get(node.index, 0) < self.per_node_max

    def take_slot(self, node: Node, *, is_reserved: bool) -> None:
        if not is_reserved:
            self.free_count -= 1
        self.promoted_count_by_node[node.index] = self.promoted_count_by_node.get(node.index, 0) + 1


def choose_promoted_instances(ws: WorkingSet, clone: Resource) -> None:
    """Decide which of the assigned instances are promoted."""
    clone_info = _clone_info(clone)
    clone.instance_count_by_node = dict.fromkeys(clone.allowed_node_scores, 0)
    for instance in clone.children:
        _set_promotion_priority(ws, clone, instance)
    if not clone_info.added_promoted_constraints:
        clone_info.added_promoted_constraints = True
        _rank_instances(ws, clone)
    slots = _PromotionSlots(clone_info.promoted_max, clone_info.promoted_node_max)
    has_unknown_role = any(map(_may_stay_promoted_unseen, _primitives(clone)))
    # These have a slot whatever their rank, and even if a colocation has taken their node.
    incumbents = set(filter(_cannot_be_demoted, clone.children)) if is_quorate_cib(ws) else set()
    slots.free_count -= len(incumbents)
    for instance in clone.children:
        node = sole_node(instance, False)
        if ws.score_lines is not None:
            location_text = f"on {node.name}" if node is not None else "(inactive)"
            ws.score_lines.append(
                f"{instance.id} promotion score {location_text}: {format_score(instance.promotion_rank)}"
            )
        has_slot = slots.free_count > 0 or instance in incumbents or not clone.managed
        is_eligible = node is not None and instance.promotion_rank >= 0 and has_slot
        if is_eligible:
            is_promoted = _highest_role(instance, True) is Role.PROMOTED
            is_failed = any(part.failed for part in primitives_below(instance))
            is_held = is_promotion_held(ws, clone, is_promoted=is_promoted and not is_failed)
            is_eligible = not is_held and (is_promoted or not has_unknown_role)
        if node is None or not is_eligible or not _can_promote(instance, clone, slots) or _is_frozen(ws, instance):
            _set_instance_role(instance, Role.UNPROMOTED, "not chosen for promotion")
            continue
        slots.take_slot(node, is_reserved=instance in incumbents)
        _set_instance_role(instance, Role.PROMOTED, "chosen for promotion")
        instance.reasons.append(Reason(Cause.PROMOTION, None, node.index, instance.promotion_rank))
    clone.instance_count_by_node.update(slots.promoted_count_by_node)
    clone_info.promoted_count = clone_info.promoted_max - slots.free_count


def _cannot_be_demoted(instance: Resource) -> bool:
    """Return whether a blocked or unmanaged part of the instance is promoted on a node that is not to be fenced."""
    return any(
        part.role is Role.PROMOTED
        and not part.managed
        and any(node.online and not node.unclean for node in part.running_on)
        for part in _primitives(instance)
    )


def _may_stay_promoted_unseen(rsc: Resource) -> bool:
    """Return whether the instance runs in a role that no probe could tell, and the cluster cannot stop it."""
    return (
        (rsc.blocked or not rsc.managed)
        and bool(rsc.running_on)
        and any(STILL_SOUGHT_ATTRIBUTE in op.xml.attrib for op in rsc.failures)
    )


def _set_promotion_priority(ws: WorkingSet, clone: Resource, instance: Resource) -> None:
    """Compute the instance's promotion priority from its promotion score and the locations and colocations of the
    promoted role.
    """
    if _highest_role(instance, True) is Role.STARTED:
        for part in (instance, *_primitives(instance)):
            part.role = Role.UNPROMOTED if part.role is Role.STARTED else part.role
    node = sole_node(instance, False)
    if node is None:
        instance.promotion_rank = -INFINITY
        return
    next_role = _highest_role(instance, False)
    if next_role in (Role.UNPROMOTED, Role.STOPPED):
        instance.priority = -INFINITY
    elif next_role is not Role.PROMOTED:
        score = promotion_score_on(ws, instance, node)
        instance.priority = DEFAULT_PROMOTION_PRIORITY if score is None else score
    for location in (*instance.locations, *clone.locations):
        if location.role is Role.PROMOTED:
            instance.priority = add_scores(instance.priority, location.scores.get(node.index, 0))
    for constraint in this_with_colocations(instance):
        assignment.apply_colocation(ws, instance, constraint.primary, constraint, True)
    instance.promotion_rank = INFINITY if next_role is Role.PROMOTED else instance.priority


def _rank_instances(ws: WorkingSet, clone: Resource) -> None:
    """Sort the clone's instances by rank, best first. On a tie, the higher current role wins.

    An instance's rank is the clone's score on its node, after adding the promotion priorities and the preferences of
    the resources colocated with the promoted role.
    """
    clone.is_merging_scores = True
    candidates = [
        (instance, node)
        for instance in clone.children
        if instance.promotion_rank >= 0 and (node := sole_node(instance, False)) is not None
    ]
    for instance, node in candidates:
        clone.allowed_node_scores[node.index] = add_scores(
            instance.promotion_rank, clone.allowed_node_scores.get(node.index, 0)
        )
    for constraint in with_this_colocations(clone):
        if constraint.primary_role is Role.PROMOTED and has_influence(constraint):
            merged_scores = add_colocated_scores(
                ws,
                constraint.dependent,
                clone,
                clone.allowed_node_scores,
                constraint,
                constraint.score / INFINITY,
                SELECT_ACTIVE | SELECT_NONNEGATIVE,
            )
            clone.allowed_node_scores = clone.allowed_node_scores if merged_scores is None else merged_scores
    if any(
        constraint.role is Role.PROMOTED and (not constraint.ticket.granted or constraint.ticket.standby)
        for constraint in clone.tickets
    ):
        clone.allowed_node_scores = dict.fromkeys(
            clone.allowed_node_scores, -INFINITY
        )  # Nothing is promoted without the ticket.
    for instance, node in candidates:
        instance.promotion_rank = clone.allowed_node_scores.get(node.index, 0)
    for instance in clone.children:
        if not instance.managed and instance.next_role is Role.PROMOTED:
            instance.promotion_rank = INFINITY

    def compare(a: Resource, b: Resource) -> int:
        key_a, key_b = (-a.promotion_rank, -_highest_role(a, True)), (-b.promotion_rank, -_highest_role(b, True))
        return (key_a > key_b) - (key_a < key_b) or compare_instances(ws, a, b)

    clone.children = sorted(clone.children, key=functools.cmp_to_key(compare))
    clone.is_merging_scores = False


def _can_promote(rsc: Resource, clone: Resource, slots: _PromotionSlots) -> bool:
    """Return whether the instance and all its members can be promoted on their assigned node.

    An unmanaged instance qualifies only if it is promoted already.
    """
    node = sole_node(rsc, False)
    if (
        node is None
        or node.index not in clone.allowed_node_scores
        or not all(_can_promote(part, clone, slots) for part in rsc.children)
    ):
        return False
    if not rsc.managed or any(part.serves_while_blocked for part in rsc.children):
        return _highest_role(rsc, True) is Role.PROMOTED
    return rsc.priority >= 0 and _can_host(node) and slots.has_free_slot(node)


def _can_host(node: Node) -> bool:
    """Return whether the node is available. A guest node is unavailable if its container is going to stop."""
    if not is_node_available(node):
        return False
    container = node.remote_resource.container if node.is_guest and node.remote_resource is not None else None
    return container is None or container.provisional or container.assigned_node is not None


def _is_frozen(ws: WorkingSet, instance: Resource) -> bool:
    """Return whether `no-quorum-policy=freeze` forbids promoting the instance because the partition has no quorum."""
    return instance.role < Role.PROMOTED and not ws.has_quorum and ws.quorum_policy is QuorumPolicy.FREEZE


def _set_instance_role(rsc: Resource, role: Role, reason: str) -> None:
    """Set the next role of an instance and its members.

    A promotion does not override a next role that was set earlier.
    """
    if role is not Role.PROMOTED:
        if sole_node(rsc, False) is None:
            set_next_role(rsc, Role.STOPPED, "has no node")
        else:
            set_next_role(rsc, role, reason)
    elif rsc.next_role is Role.UNKNOWN:
        set_next_role(rsc, role, reason)
    for child in rsc.children:
        _set_instance_role(child, role, reason)


def _instances_in_role(clone: Resource, constraint: Colocation) -> Iterator[tuple[Resource, str | None]]:
    """Yield each instance that will have the constraint's primary role, with its node's value of the colocation
    attribute.
    """
    for instance in clone.children:
        node = sole_node(instance, False)
        if node is not None and _highest_role(instance, False) is constraint.primary_role:
            yield instance, colocation_attribute(node, constraint.node_attribute, clone)


def apply_role_colocation_to_scores(
    ws: WorkingSet, clone: Resource, dependent: Resource, constraint: Colocation
) -> None:
    """Apply a colocation with a role of a promotable clone, before the dependent is assigned.

    Nodes that match an instance in that role get the colocation's score. If the colocation is mandatory, all other
    nodes are banned. The exception is a colocation of one promoted role with another: the dependent may run anywhere,
    because it must start before it can be promoted.
    """
    score_by_attribute_value: dict[str | None, int] = {}
    for instance, value in _instances_in_role(clone, constraint):
        score_by_attribute_value.setdefault(
            value, next((part.assigned_score for part in _primitives(instance) if part.assigned_node), 0)
        )
    if constraint.score < INFINITY:
        primary_attribute_values = [value for _, value in _instances_in_role(clone, constraint)]
        for index, score in dependent.allowed_node_scores.items():
            match_count = primary_attribute_values.count(
                colocation_attribute(ws.nodes[index], constraint.node_attribute, dependent)
            )
            for _ in range(match_count):
                score = add_scores(score, constraint.score)
            dependent.allowed_node_scores[index] = score
    elif constraint.dependent_role is not Role.PROMOTED or constraint.primary_role is not Role.PROMOTED:
        restrict_to_matching_nodes(ws, dependent, constraint, score_by_attribute_value)


def apply_role_colocation_to_priority(clone: Resource, dependent: Resource, constraint: Colocation) -> None:
    """Adjust an assigned dependent's promotion priority by where the primary has the constraint's role.

    Add the score if the clone has that role on a matching node. Otherwise a mandatory colocation forbids the promotion.
    """
    node = sole_node(dependent, False)
    if node is None:
        return
    dependent_value = colocation_attribute(node, constraint.node_attribute, dependent)
    if any(
        value == dependent_value and not is_blocked(instance)
        for instance, value in _instances_in_role(clone, constraint)
    ):
        add_promotion_priority(dependent, constraint.score)
    elif constraint.score >= INFINITY:
        add_promotion_priority(dependent, -INFINITY)
