"""Where each resource could run, before any is placed. The status asks this, because it is cheaper than a schedule."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import reduce
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from quorate.model.values import INFINITY, add_scores

from .cluster import Cause, Cluster, Node, Reason, Resource
from .cluster.queries import primitives_below
from .constraints import Constraints, read_constraints
from .constraints.tickets import list_ticket_fencings, list_ticket_losses
from .placement import Restrictions, promotion
from .placement.base import base_scores
from .placement.scores import Scores
from .placement.scores import is_node_available as is_node_available
from .state import unpack

if TYPE_CHECKING:
    from lxml import etree


class Prospects(msgspec.Struct, frozen=True, eq=False):
    """A cluster with its constraints, and the scores that no colocation or capacity has affected."""

    cluster: Cluster
    constraints: Constraints
    scores: Mapping[Resource, Scores]

    def scores_of(self, rsc: Resource) -> Mapping[Node, int]:
        """Return the resource's scores. A node that is missing is not allowed."""
        return self.scores[rsc].by_node

    def reasons_of(self, rsc: Resource) -> list[Reason]:
        return self.scores[rsc].list_reasons()

    def list_providers(self, top: Resource) -> Iterator[Resource]:
        """Yield the resources that a top-level resource or its members must run with, or start after."""
        for part in (top, *top.children):
            colocations = self.constraints.by_dependent.get(part, ())
            yield from (colocation.primary for colocation in colocations if colocation.score >= INFINITY)
        for order in self.constraints.orders:
            if order.then.top is top and order.is_mandatory and order.first_task in ("start", "promote"):
                yield from () if order.firsts_min else order.firsts


def assess(cib: etree._Element, now: int) -> Prospects:
    cluster = apply_ticket_losses(unpack(cib, now))
    constraints = read_constraints(cluster)
    scores = base_scores(cluster, constraints, Restrictions())
    return Prospects(cluster, constraints, {rsc: _drop_address_bans(own) for rsc, own in scores.items()})


def _drop_address_bans(scores: Scores) -> Scores:
    """Undo these bans, which come last. The status reports the trouble of an address in its own words."""
    while scores.cause is Cause.ADDRESS and scores.previous is not None:
        scores = scores.previous
    return scores


def promotion_score_on(cluster: Cluster, instance: Resource, node: Node) -> int | None:
    """Return the sum of the promotion scores that the instance's agents have set, or None if there are none."""
    values = (promotion.promotion_score_on(cluster, part, node) for part in primitives_below(instance))
    scores = [score for score in values if score is not None]
    return reduce(add_scores, scores) if scores else None


def apply_ticket_losses(cluster: Cluster) -> Cluster:
    """Return the cluster in which `loss-policy` has blocked resources, and made nodes unclean."""
    if cluster.cib.find("configuration/constraints/rsc_ticket") is None:
        return cluster
    constraints = read_constraints(cluster)
    fenced = list_ticket_fencings(constraints)
    frozen = frozenset(rsc.id for rsc, _ in list_ticket_losses(constraints, "freeze"))
    given = cluster.assumptions
    assumptions = replace(given, fenced={**given.fenced, **fenced}, blocked=given.blocked | frozen)
    return cluster if assumptions == given else unpack(cluster.cib, cluster.now, assumptions)
