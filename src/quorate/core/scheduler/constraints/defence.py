"""Two nodes without any defence: what is not started until the operator accepts that it may run twice.

`two-nodes-without-defence=refused` stands in the configuration where nothing keeps two nodes apart (`core/manager/upkeep`). Decided
here: what is defended all the same, because the operator put a lock before it. `ocf:quorate:lock` runs on one node at a time,
whatever the nodes see of each other; so does what is mandatorily ordered after it and colocated with it, the later members of its
group, and what depends in this way on one of them. All else that runs on one node at a time is refused (`new_actions`).
"""

from __future__ import annotations

from quorate.model.values import INFINITY

from ..working_set import Resource, ResourceVariant, WorkingSet
from ..working_set.actions import split_key
from ..working_set.parts import is_colocated, is_ordered
from ..working_set.terms import FIRST_IMPLIES_THEN, UNRUNNABLE_FIRST_BLOCKS

OPTION = "two-nodes-without-defence"
REFUSED, ACCEPTED = "refused", "accepted"
LOCK = "ocf:quorate:lock"
_MANDATORY = FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS


def note_refused(ws: WorkingSet) -> None:
    """Fills `ws.refused`, once the constraints are known."""
    if ws.undefended:
        locked = _locked(ws)
        ws.refused = {
            rsc.index
            for rsc in ws.all_resources
            if rsc.kind is ResourceVariant.PRIMITIVE and rsc.index not in locked and _is_exclusive(rsc)
        }


def _is_exclusive(rsc: Resource) -> bool:
    """Whether a resource must not run twice. For a promotable clone that holds of the promotion."""
    clone = rsc.enclosing_clone
    return not rsc.is_fencing_device and (clone is None or clone.unique or clone.promotable)


def _locked(ws: WorkingSet) -> set[int]:
    ordered = {
        (ordering.first_rsc.index, ordering.then_rsc.index)
        for ordering in ws.orderings
        if ordering.first_rsc is not None
        and ordering.then_rsc is not None
        and ordering.flags & _MANDATORY == _MANDATORY
        and split_key(ordering.then_key or "__0")[1] in ("start", "promote")
    }
    dependents: dict[int, list[Resource]] = {}
    for colocation in ws.colocations:
        primary, dependent = colocation.primary, colocation.dependent
        if colocation.score >= INFINITY and (primary.index, dependent.index) in ordered:
            dependents.setdefault(primary.index, []).append(dependent)
    found: set[int] = set()
    waiting = [rsc for rsc in ws.all_resources if rsc.agent == LOCK and rsc.enclosing_clone is None]
    while waiting:
        rsc = waiting.pop()
        if rsc.index in found:
            continue
        found.add(rsc.index)
        waiting += rsc.children
        waiting += dependents.get(rsc.index, ())
        group = rsc.parent
        if group is not None and group.kind is ResourceVariant.GROUP and is_ordered(group) and is_colocated(group):
            waiting += dependents.get(
                group.index, ()
            )  # the group is complete only once this member runs, and is where it is
    return found
