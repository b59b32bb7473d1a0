# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_migration.c): _find_route, _can_migrate.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The way of each primitive from its present to its wanted state. See "Routes" in docs/dev/scheduler/steps.md."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from ..cluster import Cluster, MultipleActive, Node, PendingOperation, QuorumPolicy, Requires, Resource, Role
from ..cluster.queries import current_node
from ..placement import Assignment, Placement
from .fencing import Outlook


class Route(msgspec.Struct, frozen=True):
    sources: Sequence[Node]  # Where it is active.
    role: Role
    target: Node | None
    target_role: Role
    managed: bool
    blocked: bool
    is_interrupted: bool = False  # Its own state or placement takes it through the stopped role.
    migration_source: Node | None = None  # Set if it moves by a live migration.
    spared_node: Node | None = None  # With `stop_unexpected`, the copy there only counts as restarted.
    lost_node: Node | None = None  # It was placed there, but lacks its interleaved provider.
    awaited_task: str | None = None  # This start or promotion is in flight, and counts as not done.


Routes = Mapping[Resource, Route]


def find_routes(
    cluster: Cluster, placement: Placement, outlook: Outlook, changed: Collection[Resource]
) -> dict[Resource, Route]:
    """Return the route of every primitive. The definitions of those in `changed` demand a restart."""
    stopping = {p.rsc for p in cluster.pending_operations if p.op.task == "stop" and p.node in p.rsc.running_on}
    return {
        rsc: _find_route(cluster, outlook, rsc, assignment, rsc in changed, rsc in stopping)
        for rsc in cluster.all_resources
        if (assignment := placement.assignments.get(rsc)) is not None
    }


def rewind(route: Route, pending: PendingOperation) -> Route:
    """Return the route as it was before this start or promotion began."""
    if pending.op.task == "promote":
        return replace(route, role=Role.UNPROMOTED, awaited_task="promote")
    return replace(route, sources=(), role=Role.STOPPED, awaited_task="start")


def call_off(cluster: Cluster, rsc: Resource, route: Route) -> Route:
    """Return the route with a stop and a start in place of its live migration."""
    may_have_arrived = cluster.policy.possible_arrival and not rsc.is_remote_connection
    return replace(route, migration_source=None, sources=rsc.running_on if may_have_arrived else route.sources)


def _find_route(
    cluster: Cluster, outlook: Outlook, rsc: Resource, assignment: Assignment, is_changed: bool, is_stopping: bool
) -> Route:
    sources, target = rsc.running_on, assignment.node if assignment.role > Role.STOPPED else None
    route = Route(sources, rsc.role, target, assignment.role, assignment.managed, assignment.blocked)
    if not assignment.managed:
        return _hold_route(rsc, route)
    if not sources:
        return route
    source = current_node(rsc)
    copies = [node for node in sources if rsc.requires >= Requires.FENCING or (node.online and not node.unclean)]
    if rsc.half_migration is not None:
        is_single = rsc.is_arriving_on(target) and source is rsc.half_migration.source and len(sources) == 2
    else:
        is_single = len(copies) <= 1
        if not is_single and rsc.multiple_active is MultipleActive.STOP_UNEXPECTED and target in sources:
            route = replace(route, spared_node=target)
    if source is target:
        is_role_outdated = rsc.role > Role.STARTED and (is_changed or not rsc.top.promotable)
        is_restarted = rsc.needs_restart or is_stopping or is_role_outdated or not is_single
        return replace(route, is_interrupted=True) if is_restarted else route
    is_stale = is_changed and cluster.assumed_arrival(rsc) is not None
    if is_single and not is_stale and source and target and _can_migrate(outlook, rsc, source, target):
        return replace(route, sources=(source,), is_interrupted=True, migration_source=source)
    return replace(route, is_interrupted=True)


def _can_migrate(outlook: Outlook, rsc: Resource, source: Node, target: Node) -> bool:
    has_remains = any(node is not source for node in rsc.must_stop_on)
    is_settled = not (rsc.failed or rsc.start_pending or has_remains)
    return rsc.migratable and is_settled and source not in outlook.unclean and target not in outlook.unclean


def _hold_route(rsc: Resource, route: Route) -> Route:
    """Return the route of a primitive that gets no action. It has a target only if its dependents may rely on it."""
    holder = next((node for node in rsc.running_on if node.is_holding), None)
    if rsc.serves_while_blocked or holder is not None:
        return replace(route, target=holder or current_node(rsc), target_role=rsc.role)
    return replace(route, target=None) if route.blocked else route


def lacks_quorum(cluster: Cluster, rsc: Resource) -> bool:
    return (
        not cluster.has_quorum and cluster.quorum_policy is not QuorumPolicy.IGNORE and rsc.requires > Requires.NOTHING
    )
