# Derived in part from Pacemaker: lib/pacemaker/pcmk_sched_ordering.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Unpacks ordering constraints, and provides the functions with which the rest of the scheduler adds orderings."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..working_set import Action, Ordering, Resource, ResourceVariant, WorkingSet
from ..working_set.actions import cluster_action, op_key, split_key
from ..working_set.parts import is_descendant_of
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
from .references import constraint_side_resource_ids, find_resource, resource_sets, resources_in_set

if TYPE_CHECKING:
    from lxml import etree

INVERSE_TASK = {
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
    if first is then or is_descendant_of(first, then) or is_descendant_of(then, first):
        return
    if ordering.first_key is None or ordering.then_key is None:
        return
    first_task, then_task = split_key(ordering.first_key)[1], split_key(ordering.then_key)[1]
    flags = ORDERED | UNLESS_FIRST_MIGRATES if first.migratable else ORDERED
    if (first_task, then_task) == ("start", "start"):
        if first.migratable and then.migratable:
            order_tasks(ws, first, "migrate_from", then, "migrate_to", ORDERED)
        if then.migratable:
            order_tasks(ws, first, "start", then, "migrate_to", flags)
    elif (first_task, then_task) == ("stop", "stop") and then.migratable:
        order_tasks(ws, first, "stop", then, "migrate_to", flags)
        if then.partial_migration_target is not None:
            order_tasks(ws, first, "stop", then, "migrate_from", flags)
    elif (first_task, then_task) in (("promote", "start"), ("demote", "stop")) and then.migratable:
        order_tasks(ws, first, first_task, then, "migrate_to", ORDERED)
        if first_task == "demote" and then.partial_migration_target is not None:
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


KIND_OPTIONAL, KIND_MANDATORY, KIND_SERIALIZE = (
    "optional",
    "mandatory",
    "serialize",
)  # The values of an ordering's `kind`.


def _ordering_kind(ws: WorkingSet, element: etree._Element) -> str:
    text = element.get("kind")
    if text is None:
        score_text = element.get("score")
        if score_text is None:
            return KIND_MANDATORY
        score = parse_score(score_text, 0)
        return KIND_MANDATORY if score else KIND_OPTIONAL
    lowercase_kind = text.lower()
    if lowercase_kind in (KIND_OPTIONAL, KIND_MANDATORY, KIND_SERIALIZE):
        return lowercase_kind
    ws.warn(
        "order-kind", say("warnings.order-kind", name=str(element.get("id")), kind=text), element.get("id"), "error"
    )
    return KIND_MANDATORY


def _is_symmetrical(ws: WorkingSet, element: etree._Element, parent_kind: str, set_symmetry: str | None = None) -> bool:
    text = set_symmetry if set_symmetry is not None else element.get("symmetrical")
    if text is not None and not is_true(text):
        return False
    if text is not None and parent_kind == KIND_SERIALIZE:
        ws.warn("order-symmetrical", say("warnings.order-symmetrical", name=str(element.get("id"))), element.get("id"))
    return parent_kind != KIND_SERIALIZE


def _relation_flags(kind: str, first_task: str, symmetry: str) -> int:
    """Return the relation flags for an ordering of this kind. `symmetry` is "asymmetric", "symmetric" or "inverse"."""
    if kind == KIND_OPTIONAL:
        return ORDERED
    if kind == KIND_SERIALIZE:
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
    sets = resource_sets(ws, element)
    if sets:
        _unpack_sets(ws, element, sets)
        return
    first_names = constraint_side_resource_ids(ws, element, "order", "first")
    then_names = constraint_side_resource_ids(ws, element, "order", "then")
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
        if str(child.instance_number) == number:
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
    kind = _ordering_kind(ws, element)
    is_symmetrical = _is_symmetrical(ws, element, kind)
    flags = _relation_flags(kind, first_task, "symmetric" if is_symmetrical else "asymmetric")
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
    if not is_symmetrical:
        return
    inverse_first, inverse_then = INVERSE_TASK.get(first_task), INVERSE_TASK.get(then_task)
    if inverse_first is None or inverse_then is None:
        ws.warn("order-inverse", say("warnings.order-inverse", name=str(constraint_id)), constraint_id)
        return
    inverse_flags = (
        ORDERED if minimum and first_task in ("start", "promote") else _relation_flags(kind, first_task, "inverse")
    )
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
    gate = _create_min_runnable_action(ws, f"clone-one-or-more:{constraint_id}", first.children, first_task)
    gate.required_runnable_before = minimum
    flags = ORDERED if kind == KIND_OPTIONAL else ORDERED | UNRUNNABLE_FIRST_BLOCKS
    add_ordering(ws, None, None, gate, then, op_key(then.id, then_task), None, flags, constraint_id)


def _create_min_runnable_action(ws: WorkingSet, name: str, resources: list[Resource], task: str) -> Action:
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


class _ResourceSet(msgspec.Struct):
    """One resource_set of an order."""

    element: etree._Element
    resources: list[Resource]
    action: str
    sequential: bool
    require_all: bool
    symmetrical: bool
    kind: str


def _unpack_sets(ws: WorkingSet, element: etree._Element, set_elements: list[etree._Element]) -> None:
    kind = _ordering_kind(ws, element)
    sets: list[_ResourceSet] = []
    for set_element in set_elements:
        resources = resources_in_set(ws, set_element, element)
        if resources is None:
            return
        set_kind = _ordering_kind(ws, set_element) if set_element.get("kind") is not None else kind
        symmetrical = _is_symmetrical(ws, element, set_kind, set_element.get("symmetrical"))
        sets.append(
            _ResourceSet(
                set_element,
                resources,
                set_element.get("action") or "start",
                is_true(set_element.get("sequential"), True),
                is_true(set_element.get("require-all"), True),
                symmetrical,
                set_kind,
            )
        )
    for resource_set in sets:
        _order_within_set(ws, element, resource_set)
    for first_set, then_set in zip(sets, sets[1:], strict=False):
        _order_sets(ws, element, first_set, then_set, kind, _is_symmetrical(ws, element, kind))


def _order_within_set(ws: WorkingSet, element: etree._Element, resource_set: _ResourceSet) -> None:
    """Order the members of a sequential or serialized set."""
    flags = _relation_flags(
        resource_set.kind, resource_set.action, "symmetric" if resource_set.symmetrical else "asymmetric"
    )
    if resource_set.kind == KIND_SERIALIZE and not resource_set.sequential:
        for position, first in enumerate(resource_set.resources):
            for then in resource_set.resources[position + 1 :]:
                order_tasks(ws, first, resource_set.action, then, resource_set.action, flags, element.get("id"))
        return
    if resource_set.sequential:
        for first, then in zip(resource_set.resources, resource_set.resources[1:], strict=False):
            order_tasks(ws, first, resource_set.action, then, resource_set.action, flags, element.get("id"))
        if resource_set.kind == KIND_SERIALIZE:
            for position, first in enumerate(resource_set.resources):
                for then in resource_set.resources[position + 2 :]:
                    order_tasks(ws, first, resource_set.action, then, resource_set.action, flags, element.get("id"))
        if resource_set.symmetrical:
            inverse_task = INVERSE_TASK.get(resource_set.action)
            if inverse_task is None:
                return
            inverse_flags = _relation_flags(resource_set.kind, resource_set.action, "inverse")
            for first, then in zip(resource_set.resources, resource_set.resources[1:], strict=False):
                order_tasks(ws, then, inverse_task, first, inverse_task, inverse_flags, element.get("id"))


def _order_sets(
    ws: WorkingSet,
    element: etree._Element,
    first_set: _ResourceSet,
    then_set: _ResourceSet,
    kind: str,
    symmetrical: bool,
) -> None:
    """Order `then_set` after `first_set`, and add the inverse ordering if it is symmetrical."""
    _order_sets_one_way(
        ws,
        element,
        first_set,
        then_set,
        kind,
        "symmetric" if symmetrical else "asymmetric",
        first_set.action,
        then_set.action,
    )
    if not symmetrical:
        return
    inverse_first_task, inverse_then_task = INVERSE_TASK.get(first_set.action), INVERSE_TASK.get(then_set.action)
    if inverse_first_task is None or inverse_then_task is None:
        return
    _order_sets_one_way(ws, element, then_set, first_set, kind, "inverse", inverse_then_task, inverse_first_task)


def _order_sets_one_way(
    ws: WorkingSet,
    element: etree._Element,
    first: _ResourceSet,
    then: _ResourceSet,
    kind: str,
    symmetry: str,
    first_task: str,
    then_task: str,
) -> None:
    flags = _relation_flags(kind, first_task, symmetry)
    constraint_id = element.get("id")
    if symmetry != "inverse" and not first.require_all:
        gate = _create_min_runnable_action(ws, f"one-or-more:{first.element.get('id')}", first.resources, first_task)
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
