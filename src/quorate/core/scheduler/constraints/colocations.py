# Derived in part from Pacemaker: lib/pacemaker/pcmk_sched_colocation.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Unpacks colocation constraints, and lists the colocations that apply to a resource.

As in Pacemaker, "this with" colocations have the resource as their dependent, and "with this" colocations have it as
their primary.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import say
from quorate.model.values import INFINITY, is_true, parse_score

from ..working_set import Colocation, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.parts import replica_with_container
from ..working_set.terms import IF_REQUIRED_ON_SAME_NODE
from .orders import order_tasks
from .references import constraint_role, constraint_side_resource_ids, find_resource, resource_sets, resources_in_set

if TYPE_CHECKING:
    from lxml import etree


def _colocation_sort_key(rsc: Resource) -> tuple[int, int, int, str]:
    """Return the sort key that determines in which order a resource's colocations are applied."""
    return (-rsc.priority, -int(rsc.kind), 0 if rsc.kind is ResourceVariant.CLONE and rsc.promotable else 1, rsc.id)


def sort_by_primary(colocations: list[Colocation]) -> list[Colocation]:
    return sorted(colocations, key=lambda c: _colocation_sort_key(c.primary))


def sort_by_dependent(colocations: list[Colocation]) -> list[Colocation]:
    return sorted(colocations, key=lambda c: _colocation_sort_key(c.dependent))


def add_colocation(
    ws: WorkingSet,
    identifier: str,
    dependent: Resource,
    primary: Resource,
    score: int,
    dependent_role: Role = Role.UNKNOWN,
    primary_role: Role = Role.UNKNOWN,
    attribute: str | None = None,
    influence: bool = True,
    explicit: bool = False,
) -> None:
    if explicit and dependent is primary:
        ws.warn(
            "colocation-loop",
            say("warnings.constraint-itself", kind="colocation", name=identifier, resource=dependent.id),
            identifier,
        )
    if score == 0 or dependent is primary:
        return
    constraint = Colocation(
        identifier,
        dependent,
        primary,
        score,
        Role.UNKNOWN if dependent_role is Role.STARTED else dependent_role,
        Role.UNKNOWN if primary_role is Role.STARTED else primary_role,
        attribute or "#uname",
        influence,
        explicit,
    )
    ws.colocations.append(constraint)
    dependent.this_with.append(constraint)
    primary.with_this.append(constraint)
    if score <= -INFINITY:
        _order_anti_colocation(ws, dependent, constraint.dependent_role, primary, constraint.primary_role)
        _order_anti_colocation(ws, primary, constraint.primary_role, dependent, constraint.dependent_role)


def _order_anti_colocation(ws: WorkingSet, first: Resource, first_role: Role, then: Resource, then_role: Role) -> None:
    """Order `first` to leave a node, or its role there, before `then` starts or takes its role on that node. The two
    must never share a node.
    """
    leaving_tasks = ["demote"] if first_role is Role.PROMOTED else ["stop"]
    if first_role is Role.UNPROMOTED:
        leaving_tasks.append("promote")
    arriving_tasks = ["promote"] if then_role is Role.PROMOTED else ["start"]
    if then_role is Role.UNPROMOTED:
        arriving_tasks.append("demote")
    for first_task in leaving_tasks:
        for then_task in arriving_tasks:
            order_tasks(ws, first, first_task, then, then_task, IF_REQUIRED_ON_SAME_NODE)


def _influence(element: etree._Element, dependent: Resource) -> bool:
    text = element.get("influence")
    return dependent.critical if text is None else is_true(text, True)


def unpack_colocation(ws: WorkingSet, element: etree._Element) -> None:
    constraint_id = element.get("id") or ""
    sets = resource_sets(ws, element)
    score = parse_score(element.get("score"), 0)
    if score is None:
        ws.warn(
            "score",
            say("warnings.constraint-score", kind="colocation", name=constraint_id, score=str(element.get("score"))),
            constraint_id,
            "error",
        )
        return
    if sets:
        previous_set: etree._Element | None = None
        for resource_set in sets:
            _colocate_within_set(ws, resource_set, element, score)
            if previous_set is not None:
                _colocate_sets(ws, previous_set, resource_set, element, score)
            previous_set = resource_set
        return
    dependents = constraint_side_resource_ids(ws, element, "colocation", "rsc")
    primaries = constraint_side_resource_ids(ws, element, "colocation", "with-rsc")
    if dependents is None or primaries is None:
        return
    if _is_tag_or_template(ws, element.get("rsc")) and _is_tag_or_template(ws, element.get("with-rsc")):
        ws.warn(
            "colocation-collections", say("warnings.colocation-collections", name=constraint_id), constraint_id, "error"
        )
        return
    for dependent_name in dependents:
        for primary_name in primaries:
            _unpack_pair(ws, element, dependent_name, primary_name, score)


def _is_tag_or_template(ws: WorkingSet, name: str | None) -> bool:
    return name is not None and name not in ws.resource_by_id and (name in ws.templates or name in ws.tags)


def _unpack_pair(ws: WorkingSet, element: etree._Element, dependent_name: str, primary_name: str, score: int) -> None:
    constraint_id = element.get("id") or ""
    dependent, primary = find_resource(ws, dependent_name), find_resource(ws, primary_name)
    if dependent is None or primary is None:
        return
    dependent_role = constraint_role(ws, element.get("rsc-role"), constraint_id)
    primary_role = constraint_role(ws, element.get("with-rsc-role"), constraint_id)
    if is_true(element.get("symmetrical")):
        ws.warn("colocation-symmetrical", say("warnings.colocation-symmetrical", name=constraint_id), constraint_id)
    add_colocation(
        ws,
        constraint_id,
        dependent,
        primary,
        score,
        dependent_role,
        primary_role,
        element.get("node-attribute"),
        _influence(element, dependent),
        True,
    )


def _resource_set_score(resource_set: etree._Element, score: int) -> int:
    own_score = parse_score(resource_set.get("score"), score)
    return score if own_score is None else own_score


def _colocate_within_set(ws: WorkingSet, resource_set: etree._Element, element: etree._Element, score: int) -> None:
    set_id = resource_set.get("id") or ""
    resources = resources_in_set(ws, resource_set, element)
    if resources is None:
        return
    set_score = _resource_set_score(resource_set, score)
    role = constraint_role(ws, resource_set.get("role"), set_id)
    ordering = resource_set.get("ordering", "group")
    if set_score == 0 or not is_true(resource_set.get("sequential"), True):
        return
    if set_score > 0:
        for previous, rsc in zip(resources, resources[1:], strict=False):
            dependent, primary = (rsc, previous) if ordering == "group" else (previous, rsc)
            add_colocation(ws, set_id, dependent, primary, set_score, role, role, None, _influence(element, rsc), True)
    else:
        # Each member is anti-colocated with every earlier one.
        for position, rsc in enumerate(resources):
            for earlier_rsc in resources[:position]:
                add_colocation(
                    ws, set_id, rsc, earlier_rsc, set_score, role, role, None, _influence(element, rsc), True
                )


def _colocate_sets(
    ws: WorkingSet,
    first: etree._Element,
    second: etree._Element,
    element: etree._Element,
    score: int,
) -> None:
    """Colocate two adjacent resource sets. The first one is the dependent."""
    constraint_id = element.get("id") or ""
    dependents = resources_in_set(ws, first, element)
    primaries = resources_in_set(ws, second, element)
    if not dependents or not primaries or score == 0:
        return
    dependent_role = constraint_role(ws, first.get("role"), constraint_id)
    primary_role = constraint_role(ws, second.get("role"), constraint_id)
    if is_true(first.get("sequential"), True):
        dependents = dependents[:1]
    if is_true(second.get("sequential"), True):
        primaries = primaries[-1:]
    for dependent in dependents:
        for primary in primaries:
            add_colocation(
                ws,
                constraint_id,
                dependent,
                primary,
                score,
                dependent_role,
                primary_role,
                None,
                _influence(element, dependent),
                True,
            )


def this_with_colocations(rsc: Resource) -> list[Colocation]:
    """Return the colocations in which `rsc` is the dependent, including those of its parents, most important first."""
    if rsc.this_with_cache is None or _changes_with_roles(rsc):
        colocations: list[Colocation] = []
        _gather_this_with(rsc, rsc, colocations)
        rsc.this_with_cache = sort_by_primary(colocations)
    return rsc.this_with_cache


def with_this_colocations(rsc: Resource) -> list[Colocation]:
    """Return the colocations in which `rsc` is the primary, including those of its parents, most important first."""
    if rsc.with_this_cache is None or _changes_with_roles(rsc):
        colocations: list[Colocation] = []
        _gather_with_this(rsc, rsc, colocations)
        rsc.with_this_cache = sort_by_dependent(colocations)
    return rsc.with_this_cache


def _changes_with_roles(rsc: Resource) -> bool:
    """Return whether the resource's colocations change during scheduling, and so cannot be cached. A bundled resource
    inherits the bundle's colocations when roles are chosen.
    """
    return rsc.top.promotable and rsc.is_bundled


def _gather_this_with(rsc: Resource, origin: Resource, colocations: list[Colocation]) -> None:
    """Add the "this with" colocations of `rsc` that apply to `origin`, the resource for which the list is being built."""
    if rsc.kind is ResourceVariant.PRIMITIVE:
        if rsc is origin:
            colocations += rsc.this_with
            if rsc.parent is not None:
                _gather_this_with(rsc.parent, origin, colocations)
        else:
            colocations += [c for c in rsc.this_with if c.explicit]
    elif rsc.kind is ResourceVariant.GROUP:
        if not rsc.children:
            return
        if origin is rsc or origin is rsc.children[0]:
            colocations += rsc.this_with
            if rsc.parent is not None:
                _gather_this_with(rsc.parent, origin, colocations)
            for member in rsc.children:
                if member is not origin:
                    _gather_this_with(member, origin, colocations)
            return
        for member in rsc.children:
            if member is origin:
                break
            if not member.managed:
                colocations += [c for c in rsc.this_with if c.score >= INFINITY]
                break
    elif rsc.kind is ResourceVariant.CLONE:
        colocations += rsc.this_with
        if rsc.parent is not None:
            _gather_this_with(rsc.parent, origin, colocations)
    elif _bundle_colocations_apply(rsc, origin):
        colocations += rsc.this_with


def _gather_with_this(rsc: Resource, origin: Resource, colocations: list[Colocation]) -> None:
    """Add the "with this" colocations of `rsc` that apply to `origin`, the resource for which the list is being built."""
    if rsc.kind is ResourceVariant.PRIMITIVE:
        if rsc is origin:
            colocations += rsc.with_this
            if rsc.parent is not None:
                _gather_with_this(rsc.parent, origin, colocations)
        else:
            colocations += [c for c in rsc.with_this if c.explicit]
    elif rsc.kind is ResourceVariant.GROUP:
        if not rsc.children or (origin is not rsc and origin is not rsc.children[-1]):
            return
        colocations += rsc.with_this
        if rsc.parent is not None:
            _gather_with_this(rsc.parent, origin, colocations)
        for member in rsc.children:
            if member is not origin:
                _gather_with_this(member, origin, colocations)
    elif rsc.kind is ResourceVariant.CLONE:
        colocations += rsc.with_this
        if rsc.parent is not None:
            _gather_with_this(rsc.parent, origin, colocations)
    elif _bundle_colocations_apply(rsc, origin):
        colocations += rsc.with_this


def has_influence(constraint: Colocation, rsc: Resource | None = None) -> bool:
    """Return whether the dependent's location preferences affect the placement of the primary."""
    subject = constraint.primary if rsc is None else rsc
    if (
        constraint.dependent.is_remote_connection
        and constraint.dependent.container is not None
        and constraint.dependent.is_bundled
        and not subject.failed
        and len(subject.running_on) == 1
    ):
        return False
    return constraint.influence or not subject.running_on


def _bundle_colocations_apply(bundle: Resource, origin: Resource) -> bool:
    """Return whether a bundle's colocations apply to `origin`.

    They always apply to its containers, and to the resource inside once roles are chosen.
    """
    if origin is bundle or replica_with_container(origin) is not None:
        return True
    clone = bundle.bundle.child if bundle.bundle is not None else None
    if clone is None or not clone.promotable or origin.top is not clone:
        return False
    if origin is clone:
        assert clone.clone is not None
        return clone.clone.added_promoted_constraints
    return not origin.provisional
