"""Adds the recurring operations to a solved plan, and the steps for changed definitions that need no restart.

See "Monitors" and "Changed definitions" in docs/dev/scheduler/output.md.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_PROMOTED, OP_STATUS_CANCELLED
from quorate.model.sentences import say

from ..cluster import Cluster, ConfiguredOperation, Message, Node, Resource, Role
from ..cluster.queries import fail_count
from ..placement import Assignment, Placement
from ..steps.definitions import PARAMETER_REMEDIES, Change, Changes, Remedy, current_run
from ..steps.fencing import Outlook
from ..steps.terms import Step
from .edges import PRECEDES, Addition, Edge
from .plan import Plan

_ONE_TIME_TASKS = frozenset(
    ("start", "stop", "promote", "demote", "migrate_to", "migrate_from", "reload", "reload-agent", "notify", "cancel", "delete")
)  # fmt: skip
_META_BY_ROLE: Mapping[Role, Mapping[str, str]] = {
    Role.STOPPED: {"op_target_rc": str(OCF_NOT_RUNNING)},
    Role.PROMOTED: {"op_target_rc": str(OCF_PROMOTED)},
}


class _Insertion(NamedTuple):
    """A new step, and its place among the others."""

    step: Step
    follows: Sequence[Step] = ()
    precedes: Sequence[Step] = ()


def add_monitors(cluster: Cluster, placement: Placement, outlook: Outlook, changes: Changes, plan: Plan) -> Addition:
    """Return the steps that start and cancel recurring operations, reload agents, and delete outdated histories."""
    insertions: list[_Insertion] = []
    messages: list[Message] = []
    for rsc, assignment in placement.assignments.items():
        own_changes = changes.by_resource.get(rsc, ())
        remedies = _list_remedies(plan, rsc, own_changes, assignment) if own_changes else []
        insertions += remedies
        if assignment.blocked or rsc.maintenance:
            continue
        recurring = []
        for op in rsc.configured_operations:
            if op.interval_ms and (objection := _find_objection(rsc, op)):
                messages.append(objection)
            elif op.interval_ms and op.enabled:
                recurring.append(op)
        roles = dict.fromkeys(cluster.nodes, Role.STOPPED) if _watches_stopped(rsc, recurring) else {}
        if recurring and assignment.node is not None:
            roles[assignment.node] = assignment.role
        for node, role in roles.items():
            if node.maintenance or outlook.obstacle("monitor", node):
                continue
            reloads = [step for step, _, _ in remedies if step.task == "reload-agent" and step.node is node]
            insertions += _adjust_monitors(plan, rsc, node, role, recurring, own_changes, reloads)
    edges = [Edge(first, PRECEDES, step) for step, follows, _ in insertions for first in follows]
    edges += [Edge(step, PRECEDES, then) for step, _, precedes in insertions for then in precedes]
    return Addition([insertion.step for insertion in insertions], edges, messages)


def _find_objection(rsc: Resource, op: ConfiguredOperation) -> Message | None:
    """Return why a configured recurring operation is ignored, if it is."""
    name = op.name or ""
    for other in rsc.configured_operations:
        if other is not op and other.name == name and other.interval_ms == op.interval_ms:
            text = say("warnings.op-twice", operation=name, interval_ms=op.interval_ms, resource=rsc.id)
            return Message("op-twice", text, rsc.id, "error")
    if name in _ONE_TIME_TASKS:
        return Message("op-recurring", say("warnings.op-recurring", operation=name, resource=rsc.id), rsc.id)
    if op.role is Role.UNKNOWN and (role := op.xml.get("role")):
        return Message("role", say("warnings.operation-role", name=op.xml.get("id", ""), role=role), rsc.id)
    return None


def _watches_stopped(rsc: Resource, recurring: Sequence[ConfiguredOperation]) -> bool:
    return rsc.unique and any(op.role is Role.STOPPED for op in recurring)


def _adjust_monitors(
    plan: Plan,
    rsc: Resource,
    node: Node,
    role: Role,
    recurring: Sequence[ConfiguredOperation],
    changes: Sequence[Change],
    reloads: Sequence[Step],
) -> Iterator[_Insertion]:
    """Yield the steps that give the resource the recurring operations of the role that it will have on the node."""
    run = [op for op in current_run(rsc, node) if op.status != OP_STATUS_CANCELLED and not op.expired]
    active = {(op.task, op.interval_ms) for op in run}
    renewed = [change.op for change in changes if change.remedy is Remedy.RENEW]
    outdated = {(op.task, op.interval_ms) for op in run if op.is_pending or op in renewed}
    route = _list_steps_to_role(plan, rsc, node, role)
    connecting = plan.steps.of(node.remote_resource, "start") if node.remote_resource else ()
    is_reached = not any(
        step in plan.impossible for step in route if rsc.managed or (step.obstacle and step.task == "start")
    ) and (node.online or any(map(plan.is_taken, connecting)))
    restarts = [step for step in route if step.task in ("start", "stop")] + [
        step for step in connecting if not step.is_pseudo
    ]
    is_new_run = reloads or any(step in plan.needed for step in restarts)
    for op in recurring:
        task, interval_ms = key = op.name or "", op.interval_ms
        lasts = key in active and key not in outdated and all(step.is_latent for step in route if step.task == "start")
        if op.role is role or (op.role is Role.UNKNOWN and role in (Role.STARTED, Role.UNPROMOTED)):
            if is_reached and (is_new_run or not lasts):
                monitor = Step(task, rsc, node, interval_ms, meta=_META_BY_ROLE.get(role, {}))
                yield _Insertion(monitor, [*route, *reloads])
        elif (
            (key in active if op.role is Role.STOPPED else lasts) and role is not Role.STOPPED and node.online
        ):  # A stop ends all monitors by itself.
            leaving = "start" if op.role is Role.STOPPED else "demote" if rsc.role is Role.PROMOTED else "promote"
            yield _Insertion(_cancellation(rsc, node, task, interval_ms), precedes=plan.steps.of(rsc, leaving))


def _list_steps_to_role(plan: Plan, rsc: Resource, node: Node, role: Role) -> list[Step]:
    if role is Role.STOPPED:
        return [step for step in plan.steps.of(rsc) if step.node is node and step.task in ("monitor", "stop")]
    role_change = "promote" if role is Role.PROMOTED else "demote"
    return [*plan.steps.of(rsc, "start"), *plan.steps.of(rsc, role_change)]


def _cancellation(rsc: Resource, node: Node, task: str, interval_ms: int, **meta: str) -> Step:
    name = f"{rsc.id}_{task}_{interval_ms}"
    return Step("cancel", rsc, node, interval_ms, meta={"operation": task, **meta}, name=name)


def _list_remedies(plan: Plan, rsc: Resource, changes: Sequence[Change], wanted: Assignment) -> list[_Insertion]:
    """Return the steps that a resource's changes demand besides a restart. Several entries may demand the same one."""
    stops, starts = plan.taken(rsc, "stop"), plan.taken(rsc, "start")
    insertions = []
    for remedy, node, op in changes:
        if node.unclean or not node.online:
            continue
        if remedy is Remedy.CANCEL:
            cancellation = _cancellation(rsc, node, op.task, op.interval_ms, call_id=str(op.call_id))
            insertions.append(_Insertion(cancellation, stops))
        elif remedy is Remedy.RENEW and node is not wanted.node and plan.taken(node.remote_resource, "start"):
            insertions.append(_Insertion(Step(op.task, rsc, node, op.interval_ms)))
        elif remedy is Remedy.DELETE and wanted.managed:
            insertions.append(_Insertion(Step("delete", rsc, node), stops, starts))
        elif remedy is Remedy.RELOAD and wanted.managed and not (rsc.failed or stops or plan.taken(rsc, "demote")):
            insertions.append(_Insertion(Step("reload-agent", rsc, node)))
        if (
            (remedy in PARAMETER_REMEDIES or (remedy is Remedy.CANCEL and not rsc.maintenance))
            and fail_count(rsc, node, with_contained=False).count
            and not plan.taken(rsc, "clear_failcount", node)
        ):
            insertions.append(_Insertion(Step("clear_failcount", rsc, node, meta={"op_no_wait": "true"})))
    return list({(insertion.step.key, insertion.step.node): insertion for insertion in insertions}.values())
