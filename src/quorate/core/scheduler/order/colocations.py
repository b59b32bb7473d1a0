# Derived from Pacemaker (pcmk_sched_colocation.c): _TASKS_INTO, _keep_apart, list_colocation_edges.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The edges that mandatory colocations imply. See "Colocations" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from ..cluster import PRIMITIVE, Resource, Role
from ..cluster.queries import instances_of, is_blocked, primitives_below, replicas_of
from ..constraints import Colocation, Constraints
from ..constraints.orders import OPPOSITE_TASKS
from ..placement import Placement
from ..policy import Policy
from ..steps.connections import is_left_up
from ..steps.terms import Step, StepIndex
from .edges import ENABLES, PRECEDES, SUPPORTS, Edge, link
from .phases import confirmations_of, milestone, work_of

# The tasks that lead into a role, if that is not just the start. Their opposites lead out of it.
_TASKS_INTO = {Role.PROMOTED: ("promote",), Role.UNPROMOTED: ("start", "demote")}


def list_colocation_edges(
    policy: Policy, constraints: Constraints, placement: Placement, steps: StepIndex
) -> Iterator[Edge]:
    followers: dict[tuple[Resource, str], list[Step]] = {}
    for colocation in constraints.colocations:
        # A container that a lost ticket has frozen does not count, because the other site may start its services.
        is_inside = colocation.dependent.container is colocation.primary and not colocation.primary.managed
        if not colocation.mandatory or (is_inside and is_left_up(policy, placement, colocation.primary)):
            continue
        if colocation.score < 0:
            yield from _keep_apart(steps, colocation)
        elif colocation.primary.parent is None:
            needed_task = "promote" if colocation.primary_role is Role.PROMOTED else "start"
            task = "promote" if colocation.dependent_role is Role.PROMOTED else "start"
            followers.setdefault((colocation.primary, needed_task), []).extend(
                step for part in primitives_below(colocation.dependent) for step in work_of(steps, part, task)
            )
    providers = {order.first for order in constraints.orders if order.first_task == "start"}
    for (primary, task), thens in followers.items():
        supporters = [*work_of(steps, primary, task), *_list_address_steps(steps, primary, task)]
        parts = instances_of(primary) or ([primary] if primary in providers else [])
        # In a cycle, a dependent can have been given a node although its primary has none.
        if supporters or any(is_blocked(part) or (part.kind is PRIMITIVE and task == "start") for part in parts):
            presence = milestone(primary, task, supporters_min=1)
            yield from link(supporters, [presence], SUPPORTS)
            yield from link([presence], thens, ENABLES)


def _keep_apart(steps: StepIndex, colocation: Colocation) -> Iterator[Edge]:
    """Let each resource leave its role on a node before the other enters its own there."""
    exits, entries = [], []
    for rsc, role in (colocation.dependent, colocation.dependent_role), (colocation.primary, colocation.primary_role):
        tasks = _TASKS_INTO.get(role, ("start",))
        exits.append([step for task in tasks for step in confirmations_of(steps, rsc, OPPOSITE_TASKS[task])])
        entries.append([step for task in tasks for step in steps.of(rsc, task)])
    for first, then in (*product(exits[0], entries[1]), *product(exits[1], entries[0])):
        if first.node is None or then.node in (None, first.node):
            yield Edge(first, PRECEDES, then)


def _list_address_steps(steps: StepIndex, rsc: Resource, task: str) -> list[Step]:
    return [step for replica in replicas_of(rsc) if replica.ip for step in work_of(steps, replica.ip, task)]
