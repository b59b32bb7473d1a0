"""What may run on one node alone, because its agent only fails there since the boot and it cannot be stopped (`facts/unseen`).

As a rule a daemon or a mount is not there yet, so the agent is given time. It runs nowhere meanwhile. If the agent goes on failing, and
another node could serve with the resource, its node is fenced, as after any failed stop. For one resource that is never more than one node.
"""

from __future__ import annotations

from quorate.model.sentences import say

from ..facts.fencing import can_fence, fence_node
from ..facts.operations import operation_settings
from ..facts.unseen import Unseen, all_unseen
from ..working_set import OnFail, Role, WorkingSet
from .colocations import node_available

PATIENCE = 2  # so often the agent is asked again, with pauses (`actions/unseen`)


def give_up_waiting(ws: WorkingSet) -> None:
    """Fence a node whose agent goes on failing for a resource that could run elsewhere. This comes when it is known where resources may
    run, and before they are placed."""
    for unseen in all_unseen(ws):
        rsc, node = unseen.rsc, unseen.node
        if unseen.is_served or not unseen.managed or unseen.is_under_way or unseen.times_asked < PATIENCE or not node.online:
            continue
        if rsc.running_on != [node]:
            continue  # it would take more than one node; another one may answer soon
        is_wanted = rsc.target_role is not Role.STOPPED and all(each.ticket.granted for each in rsc.tickets)
        demand = operation_settings(ws, rsc, node, "stop", 0).on_fail
        if is_wanted and demand is OnFail.FENCE and can_fence(ws, node) and _has_another_place(ws, unseen):
            fence_node(ws, node, say("reasons.resource-failed", resource=rsc.id))
            rsc.managed, rsc.blocked = True, False  # its end there is that of the node


def _has_another_place(ws: WorkingSet, unseen: Unseen) -> bool:
    """Where the agent has answered that it does not run: elsewhere it would count as running, too."""
    rsc = unseen.rsc
    others = [node for node in ws.nodes if node is not unseen.node and node.index in rsc.known_on]
    return any(node_available(node, rsc.allowed.get(node.index, -1)) for node in others)
