"""Decides which steps are possible and needed. See "Solving" in docs/dev/scheduler/order.md.

Nothing here knows what a resource is.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from ..cluster import Message
from ..steps.terms import Step, StepIndex
from .edges import ENABLES, FALLS_BACK_TO, FORCES, PRECEDES, SUPPORTS, Addition, Edge
from .plan import Plan

_Verdicts = dict[Step, Edge | None]  # Each step has the edge that has decided it, or None if it has decided itself.
_EMPTY = Plan(steps=StepIndex(()), edges=(), needed={}, impossible={}, inputs={})


def solve(steps: Sequence[Step], edges: Sequence[Edge], messages: Sequence[Message] = ()) -> Plan:
    """Return the plan for these steps. An end of an edge that is not among them is a condition, and is never taken."""
    return extend(_EMPTY, Addition(steps, edges, messages))


def extend(plan: Plan, addition: Addition) -> Plan:
    """Return the plan with further steps and edges. An edge into a step that it has already must be `PRECEDES`."""
    if not any(addition):
        return plan
    needed, impossible = _decide(plan, addition)
    inputs = dict(plan.inputs)
    for step in addition.steps:
        if (step in needed or step.is_repeated) and step not in impossible:
            inputs[step] = ()
    additional_inputs: dict[Step, list[Step]] = {}
    for edge in addition.edges:
        if edge.kind is PRECEDES and edge.then in inputs and edge.first in inputs and edge.first is not edge.then:
            additional_inputs.setdefault(edge.then, []).append(edge.first)
    for then, firsts in additional_inputs.items():
        inputs[then] = tuple(dict.fromkeys((*inputs[then], *firsts)))
    return replace(
        plan,
        steps=plan.steps.extended(addition.steps),
        edges=[*plan.edges, *addition.edges],
        needed=needed,
        impossible=impossible,
        inputs=inputs,
        marks={**plan.marks, **{step: {**plan.marks.get(step, {}), **meta} for step, meta in addition.marks.items()}},
        messages=[*plan.messages, *addition.messages],
        recheck_at=min(filter(None, (plan.recheck_at, addition.recheck_at)), default=None),
    )


def _decide(plan: Plan, addition: Addition) -> tuple[_Verdicts, _Verdicts]:
    """Return the needed and the impossible steps. A step enters the worklist whenever it becomes either."""
    outgoing: defaultdict[Step, list[Edge]] = defaultdict(list)
    supporters: defaultdict[Step, set[Step]] = defaultdict(set)
    for edge in addition.edges:
        if edge.kind is not PRECEDES:
            outgoing[edge.first].append(edge)
            if edge.kind is SUPPORTS:
                supporters[edge.then].add(edge.first)
    needed, impossible = dict(plan.needed), dict(plan.impossible)
    for step in (*addition.steps, *outgoing):
        if not step.is_latent:
            needed.setdefault(step, None)
        if step.obstacle or (
            step.supporters_min and len(supporters[step]) < step.supporters_min and step not in plan.steps
        ):
            impossible.setdefault(step, None)
    worklist = [step for step in outgoing if step in needed or step in impossible]
    for step in worklist:
        is_needed, is_impossible = step in needed, step in impossible
        for edge in outgoing.get(step, ()):
            kind, then = edge.kind, edge.then
            if kind is FORCES or kind is FALLS_BACK_TO:
                verdicts, applies = needed, is_needed if kind is FORCES else is_impossible
            elif kind is SUPPORTS and is_impossible:
                supporters[then].discard(step)
                verdicts, applies = impossible, len(supporters[then]) < then.supporters_min
            else:
                verdicts, applies = impossible, is_impossible and (kind is ENABLES or is_needed)
            if applies and then not in verdicts:
                verdicts[then] = edge
                worklist.append(then)
    return needed, impossible
