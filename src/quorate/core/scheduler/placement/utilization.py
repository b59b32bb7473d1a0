# Derived from Pacemaker: lib/pacemaker/pcmk_sched_utilization.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Utilization-based placement: tracks the remaining capacity of nodes and bans the nodes on which a resource does not
fit.
"""

from __future__ import annotations

from quorate.model.values import INFINITY, parse_score

from ..constraints.colocations import this_with_colocations, with_this_colocations
from ..facts.begun_migrations import list_held_arrivals
from ..working_set import Node, Resource, ResourceVariant, UtilizationRecord, WorkingSet
from ..working_set.parts import is_colocated
from .colocations import ColocationEffect, colocation_effect, is_node_available


def _record_utilization(
    ws: WorkingSet, resource: str | None, node: Node, comment: str, amounts: dict[str, int]
) -> None:
    if ws.utilization_records is not None:
        ws.utilization_records.append(
            UtilizationRecord(len(ws.score_lines or ()), resource, node.name, comment, tuple(sorted(amounts.items())))
        )


def record_capacities(ws: WorkingSet, comment: str) -> None:
    """Record every node's current capacity under the label `comment`, if utilization output was requested."""
    for node in ws.ordered_nodes if ws.utilization_records is not None else ():
        _record_utilization(ws, None, node, comment, node.capacity)


def init_capacities(ws: WorkingSet) -> None:
    for node in ws.nodes:
        node.capacity = {name: parse_score(text, 0) or 0 for name, text in node.utilization.items()}
    ws.stage_cache["held_arrivals"] = list_held_arrivals(ws)
    record_capacities(ws, "Original")


def compare_capacity(a: Node, b: Node) -> int:
    """Compare the remaining capacity of two nodes. The result is negative if `a` has more."""
    result = 0
    for name, value in a.capacity.items():
        other_value = b.capacity.get(name, 0)
        if value > other_value:
            result -= 1
        elif value < other_value:
            result += 1
    for name, value in b.capacity.items():
        if name not in a.capacity:
            if value > 0:
                result += 1
            elif value < 0:
                result -= 1
    return result


def consume_capacity(ws: WorkingSet, node: Node, rsc: Resource) -> None:
    if ws.utilization_records is not None:
        _record_utilization(ws, rsc.id, node, "", rsc.utilization)
    if ws.placement_strategy == "default":
        return
    for name, amount in rsc.utilization.items():
        if name in node.capacity:
            node.capacity[name] -= amount


def release_capacity(ws: WorkingSet, node: Node, rsc: Resource) -> None:
    if ws.placement_strategy == "default":
        return
    for name, amount in rsc.utilization.items():
        if name in node.capacity:
            node.capacity[name] += amount


def _has_capacity_for(ws: WorkingSet, rsc: Resource, node: Node, required_capacity: dict[str, int]) -> bool:
    """Return whether the amounts fit. A guest that is held in mid-migration keeps newcomers out, but displaces nothing."""
    capacity = node.capacity
    for guest, target_name in ws.stage_cache.get("held_arrivals", ()):
        if target_name == node.name and guest.assigned_node is not node and node not in rsc.running_on:
            capacity = {name: amount - guest.utilization.get(name, 0) for name, amount in capacity.items()}
    return all(amount <= capacity.get(name, 0) for name, amount in required_capacity.items())


def colocated_resources(
    rsc: Resource, origin: Resource | None = None, colocated_so_far: list[Resource] | None = None
) -> list[Resource]:
    """Return `rsc` and all resources that mandatory colocations would put on its node."""
    origin = rsc if origin is None else origin
    colocated_so_far = [] if colocated_so_far is None else colocated_so_far
    if rsc in colocated_so_far:
        return colocated_so_far
    if rsc.kind is ResourceVariant.GROUP and (is_colocated(rsc) or rsc.parent is not None):
        colocated_so_far.append(rsc)
        for member in rsc.children:
            colocated_resources(member, origin, colocated_so_far)
        return colocated_so_far
    colocated_so_far.append(rsc)
    for constraint in this_with_colocations(rsc):
        primary = constraint.primary
        if (
            primary is not origin
            and constraint.score >= INFINITY
            and (colocation_effect(rsc, primary, constraint, True) == ColocationEffect.LOCATION)
        ):
            colocated_resources(primary, origin, colocated_so_far)
    for constraint in with_this_colocations(rsc):
        dependent = constraint.dependent
        if dependent is origin or constraint.score < INFINITY:
            continue
        if rsc.kind is ResourceVariant.CLONE and dependent.kind is not ResourceVariant.CLONE:
            continue  # It is not known which instance the dependent would join.
        if colocation_effect(dependent, rsc, constraint, True) == ColocationEffect.LOCATION:
            colocated_resources(dependent, origin, colocated_so_far)
    return colocated_so_far


def _add_required_capacity(rsc: Resource, colocated: list[Resource], required_capacity: dict[str, int]) -> None:
    """Add the capacity that `rsc` will use on one node to `required_capacity`. Skip members that are listed in
    `colocated` themselves.
    """
    if not rsc.provisional:
        return
    if rsc.kind is ResourceVariant.PRIMITIVE:
        for name, amount in rsc.utilization.items():
            required_capacity[name] = required_capacity.get(name, 0) + amount
    elif rsc.kind is ResourceVariant.GROUP:
        is_on_one_node = is_colocated(rsc) or rsc.parent is not None
        for member in rsc.children if is_on_one_node else rsc.children[:1]:
            if member not in colocated:
                _add_required_capacity(member, colocated, required_capacity)
    elif rsc.kind is ResourceVariant.CLONE:
        for child in rsc.children:
            if child in colocated:
                return
            if any(member in colocated for member in child.children):
                _add_required_capacity(child, colocated, required_capacity)
                return
        if rsc.children:
            _add_required_capacity(rsc.children[0], colocated, required_capacity)
    elif rsc.bundle is not None and rsc.bundle.replicas:
        _add_required_capacity(rsc.bundle.replicas[0].container, colocated, required_capacity)


def ban_insufficient_capacity(ws: WorkingSet, rsc: Resource) -> Node | None:
    """Ban the resource from the nodes that lack capacity.

    If no node can hold the resource together with everything colocated with it, check only its own utilization and
    return the node with the most free capacity. Otherwise return None.
    """
    if ws.placement_strategy == "default":
        return None
    colocated = colocated_resources(rsc)
    required_capacity: dict[str, int] = {}
    for colocated_rsc in colocated:
        _add_required_capacity(colocated_rsc, colocated, required_capacity)
    candidates = [
        ws.nodes[index] for index, score in rsc.allowed_node_scores.items() if is_node_available(ws.nodes[index], score)
    ]
    emptiest_node: Node | None = None
    for node in candidates:
        if emptiest_node is None or compare_capacity(node, emptiest_node) < 0:
            emptiest_node = node
    fits_together = any(_has_capacity_for(ws, rsc, node, required_capacity) for node in candidates)
    for node in candidates:
        if not _has_capacity_for(ws, rsc, node, required_capacity if fits_together else rsc.utilization):
            rsc.allowed_node_scores[node.index] = -INFINITY
    return None if fits_together else emptiest_node
