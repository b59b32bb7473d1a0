# Derived from Pacemaker (pcmk_sched_colocation.c, pcmk_sched_instances.c): obey, consider, measure_pull, _offer.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which wishes of a tree are granted. See "Heeding" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence, Set

from quorate.model.values import INFINITY, add_scores

from ..cluster import Node, Resource
from .scores import ScoreTable
from .wishes import Wish, is_summable


def obey(table: ScoreTable, tree: Wish, available: Set[Node], origin: Resource | None = None) -> ScoreTable:
    """Return the table with each wish that leaves a node open."""

    def grant(wish: Wish, weight: float, _depth: int) -> bool:
        nonlocal table
        if wish.is_sum and not is_summable(table):
            return False
        sums = {
            node: add_scores(score, term) if (term := wish.weigh(node, weight)) else score
            for node, score in table.items()
        }
        if not _has_open_node(sums, available):
            return False
        table = sums
        return True

    _offer(tree, grant, origin)
    return table


def consider(
    table: ScoreTable, tree: Wish, available: Set[Node], hosts: Mapping[Node, Node], origin: Resource | None = None
) -> ScoreTable:
    """Return the table with the wishes, none of which closes a node that is open in it.

    A node in `hosts` is rated like its host. An overruled node does not contend again until the walk turns back.
    """
    result, contenders, last_depth = dict(table), list(table), 0

    def grant(wish: Wish, weight: float, depth: int) -> bool:
        nonlocal contenders, last_depth
        nodes = contenders if depth > last_depth else list(table)
        sums = {node: add_scores(result[node], wish.weigh(hosts.get(node, node), weight)) for node in nodes}
        losers = [node for node in nodes if sums[node] < 0 <= result[node]]
        if wish.is_sum and (losers or len(nodes) < len(table) or not is_summable(result)):
            return False
        overruled = {node: 1 if table[node] >= 0 else -INFINITY for node in losers if result[node]}
        remaining = {node: 0 if node in losers else sums[node] for node in nodes if node not in overruled}
        if not _has_open_node(remaining, available):
            return False
        result.update(remaining | overruled)
        contenders, last_depth = list(remaining), depth
        return True

    _offer(tree, grant, origin)
    return result


def measure_pull(node: Node, primaries: Sequence[Wish], dependents: Sequence[Wish], available: Set[Node]) -> int:
    """Return how much the trees want one node. Only the root of a primary's tree can make that negative."""
    pull = 0

    def grant(wish: Wish, weight: float, depth: int) -> bool:
        nonlocal pull
        total = add_scores(pull, wish.weigh(node, weight))
        if wish.is_sum and (min(pull, total) < 0 or node not in available):
            return False
        spared = min(pull, 1) if total < 0 <= pull and tree not in primaries else total
        is_granted = node in available and (total >= 0 or spared == 0)
        if is_granted or not depth:
            pull = spared
        return is_granted

    for tree in (*primaries, *dependents):
        _offer(tree, grant)
    return pull


def _offer(tree: Wish, grant: Callable[[Wish, float, int], bool], origin: Resource | None = None) -> None:
    """Offer each wish with its total weight and its depth, and then its followers if it is granted.

    A sum is offered before its parts, and must be refused unless it has the same result. A cycle ends before the origin.
    """
    pending = [(tree, tree.weight, 0, {origin})]
    while pending:
        wish, weight, depth, above = pending.pop()
        if not weight or wish.speaker in above:  # The weight underflows in a long chain.
            continue
        if weight == 1 and wish.merged and grant(wish.merged, weight, depth):
            wish = wish.merged
        elif not grant(wish, weight, depth):
            continue
        if wish.leads_to_cycle:
            above = above | {wish.speaker}
        for follower in reversed(wish.followers):
            pending.append((follower, weight * follower.weight, depth + 1, above))


def _has_open_node(table: ScoreTable, available: Set[Node]) -> bool:
    return any(table[node] >= 0 for node in table if node in available)
