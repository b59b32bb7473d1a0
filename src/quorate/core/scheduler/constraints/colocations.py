# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_bundle.c, pcmk_sched_group.c, pcmk_sched_colocation.c):
# list_implied_colocations, find_enclosing_node, _BUNDLE_CONNECTION_SCORE, _pair_sides, _pair_sets.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Expands colocation constraints, groups and containers into pairs. See "Colocations" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import combinations, pairwise, product
from typing import TYPE_CHECKING

import msgspec

from quorate.model.sentences import say
from quorate.model.values import INFINITY, is_true

from ..cluster import GROUP, Cluster, Node, Resource, Role
from ..cluster.queries import guest_connection_in, is_colocated
from .references import ConstraintReader
from .values import NODE_NAME_ATTRIBUTE, Colocation

if TYPE_CHECKING:
    from lxml import etree

# A bundle's connection cannot join a container that is on a remote node, so the score is finite. `crm_simulate` shows it.
_BUNDLE_CONNECTION_SCORE = 10_000


class _End(msgspec.Struct, frozen=True):
    rsc: Resource
    role: Role


_Pair = tuple[_End, _End, int]  # the dependent, the primary and the score


def read_colocations(reader: ConstraintReader, element: etree._Element) -> list[Colocation]:
    """Return the pairs that an `rsc_colocation` element stands for."""
    if (score := reader.read_score(element, element.get("score"))) is None:
        return []
    if resource_sets := reader.read_sets(element):
        pairs, attribute = _pair_sets(reader, element, resource_sets, score), None
    else:
        pairs, attribute = _pair_sides(reader, element, score), element.get("node-attribute")
    name = element.get("id", "")
    colocations = [
        Colocation(
            name,
            dependent.rsc,
            primary.rsc,
            pair_score,
            dependent.role,
            primary.role,
            attribute or NODE_NAME_ATTRIBUTE,
            is_true(element.get("influence"), dependent.rsc.critical),
        )
        for dependent, primary, pair_score in pairs
        if pair_score
    ]
    for rsc in (tie.primary for tie in colocations if tie.dependent is tie.primary):
        reader.warn(
            "colocation-loop", say("warnings.constraint-itself", kind="colocation", name=name, resource=rsc.id), name
        )
    return [tie for tie in colocations if tie.dependent is not tie.primary]


def list_implied_colocations(cluster: Cluster) -> Iterator[Colocation]:
    """Yield the colocations that keep a group together, and a container with the resources that run beside it."""
    imply = partial(Colocation, explicit=False)
    for rsc in cluster.all_resources:
        if rsc.kind is GROUP and is_colocated(rsc):
            for earlier, later in pairwise(rsc.children):
                yield imply("#group-members", later, earlier, INFINITY, influence=later.critical)
        elif (container := rsc.container) and rsc.managed and find_enclosing_node(cluster, rsc) is None:
            score = _BUNDLE_CONNECTION_SCORE if rsc.replica else INFINITY
            may_move = rsc.replica is None or container.failed or len(container.running_on) > 1
            yield imply("#resource-with-container", rsc, container, score, influence=may_move)
        elif rsc.replica and rsc is rsc.replica.ip:
            yield imply("#ip-with-container", rsc, rsc.replica.container, INFINITY)


def find_enclosing_node(cluster: Cluster, rsc: Resource) -> Node | None:
    """Return the node that the resource's `container` provides. The resource runs in it, and not beside it."""
    if rsc.container is None or rsc.is_remote_connection:
        return None
    connection = rsc.container if rsc.container.is_remote_connection else guest_connection_in(rsc.container)
    return None if connection is None else cluster.node_by_name.get(connection.id)


def _pair_sides(reader: ConstraintReader, element: etree._Element, score: int) -> Iterator[_Pair]:
    cluster, name, sides = reader.cluster, element.get("id", ""), ("rsc", "with-rsc")
    if all(element.get(side) in cluster.tags or element.get(side) in cluster.templates for side in sides):
        reader.warn("colocation-collections", say("warnings.colocation-collections", name=name), name, "error")
        return
    if is_true(element.get("symmetrical")):
        reader.warn("colocation-symmetrical", say("warnings.colocation-symmetrical", name=name), name)
    dependents, primaries = (
        [_End(rsc, reader.read_role(element, element.get(f"{side}-role"))) for rsc in reader.read_side(element, side)]
        for side in sides
    )
    yield from product(dependents, primaries, [score])


def _pair_sets(
    reader: ConstraintReader, element: etree._Element, resource_sets: Sequence[etree._Element], score: int
) -> Iterator[_Pair]:
    dependents: list[_End] = []
    for resource_set in resource_sets:
        role = reader.read_role(element, resource_set.get("role"))
        ends = [_End(rsc, role) for rsc in reader.read_members(element, resource_set) or ()]
        is_sequential = is_true(resource_set.get("sequential"), True)
        if is_sequential and (inner_score := reader.read_score(element, resource_set.get("score", str(score)))):
            chain = ends if resource_set.get("ordering", "group") == "group" else ends[::-1]
            pairs = pairwise(chain) if inner_score > 0 else combinations(ends, 2)
            yield from ((later, earlier, inner_score) for earlier, later in pairs)
        yield from product(dependents, ends[-1:] if is_sequential else ends, [score])
        dependents = ends[:1] if is_sequential else ends
