# Derived from Pacemaker (pcmk_sched_colocation.c): Receiver.add, _limit_losses, _walk.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Adds the preferences of colocated resources to a table. See "Influence" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Collection, Mapping

import msgspec

from ..cluster import Node, Resource
from .decisions import Decisions
from .preferences import Budget, Preference, PreferenceGraph, is_summable
from .scores import ScoreTable, add_terms

_STEP_COST = 4  # A step along a path takes about as long as this many terms.
_RECEIVER_BUDGET = 10_000  # This covers small graphs, even after a large one has used up the budget that they share.
_FEW_VISITS = 64  # This covers both signs of 32 dependents, which is more than a walk of every path could ever finish.

_Visit = tuple[
    Resource, str, bool, bool
]  # The source, the node attribute, and whether the weight is positive and full.


class Receiver(msgspec.Struct, frozen=True):
    """The terms on which a table of scores takes preferences. One that would leave no node open is rejected."""

    decisions: Decisions
    graph: PreferenceGraph
    keeps_nodes_open: bool = False  # A clone also runs where its dependents cannot.
    takes_rejected_root: bool = False  # A rejected first preference still counts, but without its successors.
    excluded: Resource | None = None  # No path leads through this resource.
    hosts: Mapping[Node, Node] = {}  # Each of these guest nodes gets the terms of its host.
    _visits: set[_Visit] = set()
    _budgets: set[Budget] = set()  # It has topped these up.

    def add(self, table: ScoreTable, root: Preference) -> ScoreTable:
        """Return the table with the terms of every path from the root, or without repeats if they exceed the budget."""
        if not (root.scores or root.successors):
            return table
        if (budget := self.graph.budget_of(root.source)) not in self._budgets:
            self._budgets.add(budget)
            budget.terms = max(budget.terms, _RECEIVER_BUDGET)
        if (total := self._walk(table, root, None)) is None:
            if len(self._visits) <= _FEW_VISITS:
                self._visits.clear()
            total = self._walk(table, root, self._visits)
            assert total is not None
        return total

    def _walk(self, table: ScoreTable, root: Preference, visits: set[_Visit] | None) -> ScoreTable | None:
        """Add the paths depth first. Repeat none of the visits, or without them, return None when the budget is spent."""
        budget = self.graph.budget_of(root.source)
        step_cost = _STEP_COST + (len(table) if self.keeps_nodes_open else len(self.hosts))
        path = {self.excluded: None}  # This is an ordered set of the sources.
        capped: Collection[Node] = ()  # Their scores are fixed until the search backtracks.
        pending = [(root, root.weight, 1)]
        while pending:
            preference, weight, depth = pending.pop()
            if visits is None:
                budget.terms -= step_cost + len(preference.scores)
                if budget.terms < 0:
                    return None
            while len(path) > depth:
                path.popitem()
                capped = ()
            if not weight or preference.source in path:
                continue
            is_repeat = False
            if visits is not None:
                visit = preference.source, preference.node_attribute, weight > 0, abs(weight) == 1
                if (is_repeat := visit in visits) and depth > 1:
                    continue
                visits.add(visit)
            summary = preference.summary if preference.successors and weight == 1 and not capped else None
            if summary and (total := self._add_summary(table, summary)):
                table, preference = total, summary
            else:
                total = add_terms(table, self._weigh(preference, weight))
                total, caps = _limit_losses(table, total, capped) if self.keeps_nodes_open else (total, {})
                is_accepted = self.decisions.has_open_node(total)
                if is_accepted or (self.takes_rejected_root and depth == 1):
                    table, capped = ({**table, **total, **caps} if caps else total), caps
                if not is_accepted:
                    continue
            if is_repeat:  # A direct colocation counts anyway, but its successors have had their turn.
                break
            path[preference.source] = None
            for successor in reversed(preference.successors):
                pending.append((successor, weight * successor.weight, depth + 1))
        return table

    def _weigh(self, preference: Preference, weight: float) -> ScoreTable:
        terms = preference.weigh(weight)
        return {**terms, **{guest: terms.get(host, 0) for guest, host in self.hosts.items()}} if self.hosts else terms

    def _add_summary(self, table: ScoreTable, summary: Preference) -> ScoreTable | None:
        """Return the sum, or None if adding the parts one by one might have another result."""
        total = add_terms(table, self._weigh(summary, 1))
        is_limited = self.keeps_nodes_open and any(total[node] < 0 <= score for node, score in table.items())
        return total if not is_limited and is_summable(table) and self.decisions.has_open_node(total) else None


def _limit_losses(before: ScoreTable, after: ScoreTable, capped: Collection[Node]) -> tuple[ScoreTable, ScoreTable]:
    """Return the new scores of the uncapped and of the capped nodes. No open node is closed."""
    free, caps = {}, {}
    for node, score in before.items():
        if node in capped:
            caps[node] = score
        elif after[node] < 0 < score:
            caps[node] = 1
        else:
            free[node] = max(after[node], 0) if score == 0 else after[node]
    return free, caps
