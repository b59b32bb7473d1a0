"""Finishes the migrations whose guests count as arrived. See "Begun migrations" in docs/dev/scheduler/steps.md.

The steps are added to the solved plan, because nothing may call them off, and they restart nothing. Whatever else the
plan does with such a guest, including a further migration, follows them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise, permutations

from ..cluster import BegunMigration, Cluster, Requires
from ..cluster.queries import lineage_of
from ..constraints import Constraints
from ..steps.lifecycle import migration_meta
from ..steps.terms import Step
from .edges import PRECEDES, Addition, Edge, link
from .phases import ends_of
from .plan import Plan
from .providers import Reliance


def are_migrations_continued(cluster: Cluster, plan: Plan) -> bool:
    """Return whether an ordinary plan lets each migrating guest arrive on its target."""
    return all(plan.taken(begun.rsc, "migrate_from", begun.target) for begun in cluster.begun_migrations.values())


def add_remaining_steps(
    cluster: Cluster, constraints: Constraints, reliances: Sequence[Reliance], plan: Plan
) -> Addition:
    """Add the remaining steps of each migration, and order them before all that depends on its guest."""
    if not cluster.assumptions.counts_guests_as_arrived:
        return Addition()
    successors = _find_successors(constraints, reliances, plan)
    steps: list[Step] = []
    edges: list[Edge] = []
    for migration in cluster.begun_migrations.values():
        rsc, source, target = migration.rsc, migration.source, migration.target
        final_stops = [] if plan.taken(rsc, "migrate_to", target) else plan.taken(rsc, "stop", target)
        # A guest that has to stop gets no `migrate_from`. The cause may be a lost ticket or lock, which forbids that.
        tasks = {task: node for task, node in migration.remaining_steps[:-1] if task == "migrate_to" or not final_stops}
        transfer = [Step(task, rsc, node, meta=migration_meta(source, target)) for task, node in tasks.items()]
        cleanup = Step("stop", rsc, source)
        steps += *transfer, cleanup
        edges += [Edge(first, PRECEDES, then) for first, then in pairwise((*transfer, *final_stops, cleanup))]
        if "migrate_from" in tasks:
            edges += link(_list_clearances(plan, migration), transfer[-1:], PRECEDES)
        edges += _list_later_waits(plan, migration, cleanup, final_stops, successors)
    return Addition(steps, edges)


def _find_successors(constraints: Constraints, reliances: Sequence[Reliance], plan: Plan) -> dict[Step, list[Edge]]:
    """Return the waits for each step, wherever that takes place. A rival waits only for the step on its own node."""
    ordered = {pair[:2] for pair in reliances}
    loose = ordered - {pair[:2] for pair in reliances if pair.is_mandatory}
    rivals = {
        pair
        for colocation in constraints.colocations
        if colocation.mandatory and colocation.score < 0
        for pair in permutations((colocation.dependent, colocation.primary))
    } - {(first, order.then) for order in constraints.orders for first in order.firsts}
    successors: dict[Step, list[Edge]] = {}
    for edge in plan.edges:
        pair = edge.first.resource, edge.then.resource
        is_local = pair in rivals and edge.then.node is not None and edge.then.node is edge.first.node
        if edge.kind is PRECEDES and not is_local and (plan.is_taken(edge.first) or pair not in loose):
            successors.setdefault(edge.first, []).append(edge)
    return successors


def _list_clearances(plan: Plan, migration: BegunMigration) -> Iterator[Step]:
    """Yield the probes and fencings for which a start of the guest would wait."""
    yield from (step for step in plan.taken(migration.rsc, "monitor") if not step.interval_ms)
    for fencing in plan.taken(None, "stonith") if migration.rsc.requires >= Requires.FENCING else ():
        if fencing.node is not None and fencing.node.unclean and not fencing.node.is_guest:
            yield fencing


def _list_later_waits(
    plan: Plan,
    migration: BegunMigration,
    cleanup: Step,
    final_stops: Sequence[Step],
    successors: Mapping[Step, Sequence[Edge]],
) -> Iterator[Edge]:
    """Yield the waits for `cleanup`, which ends the migration."""
    rsc, steps = migration.rsc, plan.steps
    followers = plan.taken(None, "do_shutdown", migration.source)
    for connection in filter(None, (migration.source.remote_resource, migration.target.remote_resource)):
        followers += (*steps.of(connection, "stop"), *steps.of(connection, "migrate_to"))
    anchors = final_stops
    if not final_stops:
        followers += (step for step in steps.of(rsc) if step.task != "monitor" or step.interval_ms)
        anchors = [
            end for ancestor in lineage_of(rsc) for task in ("stop", "start") for end in ends_of(steps, ancestor, task)
        ]
    yield from link([cleanup], followers, PRECEDES)
    for anchor in anchors:
        yield from (Edge(cleanup, PRECEDES, edge.then, edge.optional_order) for edge in successors.get(anchor, ()))
