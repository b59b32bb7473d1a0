# Derived from Pacemaker (pe_notif.c): _notify_after, _list_announced_steps.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Announces the phases of a clone to its instances. See "Notifications" in docs/dev/scheduler/output.md."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

import msgspec

from ..cluster import CLONE, Cluster, Discovery, Node, Resource, Role
from ..cluster.queries import current_node, primitives_below
from ..constraints import Constraints
from ..placement import Placement
from ..steps.connections import container_of
from ..steps.fencing import Outlook
from ..steps.terms import PHASE_ENDS, Step, confirmation_task
from .edges import PRECEDES, Addition, Edge, link
from .plan import Plan

_ROLES_BY_LIST = {
    "active": (Role.STARTED, Role.UNPROMOTED, Role.PROMOTED),
    "promoted": (Role.PROMOTED,),
    "unpromoted": (Role.UNPROMOTED,),
    "master": (Role.PROMOTED,),  # Older agents read these two.
    "slave": (Role.UNPROMOTED,),
}


class _Instance(NamedTuple):
    """A primitive of the clone on one node."""

    rsc: Resource
    node: Node | None


class _Phase(msgspec.Struct, frozen=True):
    """What there is to say about one phase of a clone, and to whom."""

    clone: Resource
    task: str
    steps: Sequence[Step]
    before: Sequence[_Instance]  # The instances that run before the phase.
    after: Sequence[_Instance]
    variables: Mapping[str, str]


def add_notifications(
    cluster: Cluster, constraints: Constraints, placement: Placement, outlook: Outlook, plan: Plan
) -> Addition:
    """Return the notifications of all clones, and the variables of the steps that they announce."""
    additions = [
        addition
        for clone in cluster.all_resources
        if clone.notify and clone.kind is CLONE and any(step in plan.needed for step in plan.steps.of(clone))
        for addition in _notify_clone(cluster, constraints, placement, outlook, plan, clone)
    ]
    return Addition(
        [step for addition in additions for step in addition.steps],
        [edge for addition in additions for edge in addition.edges],
        marks={step: meta for addition in additions for step, meta in addition.marks.items()},
    )


def _notify_clone(
    cluster: Cluster, constraints: Constraints, placement: Placement, outlook: Outlook, plan: Plan, clone: Resource
) -> list[Addition]:
    members = list(primitives_below(clone))
    managed = _list_participants(placement, plan, members)
    announced = {phase: _list_announced_steps(plan, managed, phase) for phase in PHASE_ENDS}
    variables = _role_variables(plan, members) | _node_variables(cluster, constraints, placement, clone)
    for task, steps in announced.items():
        variables |= _step_variables(task, steps)
    if cluster.policy.empty_notification and not any(map(plan.is_taken, announced["stop"])):
        announced["stop"] = []
    rounds: list[Addition] = []
    confirmations: list[Step] = []
    for task, (before, after) in _find_audiences(outlook, plan, managed).items():
        phase = _Phase(clone, task, announced[task], before, after, variables)
        if phase.steps:
            rounds += _notify_before(plan, phase, confirmations), _notify_after(outlook, plan, phase)
        else:  # Dependents wait for the milestones even of a phase that has nothing to announce.
            rounds.append(Addition(edges=link(confirmations, plan.taken(clone, task), PRECEDES)))
        if phase.steps or task != "demote":
            confirmations += plan.taken(clone, confirmation_task(task))
    marks = {step: variables for steps in announced.values() for step in steps}
    ends = [end for task, steps in announced.items() if steps for end in plan.taken(clone, confirmation_task(task))]
    return [*rounds, Addition(edges=link(ends, _list_monitors(plan, members), PRECEDES), marks=marks)]


def _notify_before(plan: Plan, phase: _Phase, confirmations: Sequence[Step]) -> Addition:
    """Return the `pre` notifications, which follow the confirmations of the earlier phases."""
    clone, task = phase.clone, phase.task
    beginning = [step for step in plan.steps.of(clone, task) if step in plan.needed]
    is_in_flight = {step in plan.adopted for step in phase.steps if plan.is_taken(step)} == {True}
    if not beginning:
        return Addition()
    opening = _opening(clone, "pre", task)
    calls = _build_calls(() if is_in_flight else phase.before, "pre", task, task, phase.variables)
    closing = Step(f"confirmed-pre_notify_{task}", clone, is_pseudo=True)
    followers = [*beginning, *plan.taken(clone, PHASE_ENDS[task])]
    return Addition([opening, *calls, closing], _chain(confirmations, [opening], calls, [closing], followers))


def _notify_after(outlook: Outlook, plan: Plan, phase: _Phase) -> Addition:
    """Return the `post` notifications."""
    clone, task, end_task = phase.clone, phase.task, PHASE_ENDS[phase.task]
    if not (end := plan.taken(clone, end_task)):
        return Addition()
    implied_stops = [step for step in phase.steps if step.is_pseudo and task == "stop"]
    event, victim = ("stonith", _step_variables(task, implied_stops[:1])) if implied_stops else (end_task, {})
    opening = _opening(clone, "post", end_task)
    calls = _build_calls(phase.after, "post", task, event, {**phase.variables, **victim})
    edges = _chain(end, [opening], calls, plan.taken(clone, confirmation_task(task)))
    if implied_stops:
        bystanders = [instance for instance in phase.before if _is_bystander(plan, instance.rsc)]
        early_calls = _build_calls(bystanders, "post", task, event, victim)
        calls += early_calls
        fencings = [outlook.fenced[stop.node] for stop in implied_stops if stop.node and stop.node in outlook.fenced]
        edges += link(fencings, calls, PRECEDES)
        edges += link(early_calls, _list_monitors(plan, [rsc for rsc, _ in (*phase.after, *bystanders)]), PRECEDES)
    return Addition([opening, *calls], edges)


def _list_monitors(plan: Plan, members: Sequence[Resource]) -> list[Step]:
    return [step for rsc in members for step in plan.steps.of(rsc) if step.interval_ms and step.task != "cancel"]


def _list_participants(placement: Placement, plan: Plan, members: Sequence[Resource]) -> Sequence[Resource]:
    """Return the managed members. If one has become unmanaged during a step, all are still told of its end."""
    unmanaged = {rsc for rsc in members if not placement.assignments[rsc].managed}
    if any(step.resource in unmanaged for step in plan.adopted):
        return members
    return [rsc for rsc in members if rsc not in unmanaged]


def _list_announced_steps(plan: Plan, members: Sequence[Resource], phase: str) -> list[Step]:
    """Return the steps that are taken. Impossible stops outside guest nodes are listed too."""
    needed = [step for rsc in members for step in plan.steps.of(rsc, phase) if step in plan.needed]
    return [
        step for step in needed if step.node and (plan.is_taken(step) or (phase == "stop" and not step.node.is_guest))
    ]


def role_before(plan: Plan, rsc: Resource) -> Role:
    """Return the role before the plan. A start or promotion that the plan waits for has not changed it yet."""
    for task, role in (("start", Role.STOPPED), ("promote", Role.UNPROMOTED)):
        if any(step in plan.adopted for step in plan.steps.of(rsc, task)):
            return role
    return Role.UNPROMOTED if rsc.role is Role.STARTED and rsc.top.promotable else rsc.role


def _find_audiences(
    outlook: Outlook, plan: Plan, members: Sequence[Resource]
) -> dict[str, tuple[Sequence[_Instance], Sequence[_Instance]]]:
    """Return for each phase the instances that run before it, and those that run after it."""
    active = [
        _Instance(rsc, node)
        for rsc in members
        if role_before(plan, rsc) > Role.STOPPED
        for node in rsc.running_on
        if node not in outlook.fenced and outlook.obstacle("notify", node) is None
    ]
    remaining = [
        instance for instance in active if plan.steps.find(instance.rsc, "stop", instance.node) not in plan.needed
    ]
    started = [_Instance(rsc, start.node) for rsc in members for start in plan.taken(rsc, "start")]
    final = list(dict.fromkeys(remaining + started))
    return {
        "demote": (active, active),
        "stop": (active, remaining),
        "start": (remaining, final),
        "promote": (final, final),
    }


def _is_bystander(plan: Plan, rsc: Resource) -> bool:
    """Return whether the instance stops although neither its placement nor a failure demands that."""
    tasks = ("stop", "start") if rsc.top.promotable else ("stop",)
    return bool(plan.taken(rsc, "stop")) and all(step.is_latent for step in plan.steps.of(rsc) if step.task in tasks)


def _opening(clone: Resource, when: str, event: str) -> Step:
    """Return the milestone at which a round of notifications begins."""
    return Step("notify", clone, is_pseudo=True, meta={"notify_type": when}, name=f"{clone.id}_{when}_notify_{event}_0")


def _build_calls(
    audience: Sequence[_Instance], when: str, phase: str, event: str, variables: Mapping[str, str]
) -> list[Step]:
    meta = {
        **variables,
        "notify_type": when,
        "notify_operation": phase,
        "notify_key_type": when,
        "notify_key_operation": event,
    }
    return [Step("notify", rsc, node, meta=meta, name=f"{rsc.id}_{when}_notify_{phase}_0") for rsc, node in audience]


def _chain(*stages: Sequence[Step]) -> list[Edge]:
    """Return the edges that let the steps of each stage wait for those of the previous one."""
    return [edge for firsts, thens in pairwise(filter(None, stages)) for edge in link(firsts, thens, PRECEDES)]


def _role_variables(plan: Plan, members: Sequence[Resource]) -> dict[str, str]:
    roles = {rsc: role_before(plan, rsc) for rsc in members}
    inactive_ids = sorted(rsc.id for rsc, role in roles.items() if role is Role.STOPPED)
    variables = {"notify_inactive_resource": _format_list(inactive_ids)}
    for name, listed in _ROLES_BY_LIST.items():
        variables |= _list_variables(
            name, [_Instance(rsc, current_node(rsc)) for rsc in members if roles[rsc] in listed]
        )
    return variables


def _step_variables(phase: str, steps: Sequence[Step]) -> dict[str, str]:
    return _list_variables(phase, [_Instance(step.resource, step.node) for step in steps if step.resource])


def _list_variables(name: str, instances: Sequence[_Instance]) -> dict[str, str]:
    """Return the pair of variables that lists instances, and their nodes in the same order."""
    pairs = sorted({(rsc.id, node.name) for rsc, node in instances if node})
    return {
        f"notify_{name}_resource": _format_list(rsc_id for rsc_id, _ in pairs),
        f"notify_{name}_uname": _format_list(node_name for _, node_name in pairs),
    }


def _node_variables(
    cluster: Cluster, constraints: Constraints, placement: Placement, clone: Resource
) -> dict[str, str]:
    nodes = cluster.ordered_nodes
    allowed = {*placement.scores_of(clone), *(cluster.nodes[index] for index in clone.base_scores)}
    if exclusive := [rule for rule in constraints.locations.get(clone, ()) if rule.discovery is Discovery.EXCLUSIVE]:
        allowed = {
            node
            for node in allowed
            if node.unclean or not node.online or any(node in rule.scores for rule in exclusive)
        }
    variables = {
        "notify_all_uname": _format_list(node.name for node in nodes),
        "notify_available_uname": _format_list(node.name for node in nodes if node in allowed),
    }
    if clone.meta.get("container-attribute-target") == "host":
        variables["notify_all_hosts"] = _format_list(_present_host(node).name for node in nodes)
    return variables


def _present_host(node: Node) -> Node:
    container = container_of(node)
    return (current_node(container) if container else None) or node


def _format_list(names: Iterable[str]) -> str:
    return " ".join(names) or " "  # Agents expect a space for an empty list.
