"""Finds the order constraints that form a loop with a group whose members have changed.

Such a group goes on running, so nothing shows the mistake until it cannot start or stop at the next failover. An
optional order has the same effect as a mandatory one, because both of its actions are then in one transition.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise, product

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.resolved import resolve_resource
from quorate.model.cib.start_order import primitives_in
from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true

# For each primitive, those that start after it or stop before it, with the constraint's id, or "" within a group.
_Successors = dict[str, dict[str, str]]


def find_new_loops(current: Cib, target: Cib) -> Iterator[Sentence]:
    """Yield a message for each group that the change puts into a loop."""
    old_groups = _members_by_group(current)
    groups = {id: names for id, names in _members_by_group(target).items() if names != old_groups.get(id)}
    loops = _find_loops(target, groups)
    known_loops = _find_loops(current, {id: old_groups[id] for id in loops if id in old_groups})
    for id, constraint_ids in loops.items():
        if id not in known_loops:
            yield say("result.order-loop", resource=id, names=constraint_ids)


def _members_by_group(cib: Cib) -> dict[str, list[str]]:
    return {group.get("id", ""): _members(group) for group in cib.configuration.iterfind("resources//group")}


def _members(group: Element) -> list[str]:
    return [member.get("id", "") for member in group.iterchildren("primitive")]


def _find_loops(cib: Cib, groups: dict[str, list[str]]) -> dict[str, tuple[str, ...]]:
    """Return the constraints of one loop for each of the groups that is in one."""
    loops: dict[str, tuple[str, ...]] = {}
    for action in ("start", "stop") if groups and cib.configuration.find("constraints/rsc_order") is not None else ():
        successors = _read_successors(cib, action)
        for id, names in groups.items():
            if constraint_ids := next(filter(None, (_find_way_back(successors, name) for name in names)), None):
                loops.setdefault(id, constraint_ids)
    return loops


def _find_way_back(successors: _Successors, origin: str) -> tuple[str, ...]:
    """Return the constraints on a shortest way from a primitive to itself, or none if there is no such way."""
    predecessors: dict[str, str] = {}
    queue = [origin]
    for name in queue:
        for later in successors.get(name, ()):
            if later not in predecessors:
                predecessors[later] = name
                queue.append(later)
    way = [origin, predecessors[origin]] if origin in predecessors else [origin]
    while way[-1] != origin:
        way.append(predecessors[way[-1]])
    return tuple(sorted({successors[earlier][later] for later, earlier in pairwise(way)} - {""}))


def _read_successors(cib: Cib, action: str) -> _Successors:
    """Return the orders that apply to "start" or to "stop"."""
    successors: _Successors = {}
    members = _members_by_group(cib)
    for order in cib.configuration.iterfind("constraints/rsc_order"):
        is_symmetrical = is_true(order.get("symmetrical"), order.get("kind") != "Serialize")
        for first, then, own_action in _ordered_pairs(order):
            if then in members.get(first, ()):
                continue  # The scheduler ignores an order from a group to its own member.
            if own_action == action or (own_action in ("start", "stop") and is_symmetrical):
                earlier, later = (first, then) if own_action == "start" else (then, first)
                for name, successor in product(_primitives_of(cib, earlier), _primitives_of(cib, later)):
                    successors.setdefault(name, {})[successor] = order.get("id", "")
    for group in cib.configuration.iterfind("resources//group"):
        if is_true(resolve_resource(group).own_values("meta_attributes").get("ordered"), True):
            for name, successor in pairwise(_members(group)):
                successors.setdefault(name, {})[successor] = ""
    return successors


def _ordered_pairs(order: Element) -> Iterator[tuple[str, str, str]]:
    """Yield the neighbours in an order whose actions are the same, with that action."""
    action = order.get("first-action", "start")
    if "first" in order.attrib and order.get("then-action", action) == action:
        yield order.get("first", ""), order.get("then", ""), action
    previous_names: list[str] = []
    for resource_set in order.iterchildren("resource_set"):
        previous_action, action = action, resource_set.get("action", "start")
        names = [reference.get("id", "") for reference in resource_set.iterchildren("resource_ref")]
        if is_true(resource_set.get("sequential"), True):
            yield from ((first, then, action) for first, then in pairwise(names))
        if action == previous_action:
            yield from ((first, then, action) for first, then in product(previous_names, names))
        previous_names = names


def _primitives_of(cib: Cib, name: str) -> list[str]:
    element = cib.find_id(name)
    tagged_names = [] if element is None else [reference.get("id", "") for reference in element.iterchildren("obj_ref")]
    return [primitive for member in tagged_names or [name] for primitive in primitives_in(cib, member)]
