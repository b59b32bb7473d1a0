"""Deals with steps that wait for one another. See "The plan" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping, Sequence

from msgspec.structs import replace

from quorate.model.sentences import say

from ..cluster import Message
from ..constraints.orders import Order
from ..cycles import find_closing_links, find_cycles, index_links, list_reachable
from ..policy import Policy
from ..steps.fencing import Outlook
from ..steps.terms import Step
from .edges import PRECEDES
from .phases import ASCENTS
from .plan import Plan

_Wait = tuple[Step, Step]  # The second step waits for the first.


def resolve_cycles(policy: Policy, outlook: Outlook, plan: Plan) -> Plan:
    """Return the plan without the cycles that may be opened, and with a warning of each other one."""
    cycles = find_cycles(plan.inputs)
    optional = _find_optional_waits(plan) if cycles and policy.optional_cycle else {}
    if optional:
        plan = _give_up(plan, optional, find_closing_links(_list_firm_waits(plan, optional), list(optional)))
        cycles = find_cycles(plan.inputs)
    if cycles and policy.fencing_deadlock:
        for cycle in cycles:
            plan = _fence_last(outlook, plan, cycle)
        cycles = find_cycles(plan.inputs)
    if cycles and optional:
        plan = _give_up(plan, optional, _list_endless_waits(plan, optional, cycles))
    names = sorted(tuple(sorted({step.key for step in cycle})) for cycle in cycles)
    warnings = [Message("plan-cycle", say("warnings.plan-cycle", actions=keys)) for keys in names]
    return replace(plan, messages=[*plan.messages, *warnings])


def _find_optional_waits(plan: Plan) -> dict[_Wait, list[Order]]:
    """Return the waits that only optional orders ask for, each with those orders. The last is given up first.

    The ranking depends only on the configuration. So a later plan for the rest of the work gives up the same waits.
    A mandatory order is here for its wait for a provider's connection, which yields to all that the user has written.
    """
    edges = [
        edge for edge in plan.edges if edge.kind is PRECEDES and edge.first in plan.inputs and edge.then in plan.inputs
    ]
    firm = {(edge.first, edge.then) for edge in edges if edge.optional_order is None}
    waits = [((edge.first, edge.then), order) for edge in edges if (order := edge.optional_order) is not None]
    optional: dict[_Wait, list[Order]] = {}
    for wait, order in sorted(waits, key=lambda pair: (pair[1].is_mandatory, pair[1].is_inverse)):
        if wait not in firm:
            optional.setdefault(wait, []).append(order)
    return optional


def _list_firm_waits(plan: Plan, optional: Container[_Wait]) -> list[_Wait]:
    return [(first, then) for then, firsts in plan.inputs.items() for first in firsts if (first, then) not in optional]


def _list_endless_waits(plan: Plan, optional: Collection[_Wait], cycles: Sequence[Sequence[Step]]) -> list[_Wait]:
    """Return the optional waits by which the cycles that stay would hold up further steps."""
    followers = index_links(_list_firm_waits(plan, optional))
    stuck = set(list_reachable(followers, (step for cycle in cycles for step in cycle)))
    return [(first, then) for first, then in optional if first in stuck and then not in stuck]


def _give_up(plan: Plan, optional: Mapping[_Wait, Sequence[Order]], waits: Sequence[_Wait]) -> Plan:
    """Return the plan without these waits, and with one warning for each optional order that asks for any of them."""
    inputs, warnings = dict(plan.inputs), {}
    for then, firsts in index_links((then, first) for first, then in waits).items():
        dropped = set(firsts)
        inputs[then] = [first for first in inputs[then] if first not in dropped]
    for first, then in waits:
        for order in optional[first, then]:
            if order.id not in warnings and not order.is_mandatory:
                text = say("warnings.order-waived", name=order.id, then=then.key, first=first.key)
                warnings[order.id] = Message("order-waived", text, order.id)
    messages = [*plan.messages, *(warning for warning in warnings.values() if warning not in plan.messages)]
    return replace(plan, inputs=inputs, messages=messages)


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
