# Derived from Pacemaker (pcmk_sched_colocation.c, pcmk_sched_group.c): weigh, _read_preference, _needs_last_node,
# _score_sites.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The graph of the node preferences that colocations pass on. See "Influence" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import repeat

import msgspec

from quorate.model.values import INFINITY, add_scores

from ..cluster import CLONE, GROUP, Cause, Resource
from ..cluster.queries import is_blocked
from ..constraints.values import NODE_NAME_ATTRIBUTE, Colocation, End, Relation
from ..cycles import find_cycles, index_links
from .base import follows_first_member
from .decisions import Decisions
from .following import site_of
from .scores import ScoreTable

_Key = tuple[Resource, Resource, int, str, bool, int]
_BUDGET = 5_000_000  # Adding this many terms takes one or two seconds. See decision 0977.


class Budget(msgspec.Struct, eq=False):
    """The work that receivers may still spend on walking every path."""

    terms: int


class Preference(msgspec.Struct, eq=False):
    """The scores that one colocation passes on. They do not depend on which resource receives them."""

    source: Resource
    scores: ScoreTable  # A node that is missing has 0.
    successors: list[Preference]  # These reach the source in turn. They count only if this one is accepted.
    weight: float = 1
    inversion_limit: int = -INFINITY  # A negative weight inverts only the negative scores that are below this.
    node_attribute: str = NODE_NAME_ATTRIBUTE
    leads_to_cycle: bool = False
    summary: Preference | None = None  # The sum of this one and its first successors, followed by the others.

    def weigh(self, weight: float) -> ScoreTable:
        """Return the scores times the weight, rounded half away from zero. A term is never rounded to 0."""
        if weight == 1:
            return self.scores
        return {
            node: int(score * weight + math.copysign(0.5, score * weight)) or (1 if weight > 0 else -1)
            for node, score in self.scores.items()
            if weight > 0 or not self.inversion_limit <= score < 0
        }


class PreferenceGraph:
    """The preferences of the resources at one end of the colocations.

    Each is built once and shared, so this must be notified when scores or available nodes change.
    """

    def __init__(self, relation: Relation, end: End, colocations: Sequence[Colocation]) -> None:
        self._colocations = colocations
        self._budgets: dict[Resource, Budget] | None = None  # by outermost resource
        self._relation, self._end = relation, end
        self._preferences: dict[_Key, Preference] = {}
        self._readers: dict[Resource | _Key, list[_Key]] = {}
        self._cyclic: dict[_Key, Colocation] = {}  # The origin of each preference that leads to a cycle.
        self._outdated: dict[_Key, Preference] = {}

    def budget_of(self, rsc: Resource) -> Budget:
        """Return the budget of all resources that colocations connect with this one. No others can use it up."""
        if self._budgets is None:
            pairs = [(tie.dependent.top_with_bundle, tie.primary.top_with_bundle) for tie in self._colocations]
            self._budgets = {}
            for component in find_cycles(index_links((*pairs, *(pair[::-1] for pair in pairs)))):
                self._budgets |= dict.fromkeys(component, Budget(_BUDGET))
        if (top := rsc.top_with_bundle) not in self._budgets:
            self._budgets[top] = Budget(_BUDGET)
        return self._budgets[top]

    def invalidate(self, rsc: Resource) -> None:
        """Drop the preferences that include the resource's scores.

        One that leads to a cycle is in no summary. It will be renewed in place, which spares the rest of the cycle.
        """
        stale = self._readers.pop(rsc, [])
        for key in stale:
            preference = self._preferences.pop(key, None)
            if key not in self._cyclic:
                stale += self._readers.pop(key, ())
            elif preference is not None:
                self._outdated[key] = preference

    def clear(self) -> None:
        self._preferences.clear()
        self._readers.clear()
        self._outdated.clear()

    def find(self, decisions: Decisions, colocation: Colocation, end: End = End.DEPENDENT) -> Preference:
        """Return the preference of the resource at this end. Its successors are at the graph's own end."""
        while self._outdated:
            key = next(iter(self._outdated))
            self._build(decisions, key, self._cyclic[key])
        key = _make_key(colocation, end)
        if key not in self._preferences:
            self._build(decisions, key, colocation)
        return self._preferences[key]

    def _build(self, decisions: Decisions, root: _Key, colocation: Colocation) -> None:
        """Add the missing preferences, leaves first. One that is reached again before it is finished is on a cycle."""
        preferences = self._preferences
        pending: list[tuple[_Key, Colocation, list[_Key] | None]] = [(root, colocation, None)]
        while pending:
            key, tie, keys = pending.pop()
            if keys is not None:
                preference = preferences[key]
                preference.successors = [preferences[other] for other in keys]
                preference.leads_to_cycle = any(other.leads_to_cycle for other in preference.successors)
                preference.summary = _summarize(preference, len(decisions.problem.cluster.nodes))
                if preference.leads_to_cycle:
                    self._cyclic[key] = tie
            elif key not in preferences:
                preference = _read_preference(decisions, tie, key[0])
                if (old := self._outdated.pop(key, None)) is not None:
                    old.scores, old.inversion_limit = preference.scores, preference.inversion_limit
                preferences[key] = old or preference
                ties = self._relation[preference.source]
                keys = [_make_key(other, self._end) for other in ties]
                inputs: list[Resource | _Key] = [preference.source, tie.dependent, *keys]
                for origin in inputs:
                    self._readers.setdefault(origin, []).append(key)
                pending += [(key, tie, keys), *zip(keys, ties, repeat(None), strict=False)]


def is_summable(table: ScoreTable) -> bool:
    """Return whether all negative scores are bans. Any other makes the order of a sum matter."""
    return min(table.values(), default=0) >= 0 or not any(-INFINITY < score < 0 for score in table.values())


def _make_key(tie: Colocation, end: End) -> _Key:
    """Return the resource at this end, and all else that its preference depends on. Pairs from sets share keys."""
    return tie.seen_from(end)[0], tie.dependent, tie.score, tie.node_attribute, tie.explicit, tie.primary.stickiness


def _read_preference(decisions: Decisions, colocation: Colocation, rsc: Resource) -> Preference:
    """Return the preference of one end of the colocation, as yet without its successors."""
    source = rsc.children[0] if rsc.kind is GROUP and rsc.children else rsc
    scores = decisions.scores[source]
    if colocation.explicit and source is colocation.dependent and follows_first_member(source):
        for location in decisions.problem.constraints.locations.get(source.top, ()):  # Only the first member has them.
            scores = scores.add(location.scores, Cause.LOCATION)
    table = _score_sites(decisions, scores.by_node, colocation)
    limit = -colocation.primary.stickiness if table and _needs_last_node(decisions, colocation.dependent) else -INFINITY
    return Preference(
        source, table, [], colocation.score / INFINITY, limit, colocation.node_attribute, leads_to_cycle=True
    )


def _score_sites(decisions: Decisions, table: ScoreTable, colocation: Colocation) -> ScoreTable:
    """Return for each node the best score on an available node of its site, unless that is 0."""
    nodes, available = decisions.problem.cluster.nodes, decisions.available
    scores = [table.get(node, -INFINITY) if node in available else -INFINITY for node in nodes]
    if colocation.node_attribute != NODE_NAME_ATTRIBUTE:
        sites = [site_of(node, colocation) for node in nodes]
        best = dict(sorted(zip(sites, scores, strict=True), key=lambda pair: pair[1]))
        scores = [best[site] for site in sites]
    return {node: score for node, score in zip(nodes, scores, strict=True) if score}


def _needs_last_node(decisions: Decisions, rsc: Resource) -> bool:
    """Return whether the resource has just one node left, and could use it."""
    count = sum(score >= 0 for score in decisions.scores[rsc].by_node.values())
    return count == 1 and (rsc.kind >= CLONE or not is_blocked(rsc))


def _summarize(preference: Preference, node_count: int) -> Preference | None:
    """Sum the preference and its first successors, for as long as they have full weight and agree on some node."""
    if preference.weight != 1 or preference.leads_to_cycle or not is_summable(preference.scores):
        return None
    total = preference.scores
    rest: list[Preference] = []
    for successor in preference.successors:
        if not rest and (part := successor.summary):
            table = {**total, **{node: add_scores(total.get(node, 0), term) for node, term in part.scores.items()}}
            if len(table) < node_count or max(table.values(), default=0) >= 0:
                total, rest = table, list(part.successors)
                continue
        rest.append(successor)
    return Preference(preference.source, total, rest)
