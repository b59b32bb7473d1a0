"""Decides which steps are possible and needed. See "Solving" in docs/dev/scheduler/order.md.

Nothing here knows what a resource is.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from ..cluster import Message
from ..steps.terms import Step, StepIndex
from .edges import BLOCKS, ENABLES, FALLS_BACK_TO, FORCES, PRECEDES, SUPPORTS, TRIGGERS, Addition, Edge
from .plan import Plan

_Verdicts = dict[Step, Edge | None]  # Each step has the edge that has decided it, or None if it has decided itself.
_Outgoing = Mapping[Step, Sequence[Edge]]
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
    for first, kind, then in addition.edges:
        if kind is PRECEDES and then in inputs and first in inputs and first is not then:
            additional_inputs.setdefault(then, []).append(first)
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
    """Return the needed and the impossible steps. Each round but the last finds more that are impossible."""
    outgoing: dict[Step, list[Edge]] = {step: [] for step in addition.steps}
    supporters: Counter[Step] = Counter()
    for edge in addition.edges:
        if edge.kind is not PRECEDES:
            outgoing.setdefault(edge.first, []).append(edge)
            if edge.kind is SUPPORTS:
                supporters[edge.then] += 1
    impossible = dict(plan.impossible)
    findings = {
        step: impossible.get(step)
        for step in outgoing
        if step.obstacle is not None
        or step in impossible
        or (step.supporters_min and supporters[step] < step.supporters_min and step not in plan.inputs)
    }
    wanted = {step: plan.needed.get(step) for step in outgoing if not step.is_latent or step in plan.needed}
    while True:
        _spread_impossibility(findings, outgoing, supporters, impossible)
        needed = _find_needed(wanted, outgoing, impossible)
        stuck_edges = _list_edges(outgoing, (step for step in impossible if step in needed))
        findings = {edge.then: edge for edge in stuck_edges if edge.kind is BLOCKS and edge.then not in impossible}
        if not findings:
            return {**plan.needed, **needed}, impossible


def _spread_impossibility(
    findings: _Verdicts, outgoing: _Outgoing, supporters: Counter[Step], impossible: _Verdicts
) -> None:
    """Add the findings to `impossible`, with all that they enable or that loses too many of its `supporters`."""
    impossible.update(findings)
    worklist = list(findings)
    for step in worklist:
        for edge in outgoing.get(step, ()):
            _, kind, then = edge
            if kind is SUPPORTS:
                supporters[then] -= 1
            if then not in impossible and (
                kind is ENABLES or (kind is SUPPORTS and supporters[then] < then.supporters_min)
            ):
                impossible[then] = edge
                worklist.append(then)


def _find_needed(wanted: _Verdicts, outgoing: _Outgoing, impossible: _Verdicts) -> _Verdicts:
    needed = dict(wanted)
    for edge in _list_edges(outgoing, impossible):
        if edge.kind is FALLS_BACK_TO:
            needed.setdefault(edge.then, edge)
    worklist = list(needed)
    for step in worklist:
        for edge in outgoing.get(step, ()):
            _, kind, then = edge
            if then not in needed and (kind is FORCES or (kind is TRIGGERS and step not in impossible)):
                needed[then] = edge
                worklist.append(then)
    return needed


def _list_edges(outgoing: _Outgoing, steps: Iterable[Step]) -> list[Edge]:
    return [edge for step in steps for edge in outgoing.get(step, ())]
