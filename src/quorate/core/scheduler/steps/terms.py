"""The values of the steps stage. See "Terms" in docs/dev/scheduler/steps.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import TypeVar

import msgspec

from quorate.model.sentences import LocalizedText

from ..cluster import Node, Resource

# The phases of a resource in their order, each with the task of the milestone at which a collective has completed it.
PHASE_ENDS = {"demote": "demoted", "stop": "stopped", "start": "running", "promote": "promoted"}
_NO_META: Mapping[str, str] = MappingProxyType({})
_Key = TypeVar("_Key")


class Step(msgspec.Struct, frozen=True, eq=False, gc=False):
    """Something that the cluster may do, or a milestone between such things. The solver decides whether it is taken."""

    task: str  # The operation's name in the graph, such as "start" or "stonith".
    resource: Resource | None = None
    node: Node | None = None
    interval_ms: int = 0
    is_latent: bool = False  # It is needed only if an edge makes it so.
    is_pseudo: bool = False  # Nothing is executed: it is a milestone, or another step implies it.
    obstacle: str | None = None  # Why it is impossible, whatever the edges say.
    reason: LocalizedText | None = None  # Why it is needed, unless it is latent.
    meta: Mapping[str, str] = _NO_META  # Its meta attributes beyond those of the configured operation.
    name: str | None = None  # Its key in the graph, if that is not RESOURCE_TASK_INTERVAL.
    supporters_min: int = 0  # How many of the steps that support it must be possible.
    is_repeated: bool = False  # Its result is overdue, so it is taken even if nothing needs it.

    @property
    def key(self) -> str:
        if self.name is not None or self.resource is None:
            return self.name or self.task
        return f"{self.resource.id}_{self.task}_{self.interval_ms}"

    def __repr__(self) -> str:
        return f"<{self.key} on {self.node.name}>" if self.node else f"<{self.key}>"


class StepIndex:
    """A fixed sequence of steps that can be looked up by resource, task and node."""

    def __init__(self, steps: Iterable[Step]) -> None:
        self._steps = tuple(steps)
        self._by_resource: dict[Resource | None, list[Step]] = {}
        self._by_task: dict[tuple[Resource | None, str], list[Step]] = {}
        for step in self._steps:
            self._by_resource.setdefault(step.resource, []).append(step)
            self._by_task.setdefault((step.resource, step.task), []).append(step)

    def __iter__(self) -> Iterator[Step]:
        return iter(self._steps)

    def __contains__(self, step: Step) -> bool:
        return step in self.of(step.resource, step.task)

    def extended(self, steps: Sequence[Step]) -> StepIndex:
        """Return an index that has these steps too."""
        if not steps:
            return self
        index = StepIndex(steps)
        index._steps = self._steps + index._steps
        index._by_resource = _merge(self._by_resource, index._by_resource)
        index._by_task = _merge(self._by_task, index._by_task)
        return index

    def of(self, resource: Resource | None, task: str | None = None) -> Sequence[Step]:
        """Return the resource's own steps, or those with one task. None stands for the steps of no resource."""
        return self._by_resource.get(resource, ()) if task is None else self._by_task.get((resource, task), ())

    def find(self, resource: Resource | None, task: str, node: Node | None = None) -> Step | None:
        """Return the resource's first step with this task, on the node if one is given."""
        for step in self._by_task.get((resource, task), ()):
            if node is None or step.node is node:
                return step
        return None


def confirmation_task(phase: str) -> str:
    """Return the task of the milestone at which a clone has completed a phase and notified its instances of that."""
    return f"confirmed-post_notify_{PHASE_ENDS[phase]}"


def _merge(old: dict[_Key, list[Step]], new: dict[_Key, list[Step]]) -> dict[_Key, list[Step]]:
    return old | {key: old[key] + steps if key in old else steps for key, steps in new.items()} if old else new
