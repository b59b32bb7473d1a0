# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_clone.c, pcmk_sched_bundle.c): split_entries, _expand,
# _list_prerequisites.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The order of all decisions, as a value. See "The agenda" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from ..cluster import GROUP, PRIMITIVE, Resource
from ..constraints import Colocation
from ..cycles import list_postorder
from .decisions import Problem


class Follow(msgspec.Struct, frozen=True, eq=False):
    """The primitive's scores take account of where a primary has been placed."""

    rsc: Resource
    colocation: Colocation


class Influence(msgspec.Struct, frozen=True, eq=False):
    """The resource's scores take account of the preferences of some dependents."""

    rsc: Resource
    colocations: Sequence[Colocation]


class AwaitClones(msgspec.Struct, frozen=True, eq=False):
    """The harmless primitive keeps off the nodes on which its clones do not run yet."""

    rsc: Resource


class Nest(msgspec.Struct, frozen=True, eq=False):
    """If the container of a bundle's connection is on a remote or guest node, the connection joins that node's."""

    rsc: Resource


class Choose(msgspec.Struct, frozen=True, eq=False):
    """The primitive gets its node."""

    rsc: Resource


class Rank(msgspec.Struct, frozen=True, eq=False):
    """The instances of the clone or bundle are put in the order in which they get their nodes."""

    rsc: Resource


class ScoreFirst(msgspec.Struct, frozen=True, eq=False):
    """The bundle's first container takes account of its mandatory colocations, before optional primaries are placed."""

    rsc: Resource


class Distribute(msgspec.Struct, frozen=True, eq=False):
    """The instances of the clone, or the containers of the bundle, get their nodes."""

    rsc: Resource


class Promote(msgspec.Struct, frozen=True, eq=False):
    """The instances of the promotable clone get their roles."""

    rsc: Resource


Entry = Follow | Influence | AwaitClones | Nest | Choose | Rank | ScoreFirst | Distribute | Promote


def build_agenda(problem: Problem, resources: Sequence[Resource]) -> list[Entry]:
    """Return the entries for these top-level resources. Each resource is expanded where it is first needed."""
    members = [member for rsc in resources if rsc.kind is GROUP for member in rsc.children]
    needs: dict[Entry | Resource, Iterable[Entry | Resource]] = {
        rsc: _expand(problem, rsc) for rsc in (*resources, *members)
    }
    return [item for item in list_postorder(needs) if not isinstance(item, Resource)]


def list_entries(problem: Problem, primitive: Resource) -> list[Entry]:
    """Return the primitive's own entries."""
    mandatory, others = split_entries(problem, primitive)
    return mandatory + others


def split_entries(problem: Problem, primitive: Resource) -> tuple[list[Entry], list[Entry]]:
    """Return the primitive's entries for what is mandatory, and those that follow."""
    mandatory: list[Entry] = [Nest(primitive)] if primitive.is_remote_connection and primitive.replica else []
    optional: list[Entry] = []
    for colocation in problem.followed[primitive]:
        (mandatory if colocation.mandatory else optional).append(Follow(primitive, colocation))
    if primitive.is_harmless:
        mandatory.append(AwaitClones(primitive))
    if ties := problem.influencing[primitive]:
        mandatory.append(Influence(primitive, [tie for tie in ties if tie.mandatory]))
        optional.append(Influence(primitive, [tie for tie in ties if not tie.mandatory]))
    return mandatory, [*optional, Choose(primitive)]


def _expand(problem: Problem, rsc: Resource) -> Iterator[Entry | Resource]:
    if rsc.kind is GROUP:
        yield from rsc.children
    elif rsc.kind is PRIMITIVE:
        for entry in list_entries(problem, rsc):
            if isinstance(entry, Follow):
                yield from _list_prerequisites(entry.colocation)
            yield entry
    elif rsc.bundle is not None:
        yield Rank(rsc)
        yield from (primary for tie in problem.followed[rsc] if tie.mandatory for primary in _list_prerequisites(tie))
        if optional := [tie for tie in problem.followed[rsc] if not tie.mandatory]:
            yield ScoreFirst(rsc)
            yield from (primary for tie in optional for primary in _list_prerequisites(tie))
        yield Distribute(rsc)
        for replica in rsc.bundle.replicas:
            for part in filter(None, (replica.ip, replica.remote, replica.child)):
                yield from list_entries(problem, part)
    else:
        for colocation in problem.followed[rsc]:
            yield from _list_prerequisites(colocation)
        yield from (Influence(rsc, problem.influencing[rsc]), Rank(rsc), Distribute(rsc))
    if (clone := rsc.bundle.child if rsc.bundle else rsc) is not None and clone.promotable:
        yield Promote(clone)


def _list_prerequisites(colocation: Colocation) -> list[Resource]:
    """Return what is placed for the sake of a colocation. A member goes out of turn only if its group has begun."""
    top = colocation.primary.top_with_bundle
    return [top, colocation.primary] if top.kind is GROUP else [top]
