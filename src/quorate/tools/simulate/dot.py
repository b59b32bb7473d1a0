"""Draws a plan as Graphviz text, with the colours that Pacemaker Administration explains."""

from __future__ import annotations

from quorate.core.scheduler.order.edges import PRECEDES
from quorate.core.scheduler.order.plan import Plan
from quorate.core.scheduler.output.graph import operation_key
from quorate.core.scheduler.steps.terms import Step


def format_dot(plan: Plan, *, with_all_steps: bool = False) -> str:
    """Return the drawing of the steps that are taken, or of all that were considered."""
    labels = {step: _format_label(step) for step in plan.steps if with_all_steps or plan.is_taken(step)}
    lines = [' digraph "g" {']
    for step, label in labels.items():
        style, colour = (
            ("bold", "green") if plan.is_taken(step) else ("dashed", "red" if step in plan.needed else "blue")
        )
        lines.append(f'{label} [ style={style} color="{colour}" fontcolor="{"orange" if step.is_pseudo else "black"}"]')
    styles = {
        (edge.first, edge.then): "dashed"
        for edge in (plan.edges if with_all_steps else ())
        if edge.kind is PRECEDES and edge.first in labels and edge.then in labels
    }
    styles |= {(first, then): "bold" for then, firsts in plan.inputs.items() for first in firsts}
    lines += [f"{labels[first]} -> {labels[then]} [ style = {style}]" for (first, then), style in styles.items()]
    return "\n".join([*lines, "}\n"])


def _format_label(step: Step) -> str:
    key = f"stonith '{step.meta['stonith_action']}'" if step.task == "stonith" else operation_key(step)
    words = ("Cancel" if step.task == "cancel" else "", key, step.node.name if step.node else "")
    return '"' + " ".join(filter(None, words)).replace('"', '\\"') + '"'
