"""Announces the phases of a clone to its instances. See "Notifications" in docs/dev/scheduler/output.md."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from ..cluster import CLONE, Cluster, Discovery, Node, Resource, Role
from ..cluster.queries import current_node, primitives_below
from ..constraints import Constraints
from ..placement import Placement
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


def add_notifications(cluster: Cluster, constraints: Constraints, placement: Placement, plan: Plan) -> Addition:
    """Return the notifications of all clones, and the variables of the steps that they announce."""
    additions = [
        _notify_clone(cluster, constraints, placement, plan, clone)
        for clone in cluster.all_resources
        if clone.notify and clone.kind is CLONE and any(plan.taken(clone, phase) for phase in PHASE_ENDS)
    ]
    return Addition(
        [step for addition in additions for step in addition.steps],
        [edge for addition in additions for edge in addition.edges],
        marks={step: meta for addition in additions for step, meta in addition.marks.items()},
    )


def _notify_clone(
    cluster: Cluster, constraints: Constraints, placement: Placement, plan: Plan, clone: Resource
) -> Addition:
    members = list(primitives_below(clone))
    announced = {phase: _list_announced_steps(cluster, plan, members, phase) for phase in PHASE_ENDS}
    roles = {rsc: role_before(plan, rsc) for rsc in members}
    variables = _instance_variables(roles, announced) | _node_variables(cluster, constraints, placement, clone)
    audiences = _find_audiences(placement, plan, roles)
    steps: list[Step] = []
    edges: list[Edge] = []
    confirmations: list[Step] = []
    early: list[Step] = []
    for phase, end_task in PHASE_ENDS.items():
        before, after = audiences[phase] if announced[phase] else ((), ())
        if {step in plan.adopted for step in announced[phase] if plan.is_taken(step)} == {True}:
            before = ()
        if beginning := plan.taken(clone, phase):
            opening, *calls = _build_round(clone, before, "pre", phase, phase, variables)
            closing = Step(f"confirmed-pre_notify_{phase}", clone, is_pseudo=True)
            steps += [opening, *calls, closing]
            edges += _chain(confirmations, [opening], calls, [closing], beginning)
        if end := plan.taken(clone, end_task):
            opening, *calls = _build_round(clone, after, "post", phase, end_task, variables)
            if phase == "stop" and (implied := [step for step in announced[phase] if step.is_pseudo]):
                fencing_variables = variables | _instance_variables(roles, {"stop": implied})
                opening, *calls = _build_round(clone, after, "post", phase, "stonith", fencing_variables)
                late = [
                    each
                    for each in audiences[phase][0]
                    if each not in after and all(stop.is_latent for stop in plan.steps.of(each.rsc, "stop"))
                ]
                _, *early_calls = _build_round(clone, late, "post", phase, "stonith", fencing_variables)
                steps += early_calls
                edges += link(
                    (fencing for stop in implied for fencing in plan.taken(None, "stonith", stop.node)),
                    early_calls,
                    PRECEDES,
                )
                early += early_calls
            confirmation = plan.taken(clone, confirmation_task(phase))
            steps += [opening, *calls]
            edges += _chain(end, [opening], calls, confirmation)
            confirmations += confirmation if announced[phase] else []
    monitors = [step for rsc in members for step in plan.steps.of(rsc) if step.interval_ms and step.task != "cancel"]
    edges += link(confirmations + early, monitors, PRECEDES)
    return Addition(steps, edges, marks={step: variables for phase in announced for step in announced[phase]})


def _list_announced_steps(cluster: Cluster, plan: Plan, members: Sequence[Resource], phase: str) -> list[Step]:
    """Return the steps that are taken. Stops are listed even if only some of them are possible."""
    needed = [step for rsc in members for step in plan.steps.of(rsc, phase) if step in plan.needed and step.node]
    taken = [step for step in needed if plan.is_taken(step)]
    return needed if phase == "stop" and (taken or not cluster.policy.empty_notification) else taken


def role_before(plan: Plan, rsc: Resource) -> Role:
    """Return the role before the plan. A start or promotion that the plan waits for has not changed it yet."""
    for task, role in (("start", Role.STOPPED), ("promote", Role.UNPROMOTED)):
        if any(step in plan.adopted for step in plan.steps.of(rsc, task)):
            return role
    return Role.UNPROMOTED if rsc.role is Role.STARTED and rsc.top.promotable else rsc.role


def _find_audiences(
    placement: Placement, plan: Plan, roles: Mapping[Resource, Role]
) -> dict[str, tuple[Sequence[_Instance], Sequence[_Instance]]]:
    """Return for each phase the instances that run before it, and those that run after it."""
    reachable = [rsc for rsc in roles if placement.assignments[rsc].managed or plan.adopted]
    active = [
        _Instance(rsc, node)
        for rsc in reachable
        if roles[rsc] > Role.STOPPED
        for node in rsc.running_on
        if node.online and not node.unclean and not any(stop.is_pseudo for stop in plan.taken(rsc, "stop", node))
    ]
    remaining = [instance for instance in active if not plan.taken(instance.rsc, "stop", instance.node)]
    started = [_Instance(rsc, start.node) for rsc in reachable for start in plan.taken(rsc, "start")]
    final = list(dict.fromkeys(remaining + started))
    return {
        "demote": (active, active),
        "stop": (active, remaining),
        "start": (remaining, final),
        "promote": (final, final),
    }


def _build_round(
    clone: Resource, audience: Sequence[_Instance], when: str, phase: str, event: str, variables: Mapping[str, str]
) -> list[Step]:
    """Return the milestone that opens a round of notifications, and then the notifications."""
    meta = {"notify_type": when, "notify_operation": phase, "notify_key_type": when, "notify_key_operation": event}
    milestone_key = f"{clone.id}_{when}_notify_{phase if when == 'pre' else PHASE_ENDS[phase]}_0"
    call_meta = {**variables, **meta}
    return [
        Step("notify", clone, is_pseudo=True, meta=meta, name=milestone_key),
        *(
            Step("notify", rsc, node, meta=call_meta, name=f"{rsc.id}_{when}_notify_{phase}_0")
            for rsc, node in audience
        ),
    ]


def _chain(*stages: Sequence[Step]) -> list[Edge]:
    """Return the edges that let the steps of each stage wait for those of the previous one."""
    return [edge for firsts, thens in pairwise(filter(None, stages)) for edge in link(firsts, thens, PRECEDES)]


def _instance_variables(roles: Mapping[Resource, Role], announced: Mapping[str, Sequence[Step]]) -> dict[str, str]:
    """Return the variables that list the instances in each role and in each phase, and their nodes."""
    nodes_by_list = {
        name: {rsc.id: current_node(rsc) for rsc, role in roles.items() if role in listed_roles}
        for name, listed_roles in _ROLES_BY_LIST.items()
    }
    for phase, steps in announced.items():
        nodes_by_list[phase] = {step.resource.id: step.node for step in steps if step.resource}
    inactive_ids = sorted(rsc.id for rsc, role in roles.items() if role is Role.STOPPED)
    variables = {"notify_inactive_resource": _format_list(inactive_ids)}
    for name, nodes in nodes_by_list.items():
        names = {rsc_id: node.name for rsc_id in sorted(nodes) if (node := nodes[rsc_id])}
        variables[f"notify_{name}_resource"] = _format_list(names)
        variables[f"notify_{name}_uname"] = _format_list(names.values())
    return variables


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
    container = node.remote_resource.container if node.remote_resource else None
    return (current_node(container) if container else None) or node


def _format_list(names: Iterable[str]) -> str:
    return " ".join(names) or " "  # Agents expect a space for an empty list.
