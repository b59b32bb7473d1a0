"""The choice of a node for any resource: asking its kind, and recording the answer."""

from __future__ import annotations

import functools

from quorate.model.values import INFINITY, score_text

from ..facts.activity import set_next_role
from ..working_set import Colocation, Node, Resource, Role, WorkingSet
from ..working_set.methods import METHODS
from ..working_set.terms import OPTIONAL, RUNNABLE
from .colocations import node_available
from .utilization import compare_capacity, consume_capacity, release_capacity


def show_scores(ws: WorkingSet, rsc: Resource, label: str) -> None:
    """Lines for crm_simulate --show-scores, when they are asked for."""
    if ws.score_lines is None or rsc.removed:
        return
    for index in sorted(rsc.allowed, key=lambda i: ws.nodes[i].name):
        ws.score_lines.append(
            f"{label}: {rsc.id} allocation score on {ws.nodes[index].name}: {score_text(rsc.allowed[index])}")
    for child in rsc.children:
        show_scores(ws, child, label)


def assign(ws: WorkingSet, rsc: Resource, prefer: Node | None = None, stop_if_fail: bool = True) -> Node | None:
    """Choose a node for a resource of any kind. A collective's answer is its first member's node."""
    return METHODS[rsc.kind].assign(ws, rsc, prefer, stop_if_fail)


def apply_colocation(
    ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation, for_dependent: bool,
) -> None:
    """Apply a colocation to the dependent's scores, as both kinds want it."""
    if for_dependent:
        METHODS[dependent.kind].follow(ws, dependent, primary, constraint)
    else:
        METHODS[primary.kind].attract(ws, dependent, primary, constraint)


def follow_nobody(ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Do nothing: of a clone or a bundle it is the instances that follow."""


def sort_nodes(ws: WorkingSet, indexes: list[int], scores: dict[int, int] | None, active: Node | None) -> list[int]:
    """Best first: score, then load, then where it is active, then by name."""
    nodes = ws.nodes
    strategy = ws.placement_strategy

    def basic(index: int) -> tuple[int, int, int, str]:
        node = nodes[index]
        score = scores[index] if scores is not None else node.base_score
        if not node_available(node):
            score = -INFINITY
        load = 0 if strategy == "minimal" else node.num_resources
        return (-score, load, 0 if node is active and strategy != "minimal" else 1, node.name)

    if strategy != "balanced":
        return sorted(indexes, key=basic)

    def compare(a: int, b: int) -> int:
        one, two = basic(a), basic(b)
        if one[0] != two[0]:
            return -1 if one[0] < two[0] else 1
        order = compare_capacity(nodes[a], nodes[b])
        if order:
            return order
        return (one > two) - (one < two)

    return sorted(indexes, key=functools.cmp_to_key(compare))


def unassign(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.children:
        for child in rsc.children:
            unassign(ws, child)
    old = rsc.assigned
    rsc.provisional = True
    rsc.assigned = None
    if old is None:
        return
    if rsc in old.assigned:
        old.assigned.remove(rsc)
    old.num_resources -= 1
    release_capacity(ws, old, rsc)


def place(
    ws: WorkingSet, rsc: Resource, node: Node | None, force: bool, stop_if_fail: bool, score: int = 0,
) -> None:
    """Record the choice for a primitive; `force` takes it even when the node could not take it."""
    if not force and node is not None and (score < 0 or not node_available(node)) and not (
        node.is_guest and score >= 0 and node_may_come_up(node)
    ):
        node = None
        if stop_if_fail:
            set_next_role(rsc, Role.STOPPED, "node availability")
    unassign(ws, rsc)
    rsc.provisional = False
    if node is None:
        if not stop_if_fail:
            return
        set_next_role(rsc, Role.STOPPED, "unable to assign")
        for action in rsc.actions:
            if action.task == "stop":
                action.flags &= ~OPTIONAL
            elif action.task == "start":
                action.flags &= ~RUNNABLE
            elif action.meta.get("interval", "0") != "0" and action.meta.get("op_target_rc") != "7":
                action.flags &= ~RUNNABLE
        return
    rsc.assigned = node
    rsc.assigned_score = score
    node.assigned.append(rsc)
    node.num_resources += 1
    consume_capacity(ws, node, rsc)


def node_may_come_up(node: Node) -> bool:
    """A guest that is not up yet comes with its container."""
    return not node.standby and not node.maintenance
