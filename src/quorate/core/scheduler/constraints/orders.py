"""Unpacks ordering constraints, and provides the functions with which the rest of the scheduler adds orderings."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..working_set import Action, Ordering, Resource, ResourceVariant, WorkingSet
from ..working_set.actions import cluster_action, op_key, split_key
from ..working_set.parts import is_within
from ..working_set.terms import (
    ASYMMETRIC,
    FIRST_IMPLIES_THEN,
    FIRST_IMPLIES_THEN_GRAPHED,
    MIN_RUNNABLE,
    MIN_RUNNABLE_FIRST,
    ORDERED,
    PSEUDO,
    RUNNABLE,
    SERIALIZE,
    THEN_IMPLIES_FIRST,
    UNLESS_FIRST_MIGRATES,
    UNRUNNABLE_FIRST_BLOCKS,
)
from .references import find_resource, names_of_side, resource_sets, set_resources

if TYPE_CHECKING:
    from lxml import etree

INVERSE = {
    "start": "stop",
    "stop": "start",
    "promote": "demote",
    "demote": "promote",
    "running": "stopped",
    "stopped": "running",
    "promoted": "demoted",
    "demoted": "promoted",
}


def add_ordering(
    ws: WorkingSet,
    first_rsc: Resource | None,
    first_key: str | None,
    first: Action | None,
    then_rsc: Resource | None,
    then_key: str | None,
    then: Action | None,
    flags: int,
    constraint: str | None = None,
) -> None:
    """Record an ordering. Each side is either a concrete action, or a resource and an action key that is resolved
    later.
    """
    if first is None and first_rsc is None or then is None and then_rsc is None:
        return
    if first_rsc is None and first is not None:
        first_rsc = first.rsc
    if then_rsc is None and then is not None:
        then_rsc = then.rsc
    ws.orderings.append(
        Ordering(
            first_rsc,
            first_key or (first.key if first is not None else None),
            first,
            then_rsc,
            then_key or (then.key if then is not None else None),
            then,
            flags,
            constraint,
        )
    )
    if first_rsc is not None and then_rsc is not None and (first_rsc.migratable or then_rsc.migratable):
        _order_migrations(ws, ws.orderings[-1])


def _order_migrations(ws: WorkingSet, ordering: Ordering) -> None:
    """Apply an ordering of starts or stops to the live migration that replaces them."""
    first, then = ordering.first_rsc, ordering.then_rsc
    assert first is not None and then is not None
    if first is then or is_within(first, then) or is_within(then, first):
        return
    if ordering.first_key is None or ordering.then_key is None:
        return
    first_task, then_task = split_key(ordering.first_key)[1], split_key(ordering.then_key)[1]
    gated = ORDERED | UNLESS_FIRST_MIGRATES if first.migratable else ORDERED
    if (first_task, then_task) == ("start", "start"):
        if first.migratable and then.migratable:
            order_tasks(ws, first, "migrate_from", then, "migrate_to", ORDERED)
        if then.migratable:
            order_tasks(ws, first, "start", then, "migrate_to", gated)
    elif (first_task, then_task) == ("stop", "stop") and then.migratable:
        order_tasks(ws, first, "stop", then, "migrate_to", gated)
        if then.partial_target is not None:
            order_tasks(ws, first, "stop", then, "migrate_from", gated)
    elif (first_task, then_task) in (("promote", "start"), ("demote", "stop")) and then.migratable:
        order_tasks(ws, first, first_task, then, "migrate_to", ORDERED)
        if first_task == "demote" and then.partial_target is not None:
            order_tasks(ws, first, "demote", then, "migrate_from", ORDERED)


def order_tasks(
    ws: WorkingSet,
    first: Resource,
    first_task: str,
    then: Resource,
    then_task: str,
    flags: int,
    constraint: str | None = None,
) -> None:
    add_ordering(
        ws, first, op_key(first.id, first_task), None, then, op_key(then.id, then_task), None, flags, constraint
    )


def order_starts(ws: WorkingSet, first: Resource, then: Resource, flags: int) -> None:
    order_tasks(ws, first, "start", then, "start", flags)


def order_stops(ws: WorkingSet, first: Resource, then: Resource, flags: int) -> None:
    order_tasks(ws, first, "stop", then, "stop", flags)


OPTIONAL, MANDATORY, SERIAL = "optional", "mandatory", "serialize"  # The values of an ordering's `kind`.


def _kind(ws: WorkingSet, element: etree._Element) -> str:
    text = element.get("kind")
    if text is None:
        score_text = element.get("score")
        if score_text is None:
            return MANDATORY
        score = parse_score(score_text, 0)
        return MANDATORY if score else OPTIONAL
    folded = text.lower()
    if folded in (OPTIONAL, MANDATORY, SERIAL):
        return folded
    ws.warn(
        "order-kind", say("warnings.order-kind", name=str(element.get("id")), kind=text), element.get("id"), "error"
    )
    return MANDATORY


def _is_symmetrical(ws: WorkingSet, element: etree._Element, parent_kind: str, set_symmetry: str | None = None) -> bool:
    text = set_symmetry if set_symmetry is not None else element.get("symmetrical")
    if text is not None and not is_true(text):
        return False
    if text is not None and parent_kind == SERIAL:
        ws.warn("order-symmetrical", say("warnings.order-symmetrical", name=str(element.get("id"))), element.get("id"))
    return parent_kind != SERIAL


def _flags(kind: str, first_task: str, symmetry: str) -> int:
    """Return the relation flags for an ordering of this kind. `symmetry` is "asymmetric", "symmetric" or "inverse"."""
    if kind == OPTIONAL:
        return ORDERED
    if kind == SERIAL:
        return ORDERED | SERIALIZE
    if symmetry == "asymmetric":
        return ORDERED | ASYMMETRIC
    if symmetry == "inverse":
        return ORDERED | THEN_IMPLIES_FIRST
    flags = ORDERED | FIRST_IMPLIES_THEN
    if first_task in ("start", "promote"):
        flags |= UNRUNNABLE_FIRST_BLOCKS
    return flags


def unpack_order(ws: WorkingSet, element: etree._Element) -> None:
    members = resource_sets(ws, element)
    if members:
        _unpack_sets(ws, element, members)
        return
    first_names = names_of_side(ws, element, "order", "first")
    then_names = names_of_side(ws, element, "order", "then")
    if first_names is None or then_names is None:
        return
    for first in first_names:
        for then in then_names:
            _unpack_simple_order(ws, element, first, then)


def _select_instance(ws: WorkingSet, element: etree._Element, side: str, rsc: Resource) -> Resource | None:
    """Return the clone instance that `first-instance` or `then-instance` selects, `rsc` if there is no such attribute,
    or None if it is invalid.
    """
    number = element.get(f"{side}-instance")
    if number is None:
        return rsc
    if rsc.kind is not ResourceVariant.CLONE:
        ws.warn(
            "order-instance",
            say("warnings.order-instance", name=str(element.get("id")), resource=rsc.id),
            element.get("id"),
        )
        return None
    for child in rsc.children:
        if str(child.number) == number:
            return child
    return None


def _unpack_simple_order(ws: WorkingSet, element: etree._Element, first_name: str, then_name: str) -> None:
    constraint_id = element.get("id")
    first, then = find_resource(ws, first_name), find_resource(ws, then_name)
    if first is None or then is None:
        return
    first = _select_instance(ws, element, "first", first)
    then = _select_instance(ws, element, "then", then)
    if first is None or then is None:
        return
    first_task = element.get("first-action", "start")
    then_task = element.get("then-action", first_task)
    kind = _kind(ws, element)
    symmetrical = _is_symmetrical(ws, element, kind)
    flags = _flags(kind, first_task, "symmetric" if symmetrical else "asymmetric")
    minimum = 0
    if first.kind is ResourceVariant.CLONE:
        if element.get("require-all") is not None and not is_true(element.get("require-all")):
            minimum = 1
        elif first.clone is not None and first.clone.clone_min:
            minimum = first.clone.clone_min
    if first.kind is ResourceVariant.CLONE and minimum > 0 and first_task in ("start", "promote"):
        _order_after_minimum(ws, constraint_id, first, first_task, then, then_task, kind, minimum)
    else:
        order_tasks(ws, first, first_task, then, then_task, flags, constraint_id)
    if not symmetrical:
        return
    inverse_first, inverse_then = INVERSE.get(first_task), INVERSE.get(then_task)
    if inverse_first is None or inverse_then is None:
        ws.warn("order-inverse", say("warnings.order-inverse", name=str(constraint_id)), constraint_id)
        return
    inverse_flags = ORDERED if minimum and first_task in ("start", "promote") else _flags(kind, first_task, "inverse")
    order_tasks(ws, then, inverse_then, first, inverse_first, inverse_flags, constraint_id)


def _order_after_minimum(
    ws: WorkingSet,
    constraint_id: str | None,
    first: Resource,
    first_task: str,
    then: Resource,
    then_task: str,
    kind: str,
    minimum: int,
) -> None:
    """Make `then` wait until at least `minimum` instances of the clone are up."""
    gate = _create_gate(ws, f"clone-one-or-more:{constraint_id}", first.children, first_task)
    gate.required_runnable_before = minimum
    flags = ORDERED if kind == OPTIONAL else ORDERED | UNRUNNABLE_FIRST_BLOCKS
    add_ordering(ws, None, None, gate, then, op_key(then.id, then_task), None, flags, constraint_id)


def _create_gate(ws: WorkingSet, name: str, resources: list[Resource], task: str) -> Action:
    """Create a pseudo-action that is runnable when enough of the resources can perform the task.

    It is included in the graph when one of their actions is.
    """
    gate = cluster_action(ws, name, name, None, True)
    gate.flags |= PSEUDO | RUNNABLE | MIN_RUNNABLE
    for rsc in resources:
        add_ordering(
            ws, rsc, op_key(rsc.id, task), None, None, None, gate, MIN_RUNNABLE_FIRST | FIRST_IMPLIES_THEN_GRAPHED
        )
    return gate


class _Set(msgspec.Struct):
    """One resource_set of an order."""

    element: etree._Element
    resources: list[Resource]
    action: str
    sequential: bool
    require_all: bool
    symmetrical: bool
    kind: str


def _unpack_sets(ws: WorkingSet, element: etree._Element, members: list[etree._Element]) -> None:
    kind = _kind(ws, element)
    sets: list[_Set] = []
    for member in members:
        expanded = set_resources(ws, member, element)
        if expanded is None:
            return
        set_kind = _kind(ws, member) if member.get("kind") is not None else kind
        symmetrical = _is_symmetrical(ws, element, set_kind, member.get("symmetrical"))
        sets.append(
            _Set(
                member,
                expanded,
                member.get("action") or "start",
                is_true(member.get("sequential"), True),
                is_true(member.get("require-all"), True),
                symmetrical,
                set_kind,
            )
        )
    for group in sets:
        _order_within_set(ws, element, group)
    for before, after in zip(sets, sets[1:], strict=False):
        _order_sets(ws, element, before, after, kind, _is_symmetrical(ws, element, kind))


def _order_within_set(ws: WorkingSet, element: etree._Element, group: _Set) -> None:
    """Order the members of a sequential or serialized set."""
    flags = _flags(group.kind, group.action, "symmetric" if group.symmetrical else "asymmetric")
    if group.kind == SERIAL and not group.sequential:
        for position, first in enumerate(group.resources):
            for then in group.resources[position + 1 :]:
                order_tasks(ws, first, group.action, then, group.action, flags, element.get("id"))
        return
    if group.sequential:
        for first, then in zip(group.resources, group.resources[1:], strict=False):
            order_tasks(ws, first, group.action, then, group.action, flags, element.get("id"))
        if group.kind == SERIAL:
            for position, first in enumerate(group.resources):
                for then in group.resources[position + 2 :]:
                    order_tasks(ws, first, group.action, then, group.action, flags, element.get("id"))
        if group.symmetrical:
            inverse = INVERSE.get(group.action)
            if inverse is None:
                return
            inverse_flags = _flags(group.kind, group.action, "inverse")
            for first, then in zip(group.resources, group.resources[1:], strict=False):
                order_tasks(ws, then, inverse, first, inverse, inverse_flags, element.get("id"))


def _order_sets(
    ws: WorkingSet,
    element: etree._Element,
    before: _Set,
    after: _Set,
    kind: str,
    symmetrical: bool,
) -> None:
    """Order `then_set` after `first_set`, and add the inverse ordering if it is symmetrical."""
    _order_sets_one_way(
        ws, element, before, after, kind, "symmetric" if symmetrical else "asymmetric", before.action, after.action
    )
    if not symmetrical:
        return
    inverse_before, inverse_after = INVERSE.get(before.action), INVERSE.get(after.action)
    if inverse_before is None or inverse_after is None:
        return
    _order_sets_one_way(ws, element, after, before, kind, "inverse", inverse_after, inverse_before)


def _order_sets_one_way(
    ws: WorkingSet,
    element: etree._Element,
    first: _Set,
    then: _Set,
    kind: str,
    symmetry: str,
    first_task: str,
    then_task: str,
) -> None:
    flags = _flags(kind, first_task, symmetry)
    constraint_id = element.get("id")
    if symmetry != "inverse" and not first.require_all:
        gate = _create_gate(ws, f"one-or-more:{first.element.get('id')}", first.resources, first_task)
        for rsc in then.resources:
            add_ordering(
                ws,
                None,
                None,
                gate,
                rsc,
                op_key(rsc.id, then_task),
                None,
                ORDERED | UNRUNNABLE_FIRST_BLOCKS,
                constraint_id,
            )
        return
    # For sequential sets, it is enough to order the last member of the first set before the first member of the second.
    if symmetry == "inverse":
        first_list = [first.resources[0]] if first.sequential and first.resources else first.resources
        then_list = [then.resources[-1]] if then.sequential and then.resources else then.resources
    else:
        first_list = [first.resources[-1]] if first.sequential and first.resources else first.resources
        then_list = [then.resources[0]] if then.sequential and then.resources else then.resources
    for first_rsc in first_list:
        for then_rsc in then_list:
            order_tasks(ws, first_rsc, first_task, then_rsc, then_task, flags, constraint_id)
