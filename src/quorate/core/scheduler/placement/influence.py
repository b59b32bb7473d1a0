"""Adds the preferences of colocated resources to a table of scores. See "Heeding" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from math import copysign
from typing import NamedTuple

from quorate.model.values import INFINITY, add_scores

from ..cluster import GROUP, Cause, Node, Resource
from ..cluster.queries import is_blocked
from ..constraints import Colocation
from ..constraints.values import NODE_NAME_ATTRIBUTE
from .base import follows_first_member
from .decisions import Decisions, Relation
from .following import site_of
from .scores import ScoreTable


class _Link(NamedTuple):
    """A colocation, with the resource whose scores speak for its far end."""

    colocation: Colocation
    speaker: Resource


class Influence:
    """The colocations as a graph in one direction: toward the dependents, or toward the primaries.

    It remembers the plain sums of the graph's branches, so it must be told when a resource's scores change.
    """

    def __init__(self, relation: Relation, find_speaker: Callable[[Colocation], Resource | None]) -> None:
        self._find_speaker = find_speaker
        self._relation = relation
        self._sums: dict[Resource, ScoreTable | None] = {}  # None stands for a branch that is no plain sum.
        self._summed_into: dict[Resource, list[Resource]] = {}

    def forget(self, rsc: Resource) -> None:
        """Drop the sums that include the resource's scores."""
        stale = [rsc]
        for rsc in stale:
            self._sums.pop(rsc, None)
            stale += self._summed_into.pop(rsc, ())

    def forget_all(self) -> None:
        self._sums.clear()
        self._summed_into.clear()

    def add(
        self,
        decisions: Decisions,
        table: ScoreTable,
        colocation: Colocation,
        *,
        may_ban: bool = True,
        is_binding: bool = False,
        hosts: Mapping[Node, Node] | None = None,
        speaker: Resource | None = None,
    ) -> ScoreTable:
        """Return the table with the preferences of all that the colocation leads to.

        The far end of a binding colocation counts even if that leaves no node open. A bundle node in `hosts` gets
        the preferences for its host.
        """
        original = table
        path: dict[Resource, None] = {}
        pending = [
            (link, 1.0, 0) for link in ([_Link(colocation, speaker)] if speaker else self._list_links([colocation]))
        ]
        while pending:
            link, weight, depth = pending.pop()
            while len(path) > depth:
                path.popitem()
            if link.speaker in path:
                continue
            if weight == 1 and not hosts and (total := self._add_sum(decisions, table, link, may_ban)) is not None:
                table = total
                continue
            weight *= link.colocation.score / INFINITY
            total = _add_terms(table, _weigh(decisions, table, hosts or {}, link, weight), may_ban)
            if decisions.open_nodes(total):
                path[link.speaker] = None
                pending += [(onward, weight, depth + 1) for onward in self._links_from(link.speaker)[::-1]]
            elif depth or not is_binding:
                continue
            table = total
        return (
            table if may_ban else {node: 1 if score < 0 <= original[node] else score for node, score in table.items()}
        )

    def _list_links(self, colocations: Iterable[Colocation]) -> list[_Link]:
        return [_Link(colocation, speaker) for colocation in colocations if (speaker := self._find_speaker(colocation))]

    def _links_from(self, rsc: Resource) -> list[_Link]:
        return self._list_links(self._relation[rsc])

    def _add_sum(self, decisions: Decisions, table: ScoreTable, link: _Link, may_ban: bool) -> ScoreTable | None:
        """Add a whole branch at once. Return None unless that is the same as adding its resources one by one."""
        if not _is_plain(link) or (terms := self._sum_branch(decisions, link.speaker)) is None:
            return None
        total = {node: add_scores(score, terms.get(node, -INFINITY)) for node, score in table.items()}
        if not may_ban and any(total[node] < 0 <= score for node, score in table.items()):
            return None
        return total if _is_summable(table) and decisions.open_nodes(total) else None

    def _sum_branch(self, decisions: Decisions, root: Resource) -> ScoreTable | None:
        """Return the sum of the scores in a branch, on the nodes that are open to all its resources."""
        sums = self._sums
        pending: list[tuple[Resource, list[_Link] | None]] = [(root, None)]
        while pending:
            rsc, links = pending.pop()
            if links is not None:
                sums[rsc] = _sum_tables(decisions, rsc, [sums[link.speaker] for link in links])
                for link in links:
                    self._summed_into.setdefault(link.speaker, []).append(rsc)
            elif rsc not in sums:
                sums[rsc] = None  # It stays so for a resource that is reached again through a cycle.
                links = self._links_from(rsc)
                if all(map(_is_plain, links)):
                    pending += [(rsc, links), *((link.speaker, None) for link in links)]
        return sums[root]


def find_dependent_speaker(colocation: Colocation) -> Resource | None:
    """Return the dependent. For a group, return its first member, which leads to all others."""
    rsc = colocation.dependent
    return next(iter(rsc.children), None) if rsc.kind is GROUP else rsc


def find_primary_speaker(colocation: Colocation) -> Resource | None:
    """Return the primary. For a group, return its last member, which leads to all others."""
    rsc = colocation.primary
    return next(reversed(rsc.children), None) if rsc.kind is GROUP else rsc


def _is_plain(link: _Link) -> bool:
    """Return whether the link passes scores on unchanged. Those of an instance may belong to a mere trial."""
    colocation, speaker = link
    is_direct = colocation.score >= INFINITY and colocation.node_attribute == NODE_NAME_ATTRIBUTE
    return is_direct and speaker.instance_number < 0 and speaker.replica is None and not _is_inner_member(link)


def _is_summable(table: ScoreTable) -> bool:
    """Return whether no score is negative and finite. Only then is the order of a sum irrelevant."""
    return not [score for score in table.values() if -INFINITY < score < 0]


def _sum_tables(decisions: Decisions, rsc: Resource, branches: list[ScoreTable | None]) -> ScoreTable | None:
    table = decisions.scores[rsc].by_node
    total = {node: table[node] for node in decisions.open_nodes(table)}
    for branch in branches:
        if branch is None:
            return None
        total = {node: score + branch[node] for node, score in total.items() if node in branch}
    return total if _is_summable(table) else None


def _weigh(
    decisions: Decisions, nodes: Iterable[Node], hosts: Mapping[Node, Node], link: _Link, weight: float
) -> ScoreTable:
    """Return the speaker's best score in the site of each node, times the weight."""
    colocation, speaker = link
    own = decisions.scores[speaker]
    if _is_inner_member(link):
        for location in decisions.problem.constraints.locations.get(speaker.top, ()):
            own = own.add(location.scores, Cause.LOCATION)
    table = own.by_node
    best: dict[object, int] = {}
    for node in sorted(decisions.available.intersection(table), key=table.__getitem__):
        best[site_of(node, colocation)] = table[node]
    scores = {node: best.get(site_of(hosts.get(node, node), colocation), -INFINITY) for node in nodes}
    if weight < 0:
        bar = -colocation.primary.stickiness if _is_cornered(decisions, colocation.dependent) else -INFINITY
        scores = {node: score if score < bar else max(score, 0) for node, score in scores.items()}
    return {node: score and _round(score * weight, weight) for node, score in scores.items()}


def _round(term: float, weight: float) -> int:
    """Round halves away from zero. A term that would vanish becomes 1, with the sign of its weight."""
    return int(term + copysign(0.5, term)) or int(copysign(1, weight))


def _is_cornered(decisions: Decisions, dependent: Resource) -> bool:
    """Return whether the dependent has one node left, which its rival should vacate."""
    return not is_blocked(dependent) and sum(score >= 0 for score in decisions.scores[dependent].by_node.values()) == 1


def _is_inner_member(link: _Link) -> bool:
    """Return whether a constraint names a member that lacks its group's locations, which only the first one has."""
    colocation, speaker = link
    return colocation.explicit and speaker is colocation.dependent and follows_first_member(speaker)


def _add_terms(table: ScoreTable, terms: ScoreTable, may_ban: bool) -> ScoreTable:
    total = {node: add_scores(score, terms[node]) for node, score in table.items()}
    if not may_ban:  # A score of 0 stays. A positive one that is overruled gains nothing from the rest of the branch.
        total |= {node: -INFINITY if score else 0 for node, score in table.items() if total[node] < 0 <= score}
    return total
