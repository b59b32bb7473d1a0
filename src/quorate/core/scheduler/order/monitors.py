# Derived from Pacemaker (pcmk_sched_recurring.c, pcmk_sched_actions.c): _find_fault, _adjust_monitors, add_monitors,
# _find_watched_roles, _list_steps_to_role, _list_remedies.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Adds the recurring operations to a solved plan, and the steps for changed definitions that need no restart.

See "Monitors" and "Changed definitions" in docs/dev/scheduler/output.md.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from quorate.model.cib.status_marks import MONITOR_ENDED_ATTRIBUTE
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OCF_PROMOTED, OP_STATUS_CANCELLED, OP_STATUS_COMPLETE
from quorate.model.sentences import say

from ..cluster import Cluster, ConfiguredOperation, Message, Node, Operation, Resource, Role
from ..placement import Assignment, Placement
from ..steps.connections import is_healthy
from ..steps.definitions import Changes, Drift, current_run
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
    """Return the steps that start and cancel recurring operations, and that remedy changed definitions."""
    insertions: list[_Insertion] = []
    messages: list[Message] = []
    for rsc, wanted in placement.assignments.items():
        drifts = changes.drifts.get(rsc, ())
        remedies = [
            remedy for drift in drifts for remedy in _list_remedies(plan, rsc, wanted, drift, rsc in changes.restarts)
        ]
        insertions += remedies
        if wanted.blocked or rsc.maintenance:
            continue
        faults = {op: _find_fault(rsc, op) for op in rsc.configured_operations if op.name and op.interval_ms}
        messages += filter(None, faults.values())
        if recurring := [op for op, fault in faults.items() if op.enabled and fault is None]:
            reloads = [remedy.step for remedy in remedies if remedy.step.task == "reload-agent"]
            for node, role in _find_watched_roles(cluster, rsc, wanted, recurring).items():
                if cluster.policy.begun_migration and role > Role.STOPPED and _has_left(plan, rsc, node):
                    continue
                if not node.maintenance and outlook.obstacle("monitor", node) is None:
                    route = [*_list_steps_to_role(plan, rsc, node, role, wanted.managed), *reloads]
                    insertions += _adjust_monitors(plan, rsc, node, role, recurring, drifts, route)
            if wanted.node is not None and not cluster.policy.stray_monitor:
                insertions += _renew_on_former_nodes(plan, rsc, wanted.node)
    edges = [Edge(first, PRECEDES, step) for step, follows, _ in insertions for first in follows]
    edges += [Edge(step, PRECEDES, then) for step, _, precedes in insertions for then in precedes]
    return Addition([insertion.step for insertion in insertions], edges, messages)


def _find_fault(rsc: Resource, op: ConfiguredOperation) -> Message | None:
    """Return why a configured recurring operation is ignored."""
    task, interval_ms = op.name or "", op.interval_ms
    for other in rsc.configured_operations:
        if other is not op and other.interval_ms == interval_ms and other.name == task:
            text = say("warnings.op-twice", operation=task, interval_ms=interval_ms, resource=rsc.id)
            return Message("op-twice", text, rsc.id, "error")
    if task in _ONE_TIME_TASKS:
        return Message("op-recurring", say("warnings.op-recurring", operation=task, resource=rsc.id), rsc.id)
    if op.role is Role.UNKNOWN and (role := op.xml.get("role")) is not None:
        return Message("role", say("warnings.operation-role", name=op.xml.get("id", ""), role=role), rsc.id)
    return None


def _find_watched_roles(
    cluster: Cluster, rsc: Resource, wanted: Assignment, recurring: Sequence[ConfiguredOperation]
) -> dict[Node, Role]:
    """Return the resource's next role on each node on which it may have recurring operations."""
    is_watched_everywhere = rsc.unique and any(op.role is Role.STOPPED for op in recurring)
    roles = dict.fromkeys(cluster.nodes, Role.STOPPED) if is_watched_everywhere else {}
    if wanted.node is not None:
        roles[wanted.node] = wanted.role
    return roles


def _has_left(plan: Plan, rsc: Resource, node: Node) -> bool:
    """Return whether a guest has migrated away, and counts as active here only until its target has been probed."""
    if not rsc.migratable or rsc.is_remote_connection or plan.taken(rsc, "start", node):
        return False
    if list(rsc.running_on) == [node] and not plan.steps.of(rsc, "monitor"):
        return False  # No probe is coming, so only a monitor can show that the guest is gone.
    calls = [op for op in rsc.operations if op.node is node and not op.interval_ms]
    return bool(calls) and (calls[-1].task, calls[-1].rc, calls[-1].status) == (
        "migrate_to",
        OCF_OK,
        OP_STATUS_COMPLETE,
    )


def _adjust_monitors(
    plan: Plan,
    rsc: Resource,
    node: Node,
    role: Role,
    recurring: Sequence[ConfiguredOperation],
    drifts: Sequence[Drift],
    route: Sequence[Step],
) -> Iterator[_Insertion]:
    """Yield the steps that give the resource the recurring operations of the role that it will have on the node.

    `route` has the steps that lead to that role, and any reload.
    """
    active = _list_active(rsc, node)
    outdated = [op for drift in drifts for op in drift.stale]
    is_new_run = any(
        step.task == "reload-agent" or (step.task in ("start", "stop") and step in plan.needed) for step in route
    )
    is_reconnected = _is_reconnected(plan, node)
    is_reached = _stays_connected(plan, node) and not any(step in plan.impossible for step in route)
    for op in recurring:
        task, interval_ms = op.name or "", op.interval_ms
        entries = [entry for entry in active if entry.interval_ms == interval_ms and entry.task == task]
        is_current = entries and not any(entry.is_pending or entry in outdated for entry in entries)
        if op.role is role or (op.role is Role.UNKNOWN and role in (Role.STARTED, Role.UNPROMOTED)):
            if is_reached and (not is_current or is_new_run or is_reconnected):
                monitor = Step(task, rsc, node, interval_ms, meta=_META_BY_ROLE.get(role, {}))
                yield _Insertion(monitor, route)
        elif not entries or not node.online:
            continue
        elif op.role is Role.STOPPED:
            yield _Insertion(_cancellation(rsc, entries[0]), precedes=plan.steps.of(rsc, "start"))
        elif is_current and role > Role.STARTED:
            if rsc.role is Role.PROMOTED:
                yield _Insertion(_cancellation(rsc, entries[0]), precedes=plan.steps.of(rsc, "demote"))
            elif all(
                start.is_latent or start.obstacle for start in plan.steps.of(rsc, "start")
            ):  # Otherwise the stop ends it in time.
                yield _Insertion(_cancellation(rsc, entries[0]), precedes=plan.steps.of(rsc, "promote"))


def _renew_on_former_nodes(plan: Plan, rsc: Resource, target: Node) -> Iterator[_Insertion]:
    """Start the monitors again on a reconnected node that the resource leaves. Pacemaker's plans have these."""
    for node in rsc.running_on:
        if is_healthy(node) and node is not target and _is_reconnected(plan, node):
            for task, interval_ms in dict.fromkeys((op.task, op.interval_ms) for op in _list_active(rsc, node)):
                yield _Insertion(Step(task, rsc, node, interval_ms))


def _list_active(rsc: Resource, node: Node) -> list[Operation]:
    """Return the entries of the recurring operations that are active on the node."""
    return [
        op
        for op in current_run(rsc, node)
        if op.interval_ms and op.task not in _ONE_TIME_TASKS and op.status != OP_STATUS_CANCELLED and not op.expired
        if op.xml.get(MONITOR_ENDED_ATTRIBUTE) is None
    ]


def _stays_connected(plan: Plan, node: Node) -> bool:
    """Return whether the node is online at the end of the plan."""
    connection = node.remote_resource
    if connection is None:
        return node.online
    lasts = any(host.online and not plan.taken(connection, "stop", host) for host in connection.running_on)
    return bool(plan.taken(connection, "start")) or (node.online and lasts)


def _is_reconnected(plan: Plan, node: Node) -> bool:
    """Return whether the plan starts the connection to the node. Its live migration does not count."""
    connection = node.remote_resource
    return connection is not None and any(not start.is_pseudo for start in plan.taken(connection, "start"))


def _list_steps_to_role(plan: Plan, rsc: Resource, node: Node, role: Role, is_managed: bool) -> list[Step]:
    """Return the steps on which the role depends. No order can take an unmanaged resource's role away."""
    if role is Role.STOPPED:
        tasks = ("monitor", "stop") if is_managed else ("stop",)
        return [step for step in plan.steps.of(rsc) if step.node is node and step.task in tasks]
    steps = (*plan.steps.of(rsc, "start"), *plan.steps.of(rsc, "promote" if role is Role.PROMOTED else "demote"))
    return [step for step in steps if is_managed or not step.is_latent or (step.task == "start" and step.obstacle)]


def _cancellation(rsc: Resource, op: Operation, **meta: str) -> Step:
    name = f"{rsc.id}_{op.task}_{op.interval_ms}"
    return Step("cancel", rsc, op.node, op.interval_ms, meta={"operation": op.task, **meta}, name=name)


def _list_remedies(
    plan: Plan, rsc: Resource, wanted: Assignment, drift: Drift, needs_restart: bool
) -> Iterator[_Insertion]:
    """Yield the cancellations of the unwanted operations, and the reload for stale parameters."""
    node, stops = drift.node, plan.taken(rsc, "stop")
    if not is_healthy(node):
        return
    if wanted.node is not None and (node.is_guest or _stays_connected(plan, node)):
        for op in {(op.task, op.interval_ms): op for op in drift.unwanted}.values():
            yield _Insertion(_cancellation(rsc, op, call_id=str(op.call_id)), stops)
    keeps_role = not (needs_restart or rsc.failed or stops or plan.taken(rsc, "demote"))
    if wanted.managed and keeps_role and not all(op.interval_ms for op in drift.stale):
        yield _Insertion(Step("reload-agent", rsc, node))
