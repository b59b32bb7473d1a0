"""Recognizes a start of `ocf:quorate:lock` that has only waited, because another node holds the lock.

While two nodes are apart, the standby tries to start the lock, and asks for it until the start times out. When they
meet again, that start is in flight or has failed. It is no second copy and no failure of the holder: the lock service
grants the lock to one node only, and nothing behind the lock starts before that. So the holder is left alone, and the
lock is only stopped on the standby. If the start succeeds after all, the lock counts as active on both nodes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.return_codes import OCF_OK, OP_STATUS_PENDING

from ..working_set import Node, OnFail, Operation, Resource, Role, WorkingSet
from .history_entries import sorted_by_time
from .in_flight import pending_operations

if TYPE_CHECKING:
    from lxml import etree

LOCK_AGENT = "ocf:quorate:lock"


def is_unfinished_lock_start(element: etree._Element, operations: list[Operation]) -> bool:
    """Return whether this is the history of a lock whose last start is in flight or has failed, and has not been
    followed by a completed stop.
    """
    agent_type = element.get("type", "")
    if not LOCK_AGENT.endswith(agent_type):  # Reading attributes is slow, and most histories fail this test.
        return False
    if f"{element.get('class')}:{element.get('provider')}:{agent_type}" != LOCK_AGENT:
        return False
    changes = [
        op
        for op in sorted_by_time(operations)
        if op.task == "start" or (op.task == "stop" and op.status != OP_STATUS_PENDING)
    ]
    return (
        bool(changes)
        and changes[-1].task == "start"
        and (changes[-1].status == OP_STATUS_PENDING or changes[-1].rc != OCF_OK)
    )


def has_healthy_holder(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether the histories that were read so far show the lock as held by one node, with no change ahead."""
    if rsc.agent != LOCK_AGENT or rsc.enclosing_clone is not None or len(rsc.running_on) != 1:
        return False
    holder = rsc.running_on[0]
    if not holder.online or holder.unclean or not rsc.managed or rsc.failed or rsc.start_pending:
        return False
    return not any(
        pending.rsc is rsc and pending.node is holder and pending.op.task == "stop"
        for pending in pending_operations(ws)
    )


def set_aside(rsc: Resource, node: Node, on_fail: OnFail) -> bool:
    """Count the start whose history was just read as a mere wait, and return whether that is allowed.

    It is not if the node is lost or in maintenance, or if the start's `on-fail` asks for more than a restart.
    """
    if not node.online or node.unclean or node.maintenance or on_fail not in (OnFail.IGNORE, OnFail.RESTART):
        return False
    if rsc.role > Role.STOPPED:  # An expired failure needs no stop.
        rsc.surplus_nodes.append(node)
    rsc.role, rsc.start_pending = Role.STOPPED, False
    if rsc.pending_node is node:
        rsc.pending_action = rsc.pending_task = rsc.pending_node = None
    return True
