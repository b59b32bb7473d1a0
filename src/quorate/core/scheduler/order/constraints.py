# Derived from Pacemaker (pcmk_sched_instances.c, pcmk_sched_ordering.c, pcmk_sched_actions.c, pcmk_graph_producer.c):
# expand, _list_quota_edges, _list_steps_inside, _sequence, _bind.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Expands orders into edges. See "Orders" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from functools import cache, partial

from quorate.model.sentences import say

from ..cluster import BUNDLE, CLONE, PRIMITIVE, Message, Node, Resource, Role
from ..cluster.queries import guest_connection_in, instances_of, is_blocked, lineage_of, primitives_below
from ..constraints.orders import Order, OrderKind
from ..placement import Placement
from ..policy import Policy
from ..steps.connections import is_healthy
from ..steps.lifecycle import UNMANAGED
from ..steps.routes import Routes
from ..steps.terms import PHASE_ENDS, Step, StepIndex
from .edges import ENABLES, FORCES, PRECEDES, SUPPORTS, Addition, Edge, link, require_when_needed
from .interleaving import holds_per_node, list_local_orders
from .phases import (
    ASCENTS,
    confirmations_of,
    ends_of,
    is_idle_clone,
    members_of,
    milestone,
    proofs_of,
    sole_node,
    work_of,
)


def expand_orders(
    policy: Policy, orders: Sequence[Order], placement: Placement, routes: Routes, steps: StepIndex
) -> Addition:
    expansion = _Expansion(policy, placement, routes, steps)
    edges: list[Edge] = []
    quotas, messages = [], []
    for order, thens in _batch_orders(orders):
        if inside := _list_steps_inside(steps, order):
            text = say("warnings.guest-ordering", resource=order.first.id, guest=order.then.id)
            messages.append(Message("guest-ordering", text, order.then.id))
        if order.firsts_min:
            quotas.append(milestone(None, "one-or-more", order.firsts_min, name=f"one-or-more:{order.id}"))
            own_edges = list(_list_quota_edges(policy, steps, order, quotas[-1]))
        else:
            own_edges = [edge for edge in expansion.expand(order, thens) if edge.first not in inside]
        if order.kind is OrderKind.OPTIONAL:
            own_edges = [Edge(edge.first, edge.kind, edge.then, order) for edge in own_edges]
        edges += own_edges
    return Addition(quotas, edges, messages)


def _batch_orders(orders: Sequence[Order]) -> Iterable[tuple[Order, list[Resource]]]:
    """Merge the orders that mean the same for several primitives. Two resource sets have an order for each pair."""
    batches: dict[Hashable, tuple[Order, list[Resource]]] = {}
    for order in orders:
        first, then = order.first, order.then
        key: Hashable = order
        is_plain = then.kind is PRIMITIVE and not then.contained_resources and then is not first
        if is_plain and first.kind < CLONE and not order.firsts_min:
            key = order.id, first, order.first_task, order.then_task, order.kind, order.is_symmetric, order.is_inverse
        batches.setdefault(key, (order, []))[1].append(then)
    return batches.values()


def _list_quota_edges(policy: Policy, steps: StepIndex, order: Order, quota: Step) -> Iterator[Edge]:
    """Put a milestone between the two sides that needs enough of the firsts."""
    for first in order.firsts:
        beginnings, ends = steps.of(first, order.first_task), confirmations_of(steps, first, order.first_task)
        yield from link(ends, [quota], SUPPORTS)
        yield from link((*beginnings, *ends) if policy.awaited_collective else beginnings, [quota], PRECEDES, FORCES)
    kinds = (PRECEDES, ENABLES) if order.is_mandatory else (PRECEDES,)
    yield from link([quota], steps.of(order.then, order.then_task), *kinds)


def _list_steps_inside(steps: StepIndex, order: Order) -> list[Step]:
    """Return the steps of `first` on the guest node that `then` provides."""
    contents = order.then.contained_resources
    firsts = steps.of(order.first, order.first_task) if contents and steps.of(order.then, order.then_task) else ()
    return [step for step in firsts if step.node is not None and step.node.remote_resource in contents]


def _is_guest_fencing(step: Step) -> bool:
    """Return whether the step stops a failed container, without which nothing on its guest node can be recovered."""
    rsc = step.resource
    return step.task == "stop" and rsc is not None and rsc.failed and guest_connection_in(rsc) is not None


def _is_serving(step: Step) -> bool:
    return step.resource is not None and step.resource.serves_while_blocked


def _is_staying(stop: Step) -> bool:
    """Return whether neither the placement nor a fencing asks for this stop."""
    return stop.is_latent and not stop.is_pseudo


class _Expansion:
    """Expands orders, and lets all dependents of a clone share the conditions that describe it.

    `thens` is one resource of any variant, or a batch of primitives.
    """

    def __init__(self, policy: Policy, placement: Placement, routes: Routes, steps: StepIndex) -> None:
        self._policy, self._placement, self._routes, self._steps = policy, placement, routes, steps
        self._work_of = cache(partial(work_of, steps))
        self._renewals: dict[tuple[Resource, str], dict[Node | None, Step]] = {}

    def expand(self, order: Order, thens: Sequence[Resource]) -> Iterator[Edge]:
        yield from self._sequence(order, order.first, thens)
        if holds_per_node(order):
            if order.is_dependency:
                yield from self._enable(order, order.first, thens)
            ends = ends_of(self._steps, order.then, order.then_task)  # They pass the wait on even without work.
            if order.is_dependency and self._seems_to_start(order.then):
                yield from link(ends_of(self._steps, order.first, order.first_task), ends, FORCES)
            for local in list_local_orders(self._placement, order):
                if not self._is_unawaited(order.first):
                    yield from self._sequence(local, local.first, [local.then])
                yield from self._bind(local, local.first, [local.then])
                if order.is_dependency and is_blocked(local.then):
                    yield from link(ends_of(self._steps, local.first, order.first_task), ends, FORCES)
        elif order.first is not order.then or order.first_task != order.then_task:
            yield from self._bind(order, order.first, thens)

    def _sequence(self, order: Order, first: Resource, thens: Sequence[Resource]) -> Iterator[Edge]:
        if (
            order.kind is OrderKind.OPTIONAL
            and order.first_task == "stop"
            and (self._is_migrating(first) or self._is_unawaited(first))
        ):
            return
        steps, task, then = self._steps, order.then_task, thens[0]
        firsts = confirmations_of(steps, first, order.first_task)
        if self._is_unawaited(first):
            firsts = steps.of(first, order.first_task)
        if self._policy.partial_stop and task == "demote" and steps.of(then, task) and not self._work_of(then, task):
            task = "stop"  # The dependent has outlived the promotion, and must not outlive the instances too.
        yield from link(firsts, self._list_beginnings(thens, task), PRECEDES)
        if self._policy.partial_stop and task == "stop" and is_idle_clone(steps, then):
            yield from link(firsts, ends_of(steps, then, task), FORCES)  # Its providers still have to wait.

    def _bind(self, order: Order, first: Resource, thens: Sequence[Resource]) -> Iterator[Edge]:
        """Yield what a mandatory order says beyond the sequence."""
        if not order.is_mandatory:
            return
        steps, task, then = self._steps, order.first_task, thens[0]
        if not order.is_symmetric:
            proofs = proofs_of(steps, first, task)
            if idle := self._find_idle_descents(first, task, order.then_task):
                proofs = [step for step in proofs if step not in idle]
            elif first.kind is CLONE and not self._policy.partial_stop:
                proofs = ends_of(steps, first, task) or proofs
            for step in self._list_work(thens, order.then_task):
                if not (self._policy.fencing_deadlock and _is_guest_fencing(step)):
                    yield from require_when_needed([*proofs, *self._list_blocked_users(idle, step)], step)
            return
        if order.is_dependency:
            yield from self._enable(order, first, thens)
        elif task == "stop" and first.kind is PRIMITIVE and self._routes[first].blocked:
            if then.kind is PRIMITIVE or not self._policy.partial_stop:
                yield from link(steps.of(first, task), self._list_beginnings(thens, order.then_task), ENABLES)
        is_bundled_promotion = order.then_task == "promote" and any(rsc.kind is BUNDLE for rsc in lineage_of(then))
        if not (order.is_inverse or is_bundled_promotion or self._is_migrating(first)):
            yield from self._renew(first, task, then, self._list_work(thens, order.then_task))

    def _find_idle_descents(self, rsc: Resource, task: str, then_task: str) -> Collection[Step]:
        """Return the steps of unmanaged or blocked instances without which a clone or bundle can complete the phase."""
        if rsc.kind < CLONE or task in ASCENTS:
            return ()
        works = [work for member in members_of(rsc, task) if (work := self._work_of(member, task))]
        managed = [work for work in works if all(step.obstacle != UNMANAGED for step in work)]
        if task == "stop" and not managed:
            return ()
        # A start or promotion may be the rival of what is left over, unless the collective is meant to keep running.
        if then_task in ASCENTS and not (task == "stop" and any(_is_staying(work[0]) for work in managed)):
            return ()
        return dict.fromkeys(step for work in works for step in work if self._is_dispensable(step))

    def _is_dispensable(self, step: Step) -> bool:
        """Return whether the step is left out on a healthy node. A blocked primary may still serve, so it is awaited."""
        assert step.resource is not None and step.node is not None
        is_blocked_primary = step.task == "demote" and self._routes[step.resource].blocked
        return step.obstacle == UNMANAGED and not is_blocked_primary and is_healthy(step.node)

    def _list_blocked_users(self, idle: Collection[Step], stop: Step) -> list[Step]:
        """Return the stops of the blocked instances that may still use what this stop takes away. A recovery goes ahead."""
        if not idle or stop.task != "stop" or stop.resource is None:
            return []
        if any(part.failed and stop.node in part.running_on for part in primitives_below(stop.resource.top)):
            return []
        return [step for step in idle if step.node is stop.node and step.resource and step.resource.blocked]

    def _enable(self, order: Order, first: Resource, thens: Sequence[Resource]) -> list[Edge]:
        task = order.then_task
        enabled = self._list_beginnings(thens, task) if task in ASCENTS else self._list_work(thens, task)
        return link(proofs_of(self._steps, first, order.first_task), enabled, ENABLES)

    def _renew(self, first: Resource, task: str, then: Resource, repeated: Sequence[Step]) -> Iterator[Edge]:
        """Let the steps be repeated with the phase of `first`. An uncloned dependent sees only its node's instances."""
        if first.kind < CLONE and task in ASCENTS:
            yield from link(confirmations_of(self._steps, first, task), repeated, FORCES)
            return
        node = sole_node(self._placement.nodes_of(then)) if then.kind < CLONE <= first.kind else None
        held = [step for step in repeated if _is_serving(step)] if min(first.kind, then.kind) >= CLONE else []
        for step in held:  # It cannot restart, so it passes on to its own dependents only what happens on its node.
            yield from self._force_by_phase(first, task, step.node, [step])
        if held:
            repeated = [*(step for step in repeated if step not in held), *ends_of(self._steps, then, held[0].task)]
        yield from self._force_by_phase(first, task, node, repeated)

    def _force_by_phase(
        self, first: Resource, task: str, node: Node | None, repeated: Sequence[Step]
    ) -> Iterator[Edge]:
        """Let the work of this phase force the steps. With a node, only the work there counts."""
        renewals = self._renewals.setdefault((first, task), {})
        if node not in renewals:
            renewals[node] = milestone(first, PHASE_ENDS.get(task, task))
            causes = [step for step in self._work_of(first, task) if node is None or step.node is node]
            if not causes and task == "promote" and first.kind is BUNDLE:
                causes = self._list_repeated_promotions(first, node)
            if not causes and task == "start" and first.kind is BUNDLE:
                causes = self._work_of(first, task)  # Without a replica on its node, the dependent uses the others.
            yield from link((step for step in causes if step.obstacle != UNMANAGED), [renewals[node]], FORCES)
        yield from link([renewals[node]], repeated, FORCES)

    def _list_repeated_promotions(self, bundle: Resource, node: Node | None) -> list[Step]:
        """Return the promotion that a dependent on this node relies on, if it is repeated on the same host.

        That is the bundle's only one, or else the one on that node.
        """
        promotions = self._work_of(bundle, "promote")
        return [
            step
            for step in promotions
            if (rsc := step.resource) and rsc.replica and rsc.role is Role.PROMOTED
            if (host := self._placement.node_of(rsc.replica.container)) in rsc.replica.container.running_on
            if len(promotions) == 1 or host is node
        ]

    def _list_beginnings(self, thens: Sequence[Resource], task: str) -> list[Step]:
        return [step for then in thens for step in self._steps.of(then, task)]

    def _list_work(self, thens: Sequence[Resource], task: str) -> list[Step]:
        return [step for then in thens for step in self._work_of(then, task)]

    def _seems_to_start(self, rsc: Resource) -> bool:
        """Return whether an instance without a node makes the collective repeat a phase with its provider."""
        return not self._policy.unplaced_instance and not all(map(self._placement.nodes_of, instances_of(rsc)))

    def _is_unawaited(self, rsc: Resource) -> bool:
        """Return whether orders wait only for the beginnings of the resource's phases."""
        return rsc.kind is BUNDLE and rsc.notify and not self._policy.notifying_bundle

    def _is_migrating(self, rsc: Resource) -> bool:
        return rsc.kind is PRIMITIVE and self._routes[rsc].migration_source is not None
