"""Finds the steps that stand for one phase of a resource of any variant. See "Phases" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Sequence

from ..cluster import BUNDLE, CLONE, PRIMITIVE, Node, Resource
from ..cluster.queries import instances_of, role_bearing_resource
from ..steps.lifecycle import NO_NODE, UNMANAGED
from ..steps.terms import PHASE_ENDS, Step, StepIndex, confirmation_task

ASCENTS = ("start", "promote")
ROLE_CHANGES = ("promote", "demote")


def ends_of(steps: StepIndex, rsc: Resource, task: str) -> Sequence[Step]:
    """Return the steps with which the phase is complete."""
    return steps.of(rsc, task if rsc.kind is PRIMITIVE else PHASE_ENDS.get(task, task))


def confirmations_of(steps: StepIndex, rsc: Resource, task: str) -> Sequence[Step]:
    """Return the steps with which the phase is complete and announced."""
    return (rsc.notify and task in PHASE_ENDS and steps.of(rsc, confirmation_task(task))) or ends_of(steps, rsc, task)


def proofs_of(steps: StepIndex, rsc: Resource, task: str) -> Sequence[Step]:
    """Return steps that are all possible if and only if the resource can complete the phase."""
    if task not in ASCENTS:
        return work_of(steps, rsc, task)
    return ends_of(steps, rsc, task) or [Step(task, rsc, is_latent=True, obstacle=NO_NODE)]


def members_of(rsc: Resource, task: str) -> Sequence[Resource]:
    """Return the members that count for a phase. A bundle starts and stops containers, and promotes what is in them."""
    if rsc.kind is BUNDLE and task in ROLE_CHANGES:
        return [role_bearing_resource(container) for container in instances_of(rsc)]
    return instances_of(rsc)


def work_of(steps: StepIndex, rsc: Resource, task: str) -> list[Step]:
    """Return the steps of primitives of which the phase consists."""
    if rsc.kind is PRIMITIVE:
        return [step for step in steps.of(rsc, task) if step.node is not None]
    return [step for member in members_of(rsc, task) for step in work_of(steps, member, task)]


def is_plain_clone(rsc: Resource) -> bool:
    """Return whether this is a clone of a primitive that sends no notifications."""
    return rsc.kind is CLONE and not rsc.notify and not any(child.children for child in rsc.children[:1])


def is_idle_clone(steps: StepIndex, rsc: Resource) -> bool:
    """Return whether this is a plain clone with nothing that the cluster may stop."""
    return is_plain_clone(rsc) and not has_managed_stop(steps, rsc)


def has_managed_stop(steps: StepIndex, rsc: Resource) -> bool:
    return any(stop.obstacle != UNMANAGED for instance in instances_of(rsc) for stop in steps.of(instance, "stop"))


def sole_node(nodes: Sequence[Node]) -> Node | None:
    return nodes[0] if len(nodes) == 1 else None


def milestone(rsc: Resource | None, task: str, supporters_min: int = 0, name: str | None = None) -> Step:
    return Step(task, rsc, is_latent=True, is_pseudo=True, supporters_min=supporters_min, name=name)
