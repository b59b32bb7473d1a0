"""Instances of clones that can never start where they are, and what would suffer for it for ever.

An instance waits without end where what it waits for must not run (a neighbour of another clone that is banned there, what a
ban keeps back). Pacemaker then restarts what is ordered after the clone at every look, and places with the instance what is
colocated with the clone. Here a second look is taken, in which such a clone, if it runs at all, is banned from such a node.
"""

from __future__ import annotations

from quorate.model.graph import ActionKind, Graph
from quorate.model.values import INFINITY

from ..constraints.colocations import with_this
from ..working_set import Action, Resource, ResourceVariant, WorkingSet
from ..working_set.parts import is_active_now
from ..working_set.terms import OPTIONAL, RUNNABLE

Bans = tuple[tuple[str, str], ...]  # clone, node


def vain(ws: WorkingSet, graph: Graph) -> Bans:
    """The clones' places to be done without, if anything suffers from them: else none. What waits for quorum, for a fencing or
    for its own recovery waits for something that may come."""
    if not ws.has_quorum or ws.fence_actions:
        return ()
    found: list[tuple[str, str]] = []
    suffers = False
    for rsc in ws.all_resources:
        if rsc.kind is not ResourceVariant.CLONE or rsc.clone is None or not _is_asked(rsc) or not is_active_now(rsc):
            continue
        starts = list(_starts(rsc))
        if not starts or any(action.flags & RUNNABLE or _recovers(action) for action in starts):
            continue
        nodes = [action.node for action in starts if action.node is not None]
        found += sorted({(rsc.id, node.name) for node in nodes})
        suffers = suffers or any(
            colocation.score >= INFINITY and colocation.dependent.assigned in nodes for colocation in with_this(rsc)
        )
    return tuple(found) if suffers or (found and restarted(graph)) else ()


def restarted(graph: Graph) -> int:
    """How many resources stop and start again where they are."""
    stops: set[tuple[str | None, str | None]] = set()
    starts: set[tuple[str | None, str | None]] = set()
    for synapse in graph.synapses:
        for action in synapse.actions:
            if action.kind is ActionKind.RESOURCE and action.operation in ("stop", "start"):
                (stops if action.operation == "stop" else starts).add(
                    (action.resource_long or action.resource, action.node)
                )
    return len(stops & starts)


def _is_asked(clone: Resource) -> bool:
    return any(action.task == "start" and not action.flags & OPTIONAL for action in clone.actions)


def _recovers(start: Action) -> bool:
    return start.rsc is not None and (start.node in start.rsc.running_on or start.rsc.blocked or not start.rsc.managed)


def _starts(rsc: Resource) -> list[Action]:
    """Every start that is asked for in it."""
    if rsc.children:
        return [action for child in rsc.children for action in _starts(child)]
    return [action for action in rsc.actions if action.task == "start" and not action.flags & OPTIONAL]
