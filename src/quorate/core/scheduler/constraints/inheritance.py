# Derived from Pacemaker (pcmk_sched_colocation.c, pcmk_sched_group.c): index_colocations, _list_heirs.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which colocations a resource has through its collective. See "Colocations" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import dropwhile

from quorate.model.values import INFINITY

from ..cluster import CLONE, GROUP, Resource
from ..cluster.queries import instances_of, is_colocated
from .values import Colocation, Constraints, End, Relation

_REPRESENTATIVE = {End.DEPENDENT: slice(1), End.PRIMARY: slice(-1, None)}  # It stands for its group at that end.


def index_colocations(colocations: Iterable[Colocation], end: End) -> tuple[Relation, Relation]:
    """Return the ranked colocations by the resource that they name at this end, and by all who bear that end."""
    named: dict[Resource, list[Colocation]] = {}
    borne: dict[Resource, list[Colocation]] = {}
    by_other: dict[Resource, list[tuple[Resource, Colocation]]] = {}
    for tie in colocations:
        rsc, other = tie.seen_from(end)
        by_other.setdefault(other, []).append((rsc, tie))
    for other in sorted(by_other, key=lambda rsc: (-rsc.priority, -rsc.kind, not rsc.promotable, rsc.id)):
        for rsc, tie in sorted(by_other[other], key=lambda pair: pair[0].index):
            named.setdefault(rsc, []).append(tie)
            for bearer in {rsc, *_list_heirs(tie, end)} if rsc.parent or rsc.children else (rsc,):
                borne.setdefault(bearer, []).append(tie)
    return named, borne


def as_dependent(constraints: Constraints, rsc: Resource) -> Sequence[Colocation]:
    """Return the colocations whose primaries the resource follows, by rank."""
    return constraints.followed.get(rsc, ())


def as_primary(constraints: Constraints, rsc: Resource) -> Sequence[Colocation]:
    """Return the colocations whose dependents follow the resource, by rank."""
    return constraints.led.get(rsc, ())


def _list_heirs(tie: Colocation, end: End) -> Sequence[Resource]:
    (rsc, other), representative = tie.seen_from(end), _REPRESENTATIVE[end]
    if rsc.kind >= CLONE:
        return [heir for instance in instances_of(rsc) for heir in (instance, *instance.children[representative])]
    if rsc.kind is GROUP:
        # An unmanaged member cannot move, so it does not lead the later ones to the primary.
        is_needed = end is End.DEPENDENT and tie.score >= INFINITY and rsc.parent is None
        unled = list(dropwhile(lambda member: member.managed, rsc.children))[1:] if is_needed else []
        return [*rsc.children[representative], *unled]
    group = rsc.parent
    if group is not None and group.kind is GROUP and other.parent is not group and is_colocated(group):
        return group.children[representative]
    return ()
