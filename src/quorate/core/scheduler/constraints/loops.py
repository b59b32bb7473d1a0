"""Warns about ordering loops, colocation loops and contradictory colocations.

This module does not affect the transition. Actions in a loop wait for each other forever, so an ordering loop never
starts anything wrongly, but the operator should learn why nothing happens.
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.sentences import say
from quorate.model.values import INFINITY

from ..working_set import WorkingSet
from ..working_set.terms import FIRST_IMPLIES_THEN, UNRUNNABLE_FIRST_BLOCKS

_FORWARD = ("_start_0", "_promote_0")
Edge = tuple[str, str, str]  # (from, to, constraint id)


def check_loops(ws: WorkingSet) -> None:
    mandatory = FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS
    orders = [
        (ordering.first_key, ordering.then_key, ordering.constraint)
        for ordering in ws.orderings
        if ordering.constraint is not None
        and ordering.flags & mandatory
        and ordering.first_key is not None
        and ordering.then_key is not None
        and ordering.then_key.endswith(_FORWARD)
        and ordering.first_key.endswith(_FORWARD)
    ]
    _tell(ws, "order-loop", "order", "warnings.order-loop", orders)
    together = [
        (one.dependent.id, one.primary.id, one.id)
        for one in ws.colocations
        if one.explicit and one.score >= INFINITY and one.dependent_role is one.primary_role
    ]
    _tell(ws, "colocation-loop", "colocation", "warnings.colocation-loop", together)
    apart = {
        frozenset((one.dependent.id, one.primary.id)): one
        for one in ws.colocations
        if one.explicit and one.score <= -INFINITY and one.dependent_role is one.primary_role
    }
    for dependent, primary, identifier in together:
        against = apart.get(frozenset((dependent, primary)))
        if against is not None:
            ws.warn(
                "colocation-contradiction",
                say(
                    "warnings.colocation-contradiction",
                    one=identifier,
                    other=against.id,
                    dependent=dependent,
                    primary=primary,
                ),
                identifier,
                "error",
            )


def _tell(ws: WorkingSet, code: str, kind: str, loop: str, edges: Iterable[Edge]) -> None:
    left = in_loops(edges)
    for one in [edge for edge in left if edge[0] == edge[1]]:
        resource = _plain(one[0])
        ws.warn(code, say("warnings.constraint-itself", kind=kind, name=one[2], resource=resource), one[2])
    left = [edge for edge in left if edge[0] != edge[1]]
    if left:
        names = tuple(sorted({edge[2] for edge in left}))
        resources = tuple(sorted({_plain(edge[0]) for edge in left}))
        ws.warn(code, say(loop, names=names, resources=resources), names[0])


def _plain(end: str) -> str:
    return end.removesuffix("_start_0").removesuffix("_promote_0")


def in_loops(edges: Iterable[Edge]) -> list[Edge]:
    """Return the edges that are in a loop or lead from one loop to another, by repeatedly removing dead ends."""
    left = list(dict.fromkeys(edges))
    while True:
        sources, targets = {edge[0] for edge in left}, {edge[1] for edge in left}
        kept = [edge for edge in left if edge[0] in targets and edge[1] in sources]
        if len(kept) == len(left):
            return kept
        left = kept
