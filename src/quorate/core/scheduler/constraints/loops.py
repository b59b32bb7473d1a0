"""Warns about ordering loops, colocation loops and contradictory colocations.

This module does not affect the transition. Actions in a loop wait for each other forever, so an ordering loop never
starts anything wrongly, but the operator should learn why nothing happens.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise, permutations, product

from quorate.model.sentences import say

from ..cluster import GROUP, Message, Resource, Role
from ..cluster.queries import is_ordered
from ..cycles import find_closing_links, find_cycles, index_links
from .orders import Order, OrderKind
from .values import Colocation

# The source, the target and the constraint's ID. Each end is a resource's ID, with a task if the constraint is an order.
_Link = tuple[tuple[str, str], tuple[str, str], str]
_Moment = tuple[Resource, str, bool]  # The beginning of a resource's task, or its end if the flag is set.
_Wait = tuple[_Moment, _Moment]
_RESTART = ("demote", "stop", "start", "promote")


def find_loops(orders: Sequence[Order], colocations: Sequence[Colocation]) -> list[Message]:
    binding = [c for c in colocations if c.explicit and c.mandatory and c.dependent_role is c.primary_role]
    order_links = [
        ((order.first.id, order.first_task), (order.then.id, order.then_task), order.id)
        for order in orders
        if order.is_dependency and not order.firsts_min
    ]
    colocation_links = [((c.dependent.id, ""), (c.primary.id, ""), c.id) for c in binding if c.score > 0]
    return [
        *_describe_loops("order", "warnings.order-loop", order_links),
        *_describe_loops("colocation", "warnings.colocation-loop", colocation_links),
        *_describe_optional_loops(orders, binding),
        *_describe_contradictions(binding),
    ]


def list_entangled(orders: Sequence[Order], colocations: Sequence[Colocation]) -> set[Resource]:
    """Return the top-level resources whose steps would wait for one another if all resources restarted at once.

    Only a plan shows whether that happens in a certain event, and whether it can give up one of the waits.
    """
    firm, optional = _list_waits(orders, [c for c in colocations if c.explicit and c.mandatory]) if orders else ([], {})
    return {rsc.top_with_bundle for cycle in find_cycles(index_links((*firm, *optional))) for rsc, _, _ in cycle}


def _describe_loops(kind: str, message_key: str, links: Sequence[_Link]) -> Iterator[Message]:
    targets: dict[tuple[str, str], list[tuple[str, str]]] = {}
    for source, target, name in dict.fromkeys(links):
        targets.setdefault(source, []).append(target)
        if source == target:
            text = say("warnings.constraint-itself", kind=kind, name=name, resource=source[0])
            yield Message(level="warning", code=f"{kind}-loop", localized_message=text, object_id=name)
    if ends := {end for cycle in find_cycles(targets) for end in cycle}:
        names = sorted({name for source, target, name in links if source != target and {source, target} <= ends})
        text = say(message_key, names=tuple(names), resources=tuple(sorted({resource for resource, _ in ends})))
        yield Message(level="warning", code=f"{kind}-loop", localized_message=text, object_id=names[0])


def _describe_optional_loops(orders: Sequence[Order], colocations: Sequence[Colocation]) -> Iterator[Message]:
    """Name the optional orders that a plan would have to give up if it restarted all resources."""
    if not any(order.kind is OrderKind.OPTIONAL for order in orders):
        return
    firm, optional = _list_waits(orders, colocations)
    for name, order in {optional[wait].id: optional[wait] for wait in find_closing_links(firm, list(optional))}.items():
        text = say(
            "warnings.optional-loop",
            name=name,
            then=f"{order.then.id}:{order.then_task}",
            first=f"{order.first.id}:{order.first_task}",
        )
        yield Message("optional-loop", text, name)


def _list_waits(orders: Sequence[Order], colocations: Sequence[Colocation]) -> tuple[list[_Wait], dict[_Wait, Order]]:
    """Return the firm and the optional waits of a plan that restarts all resources."""
    firm: list[_Wait] = []
    optional: dict[_Wait, Order] = {}
    for order in sorted(orders, key=lambda order: order.is_inverse):
        for first in order.firsts:
            wait = (first, order.first_task, True), (order.then, order.then_task, False)
            if order.kind is not OrderKind.OPTIONAL:
                firm.append(wait)
            elif wait[0][:2] != wait[1][:2]:
                optional.setdefault(wait, order)
    for colocation in colocations:
        if colocation.score < 0 and colocation.dependent_role is Role.UNKNOWN:
            rivals = permutations((colocation.dependent, colocation.primary))
            firm += (((one, "stop", True), (other, "start", False)) for one, other in rivals)
    for top in dict.fromkeys(rsc.top_with_bundle for wait in (*firm, *optional) for rsc, _, _ in wait):
        firm += _list_inner_waits(top)
    return firm, optional


def _list_inner_waits(rsc: Resource) -> Iterator[_Wait]:
    """Yield the waits within a restart of the resource. The instances of a clone count as one."""
    yield from pairwise((rsc, task, is_end) for task in _RESTART for is_end in (False, True))
    members = rsc.children if rsc.kind is GROUP else ()
    for member, task in product(members, _RESTART):
        yield (rsc, task, False), (member, task, False)
        yield (member, task, True), (rsc, task, True)
    for member in members:
        yield from _list_inner_waits(member)
    for lower, upper in pairwise(members) if is_ordered(rsc) else ():
        yield (lower, "start", True), (upper, "start", False)
        yield (upper, "stop", True), (lower, "stop", False)


def _describe_contradictions(colocations: Sequence[Colocation]) -> Iterator[Message]:
    separations = {frozenset((c.dependent, c.primary)): c for c in colocations if c.score < 0}
    for one in colocations if separations else ():
        if one.score > 0 and (other := separations.get(frozenset((one.dependent, one.primary)))):
            text = say(
                "warnings.colocation-contradiction",
                one=one.id,
                other=other.id,
                dependent=one.dependent.id,
                primary=one.primary.id,
            )
            yield Message(level="error", code="colocation-contradiction", localized_message=text, object_id=one.id)
