# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_migration.c, pe_actions.c): list_lifecycle_steps,
# migration_meta, _descent, _ascent, _find_veto.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The demotions, stops, migrations, starts and promotions along a route. See "Life cycle" in docs/dev/scheduler/steps.md."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.model.options.cluster import REFUSED, TWO_NODE_DEFENCE_OPTION

from ..cluster import Cluster, Node, QuorumPolicy, Resource, Role
from ..cluster.queries import has_instance_limit, is_active_now
from .fencing import Outlook
from .routes import Route, lacks_quorum
from .terms import Step

NO_NODE = "node availability"
MULTIPLY_ACTIVE = "being multiply active"
UNMANAGED = "being unmanaged"


class Circumstances(msgspec.Struct, frozen=True):
    """What decides, besides the route, whether a step is needed or impossible in itself."""

    cluster: Cluster
    outlook: Outlook
    refused: frozenset[Resource]
    restarts: Mapping[Resource, str]  # The primitives whose definitions have changed, each with the reason.
    kept: Mapping[tuple[Resource, Node], Resource]  # The providers that may not stop, each with its blocked dependent.
    demands: Mapping[tuple[Resource, str], list[Node]]  # Where the history demands a stop or a demotion.


def list_lifecycle_steps(given: Circumstances, rsc: Resource, route: Route) -> Iterator[Step]:
    yield from _list_demotions(given, rsc, route)
    yield from _list_stops(given, rsc, route)
    source, target = route.migration_source, route.target
    if target is None:
        yield Step(
            "start",
            rsc,
            route.lost_node,
            is_latent=not (route.lost_node or (rsc.start_pending and route.managed)),
            obstacle=NO_NODE,
        )
        return
    if source is not None:
        meta = migration_meta(source, target)
        if rsc.half_migration is None:
            # If the source is lost, only the pending record shows where the guest may be.
            recorded = meta if rsc.is_remote_connection else meta | {"record-pending": "true"}
            yield Step("migrate_to", rsc, source, obstacle=given.outlook.obstacle("migrate_to", source), meta=recorded)
        yield Step("migrate_from", rsc, target, obstacle=given.outlook.obstacle("migrate_from", target), meta=meta)
    is_renewed = route.is_interrupted or not route.sources
    yield _ascent(given, rsc, route, "start", target, is_renewed or rsc in given.restarts)
    if route.target_role is Role.PROMOTED:
        is_demoted = route.role < Role.PROMOTED or rsc.failed or (rsc, "demote") in given.demands
        yield _ascent(given, rsc, route, "promote", target, is_renewed or is_demoted)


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


def _list_demotions(given: Circumstances, rsc: Resource, route: Route) -> Iterator[Step]:
    demanded = given.demands.get((rsc, "demote"), ())
    for node in dict.fromkeys((*route.sources, *demanded) if route.role is Role.PROMOTED else demanded):
        is_needed = route.is_interrupted or route.target_role < Role.PROMOTED or node in demanded
        if node is not route.spared_node or route.target_role < Role.PROMOTED:
            yield _descent(given, rsc, route, "demote", node, is_needed)


def _list_stops(given: Circumstances, rsc: Resource, route: Route) -> Iterator[Step]:
    demanded = given.demands.get((rsc, "stop"), ())
    for node in dict.fromkeys((*route.sources, *demanded)) if demanded else route.sources:
        if node is not route.spared_node or node in demanded:
            yield _descent(given, rsc, route, "stop", node, route.is_interrupted or node in demanded)


def _descent(given: Circumstances, rsc: Resource, route: Route, task: str, node: Node, is_needed: bool) -> Step:
    """Return a stop or a demotion."""
    reason = NO_NODE if route.target is None else MULTIPLY_ACTIVE if route.spared_node else None
    if given.outlook.is_implied(task, node) and (route.managed or not node.is_holding):
        return Step(task, rsc, node, is_latent=not route.managed, is_pseudo=True, reason=reason)
    if not route.managed:
        return Step(task, rsc, node, is_latent=True, obstacle=UNMANAGED)
    dependent = given.kept.get((rsc, node))
    obstacle = f"unrunnable {dependent.id} stop" if dependent else given.outlook.obstacle(task, node)
    return Step(task, rsc, node, is_latent=not is_needed, obstacle=obstacle, reason=reason)


def _ascent(given: Circumstances, rsc: Resource, route: Route, task: str, node: Node, is_needed: bool) -> Step:
    """Return a start or a promotion. That of an unmanaged primitive only stands for the role that it has."""
    is_executed = route.managed or route.awaited_task == task
    is_serving = (route.blocked or node.is_holding) and not is_executed
    if task == "start":
        is_implied = route.migration_source is not None or (node is route.spared_node and node not in rsc.must_stop_on)
    else:
        is_implied = node is route.spared_node and route.role is Role.PROMOTED and not rsc.failed
    return Step(
        task,
        rsc,
        node,
        is_latent=not (is_needed and is_executed),
        is_pseudo=is_implied or not is_executed,
        obstacle=None if is_serving else given.outlook.obstacle(task, node) or _find_veto(given, rsc, route, task),
        reason=given.restarts.get(rsc),
        is_repeated=task == "start" and rsc.start_pending and is_executed,
    )


def _find_veto(given: Circumstances, rsc: Resource, route: Route, task: str) -> str | None:
    """Return why this partition has no right to start or promote the primitive."""
    cluster = given.cluster
    if (
        rsc in given.refused
        and _is_new_role(rsc, route, task)
        and (task == "promote" or has_instance_limit(cluster, rsc))
    ):
        return f"{TWO_NODE_DEFENCE_OPTION}={REFUSED}"
    if not lacks_quorum(cluster, rsc):
        return None
    if cluster.quorum_policy is QuorumPolicy.FREEZE:
        is_unconfirmed = rsc.failed and any(op.is_probe and op.node in rsc.running_on for op in rsc.failures)
        is_frozen = (
            _is_new_role(rsc, route, task)
            or rsc in given.restarts
            or (is_unconfirmed and cluster.policy.frozen_partition)
        )
        return "quorum freeze" if is_frozen else None
    return (
        None if cluster.quorum_policy is QuorumPolicy.DEMOTE and rsc.top.promotable and route.sources else "no quorum"
    )


def _is_new_role(rsc: Resource, route: Route, task: str) -> bool:
    if task == "promote":
        return route.role < Role.PROMOTED
    is_back_after_reset = any(node is route.target and node.is_guest for node in route.sources)
    return not (is_back_after_reset or (route.sources and is_active_now(rsc)))
