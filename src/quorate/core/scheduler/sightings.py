"""Tells where a resource was seen to run from where the scheduler must only assume it. This decides nothing."""

from __future__ import annotations

from quorate.model.cib.holdings import ACTIVE_MONITOR_RCS, NEVER_STARTED_ATTRIBUTE
from quorate.model.cib.status_marks import never_seen_mark
from quorate.model.return_codes import OCF_FAILED_PROMOTED

from .cluster import Node, Operation, Resource


def list_confirmed_nodes(rsc: Resource) -> list[Node]:
    """Return `running_on` without the nodes where the resource counts as active only because its agent fails."""
    recorded_nodes = {operation.node for operation in rsc.operations}
    active_nodes = {operation.node for operation in rsc.operations if _shows_activity(operation)}
    return [node for node in rsc.running_on if node in active_nodes or node not in recorded_nodes]


def _shows_activity(operation: Operation) -> bool:
    """Return false for a probe that has found nothing, and for the stop of a resource that was never started."""
    if operation.is_probe:
        return operation.rc in (*ACTIVE_MONITOR_RCS, OCF_FAILED_PROMOTED)
    is_never_started = operation.xml.get(NEVER_STARTED_ATTRIBUTE) == "true" or never_seen_mark(operation.xml)
    return operation.task != "stop" or not is_never_started
