"""Runs the scheduler's stages, and repeats them until no revision objects. See "Revisions" in docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from quorate.model.graph import Graph

from .cluster import Assumptions, Cluster, Message, Node, Resource
from .configuration.checks import find_invalid_values
from .constraints import Constraints, read_constraints
from .constraints.tickets import list_ticket_fencings
from .order.begun_migrations import are_migrations_continued
from .order.interleaving import withdraw_unsupported
from .order.plan import Plan
from .order.planner import make_plan
from .output.graph import build_graph
from .placement import Placement, Restrictions, place
from .revisions import Draft
from .revisions.doubts import list_doubt_fencings, tighten_holds
from .revisions.failed_disks import avoid_failed_disks
from .revisions.futility import ban_futile_instances, ban_needless_moves, free_idle_capacity, keep_providers
from .revisions.retries import withhold_retries
from .revisions.waived_bans import waive_last_bans
from .state import unpack
from .state.overlaps import assigned_survivors, preferred_survivors
from .steps.fencing import assess_nodes

if TYPE_CHECKING:
    from lxml import etree

_REVISIONS = (tighten_holds, keep_providers, ban_needless_moves, ban_futile_instances, free_idle_capacity)


class Schedule(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """The result of each stage."""

    cluster: Cluster
    constraints: Constraints
    restrictions: Restrictions
    placement: Placement
    plan: Plan
    graph: Graph
    messages: Sequence[Message]
    recheck_at: int | None  # The wall-clock second at which the same CIB may lead to another plan.


def run_stages(cib: etree._Element, now: int) -> Schedule:
    settle = partial(withhold_retries, _Passes(cib, now).settle)
    draft = waive_last_bans(partial(avoid_failed_disks, settle), Restrictions())
    stages = (draft.cluster, draft.constraints, draft.plan)
    recheck_at = min(
        (stage.recheck_at for stage in stages if stage.recheck_at and stage.recheck_at > now), default=None
    )
    return Schedule(
        cluster=draft.cluster,
        constraints=draft.constraints,
        restrictions=draft.restrictions,
        placement=draft.placement,
        plan=draft.plan,
        graph=build_graph(draft.cluster, draft.placement, draft.plan, recheck_at),
        messages=[*(message for stage in stages for message in stage.messages), *find_invalid_values(cib)],
        recheck_at=recheck_at,
    )


class _Passes:
    """Makes drafts for one CIB, which it reads once for each set of assumptions."""

    def __init__(self, cib: etree._Element, now: int) -> None:
        self._cib, self._now = cib, now
        self._readings: list[tuple[Cluster, Constraints]] = []

    def settle(self, restrictions: Restrictions) -> Draft:
        """Return a draft to which no revision objects, and that finishes all begun migrations."""
        draft = self._revise(restrictions, Assumptions())
        if are_migrations_continued(draft.cluster, draft.plan):
            return draft
        return self._revise(restrictions, Assumptions(counts_guests_as_arrived=True))

    def _revise(self, restrictions: Restrictions, assumptions: Assumptions) -> Draft:
        assumptions = replace(assumptions, withheld_retries=restrictions.withheld_retries)
        while True:  # This ends, because restrictions only grow, and there are finitely many.
            draft = self._draft(restrictions, replace(assumptions, blocked=restrictions.kept))
            for revise in _REVISIONS:
                if (restrictions := revise(draft)) != draft.restrictions:
                    break
            else:
                return draft

    def _draft(self, restrictions: Restrictions, assumptions: Assumptions) -> Draft:
        cluster, constraints = self._read(assumptions)
        assumptions = replace(
            assumptions,
            fenced=list_doubt_fencings(cluster, constraints, restrictions) | list_ticket_fencings(constraints),
            survivors=preferred_survivors(cluster, partial(_location_score, constraints)),
        )
        cluster, constraints = self._read(assumptions)
        placement = place(cluster, constraints, restrictions)
        if survivors := assigned_survivors(cluster, placement.node_of):
            cluster, constraints = self._read(replace(assumptions, survivors={**assumptions.survivors, **survivors}))
            placement = place(cluster, constraints, restrictions)
        outlook = assess_nodes(cluster, constraints, placement)
        placement, gaps = withdraw_unsupported(constraints.orders, placement)
        return Draft(
            cluster,
            constraints,
            restrictions,
            placement,
            make_plan(cluster, constraints, placement, outlook, gaps),
            gaps,
        )

    def _read(self, assumptions: Assumptions) -> tuple[Cluster, Constraints]:
        for cluster, constraints in self._readings:
            if cluster.assumptions == assumptions:
                return cluster, constraints
        cluster = unpack(self._cib, self._now, assumptions)
        self._readings.append((cluster, read_constraints(cluster)))
        return self._readings[-1]


def _location_score(constraints: Constraints, rsc: Resource, node: Node) -> int:
    return sum(location.scores.get(node, 0) for location in constraints.locations.get(rsc, ()))
