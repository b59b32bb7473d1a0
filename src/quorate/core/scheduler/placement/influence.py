"""Adds the preferences of colocated resources to a table of scores. See "Heeding" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from math import copysign
from types import MappingProxyType
from typing import NamedTuple

import msgspec

from quorate.model.values import INFINITY, add_scores

from ..cluster import CLONE, GROUP, Cause, Node, Resource
from ..cluster.queries import is_blocked
from ..constraints import Colocation
from ..constraints.values import NODE_NAME_ATTRIBUTE, Relation
from .base import follows_first_member
from .decisions import Decisions
from .following import site_of
from .scores import ScoreTable

_NO_HOSTS: Mapping[Node, Node] = MappingProxyType({})


class Link(NamedTuple):
    """A colocation, with the resource whose scores speak for its far end."""

    colocation: Colocation
    speaker: Resource


class _Summary(msgspec.Struct, frozen=True):
    """All that a resource leads to, as a plain sum and the links that must be weighed one by one after it."""

    terms: ScoreTable  # It has only the nodes that are open to all summed resources. If empty, there is no such sum.
    rest: Sequence[Link] = ()


class Influence:
    """The colocations as a graph in one direction: toward the dependents, or toward the primaries.

    It remembers a summary for each resource, so it must be told when scores or available nodes change.
    """

    def __init__(self, relation: Relation, create_link: Callable[[Colocation], Link]) -> None:
        self._links = {rsc: [*map(create_link, colocations)] for rsc, colocations in relation.items() if colocations}
        self._summaries: dict[Resource, _Summary | None] = {}  # A resource that leads to a cycle has None.
        self._summarized_in: dict[Resource, list[Resource]] = {}

    def forget(self, rsc: Resource) -> None:
        """Drop the summaries that include the resource's scores."""
        stale = [rsc]
        for other in stale:
            self._summaries.pop(other, None)
            stale += self._summarized_in.pop(other, ())

    def forget_all(self) -> None:
        self._summaries.clear()
        self._summarized_in.clear()

    def add(
        self,
        decisions: Decisions,
        table: ScoreTable,
        start: Link,
        *,
        origin: Resource | None = None,
        may_ban: bool = True,
        is_binding: bool = False,
        hosts: Mapping[Node, Node] = _NO_HOSTS,
    ) -> ScoreTable:
        """Return the table with the preferences of all that the link leads to.

        A cycle ends before the origin. A binding link counts even if it leaves no node open.
        A bundle node in `hosts` is rated like its host.
        """
        total = table
        protected = () if may_ban else [node for node, score in table.items() if score >= 0]
        path: dict[Resource, None] = {}
        terms: dict[tuple[Link, float], ScoreTable] = {}  # In a set of rivals, many paths lead to each link.
        pending = [(start, 1.0, 0)]
        while pending:
            link, weight, depth = pending.pop()
            while len(path) > depth:
                path.popitem()
                total = _reopen(total, protected)
            if link.speaker in path or link.speaker is origin:
                continue
            summary = self._summarize(decisions, link.speaker) if weight == 1 and _is_plain(link) else None
            if summary and not hosts and (result := _add_sum(total, summary.terms, protected)):
                onward = summary.rest
            else:
                weight *= link.colocation.score / INFINITY
                if not weight:  # It has underflowed in a long chain.
                    continue
                if (link, weight) not in terms:
                    terms[link, weight] = _weigh(decisions, table, hosts, link, weight)
                result = _add_terms(total, terms[link, weight], may_ban)
                onward = self._links.get(link.speaker, ())
                if not decisions.open_nodes(result):
                    total = result if is_binding and not depth else total
                    continue
            total, path[link.speaker] = result, None
            pending += [(other, weight, depth + 1) for other in reversed(onward)]
        return _reopen(total, protected)

    def _summarize(self, decisions: Decisions, root: Resource) -> _Summary | None:
        summaries = self._summaries
        pending = [] if root in summaries else [(root, False)]
        while pending:
            rsc, is_ready = pending.pop()
            if is_ready:
                summaries[rsc] = self._combine(decisions, rsc)
            elif rsc not in summaries:
                summaries[rsc] = None
                pending.append((rsc, True))
                for link in self._links.get(rsc, ()):
                    self._summarized_in.setdefault(link.speaker, []).append(rsc)
                    pending.append((link.speaker, False))
        return summaries[root]

    def _combine(self, decisions: Decisions, rsc: Resource) -> _Summary | None:
        """Return the resource's summary, given those of its speakers."""
        table = decisions.scores[rsc].by_node
        terms = {node: table[node] for node in decisions.open_nodes(table)}
        if any(-INFINITY < score < 0 for score in table.values()):
            terms = {}  # Such a score makes the order of a sum matter.
        rest: list[Link] = []
        for link in self._links.get(rsc, ()):
            if (summary := self._summaries[link.speaker]) is None:
                return None
            shared = {node: term + summary.terms[node] for node, term in terms.items() if node in summary.terms}
            if shared and not rest and _is_plain(link):
                terms, rest = shared, list(summary.rest)
            else:
                rest.append(link)
        return _Summary(terms, rest)


def link_to_dependent(colocation: Colocation) -> Link:
    return Link(colocation, _first_member(colocation.dependent))


def link_to_primary(colocation: Colocation) -> Link:
    return Link(colocation, _first_member(colocation.primary))


def _first_member(rsc: Resource) -> Resource:
    return rsc.children[0] if rsc.kind is GROUP and rsc.children else rsc


def _is_plain(link: Link) -> bool:
    """Return whether the link passes its speaker's scores on unchanged."""
    colocation = link.colocation
    return colocation.score >= INFINITY and colocation.node_attribute == NODE_NAME_ATTRIBUTE and not _is_inner(link)


def _is_inner(link: Link) -> bool:
    """Return whether a constraint names a member that lacks its group's locations, which only the first one has."""
    colocation, speaker = link
    return colocation.explicit and speaker is colocation.dependent and follows_first_member(speaker)


def _reopen(table: ScoreTable, nodes: Sequence[Node]) -> ScoreTable:
    """Give the lowest positive score to those of the nodes that a finished branch has overruled."""
    return {**table, **{node: 1 for node in nodes if table[node] < 0}} if nodes else table


def _add_sum(table: ScoreTable, terms: ScoreTable, protected: Sequence[Node]) -> ScoreTable | None:
    """Add a plain sum at once. Return None unless that is the same as adding its parts one by one."""
    total = dict.fromkeys(table, -INFINITY)
    has_open_node = False
    for node, score in table.items():
        if score >= 0 and node in terms:
            total[node], has_open_node = min(score + terms[node], INFINITY), True
        elif -INFINITY < score < 0 or node in protected:
            return None
    return total if has_open_node else None


def _add_terms(table: ScoreTable, terms: ScoreTable, may_ban: bool) -> ScoreTable:
    total = dict(table)
    for node, term in terms.items():
        total[node] = add_scores(table[node], term)
        if total[node] < 0 <= table[node] and not may_ban:
            # A score of 0 stays. A positive one that is overruled gains nothing from the rest of its branch.
            total[node] = -INFINITY if table[node] else 0
    return total


def _weigh(
    decisions: Decisions, table: ScoreTable, hosts: Mapping[Node, Node], link: Link, weight: float
) -> ScoreTable:
    """Return what the speaker adds to each node of the table: its best score in that node's site, times the weight."""
    colocation, best = link.colocation, _rate_sites(decisions, link)
    scores = {node: best.get(site_of(hosts.get(node, node), colocation), -INFINITY) for node in table}
    if weight < 0:
        limit = -colocation.primary.stickiness if _is_cornered(decisions, colocation.dependent) else -INFINITY
        scores = {node: score for node, score in scores.items() if score > 0 or score < limit}
    return {node: _round(score * weight, weight) for node, score in scores.items() if score}


def _rate_sites(decisions: Decisions, link: Link) -> Mapping[object, int]:
    """Return the speaker's best score on an available node of each site."""
    colocation, speaker = link
    scores = decisions.scores[speaker]
    for location in decisions.problem.constraints.locations.get(speaker.top, ()) if _is_inner(link) else ():
        scores = scores.add(location.scores, Cause.LOCATION)
    table = scores.by_node
    if colocation.node_attribute == NODE_NAME_ATTRIBUTE:
        return {node: score for node, score in table.items() if node in decisions.available}
    nodes = sorted(decisions.available.intersection(table), key=table.__getitem__)
    return {site_of(node, colocation): table[node] for node in nodes}


def _round(term: float, weight: float) -> int:
    """Round halves away from zero. A term that would vanish becomes 1, with the sign of its weight."""
    return int(term + copysign(0.5, term)) or int(copysign(1, weight))


def _is_cornered(decisions: Decisions, dependent: Resource) -> bool:
    """Return whether the dependent has one node left, which its rival should vacate."""
    is_stuck = dependent.kind < CLONE and is_blocked(dependent)
    return not is_stuck and sum(score >= 0 for score in decisions.scores[dependent].by_node.values()) == 1
