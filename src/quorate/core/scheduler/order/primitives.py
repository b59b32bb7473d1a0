# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_actions.c, pcmk_sched_migration.c): _EDGES.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The edges between the steps of one primitive. See "Primitives" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations

from ..policy import Policy
from ..steps.routes import Route
from ..steps.terms import Step
from .edges import BLOCKS, ENABLES, FALLS_BACK_TO, FORCES, PRECEDES, Edge, EdgeKind, require_when_needed

# By the tasks of two steps: the edges from the first to the second.
_EDGES: dict[tuple[str, str], tuple[EdgeKind, ...]] = {
    ("demote", "stop"): (PRECEDES,),
    ("demote", "migrate_to"): (PRECEDES,),
    ("demote", "start"): (PRECEDES,),
    ("demote", "promote"): (PRECEDES, FORCES),
    ("migrate_to", "migrate_from"): (PRECEDES,),
    ("migrate_from", "stop"): (PRECEDES,),
    ("migrate_from", "start"): (PRECEDES,),
    ("stop", "demote"): (FORCES,),
    ("stop", "start"): (PRECEDES, FORCES, BLOCKS),
    ("start", "stop"): (FORCES, FALLS_BACK_TO),
    ("start", "promote"): (PRECEDES, ENABLES),
}
_EDGES_WITHOUT_NEW_PROMOTION = _EDGES | {("demote", "promote"): (PRECEDES,)}
# An unmanaged primitive passes a restart on to its dependents, and keeps running.
_EDGES_WHILE_UNMANAGED = _EDGES_WITHOUT_NEW_PROMOTION | {
    ("start", "stop"): (FORCES,),
    ("stop", "start"): (PRECEDES, FORCES),
}


def list_primitive_edges(policy: Policy, route: Route, steps: Sequence[Step]) -> Iterator[Edge]:
    table = (
        _EDGES_WHILE_UNMANAGED
        if not route.managed
        else _EDGES
        if policy.promoted_again
        else _EDGES_WITHOUT_NEW_PROMOTION
    )
    if route.awaited_task == "promote":  # It has begun, whether or not the primitive could start again.
        table = table | {("start", "promote"): (PRECEDES,)}
    for one, other in combinations(steps, 2):
        if other.node is None:
            continue
        if other.is_latent and other.task == "start" and one.task == "stop" and one.node is not other.node:
            # A stop that cleans up elsewhere matters only if the primitive restarts anyway.
            yield from (Edge(one, PRECEDES, other), *require_when_needed([one], other))
        else:
            for kind in table.get((one.task, other.task), ()):
                yield Edge(one, kind, other)
        for kind in table.get((other.task, one.task), ()):
            yield Edge(other, kind, one)
