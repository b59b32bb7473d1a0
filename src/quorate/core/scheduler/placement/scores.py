"""The scores of one resource on its allowed nodes, together with how they came about."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.model.values import INFINITY, add_scores

from ..cluster import Cause, Node, Reason

ScoreTable = Mapping[Node, int]


class Scores(msgspec.Struct, frozen=True, eq=False):
    """A table of scores, and the change by which it was made from the previous one."""

    by_node: ScoreTable  # A node that is missing was never allowed.
    previous: Scores | None = None
    cause: Cause = Cause.OPTION
    subject: object = None
    terms: ScoreTable | None = None  # What was added. None stands for the difference from the previous table.

    def add(self, terms: ScoreTable, cause: Cause, subject: object = None) -> Scores:
        """Return the sum. The nodes of `terms` become allowed."""
        if not terms:
            return self
        table = dict(self.by_node)
        for node, term in terms.items():
            table[node] = add_scores(table.get(node, 0), term)
        return Scores(table, self, cause, subject, terms)

    def ban(self, nodes: Iterable[Node], cause: Cause, subject: object = None) -> Scores:
        terms = dict.fromkeys(nodes, -INFINITY)
        return Scores({**self.by_node, **terms}, self, cause, subject, terms) if terms else self

    def replace(self, table: ScoreTable, cause: Cause, subject: object = None) -> Scores:
        return self if table == self.by_node else Scores(table, self, cause, subject)

    def note(self, cause: Cause, subject: object = None) -> Scores:
        """Return the same scores with a reason that concerns no node."""
        return Scores(self.by_node, self, cause, subject, {})

    def list_reasons(self) -> list[Reason]:
        """Return a reason for each change of a score, oldest first."""
        changes: list[list[Reason]] = []
        scores = self
        while scores.previous is not None:
            terms = _subtract(scores.by_node, scores.previous.by_node) if scores.terms is None else scores.terms
            reasons = [Reason(scores.cause, scores.subject, node.index, term) for node, term in terms.items()]
            changes.append([Reason(scores.cause, scores.subject)] if scores.terms == {} else reasons)
            scores = scores.previous
        return [reason for reasons in reversed(changes) for reason in reasons]


def add_terms(table: ScoreTable, terms: ScoreTable) -> ScoreTable:
    """Return the sum on the nodes of the table. Unlike `Scores.add`, this allows no further node."""
    total = dict(table)
    for node, term in terms.items():
        if (score := table.get(node, -INFINITY)) > -INFINITY:
            total[node] = add_scores(score, term)
    return total


def is_node_available(node: Node, score: int = 0) -> bool:
    """Return whether the node can now run a resource that has this score there."""
    return score >= 0 and node.online and not (node.unclean or node.shutdown or node.standby or node.maintenance)


def _subtract(table: ScoreTable, previous: ScoreTable) -> ScoreTable:
    return {
        node: score if abs(score) >= INFINITY else score - previous.get(node, 0)
        for node, score in table.items()
        if score != previous.get(node, 0)
    }
