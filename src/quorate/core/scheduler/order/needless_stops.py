# Derived from Pacemaker (pcmk_sched_probes.c): list_first_effects, list_next_effects, list_stops.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Holds back the stops that a probe may show to be needless.

The plan assumes that a probed resource is stopped. That assumption spreads to its dependents, which are then restarted.
See rule 3 of "What waits for a probe" in docs/dev/scheduler/nodes.md, and `refresh-awaits-probe` in policy.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from quorate.model.values import INFINITY

from ..cluster import CLONE, GROUP, PRIMITIVE, Cluster, Node, Resource
from ..cluster.queries import current_node, instances_of, is_interleaved, is_ordered, primitives_below
from ..constraints import Constraints
from ..placement import Placement
from ..steps.connections import container_of, is_wanted
from ..steps.fencing import Outlook
from ..steps.probes import is_refreshed
from ..steps.terms import Step
from .phases import work_of
from .plan import Plan
from .probes import list_rival_containers, list_stand_ins
from .remotes import list_contents

_UNDOING_TASK = {"start": "stop", "promote": "demote"}
_REFRESH_KINDS = ("here", "anywhere")


class _Effect(NamedTuple):
    """Something that the plan does to a resource, only because another one seems to be stopped on `origin`."""

    rsc: Resource
    # "start" or "promote" if it repeats that task. After a refresh, any stop is suspect: "here" stands for those on
    # `origin`, and "anywhere" for all.
    kind: str
    origin: Node | None


def find_suspect_stops(
    cluster: Cluster,
    constraints: Constraints,
    placement: Placement,
    outlook: Outlook,
    plan: Plan,
    probes: Sequence[Step],
) -> Iterator[tuple[Step, Step]]:
    """Yield pairs of a probe and a stop or demotion that has to wait for it."""
    if not any(step.task in _UNDOING_TASK.values() and step.node is not None for step in plan.inputs):
        return
    rules = _Rules(cluster, constraints, placement, outlook, plan)
    # A set of probes is a number, whose bits are the positions in `probes`.
    causes: dict[_Effect, int] = {}
    own_probes: dict[Resource | None, int] = {}
    for position, probe in enumerate(probes):
        own_probes[probe.resource] = own_probes.get(probe.resource, 0) | 1 << position
        for effect in rules.list_first_effects(probe):
            causes[effect] = causes.get(effect, 0) | 1 << position
    awaited: dict[Step, int] = {}
    for effect, probe_set in _spread(causes, rules.list_next_effects).items():
        for stop in rules.list_stops(effect):
            awaited[stop] = awaited.get(stop, 0) | probe_set & ~own_probes.get(stop.resource, 0)
    immediate = sum(1 << position for position, probe in enumerate(probes) if not plan.inputs[probe])
    for stop, probe_set in awaited.items():
        for earlier in plan.inputs[stop]:  # In a chain of stops, it is enough that the first one waits.
            if earlier not in plan.adopted:
                probe_set &= ~(awaited.get(earlier, 0) & immediate)
        while probe_set:
            position = probe_set.bit_length() - 1
            probe_set ^= 1 << position
            yield probes[position], stop


def _spread(causes: Mapping[_Effect, int], list_next: Callable[[_Effect], Iterable[_Effect]]) -> dict[_Effect, int]:
    """Return all direct and indirect effects, each with the union of the causes that lead to it."""
    successors: dict[_Effect, list[_Effect]] = {}
    finished = []
    stack = [(effect, False) for effect in causes]
    while stack:
        effect, is_finished = stack.pop()
        if is_finished:
            finished.append(effect)
        elif effect not in successors:
            successors[effect] = list(list_next(effect))
            stack += [(effect, True), *((successor, False) for successor in successors[effect])]
    # In this order, one round is enough unless the constraints form a cycle.
    unions = {effect: causes.get(effect, 0) for effect in reversed(finished)}
    previous = None
    while unions != previous:
        previous = dict(unions)
        for effect in previous:
            for successor in successors[effect]:
                unions[successor] |= unions[effect]
    return unions


class _Rules:
    """Says how effects arise from probes and from each other, and which stops they stand for."""

    def __init__(
        self, cluster: Cluster, constraints: Constraints, placement: Placement, outlook: Outlook, plan: Plan
    ) -> None:
        self._policy, self._placement, self._plan = cluster.policy, placement, plan
        self._loads = Counter(assignment.node for assignment in placement.assignments.values())
        self._dependents: dict[tuple[Resource, str], list[tuple[Resource, str]]] = {}
        restarts = _list_restarts(cluster, constraints, placement, outlook, plan)
        for first, then in (*restarts, *_list_reliances(constraints), *_list_hosted(placement)):
            self._dependents.setdefault(first, []).append(then)

    def list_first_effects(self, probe: Step) -> Iterator[_Effect]:
        rsc, node = probe.resource, probe.node
        assert rsc is not None and node is not None
        clone = rsc.enclosing_clone
        origin = self._placement.node_of(rsc)
        for task in ("start", "promote") if self._policy.promotion_awaits_probe else ("start",):
            own = _Effect(clone or rsc, task, origin)
            if clone is rsc.parent:
                yield from self._list_dependents(own)
            else:
                yield from (effect for effect in self.list_next_effects(own) if effect.rsc is not rsc.parent)
        if (connection := node.remote_resource) is not None and _stops_anyway(self._placement, connection):
            yield from self._list_dependents(_Effect(connection, "start", origin))
        for other in list_rival_containers(rsc):
            yield _Effect(other, "start", origin)
        if self._policy.refresh_awaits_probe and is_refreshed(rsc, node):
            yield _Effect(rsc.top_with_bundle, "here", node)

    def list_next_effects(self, effect: _Effect) -> Iterator[_Effect]:
        yield from self._list_dependents(effect)
        rsc, kind, origin = effect
        members = instances_of(rsc) if kind in _UNDOING_TASK else ()
        if members and rsc.bundle is not None and not is_interleaved(rsc):
            members = list(primitives_below(rsc))
        elif members and rsc.kind is not GROUP:
            members = [member for member in members if member.children or self._list_targets(member)]
            if is_interleaved(rsc):
                node = origin or min(self._list_targets(rsc), key=self._rank_by_load, default=None)
                members = [member for member in members if node in self._list_targets(member)]
        yield from (_Effect(member, kind, origin) for member in members)

    def list_stops(self, effect: _Effect) -> list[Step]:
        rsc, kind, origin = effect
        taken = self._plan.taken
        if kind not in _UNDOING_TASK:
            node = origin if kind == "here" else None
            parts = primitives_below(rsc)
            return [step for part in parts for task in ("demote", "stop") for step in taken(part, task, node)]
        if kind == "promote" and not self._plan.steps.of(rsc, "promote"):
            return []  # It is demoted anyway.
        stops = taken(rsc, _UNDOING_TASK[kind])
        if self._policy.promotion_awaits_probe:
            stops += taken(rsc, "demote")
        return [stop for stop in stops if not stop.is_pseudo]

    def _list_targets(self, rsc: Resource) -> Sequence[Node]:
        """Return the resource's next nodes, or else those that it has lost for lack of an interleaved provider."""
        return self._placement.nodes_of(rsc) or [
            start.node for start in work_of(self._plan.steps, rsc, "start") if start.node
        ]

    def _rank_by_load(self, node: Node) -> tuple[bool, int, str]:
        """Return a key by which the likeliest node for a resource without one sorts first."""
        return node.maintenance or node.is_guest_interrupted, self._loads[node], node.name

    def _list_dependents(self, effect: _Effect) -> list[_Effect]:
        dependents = self._dependents.get((effect.rsc, effect.kind), ())
        return [_Effect(rsc, kind, effect.origin) for rsc, kind in dependents]


_Consequence = tuple[tuple[Resource, str], tuple[Resource, str]]  # A resource and kind of effect, and what follows.


def _stops_anyway(placement: Placement, rsc: Resource) -> bool:
    return rsc.kind is PRIMITIVE and not is_wanted(placement, rsc)


def _list_restarts(
    cluster: Cluster, constraints: Constraints, placement: Placement, outlook: Outlook, plan: Plan
) -> Iterator[_Consequence]:
    for stand_in, top in list_stand_ins(placement, outlook, plan.steps):
        if not stand_in.running_on and not _stops_anyway(placement, top):
            yield (stand_in, "start"), (top, "start")
    for order in constraints.orders:
        stops_anyway = _stops_anyway(placement, order.then)
        if order.is_dependency and not order.firsts_min and order.then_task in _UNDOING_TASK and not stops_anyway:
            yield (order.first, order.first_task), (order.then, order.then_task)
    for rsc in cluster.all_resources:
        pairs = [
            (rsc, inner)
            for inner in list_contents(rsc)
            if is_wanted(placement, inner) or not inner.is_remote_connection
        ]
        if rsc.kind is GROUP and is_ordered(rsc):
            pairs += pairwise(rsc.children)
            yield from (((first, "promote"), (then, "promote")) for first, then in pairwise(rsc.children))
        elif rsc.kind is PRIMITIVE and (node := placement.node_of(rsc)) and (container := container_of(node)):
            pairs.append((container, rsc))
            if plan.taken(rsc, "promote"):
                yield (container, "start"), (rsc, "promote")
        yield from (((first, "start"), (then, "start")) for first, then in pairs)


def _list_hosted(placement: Placement) -> Iterator[_Consequence]:
    """Yield what relies on a connection, a container or a bundle's address, without any constraint."""
    for rsc, assignment in placement.assignments.items():
        if (node := assignment.node or (current_node(rsc) if rsc.replica else None)) is None:
            continue
        address = rsc.replica.ip if rsc.replica is not None and rsc.replica.container is rsc else None
        for host in filter(None, (node.remote_resource, rsc.container, address)):
            for kind in _REFRESH_KINDS:
                yield (host.top_with_bundle, kind), (rsc, "anywhere")
                if node not in rsc.running_on:
                    yield (host.top_with_bundle, kind), (rsc.top, "here")


def _list_reliances(constraints: Constraints) -> Iterator[_Consequence]:
    orders = (order for order in constraints.orders if order.then_task in _UNDOING_TASK and not order.firsts_min)
    sequences = [(order.first, order.then) for order in orders]
    for colocation in constraints.colocations:
        primary, dependent = colocation.primary, colocation.dependent
        if colocation.score > 0:
            yield from (((primary.top, kind), (dependent.top, "here")) for kind in _REFRESH_KINDS)
        elif colocation.score <= -INFINITY:  # Each rival starts only after the other has stopped.
            sequences += (primary, dependent), (dependent, primary)
    for first, then in sequences:
        reach = "here" if first.top.kind is CLONE else "anywhere"
        yield from (((first.top, kind), (then.top, reach)) for kind in _REFRESH_KINDS)
