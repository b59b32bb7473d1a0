"""Names the constraints behind the cycles that the scheduler has left in a plan."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from quorate.core.scheduler.cluster import GROUP, Resource
from quorate.core.scheduler.cycles import find_cycles
from quorate.model.sentences import Sentence, say

from .results import OrderLoop

if TYPE_CHECKING:
    from quorate.core.scheduler.pipeline import Schedule


def find_plan_loops(schedule: Schedule) -> tuple[OrderLoop, ...]:
    """Return the loops of a plan. The stops and the starts that the same constraints tie up count as one."""
    if all(message.code != "plan-cycle" for message in schedule.messages):
        return ()
    loops = (
        _describe(schedule, {(rsc, step.task) for step in cycle for rsc in _lineage(step.resource)})
        for cycle in find_cycles(schedule.plan.inputs)
    )
    return tuple({(loop.services, loop.constraints): loop for loop in loops if loop.constraints}.values())


def _describe(schedule: Schedule, tasks: Collection[tuple[Resource, str]]) -> OrderLoop:
    resources = {rsc for rsc, _ in tasks}
    orders = schedule.constraints.orders
    ids = {order.id for order in orders if (order.then, order.then_task) in tasks and resources & {*order.firsts}}
    links: list[tuple[str, Sentence]] = [
        (order.id, say("prediction.loop-order", name=order.id, then=order.then.id, first=first.id))
        for order in orders
        for first in order.firsts
        if order.id in ids and not order.is_inverse and {first, order.then} <= resources
    ]
    links += (
        (one.id, say("prediction.loop-apart", name=one.id, one=one.dependent.id, other=one.primary.id))
        for one in schedule.constraints.colocations
        if one.explicit and one.mandatory and one.score < 0 and {one.dependent, one.primary} <= resources
    )
    services = tuple(sorted({rsc.top_with_bundle.id for rsc in resources}))
    texts = tuple({repr(text): text for _, text in links}.values())
    ends = {end for order in orders if order.id in ids for end in (*order.firsts, order.then)} & resources
    groups = sorted({end.parent.id for end in ends if end.parent is not None and end.parent.kind is GROUP})
    texts += tuple(say("prediction.loop-group", name=name) for name in groups)
    return OrderLoop(
        services=services,
        constraints=tuple(sorted({name for name, _ in links})),
        description=say("prediction.loop", names=services, links=texts),
    )


def _lineage(rsc: Resource | None) -> Iterator[Resource]:
    while rsc is not None:
        yield rsc
        rsc = rsc.parent
