"""Marks the steps of harmless services for the healer. Source: docs/decisions/0631-harmless-services-heal.md."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib.healing import AWAITED_META, PROBE_FIRST_META, TRACKED_META
from quorate.model.return_codes import OP_STATUS_TIMEOUT

from ..cluster import Cluster, Operation, Resource
from ..cluster.healing import can_heal, is_free_of_data
from ..cluster.queries import history_on, operation_settings, primitives_below
from ..constraints import Constraints
from ..placement import Placement
from ..placement.readiness import required_clones
from ..steps.terms import Step
from .edges import Addition
from .plan import Plan


def mark_healing_steps(cluster: Cluster, constraints: Constraints, placement: Placement, plan: Plan) -> Addition:
    """Mark the steps that a placement relies on or waits for, and the stops that follow a failed start."""
    marks: dict[Step, dict[str, str]] = {}
    for name, steps in (
        (TRACKED_META, _list_tracked(cluster, constraints, plan)),
        (AWAITED_META, _list_awaited(placement, plan)),
        (PROBE_FIRST_META, _list_doubtful_stops(cluster, plan)),
    ):
        marks.update({step: {**marks.get(step, {}), name: "true"} for step in steps})
    return Addition(marks=marks)


def _list_tracked(cluster: Cluster, constraints: Constraints, plan: Plan) -> Iterator[Step]:
    followers = [rsc for rsc in cluster.all_resources if is_free_of_data(cluster, rsc) and rsc.enclosing_clone is None]
    for clone in dict.fromkeys(clone for rsc in followers for clone in required_clones(constraints, rsc)):
        for rsc in primitives_below(clone):
            if rsc.agent_provider != "quorate":  # Its own checks count their runs, so they keep their intervals.
                yield from (monitor for monitor in _list_monitors(plan, rsc) if "op_target_rc" not in monitor.meta)


def _list_awaited(placement: Placement, plan: Plan) -> Iterator[Step]:
    """Yield the first monitors after each instance's start, or the start itself if no monitor follows at once."""
    for rsc in (part for clone in placement.awaited_clones for part in primitives_below(clone) if part.is_harmless):
        monitors = [
            step
            for step in _list_monitors(plan, rsc)
            if operation_settings(rsc, step.node, step.task, step.interval_ms).meta.get("start-delay", "0") == "0"
        ]
        yield from monitors or plan.taken(rsc, "start")


def _list_doubtful_stops(cluster: Cluster, plan: Plan) -> Iterator[Step]:
    for rsc in cluster.all_resources:
        for stop in plan.taken(rsc, "stop") if rsc.failed and can_heal(cluster, rsc) else ():
            if (
                stop.node
                and not stop.node.is_remote_or_guest
                and any(map(_is_rejected_start, history_on(rsc, stop.node)))
            ):
                yield stop


def _list_monitors(plan: Plan, rsc: Resource) -> list[Step]:
    return [step for step in plan.taken(rsc, "monitor") if step.interval_ms]


def _is_rejected_start(op: Operation) -> bool:
    """Return whether the last operation is a failed start. One that timed out may have left half a service behind."""
    return op.task == "start" and op.failed and op.status != OP_STATUS_TIMEOUT and op.id.endswith("_last_0")
