# Derived from Pacemaker: lib/pacemaker/pcmk_sched_instances.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Assigns the instances of clones and bundles to nodes.

The module sorts the instances, spreads them within the total and per-node limits, and finds the instance that shares a
node with another resource for interleaving.
"""

from __future__ import annotations

from quorate.model.values import INFINITY, add_scores

from ..constraints.colocations import has_influence, this_with_colocations, with_this_colocations
from ..working_set import Colocation, Node, Resource, ResourceVariant, WorkingSet
from ..working_set.parts import current_node, current_node_and_counts, instances_of, is_blocked, sole_node
from ..working_set.reasons import Cause
from . import assignment
from .colocations import SELECT_NONNEGATIVE, add_colocated_scores, colocation_attribute, is_node_available


def _cmp(a: int | bool, b: int | bool) -> int:
    return (a > b) - (a < b)


def _has_failed(instance: Resource) -> bool:
    return instance.failed or any(_has_failed(child) for child in instance.children)


def compare_instances(ws: WorkingSet, a: Resource, b: Resource) -> int:
    """Compare two instances for the order of assignment. The result is negative if `a` goes first."""
    node_a, count_a, _ = current_node_and_counts(a)
    node_b, count_b, _ = current_node_and_counts(b)
    if count_a > 0 and count_b > 0 and count_a != count_b:
        return _cmp(count_a, count_b)
    allowed_a = node_a is None or a.allowed_node_scores.get(node_a.index, -1) >= 0
    allowed_b = node_b is None or b.allowed_node_scores.get(node_b.index, -1) >= 0
    if not allowed_a:
        node_a = None
    if not allowed_b:
        node_b = None
    if allowed_a != allowed_b:
        return -1 if allowed_a else 1
    if a.priority != b.priority:
        return _cmp(b.priority, a.priority)
    if node_a is None and node_b is None:
        return compare_instance_numbers(a, b)
    if node_a is None:
        return 1
    if node_b is None:
        return -1
    available_a, available_b = is_node_available(node_a), is_node_available(node_b)
    if available_a != available_b:
        return -1 if available_a else 1
    parent = a.parent
    if parent is not None:
        parent_has_node_a, parent_has_node_b = (
            node_a.index in parent.allowed_node_scores,
            node_b.index in parent.allowed_node_scores,
        )
        if parent_has_node_a != parent_has_node_b:
            return -1 if parent_has_node_a else 1
        if not parent_has_node_a:
            return compare_instance_numbers(a, b)
        count_order = _cmp(
            parent.instance_count_by_node.get(node_a.index, 0), parent.instance_count_by_node.get(node_b.index, 0)
        )
        if count_order:
            return count_order
    failed_a, failed_b = _has_failed(a), _has_failed(b)
    if failed_a != failed_b:
        return 1 if failed_a else -1
    # The instance whose colocated resources give its node the higher score goes first.
    return _cmp(_colocated_score(ws, b, node_b), _colocated_score(ws, a, node_a)) or compare_instance_numbers(a, b)


def compare_instance_numbers(a: Resource, b: Resource) -> int:
    return _cmp(a.instance_number, b.instance_number)


def _colocated_score(ws: WorkingSet, rsc: Resource, node: Node) -> int:
    """Return the score that the instance's colocations give to its current node."""
    scores = {node.index: 0}
    for constraint in this_with_colocations(rsc):
        merged_scores = add_colocated_scores(
            ws, constraint.primary, rsc, scores, constraint, constraint.score / INFINITY, 0
        )
        scores = merged_scores if merged_scores is not None else scores
    for constraint in with_this_colocations(rsc):
        if not has_influence(constraint, rsc):
            continue
        merged_scores = add_colocated_scores(
            ws, constraint.dependent, rsc, scores, constraint, constraint.score / INFINITY, SELECT_NONNEGATIVE
        )
        scores = merged_scores if merged_scores is not None else scores
    return scores[node.index]


def assign_instances(
    ws: WorkingSet,
    collective: Resource,
    instances: list[Resource],
    max_total: int,
    max_per_node: int,
) -> None:
    """Assign up to `max_total` instances, at most `max_per_node` on each node.

    The first pass keeps active instances on their current nodes, up to an even share per node. The second pass assigns
    the rest.
    """
    counts = collective.instance_count_by_node
    counts.clear()
    available_count = 0
    for index in collective.allowed_node_scores:
        counts[index] = 0
        if is_node_available(ws.nodes[index]):
            available_count += 1
    even_share = max_total // available_count if available_count else 0
    even_share = min(max(even_share, 1), max_per_node)
    assigned_count = 0
    for instance in instances:
        if assigned_count >= max_total:
            break
        if not instance.provisional:
            continue
        node = _preferred_node(collective, instance, even_share)
        if node is not None and _try_assign_to_current_node(
            ws, collective, instance, node, max_per_node, max_total - assigned_count
        ):
            assigned_count += 1
    for instance in instances:
        if not instance.provisional:
            continue
        if assigned_count >= max_total:
            ban_from_all_nodes(instance)
        if _assign_instance(ws, collective, instance, None, max_per_node) is not None:
            assigned_count += 1


def ban_from_all_nodes(rsc: Resource) -> None:
    for index in rsc.allowed_node_scores:
        rsc.allowed_node_scores[index] = -INFINITY
    for child in rsc.children:
        ban_from_all_nodes(child)


def _preferred_node(collective: Resource, instance: Resource, even_share: int) -> Node | None:
    """Return the instance's current node if the instance is healthy and the node is available and has fewer than
    `even_share` instances.
    """
    if not instance.running_on and not any(child.running_on for child in instance.children):
        return None
    if not instance.provisional or instance.failed:
        return None
    node = current_node(instance)
    if node is None or not is_node_available(node):
        return None
    if collective.instance_count_by_node.get(node.index, 0) >= even_share:
        return None
    return node


def _save_scores(rsc: Resource) -> list[tuple[Resource, dict[int, int]]]:
    saved_scores = [(rsc, dict(rsc.allowed_node_scores))]
    for child in rsc.children:
        saved_scores += _save_scores(child)
    return saved_scores


def _restore_scores(saved_scores: list[tuple[Resource, dict[int, int]]]) -> None:
    for rsc, scores in saved_scores:
        rsc.allowed_node_scores = dict(scores)


def _try_assign_to_current_node(
    ws: WorkingSet,
    collective: Resource,
    instance: Resource,
    current_host: Node,
    max_per_node: int,
    remaining_count: int,
) -> bool:
    """Keep an instance where it runs, if that node would get one of the `remaining_count` instances anyway.
    Return whether the instance was assigned.
    """
    score = instance.allowed_node_scores.get(current_host.index)
    if score is None or score < 0 or not is_node_available(current_host):
        return False
    saved_scores = _save_scores(instance)
    counts = dict(collective.instance_count_by_node)
    assigned_node: Node | None = None
    reserved_count = 0
    while reserved_count < remaining_count:
        assigned_node = _assign_instance(ws, collective, instance, current_host, max_per_node)
        if assigned_node is current_host:
            break
        _restore_scores(saved_scores)
        assignment.unassign(ws, instance)
        if assigned_node is None:
            break
        reserved_count += 1
    collective.instance_count_by_node = counts
    if assigned_node is not current_host:
        return False
    counts[current_host.index] = counts.get(current_host.index, 0) + 1
    return True


def _assign_instance(
    ws: WorkingSet,
    collective: Resource,
    instance: Resource,
    preferred_node: Node | None,
    max_per_node: int,
) -> Node | None:
    _ban_unavailable(ws, collective, instance, max_per_node)
    assigned_node = assignment.assign_resource(ws, instance, preferred_node, preferred_node is None)
    if assigned_node is not None:
        collective.instance_count_by_node[assigned_node.index] = (
            collective.instance_count_by_node.get(assigned_node.index, 0) + 1
        )
    return assigned_node


def _ban_unavailable(ws: WorkingSet, collective: Resource, instance: Resource, max_per_node: int) -> None:
    previous_scores = None if ws.score_ledger is None else dict(instance.allowed_node_scores)
    for index, score in instance.allowed_node_scores.items():
        if score == -INFINITY and not instance.children:
            continue
        node = ws.nodes[index]
        collective_score = collective.allowed_node_scores.get(index)
        if (
            instance.removed
            or not is_node_available(node)
            or collective_score is None
            or collective_score < 0
            or collective.instance_count_by_node.get(index, 0) >= max_per_node
        ):
            instance.allowed_node_scores[index] = -INFINITY
            for child in instance.children:
                if index in child.allowed_node_scores:
                    child.allowed_node_scores[index] = -INFINITY
    if ws.score_ledger is not None and previous_scores is not None:
        ws.score_ledger.record_changes(instance, Cause.CLONE_LIMIT, collective, previous_scores)


def find_compatible_instance(
    ws: WorkingSet, rsc: Resource, collective: Resource, use_current_node: bool
) -> Resource | None:
    """Return the instance of `collective` that shares a node with `rsc`.

    If `rsc` has no node yet, try its allowed nodes, best first. `use_current_node` selects the current nodes instead of
    the assigned ones.
    """
    instances = instances_of(collective)
    node = sole_node(rsc, use_current_node)
    if node is not None and node.is_bundle_node and collective.kind is ResourceVariant.BUNDLE:
        assert node.remote_resource is not None and node.remote_resource.container is not None
        node = sole_node(node.remote_resource.container, use_current_node)  # Compare the containers' hosts.
    if node is not None:
        return _instance_on(instances, node, use_current_node)
    for index in assignment.sort_nodes(ws, list(rsc.allowed_node_scores), rsc.allowed_node_scores, None):
        instance = _instance_on(instances, ws.nodes[index], use_current_node)
        if instance is not None:
            return instance
    return None


def _instance_on(instances: list[Resource], node: Node, use_current_node: bool) -> Resource | None:
    for instance in instances:
        if sole_node(instance, use_current_node) is node and not is_blocked(instance):
            return instance
    return None


def assign_all_to_no_node(ws: WorkingSet, rsc: Resource) -> None:
    """Assign every primitive in a collective to no node, which stops it."""
    for child in rsc.children:
        if child.children:
            assign_all_to_no_node(ws, child)
        else:
            assignment.set_assignment(ws, child, None, True, True)


def restrict_to_matching_nodes(
    ws: WorkingSet,
    dependent: Resource,
    constraint: Colocation,
    score_by_attribute_value: dict[str | None, int],
) -> None:
    """Ban the dependent from every node whose value of the colocation attribute is not in the given mapping.

    On the other nodes, add the score from the mapping, which is the primary's score there.
    """
    allowed = dependent.allowed_node_scores
    for index in allowed:
        value = colocation_attribute(ws.nodes[index], constraint.node_attribute, dependent)
        if value not in score_by_attribute_value:
            allowed[index] = -INFINITY
        else:
            allowed[index] = add_scores(allowed[index], score_by_attribute_value[value])
