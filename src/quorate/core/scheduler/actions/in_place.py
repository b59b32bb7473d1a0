"""What comes back where it was need not wait until another node is fenced.

A lost node is fenced because it may still run what is started elsewhere. A service that was active on a healthy node, and of which the
lost node certainly has nothing, is no such case: its restart in place is free of the fencing. All that is unknown counts as "may run", but
for an agent that only failed there while the healthy node served: it did not stop the service before, either.
The executor asks again when the start's turn comes, and goes by what it has seen itself (`core/executor/rights`).

Decided here: which starts and promotions these are. Their other orderings stay, also those behind what was on the lost node. In
Pacemaker's recorded decisions every start waits for every fencing.
"""

from __future__ import annotations

from quorate.model.cib.holdings import may_run
from quorate.model.cib.status_marks import served_elsewhere

from ..facts.connections import is_ours
from ..facts.failcounts import strip_instance
from ..working_set import Node, Requires, Resource, Role, WorkingSet

_BEFORE = {"start": Role.STARTED, "promote": Role.PROMOTED}  # the least that it was


def is_free_of_fencing(ws: WorkingSet, rsc: Resource, task: str, node: Node | None) -> bool:
    """Whether this action may go ahead of the fencing of any other node. `rsc`: a primitive or an instance of one."""
    least = _BEFORE.get(task)
    if least is None or node is None or rsc.requires is not Requires.FENCING or not is_ours(ws):
        return False
    if not node.online or node.unclean or node.pending or rsc.running_on != [node] or rsc.assigned is not node:
        return False
    return rsc.role >= least and not any(_may_have(ws, rsc, other) for other in ws.nodes if other.unclean)


def _may_have(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Whether the node's history leaves any doubt that the resource is stopped there. A name with a number may be from a time when the
    resource was configured otherwise; only unique instances are told apart by it."""
    known = False
    for element, name, operations in ws.extra.get("history_elements", {}).get(node.name, ()):
        if not _is_of(rsc, name):
            continue
        if may_run(element) and not served_elsewhere(element):
            return True
        known |= bool(operations)
    return not known


def _is_of(rsc: Resource, name: str) -> bool:
    base = strip_instance(rsc.id)
    return name in (rsc.id, base) if _is_unique_instance(rsc) else strip_instance(name) == base


def _is_unique_instance(rsc: Resource) -> bool:
    return rsc.unique and rsc.enclosing_clone is not None
