# Derived from Pacemaker (pcmk_sched_migration.c, pe_actions.c, pcmk_sched_primitive.c): list_lifecycle_steps,
# _find_missing_right, _holds_role, _list_operations, _is_in_effect.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The demotions, stops, migrations, starts and promotions along a route. See "Life cycle" in docs/dev/scheduler/steps.md."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec
from msgspec.structs import replace

from quorate.model.options.cluster import REFUSED, TWO_NODE_DEFENCE_OPTION

from ..cluster import Cluster, Node, QuorumPolicy, Resource, Role
from ..cluster.queries import has_instance_limit, is_active_now
from .fencing import Outlook
from .routes import Route, lacks_quorum
from .terms import Step

NO_NODE = "node availability"
MULTIPLY_ACTIVE = "being multiply active"
UNMANAGED = "being unmanaged"
_DESCENTS = ("demote", "stop")


class Circumstances(msgspec.Struct, frozen=True):
    """What decides, besides the route, whether a step is needed or impossible in itself."""

    cluster: Cluster
    outlook: Outlook
    refused: frozenset[Resource]
    restarts: Mapping[Resource, str]  # The primitives whose definitions have changed, each with the reason.
    kept: Mapping[tuple[Resource, Node], Resource]  # The providers that may not stop, each with its blocked dependent.
    demands: Mapping[tuple[Resource, str], list[Node]]  # Where the history demands a stop or a demotion.


def list_lifecycle_steps(circumstances: Circumstances, rsc: Resource, route: Route) -> Iterator[Step]:
    """Yield a full restart along the route. Its steps are latent as far as the primitive can do without them."""
    for task, node in _list_operations(circumstances, rsc, route):
        step = Step(
            task,
            rsc,
            node,
            is_latent=not _is_needed(circumstances, rsc, route, task, node),
            is_pseudo=circumstances.outlook.is_implied(task, node) or _is_in_effect(rsc, route, task, node),
            is_repeated=task == "start" and rsc.start_pending,
            obstacle=_find_obstacle(circumstances, rsc, route, task, node),
            reason=_find_reason(circumstances, rsc, route, task),
        )
        if route.migration_source and route.target and task in ("migrate_to", "migrate_from"):
            meta = migration_meta(route.migration_source, route.target)
            if task == "migrate_to" and not rsc.is_remote_connection:
                meta["record-pending"] = "true"  # If the source is lost, only that record shows where the guest may be.
            step = replace(step, meta=meta, reason=None)
        yield (
            step
            if route.managed or task == route.awaited_task
            else _as_unmanaged(circumstances.cluster, route, step, node)
        )
    if route.target is None:
        is_expected = route.lost_node is not None or (route.managed and rsc.start_pending)
        yield Step("start", rsc, route.lost_node, is_latent=not is_expected, obstacle=NO_NODE)


def migration_meta(source: Node, target: Node) -> dict[str, str]:
    return {"migrate_source": source.name, "migrate_target": target.name}


def find_demands(cluster: Cluster, outlook: Outlook) -> dict[tuple[Resource, str], list[Node]]:
    """Return the nodes on which each primitive must be stopped or demoted, wherever it is placed."""
    demands: dict[tuple[Resource, str], list[Node]] = {}
    for rsc in cluster.all_resources:
        if rsc.must_stop_on:
            demands[rsc, "stop"] = list(rsc.must_stop_on)
        if rsc.must_demote_on:
            demands[rsc, "demote"] = list(rsc.must_demote_on)
    for pending in cluster.pending_operations:
        target = pending.migration_target
        if pending.op.task == "demote" and pending.node in pending.rsc.running_on:
            demands.setdefault((pending.rsc, "demote"), []).append(pending.node)
        elif target is not None and target.online and target not in outlook.unclean:
            if pending.node in outlook.unclean or is_abandoned_for_quorum(cluster, pending.rsc):
                demands.setdefault((pending.rsc, "stop"), []).append(target)  # The guest may still arrive.
    return demands


def is_abandoned_for_quorum(cluster: Cluster, guest: Resource) -> bool:
    """Return whether a migrating guest is stopped at both ends, because the partition has no quorum."""
    is_stopped = lacks_quorum(cluster, guest) and cluster.quorum_policy is not QuorumPolicy.FREEZE
    return is_stopped and cluster.policy.possible_arrival and not guest.is_remote_connection


def _list_operations(circumstances: Circumstances, rsc: Resource, route: Route) -> dict[tuple[str, Node], None]:
    """Return the task and node of each step, as an ordered set."""
    demands, target, is_promoted_next = circumstances.demands, route.target, route.target_role is Role.PROMOTED
    operations = []
    for node in (*(route.sources if route.role is Role.PROMOTED else ()), *demands.get((rsc, "demote"), ())):
        if node is not route.spared_node or not is_promoted_next:
            operations.append(("demote", node))
    demanded = demands.get((rsc, "stop"), ())
    for node in (*route.sources, *demanded):
        if node is not route.spared_node or node in demanded:
            operations.append(("stop", node))
    if target and route.migration_source:
        operations += [] if rsc.half_migration else [("migrate_to", route.migration_source)]
        operations.append(("migrate_from", target))
    if target:
        operations += [("start", target), ("promote", target)] if is_promoted_next else [("start", target)]
    return dict.fromkeys(operations)


def _is_needed(circumstances: Circumstances, rsc: Resource, route: Route, task: str, node: Node) -> bool:
    if route.is_interrupted or not route.sources:
        return True
    if task == "start":
        return rsc in circumstances.restarts
    if task == "promote":
        return route.role < Role.PROMOTED or rsc.failed or (rsc, "demote") in circumstances.demands
    is_imposed = node in circumstances.demands.get((rsc, task), ()) or node in circumstances.outlook.fenced
    return is_imposed or (task == "demote" and route.target_role < Role.PROMOTED)


def _is_in_effect(rsc: Resource, route: Route, task: str, node: Node) -> bool:
    """Return whether a migrated or spared copy has the role already to which this start or promotion leads."""
    if task == "start":
        return route.migration_source is not None or (node is route.spared_node and node not in rsc.must_stop_on)
    return task == "promote" and node is route.spared_node and route.role is Role.PROMOTED and not rsc.failed


def _find_reason(circumstances: Circumstances, rsc: Resource, route: Route, task: str) -> str | None:
    if task not in _DESCENTS:
        return circumstances.restarts.get(rsc)
    return NO_NODE if route.target is None else MULTIPLY_ACTIVE if route.spared_node else None


def _find_obstacle(circumstances: Circumstances, rsc: Resource, route: Route, task: str, node: Node) -> str | None:
    outlook = circumstances.outlook
    if task in _DESCENTS and (dependent := circumstances.kept.get((rsc, node))) and node not in outlook.fenced:
        return f"unrunnable {dependent.id} stop"
    if task in ("start", "promote"):
        return outlook.obstacle(task, node) or _find_missing_right(circumstances, rsc, route, task, node)
    return outlook.obstacle(task, node)


def _find_missing_right(circumstances: Circumstances, rsc: Resource, route: Route, task: str, node: Node) -> str | None:
    """Return why this partition may not start or promote the primitive."""
    cluster = circumstances.cluster
    is_refused = rsc in circumstances.refused and (task == "promote" or has_instance_limit(cluster, rsc))
    if is_refused and not _holds_role(rsc, route, task, node):
        return f"{TWO_NODE_DEFENCE_OPTION}={REFUSED}"
    if not lacks_quorum(cluster, rsc):
        return None
    if cluster.quorum_policy is QuorumPolicy.FREEZE:
        has_failed_probe = rsc.failed and any(op.is_probe and op.node in rsc.running_on for op in rsc.failures)
        is_new = rsc in circumstances.restarts or (cluster.policy.frozen_partition and has_failed_probe)
        return "quorum freeze" if is_new or not _holds_role(rsc, route, task, node) else None
    may_stay = cluster.quorum_policy is QuorumPolicy.DEMOTE and rsc.top.promotable and route.sources
    return None if may_stay else "no quorum"


def _holds_role(rsc: Resource, route: Route, task: str, node: Node) -> bool:
    """Return whether the primitive has the role now, on any node, to which this start or promotion leads."""
    if task == "promote":
        return route.role is Role.PROMOTED
    return bool(route.sources) and (is_active_now(rsc) or (node.is_guest and node in route.sources))


def _as_unmanaged(cluster: Cluster, route: Route, step: Step, node: Node) -> Step:
    """Return a step that executes nothing. An unmanaged primitive keeps its role, unless a fencing takes that away."""
    if step.task not in _DESCENTS:
        is_joining = cluster.policy.joining_node and node.pending and node.online and not node.unclean
        obstacle = None if route.blocked or node.is_holding or is_joining else step.obstacle
        return replace(step, is_latent=True, is_pseudo=True, is_repeated=False, obstacle=obstacle)
    if step.is_pseudo and not node.is_holding:
        return replace(step, is_latent=True)
    return Step(step.task, step.resource, node, is_latent=True, obstacle=UNMANAGED)
