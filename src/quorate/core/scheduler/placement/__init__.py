# Derived from Pacemaker (pcmk_scheduler.c): place.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides where each primitive runs, and in which role. The rules are in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from quorate.model.values import parse_integer

from ..cluster import PRIMITIVE, Cluster, QuorumPolicy, Requires, Resource, Role
from ..constraints import Colocation, Constraints
from ..constraints.tickets import list_ticket_losses
from ..state.overlaps import needs_no_fence_device
from .agenda import build_agenda
from .base import base_scores
from .decisions import NOWHERE, Decisions, Problem
from .placer import Placer
from .precedence import sort_resources
from .readiness import list_awaited_clones
from .scores import is_node_available
from .values import Assignment, Placement, Restrictions

__all__ = ["Assignment", "Placement", "Restrictions", "place"]


def place(cluster: Cluster, constraints: Constraints, restrictions: Restrictions) -> Placement:
    """Return the wanted node and role of every primitive."""
    problem = _state_problem(cluster, constraints, restrictions)
    decisions = Decisions(
        problem=problem,
        scores=base_scores(cluster, constraints, restrictions),
        choices={rsc: None for rsc in cluster.all_resources if rsc.kind is PRIMITIVE},
        available=frozenset(filter(is_node_available, cluster.nodes)),
        loads=dict.fromkeys(cluster.nodes, 0),
        capacity={
            node: {name: parse_integer(text) or 0 for name, text in node.utilization.items()} for node in cluster.nodes
        },
        sequence=[],
        rankings={},
    )
    placer = Placer(decisions)
    resources = sort_resources(decisions)
    agenda = build_agenda(problem, sorted(resources, key=lambda rsc: not rsc.is_remote_connection))
    # A bundle may place the connection to one of its hosts out of turn.
    placer.apply(decisions, (entry for entry in agenda if decisions.choices.get(entry.rsc) is None))
    return Placement(
        resources=resources,
        assignments={rsc: _conclude(decisions, rsc) for rsc in decisions.sequence},
        collective_scores={rsc: scores for rsc, scores in decisions.scores.items() if rsc.kind is not PRIMITIVE},
        promotion_scores=placer.promotion_scores,
        promotion_claims=placer.promotion_claims,
        remaining_capacity=decisions.capacity,
        awaited_clones=list_awaited_clones(decisions),
    )


def _state_problem(cluster: Cluster, constraints: Constraints, restrictions: Restrictions) -> Problem:
    resources = cluster.all_resources
    blocked = {rsc for rsc in resources if rsc.blocked}
    blocked.update(rsc for rsc, _ in list_ticket_losses(constraints, "freeze"))
    unmanaged = blocked.union(rsc for rsc in resources if not rsc.managed)
    if cluster.fencing_enabled and not cluster.have_fencing_device:
        unmanaged.update(rsc for rsc in resources if rsc.kind is PRIMITIVE and not needs_no_fence_device(cluster, rsc))
    untied = dict.fromkeys(resources, ())
    return Problem(
        cluster=cluster,
        constraints=constraints,
        restrictions=restrictions,
        followed={**untied, **constraints.followed},
        influencing=untied
        | {rsc: [tie for tie in ties if _has_influence(tie, rsc)] for rsc, ties in constraints.led.items()},
        blocked=frozenset(blocked),
        unreliable=frozenset(
            owner for rsc in blocked if not rsc.serves_while_blocked for owner in (rsc, rsc.parent or rsc)
        ),
        unmanaged=frozenset(unmanaged),
    )


def _has_influence(colocation: Colocation, primary: Resource) -> bool:
    """Return whether the dependent's preferences count."""
    return colocation.influence or not (primary.running_on or colocation.primary.running_on)


def _conclude(decisions: Decisions, rsc: Resource) -> Assignment:
    node, role, reported = decisions.choices[rsc] or NOWHERE
    problem, cluster = decisions.problem, decisions.problem.cluster
    if not cluster.has_quorum and cluster.quorum_policy is QuorumPolicy.DEMOTE and rsc.requires >= Requires.QUORUM:
        role = min(role, Role.UNPROMOTED)
    return Assignment(
        node,
        role or Role.STARTED,
        decisions.scores[rsc],
        rsc in problem.blocked,
        rsc not in problem.unmanaged,
        reported,
    )
