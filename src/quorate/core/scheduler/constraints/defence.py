"""Decides which resources are not started in a two-node cluster without split-brain protection (a "defence").

`core/manager/safety` sets `two-nodes-without-defence=refused` when there is neither fencing nor an arbiter (an external
tie-breaker). Until the operator accepts the risk of running a resource twice, exclusive resources
(`working_set/exclusive`) are "refused": `new_actions` makes their starts and promotions unrunnable.

Harmless services are exempt, and so are resources behind a lock. `ocf:quorate:lock` runs on one node at a time, whether
or not the nodes can see each other. The same is then true of:
- a resource that is mandatorily ordered after the lock and colocated with it;
- the later members of the lock's group;
- anything that depends on one of those in the same way.
"""

from __future__ import annotations

from quorate.model.values import INFINITY

from ..facts.lock_waits import LOCK_AGENT
from ..working_set import Resource, ResourceVariant, WorkingSet
from ..working_set.actions import split_key
from ..working_set.exclusive import is_exclusive
from ..working_set.parts import is_colocated, is_ordered
from ..working_set.terms import FIRST_IMPLIES_THEN, UNRUNNABLE_FIRST_BLOCKS

TWO_NODE_DEFENCE_OPTION = "two-nodes-without-defence"
REFUSED, ACCEPTED = "refused", "accepted"
_MANDATORY_ORDER_FLAGS = FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS


def mark_refused_resources(ws: WorkingSet) -> None:
    """Fill `ws.refused_resource_indexes`. The constraints must have been unpacked."""
    if ws.lacks_split_brain_protection:
        protected_indexes = _lock_protected_indexes(ws)
        ws.refused_resource_indexes = {
            rsc.index
            for rsc in ws.all_resources
            if rsc.kind is ResourceVariant.PRIMITIVE
            and rsc.index not in protected_indexes
            and not rsc.is_harmless
            and is_exclusive(ws, rsc)
        }


def _has_one_instance(rsc: Resource) -> bool:
    clone = rsc.enclosing_clone
    return clone is None or (clone.clone is not None and clone.clone.clone_max == 1)


def _lock_protected_indexes(ws: WorkingSet) -> set[int]:
    """Return the indexes of the resources that a lock resource protects."""
    ordered_pairs = {
        (ordering.first_rsc.index, ordering.then_rsc.index)
        for ordering in ws.orderings
        if ordering.first_rsc is not None
        and ordering.then_rsc is not None
        and ordering.flags & _MANDATORY_ORDER_FLAGS == _MANDATORY_ORDER_FLAGS
        and split_key(ordering.then_key or "__0")[1] in ("start", "promote")
    }
    dependents: dict[int, list[Resource]] = {}
    for colocation in ws.colocations:
        primary, dependent = colocation.primary, colocation.dependent
        if colocation.score >= INFINITY and (primary.index, dependent.index) in ordered_pairs:
            dependents.setdefault(primary.index, []).append(dependent)
    protected_indexes: set[int] = set()
    stack = [rsc for rsc in ws.all_resources if rsc.agent == LOCK_AGENT and _has_one_instance(rsc)]
    while stack:
        rsc = stack.pop()
        if rsc.index in protected_indexes:
            continue
        protected_indexes.add(rsc.index)
        stack += rsc.children
        stack += dependents.get(rsc.index, ())
        group = rsc.parent
        if group is not None and group.kind is ResourceVariant.GROUP and is_ordered(group) and is_colocated(group):
            stack += dependents.get(
                group.index, ()
            )  # A resource that depends on the whole group also depends on this member, so it is protected too.
    return protected_indexes
