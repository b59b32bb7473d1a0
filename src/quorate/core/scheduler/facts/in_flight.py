"""Tracks the operations that are still in flight while the scheduler computes a transition.

A transition that is computed in the middle of another one contains each in-flight operation again, with its orderings
and notifications. The controller adopts the running operation instead of requesting it a second time, so dependent
actions wait for its real result.

- A stop or demote counts as not done yet, and as required: the resource is still active.
- A start or promote counts as done, as in Pacemaker, so that the resources it depends on are not taken away. If the
  transition leaves the resource where it is, a second pass treats the operation as not done yet, so that later actions
  wait for it.
- An operation on a resource that has since become unmanaged is awaited too. That one action stays in the transition,
  and nothing else is done to the resource.
- An operation that the transition does not need is not adopted. The controller blocks other actions for that resource
  on that node until the operation has finished.

This applies only to history entries that quorate's replicated log has written (`PENDING_ORIGIN`), and never to
scheduler inputs that Pacemaker recorded.
"""

from __future__ import annotations

import msgspec

from quorate.model.cib.status_marks import PENDING_ORIGIN

from ..working_set import Node, Operation, Resource, Role, WorkingSet
from .activity import set_active_role

# The tasks that undo a start or a promotion.
UNDOING_TASKS = {"start": ("stop", "migrate_to"), "promote": ("demote", "stop")}
OperationKey = tuple[str, str, str]  # resource, node, task


class PendingOperation(msgspec.Struct, eq=False):
    """An operation that has been requested and has not finished."""

    rsc: Resource
    node: Node
    op: Operation
    is_reverted: bool = False  # The resource's state has been reverted to what it was before the operation.

    @property
    def key(self) -> OperationKey:
        return self.rsc.id, self.node.name, self.op.task

    def migration_target(self, ws: WorkingSet) -> Node | None:
        """Return the node to which this operation is sending the resource, if it is a `migrate_to`."""
        return ws.node_by_name.get(self.op.xml.get("migrate_target") or "") if self.op.task == "migrate_to" else None


def is_written_by_quorate(op: Operation) -> bool:
    """Return whether quorate, rather than Pacemaker, wrote this history entry."""
    return op.xml.get("crm-debug-origin") == PENDING_ORIGIN


def pending_operations(ws: WorkingSet) -> list[PendingOperation]:
    operations: list[PendingOperation] = ws.stage_cache.setdefault("under_way", [])
    return operations


def record_pending(ws: WorkingSet, rsc: Resource, node: Node, op: Operation) -> bool:
    """Record a pending history entry and update the resource's role. Return whether the operation supersedes earlier
    failures.
    """
    if op.interval_ms:
        return False
    pending_operations(ws).append(PendingOperation(rsc, node, op))
    if op.task == "migrate_to" and rsc.role is Role.UNKNOWN:  # The rest of the history has been cleared.
        set_active_role(rsc)
    if op.task == "migrate_from" and not _has_departure_record(ws, op):
        set_active_role(rsc)
        rsc.start_pending = True  # Its dependents wait for a start, which follows the arrival.
    if op.task in ("monitor", "migrate_to", "migrate_from"):
        return False  # The state is unknown, or follows from the other history entries.
    if op.task == "stop" and node in rsc.dangling_migration_nodes and rsc.role is Role.STOPPED:
        return False  # The guest has left this node, and the stop only cleans up.
    if op.task in ("promote", "demote"):
        rsc.role = Role.PROMOTED
    elif op.task == "stop" or rsc.role < Role.STARTED:
        set_active_role(rsc)  # A resource that is stopping was demoted first, whatever an older monitor reported.
    if op.task == "start":
        rsc.start_pending = True
    if op.task == "stop":
        rsc.migratable = False
    return op.task in UNDOING_TASKS


def _has_departure_record(ws: WorkingSet, arrival: Operation) -> bool:
    """Return whether the source still has its record of the migration. Its fencing or a refresh erases that.

    Without fencing, the records of a lost source are not read.
    """
    source = ws.node_by_name.get(arrival.xml.get("migrate_source", ""))
    if source is None or not (source.online or source.is_remote_or_guest or ws.fencing_enabled):
        return False
    path = "status/node_state[@uname=$node]//lrm_resource[@id=$resource]/*[@operation='migrate_to']"
    resource = str(arrival.xml.xpath("string(../@id)"))
    return bool(ws.cib.xpath(path, node=source.name, resource=resource))
