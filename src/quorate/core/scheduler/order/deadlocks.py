"""Deals with steps that wait for one another. See "The plan" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from quorate.model.sentences import say

from ..cluster import Message
from ..cycles import find_cycles
from ..policy import Policy
from ..steps.fencing import Outlook
from ..steps.terms import Step
from .phases import ASCENTS
from .plan import Plan


def resolve_cycles(policy: Policy, outlook: Outlook, plan: Plan) -> Plan:
    """Return the plan without the cycles through the fencing of a guest node, and with a warning of each other one."""
    cycles = find_cycles(plan.inputs)
    if cycles and policy.fencing_deadlock:
        for cycle in cycles:
            plan = _fence_last(outlook, plan, cycle)
        cycles = find_cycles(plan.inputs)
    names = sorted(tuple(sorted({step.key for step in cycle})) for cycle in cycles)
    warnings = [Message("plan-cycle", say("warnings.plan-cycle", actions=keys)) for keys in names]
    return replace(plan, messages=[*plan.messages, *warnings])


def _fence_last(outlook: Outlook, plan: Plan, cycle: Sequence[Step]) -> Plan:
    """Let a cycle of stops end with its fencings of guest nodes. Whatever follows the cycle still waits for all of it."""
    members = set(cycle)
    fencings = {fencing for node, fencing in outlook.fenced.items() if node.is_guest} & members
    if not fencings or any(step.task in (*ASCENTS, "migrate_to", "migrate_from") for step in cycle):
        return plan
    inputs = dict(plan.inputs)
    for step, firsts in plan.inputs.items():
        if step in members:
            inputs[step] = [first for first in firsts if first not in fencings]
        elif not members.isdisjoint(firsts):
            inputs[step] = list(dict.fromkeys((*firsts, *cycle)))
    return replace(plan, inputs=inputs)
