# Derived from Pacemaker (pcmk_sched_group.c, pcmk_sched_clone.c, pcmk_sched_bundle.c): list_member_edges,
# _pair_changes, list_collective_edges, _enclose_members.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The milestones and edges of groups, clones and bundles. See "Collectives" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import combinations, pairwise, product, takewhile

from ..cluster import BUNDLE, CLONE, GROUP, Cluster, Resource
from ..cluster.queries import is_ordered, replicas_of
from ..policy import Policy
from ..steps.lifecycle import NO_NODE, UNMANAGED
from ..steps.terms import PHASE_ENDS, Step, StepIndex, confirmation_task
from .edges import BLOCKS, ENABLES, FORCES, PRECEDES, SUPPORTS, Addition, Edge, link
from .in_flight import is_in_flight
from .phases import (
    ASCENTS,
    ROLE_CHANGES,
    confirmations_of,
    ends_of,
    is_idle_clone,
    members_of,
    milestone,
    proofs_of,
)
from .plan import Plan

_ADDRESS_AGENT = "ocf:quorate:address"


def list_milestones(policy: Policy, rsc: Resource) -> Iterator[Step]:
    for task in _list_phases(rsc):
        supporters_min = int(_depends_on_members(policy, task) and rsc.kind is not GROUP)
        yield milestone(rsc, task)
        yield milestone(rsc, PHASE_ENDS[task], supporters_min)
        if rsc.kind is CLONE and rsc.notify:
            yield milestone(rsc, confirmation_task(task))


def list_collective_edges(policy: Policy, steps: StepIndex, rsc: Resource) -> Iterator[Edge]:
    phases = _list_phases(rsc)
    for task in phases:
        yield from _enclose_members(policy, steps, rsc, task)
    if rsc.kind is not BUNDLE or "promote" in phases:
        is_idle = is_idle_clone(steps, rsc)
        for earlier, later in combinations([task for task in phases if task in ASCENTS or not is_idle], 2):
            yield from link(ends_of(steps, rsc, earlier), steps.of(rsc, later), PRECEDES)
    for replica in replicas_of(rsc):
        if replica.ip is not None:
            yield from link(steps.of(replica.ip, "start"), steps.of(replica.container, "start"), PRECEDES, ENABLES)
            yield from link(steps.of(replica.container, "stop"), steps.of(replica.ip, "stop"), PRECEDES)


def list_member_edges(steps: StepIndex, pairs: Sequence[tuple[Resource, Resource]]) -> Iterator[Edge]:
    """Treat each ordered group as a stack: a member needs the one below, which may not change beneath it."""
    overhead: dict[Resource, list[Step]] = {}  # For each inactive member, the stops of the nearest active ones above.
    for lower, upper in reversed(pairs):
        is_rejoined = upper.migratable and any(
            step.node in upper.running_on for step in steps.of(lower, "migrate_from")
        )
        kinds = (PRECEDES, ENABLES) if is_rejoined else (PRECEDES, ENABLES, FORCES)
        for task in ASCENTS:
            yield from link(steps.of(lower, task), steps.of(upper, task), *kinds)
        for change, retreat in _pair_changes(steps, lower, upper):
            yield from link([retreat], [change], PRECEDES, BLOCKS)
            if change.task == "start" or change.node is retreat.node:
                yield Edge(change, FORCES, retreat)
        if stops := steps.of(lower, "stop"):
            yield from link(overhead.get(upper, ()), stops, PRECEDES)
        else:
            overhead.setdefault(lower, []).extend(steps.of(upper, "stop") or overhead.get(upper, ()))


def add_instance_waits(cluster: Cluster, plan: Plan) -> Addition:
    """Let the instances of ordered clones start and be promoted by ascending number, and do the opposite in reverse."""
    edges: list[Edge] = []
    for rsc in cluster.all_resources:
        if rsc.clone is not None and rsc.clone.ordered:
            instances = sorted(rsc.children, key=lambda instance: instance.instance_number)
            edges += (edge for task in _list_phases(rsc) for edge in _queue_instances(cluster, plan, instances, task))
    return Addition(edges=edges)


def list_member_pairs(group: Resource, named: Collection[Resource]) -> list[tuple[Resource, Resource]]:
    """Return each member with each that directly follows it. `named` has the resources that some order names."""
    members = group.children if is_ordered(group) else ()
    addresses = list(takewhile(lambda member: member.is_harmless and member.agent == _ADDRESS_AGENT, members))[1:]
    if not addresses or "ordered" in group.meta or any(address in named for address in addresses):
        return list(pairwise(members))
    rest = members[len(addresses) + 1 :]
    return [
        *((members[0], address) for address in addresses),
        *((address, member) for address in addresses for member in rest[:1]),
        *pairwise(rest),
    ]


def _pair_changes(steps: StepIndex, lower: Resource, upper: Resource) -> Iterator[tuple[Step, Step]]:
    """Yield each step that begins a change of the lower member, with each by which the upper one makes way for it."""
    yield from product(steps.of(lower, "demote"), steps.of(upper, "demote"))
    yield from product(steps.of(lower, "stop") or steps.of(lower, "start"), steps.of(upper, "stop"))


def _list_phases(rsc: Resource) -> Sequence[str]:
    clone = rsc.top if rsc.bundle is None else rsc.bundle.child
    return tuple(PHASE_ENDS) if clone is not None and clone.promotable else ("stop", "start")


def _depends_on_members(policy: Policy, task: str) -> bool:
    """Return whether the end of this phase is impossible without the members' steps."""
    return task in ASCENTS or not policy.partial_stop


def _enclose_members(policy: Policy, steps: StepIndex, rsc: Resource, task: str) -> Iterator[Edge]:
    """Put the members' steps of one phase between its two milestones."""
    (begin,), (end,) = steps.of(rsc, task), ends_of(steps, rsc, task)
    opening = (PRECEDES, ENABLES) if task in ASCENTS else (PRECEDES,)
    yield from link([begin], [end], *opening)
    yield from link(
        _list_bundle_starts(steps, rsc) if rsc.kind is BUNDLE and task == "start" else [end], [begin], FORCES
    )
    yield from link([end], steps.of(rsc, confirmation_task(task)), PRECEDES, ENABLES, FORCES)
    members = members_of(rsc, task)
    member_ends = [step for member in members for step in ends_of(steps, member, task)]
    if _depends_on_members(policy, task):
        if rsc.kind is not GROUP:
            yield from link(member_ends, [end], SUPPORTS)
        elif task != "demote":
            yield from link([step for member in members for step in proofs_of(steps, member, task)], [end], ENABLES)
    yield from link([begin], [step for member in members for step in steps.of(member, task)], *opening)
    yield from link((step for step in member_ends if _is_part_of_phase(rsc, step)), [end], PRECEDES, FORCES)
    if rsc.bundle is not None and (clone := rsc.bundle.child) is not None:
        yield from link([begin], steps.of(clone, task), PRECEDES)
        yield from link(confirmations_of(steps, clone, task), [end], PRECEDES, FORCES)


def _is_part_of_phase(collective: Resource, step: Step) -> bool:
    """Return false for an unmanaged step, and for an instance's start that has a node but is impossible in itself."""
    if step.task == "start" and collective.kind is not GROUP:
        return step.obstacle in (None, NO_NODE)
    return step.obstacle != UNMANAGED


def _list_bundle_starts(steps: StepIndex, bundle: Resource) -> Iterator[Step]:
    """Yield the starts that begin the bundle's phase. A service that merely follows its container begins nothing."""
    for replica in replicas_of(bundle):
        yield from steps.of(replica.container, "start")
        yield from (start for start in steps.of(replica.child, "start") if not start.is_latent)


def _queue_instances(cluster: Cluster, plan: Plan, instances: Sequence[Resource], task: str) -> Iterator[Edge]:
    previous: Sequence[Step] = ()
    queue = instances if task in ASCENTS else instances[::-1]
    for instance in sorted(queue, key=lambda instance: not is_in_flight(cluster, instance, task)):
        yield from link(previous, plan.steps.of(instance, task), PRECEDES)
        ends = [end for end in ends_of(plan.steps, instance, task) if plan.is_taken(end)]
        if any(instance.managed or not end.is_pseudo for end in ends) or task in ROLE_CHANGES:
            previous = ends
