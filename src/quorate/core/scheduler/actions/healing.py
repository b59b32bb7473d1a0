"""Adapts the actions of harmless services, so that a failure on one node disturbs nothing that works.

Source: docs/decisions/0631-harmless-services-heal.md.
"""

from __future__ import annotations

from quorate.model.cib.healing import AWAITED_META, PROBE_FIRST_META, TRACKED_META
from quorate.model.return_codes import OP_STATUS_TIMEOUT

from ..facts.healing import can_heal, history_on, is_free_of_data
from ..placement.criteria import SHIPPED_PROVIDER
from ..placement.readiness import awaited_clones, required_clones
from ..working_set import Node, Operation, Resource, WorkingSet
from ..working_set.actions import op_key
from ..working_set.parts import assigned_nodes, current_node


def narrow_clone_orderings(ws: WorkingSet) -> None:
    """Order a harmless resource that runs with a clone only against the instance on its own node."""
    for ordering in ws.orderings:
        first, then = ordering.first_rsc, ordering.then_rsc
        if ordering.constraint is None or first is None or then is None:
            continue
        if (ordering.first_key, ordering.then_key) == (op_key(first.id, "start"), op_key(then.id, "start")):
            if instance := _local_instance(ws, first, then, next(iter(assigned_nodes(then)), None)):
                ordering.first_rsc, ordering.first_key = instance, op_key(instance.id, "start")
        elif ordering.then_key == op_key(then.id, "stop"):
            if instance := _local_instance(ws, then, first, current_node(first)):
                ordering.then_rsc, ordering.then_key = instance, op_key(instance.id, "stop")


def _local_instance(ws: WorkingSet, clone: Resource, dependent: Resource, node: Node | None) -> Resource | None:
    leader = dependent.children[0] if dependent.children else dependent
    if leader.enclosing_clone is not None or not is_free_of_data(ws, leader) or clone not in required_clones(leader):
        return None
    instances = [instance for instance in clone.children if node in instance.running_on]
    return instances[0] if len(instances) == 1 else None


def mark_healing_actions(ws: WorkingSet) -> None:
    """Mark the actions that a placement waits for or relies on, and the stops that follow a failed start."""
    followers = [rsc for rsc in ws.all_resources if rsc.enclosing_clone is None and is_free_of_data(ws, rsc)]
    tracked_clones = {clone for rsc in followers for clone in required_clones(rsc)}
    for rsc in ws.all_resources:
        # quorate's own checks count their runs, so they keep their intervals.
        if rsc.top in tracked_clones and rsc.agent_provider != SHIPPED_PROVIDER:
            for monitor in rsc.actions_by_task.get("monitor", ()):
                if "op_target_rc" not in monitor.meta:  # Probes and monitors of the stopped role have one.
                    monitor.meta[TRACKED_META] = "true"
        if rsc.is_harmless and rsc.top in awaited_clones(ws):
            _mark_awaited(rsc)
        for stop in rsc.actions_by_task.get("stop", ()) if rsc.failed and can_heal(ws, rsc) else ():
            if stop.node is not None and not stop.node.is_remote_or_guest:
                if any(map(_is_rejected_start, history_on(ws, rsc, stop.node))):
                    stop.meta[PROBE_FIRST_META] = "true"


def _is_rejected_start(op: Operation) -> bool:
    """Return whether the last operation is a failed start. One that timed out may have left half a service behind."""
    return op.task == "start" and op.failed and op.status != OP_STATUS_TIMEOUT and op.id.endswith("_last_0")


def _mark_awaited(instance: Resource) -> None:
    """Mark the first monitor after the instance's start, or the start itself if no monitor follows at once."""
    monitors = [
        action
        for action in instance.actions_by_task.get("monitor", ())
        if not action.optional
        and action.meta.get("interval", "0") != "0"
        and action.meta.get("start-delay", "0") == "0"
    ]
    for action in monitors or instance.actions_by_task.get("start", []):
        action.meta[AWAITED_META] = "true"
