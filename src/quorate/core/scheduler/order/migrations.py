"""Orders live migrations, and finds those that cannot take place. See "Migrations" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache, partial

import msgspec

from ..cluster import CLONE, Node, Requires, Resource
from ..cluster.queries import is_descendant_of, primitives_below
from ..constraints.orders import Order
from ..cycles import find_cycles, list_reachable
from ..policy import Policy
from ..steps.connections import container_of
from ..steps.routes import Route, Routes
from ..steps.terms import Step, confirmation_task
from .edges import PRECEDES, Addition, link
from .phases import work_of
from .plan import Plan
from .providers import Reliance

_DESCENT_TASKS = {"stop", "stopped", "demote", "demoted", confirmation_task("stop"), confirmation_task("demote")}


class _Shift(msgspec.Struct, frozen=True):
    """A clone both starts and stops instances. It would start before a migration, and stop after it: a cycle."""

    start_nodes: set[Node | None]
    stop_nodes: set[Node | None]


def find_cold_moves(
    policy: Policy, guests: Routes, orders: Sequence[Order], reliances: Sequence[Reliance], routes: Routes, plan: Plan
) -> list[Resource]:
    """Return the migrating guests that have to stop and start instead."""
    cold = [rsc for rsc in guests for step in plan.steps.of(rsc) if step in plan.impossible and step.task != "monitor"]
    is_interrupted, find_shift = (
        cache(partial(_is_interrupted, policy, routes, plan)),
        cache(partial(_find_shift, policy, plan)),
    )
    cold += [order.first for order in orders if order.first in guests and _loses_promotion(plan, order)]
    cold += [guest for guest, route in guests.items() if _is_disconnected(routes, plan, route.migration_source)]
    if policy.migration_deadlock:
        cold += [guest for guest, route in guests.items() if _is_rebooted(plan, route.target)]
    unfencings = (step for step in plan.taken(None, "stonith") if step.meta.get("stonith_action") == "on")
    detached = {stop.resource for unfencing in unfencings for stop in plan.inputs[unfencing]}
    cold += [guest for guest in guests if guest in detached]
    followers: dict[Resource, list[Resource]] = {}
    for dependent, provider, is_mandatory in reliances:
        for guest in primitives_below(dependent) if is_mandatory else ():
            if guest not in guests:
                continue
            if guest is dependent and provider in guests:
                followers.setdefault(provider, []).append(guest)
            elif guest is dependent and (is_interrupted(provider) or _is_inserted(routes, provider, guest)):
                cold.append(guest)
            elif shift := find_shift(provider):
                if guests[guest].target in shift.start_nodes or shift.stop_nodes.issuperset(provider.running_on):
                    cold.append(guest)
    if policy.migration_deadlock and not cold:
        entangled = {step for cycle in find_cycles(plan.inputs) for step in cycle}
        cold = [guest for guest in guests if plan.steps.find(guest, "migrate_from") in entangled]
        cold = [guest for guest in cold if not guest.is_remote_connection] or cold
    return list_reachable(followers, cold)


def add_migration_waits(policy: Policy, guests: Routes, reliances: Sequence[Reliance], plan: Plan) -> Addition:
    """Let each migration begin only after what its stop and its start wait for."""
    pairs = [
        (dependent, provider) for dependent, provider, is_mandatory in reliances if is_mandatory and dependent in guests
    ]
    find_shift = cache(partial(_find_shift, policy, plan))
    exempt = {(guest, provider) for guest, provider in pairs if find_shift(provider)}
    edges = []
    for guest, route in guests.items():
        departures = plan.steps.of(guest, "migrate_to")
        beginnings = departures or plan.steps.of(guest, "migrate_from")
        for first in _list_outside_inputs(plan, guest, "stop"):
            if first.task in _DESCENT_TASKS and first.resource not in guests:
                edges += link([first], beginnings, PRECEDES)
        for first in _list_outside_inputs(plan, guest, "start"):
            if _connects(first, route.target):
                continue
            if first.task == "stonith":
                is_awaited = guest.requires >= Requires.FENCING and not (first.is_pseudo and first.node is route.target)
                edges += link([first], beginnings if is_awaited else (), PRECEDES)
            elif first.task == "start" and first.resource in guests:
                edges += link(plan.steps.of(first.resource, "migrate_from"), departures, PRECEDES)
            elif first.task not in _DESCENT_TASKS and (guest, first.resource) not in exempt:
                edges += link([first], departures, PRECEDES)
    return Addition(edges=edges)


def _connects(step: Step, target: Node | None) -> bool:
    """Return whether the step belongs to the target's container or healthy connection, which only the arrival needs."""
    if (rsc := step.resource) is None or target is None:
        return False
    return rsc is container_of(target) or (rsc is target.remote_resource and not rsc.failed)


def _is_disconnected(routes: Routes, plan: Plan, node: Node | None) -> bool:
    """Return whether this is a remote node whose connection ends for good, or is stopped without migrating."""
    connection = node.remote_resource if node is not None and node.is_remote else None
    if connection is None or (route := routes[connection]).migration_source is not None:
        return False
    stops = (stop for stop in plan.steps.of(connection, "stop") if stop in plan.needed)
    return any(route.target is None or not stop.is_pseudo for stop in stops)


def _is_rebooted(plan: Plan, node: Node | None) -> bool:
    """Return whether this is a guest node whose container stops without migrating, which would kill what arrives."""
    container = container_of(node) if node is not None else None
    return container is not None and bool(plan.taken(container, "stop")) and not plan.taken(container, "migrate_from")


def _list_outside_inputs(plan: Plan, guest: Resource, task: str) -> Iterator[Step]:
    for step in plan.taken(guest, task):
        for first in plan.inputs[step]:
            is_own = first.resource is not None and (first.resource is guest or is_descendant_of(guest, first.resource))
            if not is_own or first.task == "monitor":
                yield first


def _is_interrupted(policy: Policy, routes: Routes, plan: Plan, provider: Resource) -> bool:
    """Return whether the provider stops. A clone does if one of its instances moves or recovers."""
    if provider.kind is not CLONE:
        return any(step in plan.needed for step in plan.steps.of(provider, "stop"))
    return any(
        routes[part].is_interrupted and (plan.taken(part, "start") or _seems_to_move(policy, routes[part]))
        for part in primitives_below(provider)
    )


def _seems_to_move(policy: Policy, route: Route) -> bool:
    """Return whether an instance counts as moving, although its new node lacks its interleaved provider."""
    return not policy.unplaced_instance and route.lost_node is not None and route.lost_node not in route.sources


def _loses_promotion(plan: Plan, order: Order) -> bool:
    """Return whether the order makes its first resource stop for a demotion that is needed."""
    is_binding = order.is_mandatory and order.is_inverse and (order.first_task, order.then_task) == ("stop", "demote")
    return is_binding and any(step in plan.needed for step in plan.steps.of(order.then, "demote"))


def _is_inserted(routes: Routes, provider: Resource, guest: Resource) -> bool:
    """Return whether the provider is a member of the guest's group that has yet to start."""
    return guest.parent is not None and provider.parent is guest.parent and not routes[provider].sources


def _find_shift(policy: Policy, plan: Plan, provider: Resource) -> _Shift | None:
    if provider.kind is not CLONE or not policy.migration_deadlock:
        return None
    starts, stops = (
        {step.node for step in work_of(plan.steps, provider, task) if step in plan.inputs and step in plan.needed}
        for task in ("start", "stop")
    )
    return _Shift(starts, stops) if starts and stops else None
