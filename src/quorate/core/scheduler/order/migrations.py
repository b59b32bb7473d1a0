"""Orders live migrations, and finds those that cannot take place. See "Migrations" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..cluster import CLONE, Resource
from ..cluster.queries import is_descendant_of, primitives_below
from ..cycles import list_reachable
from ..policy import Policy
from ..steps.routes import Routes
from ..steps.terms import Step, confirmation_task
from .edges import PRECEDES, Addition, Edge
from .phases import work_of
from .plan import Plan
from .providers import Reliance

_DESCENT_TASKS = {"stop", "stopped", "demote", "demoted", confirmation_task("stop"), confirmation_task("demote")}


def find_cold_moves(policy: Policy, routes: Routes, reliances: Sequence[Reliance], plan: Plan) -> list[Resource]:
    """Return the guests that have to stop and start instead of migrating."""
    guests = {rsc: route for rsc, route in routes.items() if route.migration_source is not None}
    cold = [
        rsc for rsc in guests if any(step in plan.impossible for step in plan.steps.of(rsc) if step.task != "monitor")
    ]
    followers: dict[Resource, list[Resource]] = {}
    for dependent, provider, is_mandatory in reliances if guests else ():
        for guest in primitives_below(dependent) if is_mandatory else ():
            if guest not in guests:
                continue
            if guest is dependent and provider in guests:
                followers.setdefault(provider, []).append(guest)
            elif guest is dependent and _is_interrupted(routes, plan, provider):
                cold.append(guest)
            elif policy.migration_deadlock and _is_shifting(plan, provider):
                starts, stops = (
                    {step.node for step in _list_taken(plan, provider, task)} for task in ("start", "stop")
                )
                if guests[guest].target in starts or stops.issuperset(provider.running_on):
                    cold.append(guest)
    return list_reachable(followers, cold)


def add_migration_waits(policy: Policy, routes: Routes, reliances: Sequence[Reliance], plan: Plan) -> Addition:
    """Let each migration begin only after what its stop and its start wait for."""
    guests = dict.fromkeys(rsc for rsc, route in routes.items() if route.migration_source is not None)
    exempt = {
        (dependent, provider)
        for dependent, provider, is_mandatory in reliances
        if dependent in guests and is_mandatory and policy.migration_deadlock and _is_shifting(plan, provider)
    }
    edges = []
    for guest in guests:
        departure, arrival = (plan.steps.find(guest, task) for task in ("migrate_to", "migrate_from"))
        for first in _list_outside_inputs(plan, guest, "stop"):
            if first.task in _DESCENT_TASKS and first.resource not in guests and (then := departure or arrival):
                edges.append(Edge(first, PRECEDES, then))
        for first in _list_outside_inputs(plan, guest, "start"):
            if departure and first.task not in _DESCENT_TASKS and (guest, first.resource) not in exempt:
                other_arrival = plan.steps.find(first.resource, "migrate_from") if first.task == "start" else None
                edges.append(Edge(other_arrival or first, PRECEDES, departure))
            elif arrival and first.task == "stonith":
                edges.append(Edge(first, PRECEDES, arrival))
    return Addition(edges=edges)


def _list_outside_inputs(plan: Plan, guest: Resource, task: str) -> Iterator[Step]:
    for step in plan.taken(guest, task):
        for first in plan.inputs[step]:
            is_own = first.resource is not None and (first.resource is guest or is_descendant_of(guest, first.resource))
            if not is_own or first.task == "monitor":
                yield first


def _is_interrupted(routes: Routes, plan: Plan, provider: Resource) -> bool:
    """Return whether the provider stops. A clone does if one of its instances moves or recovers."""
    if provider.kind is CLONE:
        return any(routes[part].is_interrupted and plan.taken(part, "start") for part in primitives_below(provider))
    return any(step in plan.needed for step in plan.steps.of(provider, "stop"))


def _is_shifting(plan: Plan, provider: Resource) -> bool:
    """Return whether this is a clone that both stops and starts instances."""
    return provider.kind is CLONE and all(_list_taken(plan, provider, task) for task in ("start", "stop"))


def _list_taken(plan: Plan, rsc: Resource, task: str) -> list[Step]:
    return [step for step in work_of(plan.steps, rsc, task) if step in plan.inputs and step in plan.needed]
