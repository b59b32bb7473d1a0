"""Decides which colocations a resource has through its collective. See "Colocations" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.values import INFINITY

from ..cluster import BUNDLE, GROUP, Resource
from ..cluster.queries import is_colocated
from .values import Colocation, Constraints


def as_dependent(constraints: Constraints, rsc: Resource) -> Sequence[Colocation]:
    """Return the colocations whose primaries the resource follows, by rank."""
    own = constraints.by_dependent.get(rsc, ())
    parent = _find_source(rsc)
    if parent is None:
        return own
    inherited = as_dependent(constraints, parent)
    if parent.kind is GROUP and rsc is parent.children[0] and is_colocated(parent):
        ties = (tie for member in parent.children[1:] for tie in constraints.by_dependent.get(member, ()))
        own = [*own, *(tie for tie in ties if tie.primary.parent is not parent)]
    elif parent.kind is GROUP and rsc is not parent.children[0]:
        if (
            not inherited
            or parent.parent
            or all(member.managed for member in parent.children[: parent.children.index(rsc)])
        ):
            return own
        inherited = [colocation for colocation in inherited if colocation.score >= INFINITY]
    return sorted([*inherited, *own], key=primary_rank) if own else inherited


def as_primary(constraints: Constraints, rsc: Resource) -> Sequence[Colocation]:
    """Return the colocations whose dependents follow the resource, by rank."""
    own = constraints.by_primary.get(rsc, ())
    parent = _find_source(rsc)
    if parent is None or (parent.kind is GROUP and rsc is not parent.children[-1]):
        return own
    inherited = as_primary(constraints, parent)
    if parent.kind is GROUP and is_colocated(parent):
        ties = (tie for member in parent.children[:-1] for tie in constraints.by_primary.get(member, ()))
        own = [*(tie for tie in ties if tie.dependent.parent is not parent), *own]
    return sorted([*inherited, *own], key=dependent_rank) if own else inherited


def primary_rank(colocation: Colocation) -> tuple[int, int, bool, str]:
    return _rank(colocation.primary)


def dependent_rank(colocation: Colocation) -> tuple[int, int, bool, str]:
    return _rank(colocation.dependent)


def _rank(rsc: Resource) -> tuple[int, int, bool, str]:
    return -rsc.priority, -rsc.kind, not rsc.promotable, rsc.id


def _find_source(rsc: Resource) -> Resource | None:
    """Return the collective from which the resource may inherit. Of a bundle's parts, only the containers do."""
    parent = rsc.parent
    if parent is not None and parent.kind is BUNDLE and (rsc.replica is None or rsc is not rsc.replica.container):
        return None
    return parent
