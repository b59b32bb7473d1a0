"""The result of the order stage. See "The plan" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from ..cluster import Message, Node, Resource
from ..steps.terms import Step, StepIndex
from .edges import Edge


class Plan(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """All steps that were considered, which of them are taken, and in which order."""

    steps: StepIndex
    edges: Sequence[Edge]
    # These two name the edge that decided each step, or None if the step has its own `reason` or `obstacle`.
    needed: Mapping[Step, Edge | None]
    impossible: Mapping[Step, Edge | None]
    inputs: Mapping[Step, Sequence[Step]]  # Each step that is taken, with the taken steps that it waits for.
    adopted: Mapping[Step, str] = {}  # The steps that are in flight already, each with its transition key.
    marks: Mapping[Step, Mapping[str, str]] = {}  # Meta attributes that follow from the solved plan.
    messages: Sequence[Message] = ()
    recheck_at: int | None = None

    def is_taken(self, step: Step | None) -> bool:
        """Return whether the step is both needed and possible."""
        return step in self.inputs

    def taken(self, resource: Resource | None, task: str, node: Node | None = None) -> list[Step]:
        """Return the resource's taken steps with this task, on the node if one is given."""
        steps = self.steps.of(resource, task)
        return [step for step in steps if step in self.inputs and (node is None or step.node is node)]
