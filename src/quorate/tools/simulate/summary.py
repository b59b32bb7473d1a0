"""Describes a plan with one line for each change. See "The summary" in docs/dev/scheduler/output.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from quorate.core.scheduler.cluster import PRIMITIVE, ROLE_TEXT, Node, Resource, Role
from quorate.core.scheduler.cluster.queries import current_node, lineage_of
from quorate.core.scheduler.order.notifications import role_before
from quorate.core.scheduler.order.plan import Plan
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.steps.connections import container_of
from quorate.core.scheduler.steps.terms import Step
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

_COLUMN_WIDTH_MIN = 5
_STATE_TASKS = frozenset({"start", "stop", "promote", "demote", "migrate_from", "reload-agent"})


class SummaryLine(NamedTuple):
    verb: str
    resource: str
    details: str  # The roles and nodes, such as "Unpromoted -> Promoted node1".
    reason: str  # The end of the line, such as "  due to no quorum (blocked)".


class _Row(NamedTuple):
    facts: set[str]  # The tasks that must be needed, and what else `_collect_facts` must find.
    verb: str
    task: str  # The line is about the steps with this task.
    has_reason: bool = False  # Otherwise a reason is shown only if the step is impossible.


_ROWS = (
    _Row({"stop", "ends"}, "Stop", "stop", has_reason=True),
    _Row({"begins", "promote"}, "Promote", "promote"),
    _Row({"begins", "start"}, "Start", "start"),
    _Row({"stop", "start", "failed"}, "Recover", "stop"),
    _Row({"stop", "start", "moves"}, "Move", "stop"),
    _Row({"stop", "start"}, "Restart", "start", has_reason=True),
    _Row({"reload-agent"}, "Reload", "reload-agent"),
    _Row({"demote", "promote"}, "Re-promote", "promote"),
    _Row({"demote"}, "Demote", "demote"),
    _Row({"promote"}, "Promote", "promote"),
)


def format_summary(schedule: Schedule) -> list[str]:
    """Return the lines of crm_simulate's "Transition Summary"."""
    changes = resource_changes(schedule)
    name_width = _COLUMN_WIDTH_MIN
    for change in changes:
        if len(change.resource) > name_width:
            name_width = len(change.resource) + 2
    details_width = max([_COLUMN_WIDTH_MIN, *(len(change.details) for change in changes)])
    return [
        *map(in_words, fencing_messages(schedule)),
        *(
            f"{verb:<8}   {name:<{name_width}}   ( {details:>{details_width}} ){reason}"
            for verb, name, details, reason in changes
        ),
    ]


def fencing_messages(schedule: Schedule) -> list[Sentence]:
    """Return a message for each fencing and unfencing that is needed. Guest nodes come first, unfencings last."""
    plan, nodes = schedule.plan, reversed(schedule.cluster.ordered_nodes)
    fencings = [step for step in plan.steps.of(None, "stonith") if step in plan.needed]
    targets = [(node, step) for node in nodes for step in fencings if step.node is node]
    targets.sort(key=lambda target: (not target[0].is_guest, target[1].meta["stonith_action"] == "on"))
    return [_describe_fencing(plan, node, step) for node, step in targets]


def _describe_fencing(plan: Plan, node: Node, step: Step) -> Sentence:
    container, action = container_of(node), step.meta["stonith_action"]
    name = f"{node.name} (resource: {container.id})" if container else node.name
    if reason := step.reason or _explain(plan, step):
        return say("reasons.fence-why", action=action, node=name, reason=reason)
    return say("reasons.fence", action=action, node=name)


def resource_changes(schedule: Schedule) -> list[SummaryLine]:
    """Return what happens to each primitive, and what should happen but cannot."""
    return [line for rsc in _list_primitives(schedule.placement.resources) for line in _describe(schedule, rsc)]


def _list_primitives(resources: Sequence[Resource]) -> Iterator[Resource]:
    for rsc in resources:
        if rsc.kind is PRIMITIVE:
            yield rsc
        elif rsc.bundle is None:
            yield from _list_primitives(rsc.children)
        else:
            for replica in rsc.bundle.replicas:
                yield from filter(None, (replica.ip, replica.container, replica.remote, replica.child))


def _describe(schedule: Schedule, rsc: Resource) -> Iterator[SummaryLine]:
    plan, wanted = schedule.plan, schedule.placement.assignments[rsc]
    steps = [step for step in plan.steps.of(rsc) if step.task in _STATE_TASKS and step in plan.needed and step.node]
    if not steps or not wanted.managed:
        return
    # A begun migration comes first. Its steps were added last.
    arrivals = [step for step in reversed(steps) if step.task == "migrate_from"]
    for step in arrivals:
        details = f"{step.meta['migrate_source']} -> {step.meta['migrate_target']}"
        yield SummaryLine("Migrate", rsc.id, details, _format_reason(plan, step, False))
    if arrivals:
        return
    role = role_before(plan, rsc)
    node = current_node(rsc) if role > Role.STOPPED else None
    if rsc.half_migration and node is rsc.half_migration.source:  # The migration is abandoned.
        node = rsc.running_on[0]
    facts = _collect_facts(plan, rsc, steps, node, wanted.node)
    if (row := next((row for row in _ROWS if row.facts <= facts), None)) is None:
        return
    subjects = [step for step in steps if step.task == row.task] or steps
    if row.verb == "Stop":
        lines = [(step, _format_state(role, step.node)) for step in subjects if step.node in rsc.running_on]
    elif row.verb == "Start":
        lines = [(subjects[0], _format_state(Role.STARTED, wanted.node))]
    else:
        lines = [(subjects[0], _format_change(role, node, wanted.role, wanted.node))]
    for step, details in lines:
        yield SummaryLine(row.verb, rsc.id, details, _format_reason(plan, step, row.has_reason))


def _collect_facts(
    plan: Plan, rsc: Resource, steps: Sequence[Step], node: Node | None, target: Node | None
) -> set[str]:
    conditions = {
        "begins": node is None and target is not None,
        "ends": target is None or any(start in plan.impossible for start in plan.steps.of(rsc, "start")),
        "moves": target is not node,
        "failed": rsc.failed and rsc.needs_restart,
    }
    return {step.task for step in steps} | {name for name, holds in conditions.items() if holds}


def _format_state(role: Role, node: Node | None) -> str:
    name = node.name if node else ""
    return f"{ROLE_TEXT[role]} {name}" if role > Role.STARTED else name


def _format_change(role: Role, node: Node | None, next_role: Role, target: Node | None) -> str:
    is_move = node is not None and node is not target
    source_name, target_name = node.name if node else "", target.name if target else ""
    if role is next_role or max(role, next_role) <= Role.STARTED:
        role_suffix = f" {ROLE_TEXT[role]}" if role > Role.STARTED else ""
        return f"{source_name} -> {target_name}{role_suffix}" if is_move else _format_state(role, node)
    return f"{ROLE_TEXT[role]}{f' {source_name}' if is_move else ''} -> {ROLE_TEXT[next_role]} {target_name}"


def _format_reason(plan: Plan, step: Step, is_wanted: bool) -> str:
    start = plan.steps.find(step.resource, "start")
    reason = _explain(plan, start if start and start in plan.impossible else step)
    if step in plan.impossible:
        return f"  due to {reason} (blocked)" if reason else "  blocked"
    return f"  due to {reason}" if reason and is_wanted else ""


def _explain(plan: Plan, step: Step) -> str:
    """Return why the step is impossible, or else why it is needed. Its own and its parents' steps are no cause."""
    lineage = list(lineage_of(step.resource)) if step.resource else []
    while edge := plan.impossible[step] if step in plan.impossible else plan.needed.get(step):
        step = edge.first
        if step.resource not in lineage:
            subject = f"{step.resource.id} {step.task}" if step.resource else step.key
            return f"{'unrunnable' if step in plan.impossible else 'required'} {subject}"
    return step.obstacle or in_words(step.reason or "")
