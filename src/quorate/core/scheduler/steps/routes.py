# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_migration.c): _has_duplicate, _is_transferable,
# find_routes.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The way of each primitive from its present to its wanted state. See "Routes" in docs/dev/scheduler/steps.md."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from ..cluster import Cluster, MultipleActive, Node, PendingOperation, QuorumPolicy, Requires, Resource, Role
from ..cluster.healing import yields_to_quorum
from ..cluster.queries import current_node
from ..placement import Placement
from .connections import is_healthy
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


def find_routes(cluster: Cluster, placement: Placement, outlook: Outlook, changed: Container[Resource]) -> Routes:
    """Return the least disruptive route for each primitive. `changed` has those whose definitions need a restart."""
    stops = (pending for pending in cluster.pending_operations if pending.op.task == "stop")
    stopping = {stop.rsc for stop in stops if stop.node in stop.rsc.running_on}
    routes = {}
    for rsc in filter(placement.assignments.__contains__, cluster.all_resources):
        wanted, home = placement.assignments[rsc], current_node(rsc)
        target = wanted.node if wanted.role > Role.STOPPED else None
        route = Route(rsc.running_on, rsc.role, target, wanted.role, wanted.managed, wanted.blocked)
        if not wanted.managed:
            routes[rsc] = _leave_in_place(cluster, rsc, route)
        elif home is None:
            routes[rsc] = route
        elif _has_duplicate(rsc, target):
            is_spared = rsc.multiple_active is MultipleActive.STOP_UNEXPECTED and not rsc.half_migration
            spared_node = target if is_spared and target in rsc.running_on else None
            routes[rsc] = replace(route, is_interrupted=True, spared_node=spared_node)
        elif target is home:
            is_role_outdated = rsc.role > Role.STARTED and (rsc in changed or not rsc.top.promotable)
            routes[rsc] = replace(route, is_interrupted=rsc.needs_restart or rsc in stopping or is_role_outdated)
        elif _is_transferable(outlook, rsc, home, target):
            routes[rsc] = replace(route, is_interrupted=True, sources=[home], migration_source=home)
        else:
            routes[rsc] = replace(route, is_interrupted=True)
    return routes


def rewind(route: Route, pending: PendingOperation) -> Route:
    """Return the route as it was before this start or promotion began."""
    if pending.op.task == "promote":
        return replace(route, role=Role.UNPROMOTED, awaited_task="promote")
    return replace(route, sources=(), role=Role.STOPPED, awaited_task="start")


def call_off(cluster: Cluster, rsc: Resource, route: Route) -> Route:
    """Return the route with a stop and a start in place of its live migration."""
    may_have_arrived = cluster.policy.possible_arrival and not rsc.is_remote_connection
    return replace(route, migration_source=None, sources=rsc.running_on if may_have_arrived else route.sources)


def lacks_quorum(cluster: Cluster, rsc: Resource) -> bool:
    if cluster.has_quorum or cluster.quorum_policy is QuorumPolicy.IGNORE:
        return False
    return rsc.requires > Requires.NOTHING or yields_to_quorum(cluster, rsc)


def _leave_in_place(cluster: Cluster, rsc: Resource, route: Route) -> Route:
    """Return the route of an unmanaged primitive. It has a target only where its dependents may rely on it."""
    serving_node = current_node(rsc) if rsc.serves_while_blocked else None
    if node := next((node for node in rsc.running_on if node.is_holding), serving_node):
        is_blocking = route.blocked and not (node.is_holding and _must_stop_services(cluster))
        return replace(route, target=node, target_role=rsc.role, blocked=is_blocking)
    return replace(route, target=None) if route.blocked else route


def _must_stop_services(cluster: Cluster) -> bool:
    """Return whether the partition must stop its services, whatever depends on them on absent nodes."""
    return not cluster.has_quorum and cluster.quorum_policy not in (QuorumPolicy.IGNORE, QuorumPolicy.FREEZE)


def _has_duplicate(rsc: Resource, target: Node | None) -> bool:
    """Return whether a second copy is active. The two ends of a migration to the target are one copy."""
    nodes = rsc.running_on
    if rsc.half_migration:
        return not (len(nodes) == 2 and rsc.half_migration.source in nodes and rsc.is_arriving_on(target))
    return len(nodes) > 1 and (rsc.requires >= Requires.FENCING or sum(map(is_healthy, nodes)) > 1)


def _is_transferable(outlook: Outlook, rsc: Resource, source: Node, target: Node | None) -> bool:
    """Return whether the primitive has an intact running state, and the two nodes can hand it over."""
    is_intact = not (rsc.failed or rsc.start_pending) and set(rsc.must_stop_on) <= {source}
    return rsc.migratable and is_intact and target is not None and outlook.unclean.keys().isdisjoint((source, target))
