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

_ACTIVATION_SUFFIXES = ("_start_0", "_promote_0")
Edge = tuple[str, str, str]  # (from, to, constraint id)


def warn_about_constraint_loops(ws: WorkingSet) -> None:
    mandatory_flags = FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS
    order_edges = [
        (ordering.first_key, ordering.then_key, ordering.constraint)
        for ordering in ws.orderings
        if ordering.constraint is not None
        and ordering.flags & mandatory_flags
        and ordering.first_key is not None
        and ordering.then_key is not None
        and ordering.then_key.endswith(_ACTIVATION_SUFFIXES)
        and ordering.first_key.endswith(_ACTIVATION_SUFFIXES)
    ]
    _warn_about_loops(ws, "order-loop", "order", "warnings.order-loop", order_edges)
    colocation_edges = [
        (colocation.dependent.id, colocation.primary.id, colocation.id)
        for colocation in ws.colocations
        if colocation.explicit and colocation.score >= INFINITY and colocation.dependent_role is colocation.primary_role
    ]
    _warn_about_loops(ws, "colocation-loop", "colocation", "warnings.colocation-loop", colocation_edges)
    anti_colocations = {
        frozenset((colocation.dependent.id, colocation.primary.id)): colocation
        for colocation in ws.colocations
        if colocation.explicit
        and colocation.score <= -INFINITY
        and colocation.dependent_role is colocation.primary_role
    }
    for dependent, primary, identifier in colocation_edges:
        anti_colocation = anti_colocations.get(frozenset((dependent, primary)))
        if anti_colocation is not None:
            ws.warn(
                "colocation-contradiction",
                say(
                    "warnings.colocation-contradiction",
                    one=identifier,
                    other=anti_colocation.id,
                    dependent=dependent,
                    primary=primary,
                ),
                identifier,
                "error",
            )


def _warn_about_loops(ws: WorkingSet, code: str, kind: str, message_key: str, edges: Iterable[Edge]) -> None:
    loop_edges = edges_in_loops(edges)
    for self_edge in [edge for edge in loop_edges if edge[0] == edge[1]]:
        resource = _resource_id(self_edge[0])
        ws.warn(code, say("warnings.constraint-itself", kind=kind, name=self_edge[2], resource=resource), self_edge[2])
    loop_edges = [edge for edge in loop_edges if edge[0] != edge[1]]
    if loop_edges:
        names = tuple(sorted({edge[2] for edge in loop_edges}))
        resources = tuple(sorted({_resource_id(edge[0]) for edge in loop_edges}))
        ws.warn(code, say(message_key, names=names, resources=resources), names[0])


def _resource_id(endpoint: str) -> str:
    return endpoint.removesuffix("_start_0").removesuffix("_promote_0")


def edges_in_loops(edges: Iterable[Edge]) -> list[Edge]:
    """Return the edges that are in a loop or lead from one loop to another, by repeatedly removing dead ends."""
    remaining_edges = list(dict.fromkeys(edges))
    while True:
        sources, targets = {edge[0] for edge in remaining_edges}, {edge[1] for edge in remaining_edges}
        kept_edges = [edge for edge in remaining_edges if edge[0] in targets and edge[1] in sources]
        if len(kept_edges) == len(remaining_edges):
            return kept_edges
        remaining_edges = kept_edges
