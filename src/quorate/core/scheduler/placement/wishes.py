# Derived from Pacemaker (pcmk_sched_colocation.c, pcmk_sched_group.c): weigh, _read_wish, _is_cornered, _first_member.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Turns colocations into trees of what their far ends want. See "Heeding" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Callable
from math import copysign

import msgspec

from quorate.model.values import INFINITY

from ..cluster import CLONE, GROUP, Cause, Node, Resource
from ..cluster.queries import is_blocked
from ..constraints import Colocation
from ..constraints.values import NODE_NAME_ATTRIBUTE, Relation
from .base import follows_first_member
from .decisions import Decisions
from .following import site_of
from .scores import ScoreTable

Link = tuple[Colocation, Resource]  # A colocation, with the resource whose scores speak for its far end.


class Wish(msgspec.Struct, eq=False):
    """What a speaker asks for through one colocation, whoever listens. It does not change once it is built."""

    speaker: Resource
    scores: ScoreTable  # A missing node is banned.
    followers: list[Wish]  # They count only if this wish is granted.
    weight: float = 1
    refuge_below: int = -INFINITY  # With a negative weight, only a lower score than this attracts the listener.
    leads_to_cycle: bool = False
    merged: Wish | None = None  # The same tree, with the wishes at its beginning summed into one.
    is_sum: bool = False

    def weigh(self, node: Node, weight: float) -> int:
        """Return the term for the node. Halves are rounded away from zero, and no term vanishes."""
        score = self.scores.get(node, -INFINITY)
        if weight == 1 or not score:
            return score
        if weight < 0 and self.refuge_below <= score < 0:
            return 0
        term = score * weight
        return int(term + copysign(0.5, term)) or int(copysign(1, weight))


class Wishes:
    """The trees in one direction: toward the dependents, or toward the primaries.

    Each wish is built once and shared, so this must be told when scores or available nodes change.
    """

    def __init__(self, relation: Relation, create_link: Callable[[Colocation], Link]) -> None:
        self._relation, self._create_link = relation, create_link
        self._wishes: dict[Link, Wish] = {}
        self._readers: dict[Resource | Link, list[Link]] = {}

    def forget(self, rsc: Resource) -> None:
        """Drop the trees that include the resource's scores."""
        stale = self._readers.pop(rsc, [])
        for link in stale:
            self._wishes.pop(link, None)
            stale += self._readers.pop(link, ())

    def forget_all(self) -> None:
        self._wishes.clear()
        self._readers.clear()

    def build(self, decisions: Decisions, root: Link) -> Wish:
        """Return the link's tree. Only the missing parts are built, leaves first."""
        wishes = self._wishes
        pending: list[tuple[Link, list[Link] | None]] = [] if root in wishes else [(root, None)]
        while pending:
            link, onward = pending.pop()
            if onward is not None:
                wish = wishes[link]
                wish.followers = [wishes[other] for other in onward]
                wish.leads_to_cycle = any(other.leads_to_cycle for other in wish.followers)
                wish.merged = _merge(wish) if wish.weight == 1 and not wish.leads_to_cycle else None
            elif link not in wishes:
                colocation, speaker = link
                wishes[link] = _read_wish(decisions, colocation, speaker)
                onward = [*map(self._create_link, self._relation[speaker])]
                sources: list[Resource | Link] = [speaker, colocation.dependent, *onward]
                for source in sources:
                    self._readers.setdefault(source, []).append(link)
                pending += [(link, onward), *[(other, None) for other in onward if other not in wishes]]
        return wishes[root]


def link_to_dependent(colocation: Colocation) -> Link:
    return colocation, _first_member(colocation.dependent)


def link_to_primary(colocation: Colocation) -> Link:
    return colocation, _first_member(colocation.primary)


def is_summable(table: ScoreTable) -> bool:
    """Return whether all negative scores are bans. Any other makes the order of a sum matter."""
    return min(table.values(), default=0) >= 0 or not any(-INFINITY < score < 0 for score in table.values())


def _first_member(rsc: Resource) -> Resource:
    return rsc.children[0] if rsc.kind is GROUP and rsc.children else rsc


def _read_wish(decisions: Decisions, colocation: Colocation, speaker: Resource) -> Wish:
    """Return the wish without its followers. One that meets it in this state has closed a cycle."""
    scores, dependent, available = decisions.scores[speaker], colocation.dependent, decisions.available
    if colocation.explicit and speaker is dependent and follows_first_member(speaker):
        for location in decisions.problem.constraints.locations.get(speaker.top, ()):  # Only the first member has them.
            scores = scores.add(location.scores, Cause.LOCATION)
    table = scores.by_node
    if not available.issuperset(table):
        table = {node: score for node, score in table.items() if node in available}
    if colocation.node_attribute != NODE_NAME_ATTRIBUTE:
        best = {site_of(node, colocation): table[node] for node in sorted(table, key=table.__getitem__)}
        table = {node: best.get(site_of(node, colocation), -INFINITY) for node in decisions.problem.cluster.nodes}
    refuge_below = -colocation.primary.stickiness if _is_cornered(decisions, dependent) else -INFINITY
    return Wish(speaker, table, [], colocation.score / INFINITY, refuge_below, leads_to_cycle=True)


def _is_cornered(decisions: Decisions, dependent: Resource) -> bool:
    """Return whether the dependent has one node left, which its rival should vacate."""
    allowed = [score for score in decisions.scores[dependent].by_node.values() if score >= 0]
    return len(allowed) == 1 and (dependent.kind >= CLONE or not is_blocked(dependent))


def _merge(wish: Wish) -> Wish | None:
    """Sum the wish and its first followers, for as long as they have full weight and agree on some node."""
    total = {node: score for node, score in wish.scores.items() if score >= 0}
    if len(total) < len(wish.scores) and not is_summable(wish.scores):
        return None
    rest: list[Wish] = []
    for follower in wish.followers:
        part = None if rest else follower.merged
        if part and (shared := {node: total[node] + score for node, score in part.scores.items() if node in total}):
            total, rest = shared, list(part.followers)
        else:
            rest.append(follower)
    return Wish(wish.speaker, total, rest, is_sum=True)
