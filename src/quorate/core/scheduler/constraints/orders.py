# Derived from Pacemaker (pcmk_sched_ordering.c): _instances_min, _read_sets.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Reads `rsc_order` elements. See "Reading orders" in docs/dev/scheduler/order.md."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence
from itertools import combinations, pairwise, product
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..cluster import GROUP, Resource
from .references import ConstraintReader

if TYPE_CHECKING:
    from lxml import etree

OPPOSITE_TASKS = {"start": "stop", "stop": "start", "promote": "demote", "demote": "promote"}


class OrderKind(enum.Enum):
    MANDATORY = "mandatory"
    OPTIONAL = "optional"
    SERIALIZE = "serialize"


class Order(msgspec.Struct, frozen=True, eq=False):
    """A task of `then` follows a task of `firsts`. The reverse half of a symmetrical constraint is an order of its own."""

    id: str
    firsts: Sequence[Resource]  # There are several only with `firsts_min`.
    first_task: str
    then: Resource
    then_task: str
    kind: OrderKind
    is_symmetric: bool
    is_inverse: bool = False
    firsts_min: int = 0  # If it is set, so many of `firsts` are enough.

    @property
    def first(self) -> Resource:
        return self.firsts[0]

    @property
    def is_mandatory(self) -> bool:
        return self.kind is OrderKind.MANDATORY

    @property
    def is_dependency(self) -> bool:
        """Whether `then` keeps needing the role that `first_task` leads to."""
        return (
            self.is_mandatory and self.is_symmetric and not self.is_inverse and self.first_task in ("start", "promote")
        )


class _Side(msgspec.Struct, frozen=True):
    """A resource set, or what `first` or `then` names."""

    members: Sequence[Resource]
    task: str
    is_sequential: bool = False
    requires_all: bool = True


class _Terms(NamedTuple):
    """The options of a constraint. A set can override them for its own members."""

    id: str
    kind: OrderKind
    is_symmetric: bool


def read_orders(reader: ConstraintReader, element: etree._Element) -> Iterator[Order]:
    """Yield the orders of an `rsc_order` element."""
    kind = OrderKind.MANDATORY if parse_score(element.get("score"), 1) else OrderKind.OPTIONAL
    terms = _read_terms(reader, element, _Terms(element.get("id", ""), kind, True))
    sets = reader.read_sets(element)
    sides = _read_sets(reader, element, sets) if sets else _read_ends(reader, element)
    if terms.is_symmetric and any(side.task not in OPPOSITE_TASKS for side in sides):
        reader.warn("order-inverse", say("warnings.order-inverse", name=terms.id), terms.id)
    for xml, side in zip(sets, sides, strict=False):
        own_terms = _read_terms(reader, xml, terms)
        members = [_Side((member,), side.task) for member in side.members]
        neighbours = pairwise(members) if side.is_sequential else ()
        for earlier, later in combinations(members, 2) if own_terms.kind is OrderKind.SERIALIZE else neighbours:
            yield from _relate(own_terms, earlier, later)
    for earlier, later in pairwise(sides):
        yield from _relate(terms, earlier, later, None if sets else element)


def _relate(terms: _Terms, earlier: _Side, later: _Side, element: etree._Element | None = None) -> Iterator[Order]:
    """Yield the orders between two sides. `clone-min` counts only if the `element` of a plain constraint is given."""
    name, kind, is_symmetric = terms
    lasts = earlier.members[-1:] if earlier.is_sequential else earlier.members
    heads = later.members[:1] if later.is_sequential else later.members
    for then in () if earlier.requires_all or not lasts else later.members:
        yield Order(name, earlier.members, earlier.task, then, later.task, kind, is_symmetric, firsts_min=1)
    for first, then in product(lasts, heads):
        if first.kind is GROUP and then.parent is first and earlier.task == later.task:
            continue  # The member's step is part of the group's. Pacemaker starts such a group too.
        if earlier.requires_all:
            count = 0 if element is None else _instances_min(element, first)
            firsts = first.children if count else (first,)
            yield Order(name, firsts, earlier.task, then, later.task, kind, is_symmetric, firsts_min=count)
        if is_symmetric and earlier.task in OPPOSITE_TASKS and later.task in OPPOSITE_TASKS:
            first_task, then_task = OPPOSITE_TASKS[later.task], OPPOSITE_TASKS[earlier.task]
            yield Order(name, (then,), first_task, first, then_task, kind, is_symmetric, is_inverse=True)


def _instances_min(element: etree._Element, first: Resource) -> int:
    if first.clone is None or not first.children:
        return 0
    return first.clone.clone_min or int(not is_true(element.get("require-all"), True))


def _read_terms(reader: ConstraintReader, element: etree._Element, defaults: _Terms) -> _Terms:
    name, text = defaults.id, element.get("kind", defaults.kind.name)
    if text.upper() not in OrderKind.__members__:
        reader.warn("order-kind", say("warnings.order-kind", name=name, kind=text), name, "error")
    kind = OrderKind.__members__.get(text.upper(), OrderKind.MANDATORY)
    if kind is OrderKind.SERIALIZE and is_true(element.get("symmetrical")):
        reader.warn("order-symmetrical", say("warnings.order-symmetrical", name=name), name)
    return _Terms(
        name, kind, kind is not OrderKind.SERIALIZE and is_true(element.get("symmetrical"), defaults.is_symmetric)
    )


def _read_sets(reader: ConstraintReader, element: etree._Element, sets: Sequence[etree._Element]) -> list[_Side]:
    """Return the sets, or none if one of them names an unknown resource."""
    sides = []
    for xml in sets:
        if (members := reader.read_members(element, xml)) is None:
            return []
        is_sequential, requires_all = (is_true(xml.get(name), True) for name in ("sequential", "require-all"))
        task = xml.get("action", "start")
        sides.append(_Side(members, task, is_sequential, requires_all or task in ("stop", "demote")))
    return sides


def _read_ends(reader: ConstraintReader, element: etree._Element) -> list[_Side]:
    """Return what `first` and `then` name, or nothing if one of them is unknown."""
    name, sides, task = element.get("id", ""), [], "start"
    for end in ("first", "then"):
        if not (members := reader.read_side(element, end)):
            return []
        if (number := element.get(f"{end}-instance")) is not None:
            if members[0].clone is None:
                reader.warn("order-instance", say("warnings.order-instance", name=name, resource=members[0].id), name)
            members = [child for child in members[0].children if str(child.instance_number) == number]
        task = element.get(f"{end}-action", task)
        sides.append(_Side(members, task))
    return sides
