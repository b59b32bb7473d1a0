"""Warns about ordering loops, colocation loops and contradictory colocations.

This module does not affect the transition. Actions in a loop wait for each other forever, so an ordering loop never
starts anything wrongly, but the operator should learn why nothing happens.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.sentences import say

from ..cluster import Message
from ..cycles import find_cycles
from .orders import Order
from .values import Colocation

# The source, the target and the constraint's ID. Each end is a resource's ID, with a task if the constraint is an order.
_Link = tuple[tuple[str, str], tuple[str, str], str]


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
        *_describe_contradictions(binding),
    ]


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
