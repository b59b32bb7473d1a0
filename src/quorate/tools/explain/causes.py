"""Builds an `Explanation` of one resource's placement from the reasons that the scheduler recorded.

The scheduler records a `Reason` for each change of a score. This module turns those into causes (`ExplainedCause`),
each of which names its constraint, attribute, failure or option. `quorate explain` formats the result as text or JSON.

A node's `verdict` is "chosen", "possible", "forbidden" or
"unavailable".
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.core.scheduler.cluster import ROLE_TEXT, Cause, Cluster, Node, Reason, Resource, Role
from quorate.core.scheduler.cluster.queries import fail_count, fail_count_name, lineage_of
from quorate.core.scheduler.conditions import format_retry
from quorate.core.scheduler.constraints import Colocation
from quorate.core.scheduler.outcome import (
    find_unclean_nodes,
    is_about_node,
    present_role,
    primitives,
    will_connect,
    will_run,
)
from quorate.core.scheduler.pipeline import Schedule
from quorate.model.addresses.reports import AddressTrouble
from quorate.model.cib import service_files
from quorate.model.cib.crash_loops import list_waivable_bans
from quorate.model.health_check import HEALTH_CHECK_META
from quorate.model.sentences import say
from quorate.model.values import INFINITY

from . import drbd, explanation, stopped
from .explanation import FAILURE, ExplainedCause, Explanation, NodeRating, cause_kind, fencing_cause, newest_failures

__all__ = ["ExplainedCause", "Explanation", "NodeRating", "explain_placement", "find_resource_or_clone", "main_cause"]

NO_NODE = cause_kind(Cause.NO_NODE)


def find_resource_or_clone(cluster: Cluster, name: str) -> Resource | None:
    """Return the resource with this id. The plain name of an anonymous clone's primitive gives the clone."""
    rsc = cluster.resource_by_id.get(name)
    if rsc is not None:
        return rsc
    first_instance = cluster.resource_by_id.get(f"{name}:0")
    return first_instance.enclosing_clone if first_instance is not None else None


def explain_placement(plan: Schedule, rsc: Resource, visited_indexes: frozenset[int] = frozenset()) -> Explanation:
    """Explain where a primitive runs, and why.

    This function recurses into the resources that `rsc` depends on; `visited_indexes` holds those that led here.
    """
    cluster = plan.cluster
    assigned_node = plan.placement.node_of(rsc)
    is_stopped = assigned_node is None or plan.placement.role_of(rsc) <= Role.STOPPED
    placement = Explanation(
        resource=rsc.id,
        role=ROLE_TEXT[present_role(rsc)],
        running_on=[node.name for node in cluster.present_nodes(rsc)],
        next_role=ROLE_TEXT[plan.placement.role_of(rsc)],
        has_failed=rsc.failed and bool(rsc.running_on),
        is_starting=rsc.start_pending,
        node=assigned_node.name if assigned_node is not None and not is_stopped else None,
        score=plan.placement.scores_of(rsc).get(assigned_node) if assigned_node is not None else None,
    )
    recorded_reasons = _recorded_reasons(plan, rsc)
    for node in _nodes_to_explain(plan, rsc):
        placement.nodes.append(_rate_node(plan, rsc, node, None if is_stopped else assigned_node, recorded_reasons))
    if is_stopped:
        placement.not_running = list(stopped.why_stopped(plan, rsc, placement))
    elif not will_run(plan, rsc):  # this includes a running resource that may not keep running
        placement.not_running = list(stopped.why_not_started(plan, rsc))
    elif assigned_node not in rsc.running_on and stopped.is_unsupported(rsc):
        placement.not_running = [ExplainedCause(kind="unsupported", resource=rsc.id)]
    elif assigned_node not in rsc.running_on:
        placement.prerequisites = list(stopped.start_prerequisites(plan, rsc))
    dependency_cause = _dependency_cause(plan, rsc, placement, visited_indexes | {rsc.index})
    if dependency_cause is not None:
        placement.not_running = [dependency_cause, *(cause for cause in placement.not_running if cause.kind != NO_NODE)]
    if plan.placement.role_of(rsc) is Role.UNPROMOTED and rsc.enclosing_clone is not None:
        placement.not_promoted = list(stopped.why_not_promoted(plan, rsc.enclosing_clone))
    drbd.add_causes(plan, rsc, placement)
    placement.blocked = list(stopped.why_blocked(plan, rsc))
    reported_failures = {
        (cause.subject, cause.node)
        for cause in (*placement.blocked, *(cause for rating in placement.nodes for cause in rating.causes))
    }
    placement.failures = [
        cause
        for cause in explanation.failures_of(plan.cluster, rsc)
        if (cause.subject, cause.node) not in reported_failures
    ]
    return placement


def _nodes_to_explain(plan: Schedule, rsc: Resource) -> list[Node]:
    """Return the nodes that a resource's explanation covers.

    Each container of a bundle is a guest node that runs exactly one instance. For such an instance, only its own guest
    node is covered. For any other resource, the bundles' guest nodes are left out.
    """
    bundle = rsc.top_with_bundle.bundle
    container_nodes = (
        [replica.node for replica in bundle.replicas if replica.child is rsc and replica.node is not None]
        if bundle is not None
        else []
    )
    candidates = container_nodes or [node for node in plan.cluster.ordered_nodes if not node.is_bundle_node]
    return [
        node
        for node in plan.cluster.ordered_nodes
        if node in candidates or node in rsc.running_on or node is plan.placement.node_of(rsc)
    ]


def _dependency_cause(
    plan: Schedule, rsc: Resource, placement: Explanation, visited_indexes: frozenset[int]
) -> ExplainedCause | None:
    """Return a "needs" cause if `rsc` depends on another resource that does not run either.

    The cause names that resource and says why it does not run. If A needs B and B needs C, the cause for A names C.
    `placement` is the explanation of `rsc`.
    """
    cluster = plan.cluster
    names = [cause.resource for cause in placement.not_running if cause.kind == "ordering"]
    if placement.node is None or not will_run(plan, rsc):
        names += _bundle_dependencies(rsc)
    if placement.node is None:
        names += [
            cause.resource
            for node in placement.nodes
            for cause in node.causes
            if cause.kind == "colocation" and _is_ban(cause)
        ]
    for name in dict.fromkeys(names):
        dependency = cluster.resource_by_id.get(name or "")
        dependency_primitives = (
            [] if dependency is None or stopped.is_within(rsc, dependency) else list(primitives(dependency))
        )
        if any(will_run(plan, part) for part in dependency_primitives):
            continue
        next_visited = visited_indexes | {part.index for part in dependency_primitives}
        for part in dependency_primitives:
            cause = (
                None
                if part.index in visited_indexes
                else main_cause(explain_placement(plan, part, next_visited), placement.not_running)
            )
            if cause is not None:
                return (
                    cause
                    if cause.kind == "needs"
                    else ExplainedCause(kind="needs", resource=fail_count_name(part), underlying_cause=cause)
                )
    return None


def _bundle_dependencies(rsc: Resource) -> list[str]:
    """Return the ids of the container and the remote connection of a resource that runs inside a bundle."""
    bundle = rsc.top_with_bundle.bundle
    replicas = (
        [replica for replica in bundle.replicas if replica.child is rsc]
        if bundle is not None and bundle.has_quorate_daemon
        else []
    )
    return [part.id for replica in replicas for part in (replica.container, replica.remote) if part is not None]


def _is_ban(cause: ExplainedCause) -> bool:
    return cause.score is not None and cause.score <= -INFINITY


def main_cause(placement: Explanation, reported_causes: Sequence[ExplainedCause] = ()) -> ExplainedCause | None:
    """Return the cause that best explains why a resource does not run.

    Causes in `reported_causes` are not taken from `placement.not_running`. Return None if no cause is left, or if only
    colocations with other resources explain it.
    """
    candidates = [cause for cause in placement.not_running if cause.kind != NO_NODE and cause not in reported_causes]
    candidates += placement.blocked
    excluded_nodes = sorted(
        (node for node in placement.nodes if node.verdict in ("forbidden", "unavailable")), key=_relevance_key
    )
    exclusion_causes = [cause for node in excluded_nodes for cause in node.causes]
    candidates += [cause for cause in exclusion_causes if cause.kind == FAILURE]
    candidates += [
        cause for cause in exclusion_causes if cause.kind != "colocation" and (cause.score is None or _is_ban(cause))
    ]
    return next(iter(candidates), None)


def _relevance_key(node: NodeRating) -> tuple[bool, bool]:
    """Sort the most informative nodes first: those that are online and on which the resource is allowed at all."""
    return node.score is None, any(cause.kind in ("node-offline", "node-unclean") for cause in node.causes)


def _recorded_reasons(plan: Schedule, rsc: Resource) -> list[Reason]:
    """Return the reasons behind the resource's own scores. For a colocation, the reason holds the actual change of the
    score, not the constraint's configured score.
    """
    reasons = [reason for reason in plan.placement.reasons_of(rsc) if is_about_node(reason)]
    for ancestor in lineage_of(rsc.parent):  # Its other bans are among the reasons of its members.
        reasons += [
            reason
            for reason in plan.placement.reasons_of(ancestor)
            if reason.cause is Cause.COLOCATION and reason.score <= -INFINITY
        ]
    if plan.placement.assignments[rsc].blocked or stopped.why_unmanaged(plan.cluster, rsc) is None:
        reasons = [reason for reason in reasons if reason.cause is not Cause.UNMANAGED]
    return reasons


def _rate_node(
    plan: Schedule, rsc: Resource, node: Node, assigned_node: Node | None, recorded_reasons: list[Reason]
) -> NodeRating:
    score = plan.placement.scores_of(rsc).get(node)
    node_causes: list[ExplainedCause] = []
    for reason in recorded_reasons:
        if reason.node == node.index:
            node_causes += convert_reason(plan, rsc, reason)
    node_causes = list(dict.fromkeys(node_causes))
    state_causes = list(_node_state_causes(plan, node))
    if node is assigned_node:
        return NodeRating(node=node.name, verdict="chosen", score=score, causes=node_causes)
    if state_causes:
        return NodeRating(node=node.name, verdict="unavailable", score=score, causes=state_causes + node_causes)
    if score is None:
        node_causes.append(
            ExplainedCause(kind=cause_kind(Cause.ASYMMETRIC), subject="symmetric-cluster", node=node.name)
        )
        return NodeRating(node=node.name, verdict="forbidden", score=None, causes=node_causes)
    if score < 0:
        return NodeRating(node=node.name, verdict="forbidden", score=score, causes=node_causes)
    # An unmanaged resource keeps its node even with a worse score.
    if assigned_node is not None and (best := plan.placement.scores_of(rsc).get(assigned_node, -INFINITY)) >= score:
        node_causes.append(ExplainedCause(kind=cause_kind(Cause.BEST), node=assigned_node.name, score=best))
    return NodeRating(node=node.name, verdict="possible", score=score, causes=node_causes)


def _retry_causes(cluster: Cluster, rsc: Resource, node: Node) -> Iterator[ExplainedCause]:
    if (retry := format_retry(cluster, rsc, [node])) is not None:
        yield explanation.with_detail(
            ExplainedCause(kind="retry", resource=fail_count_name(rsc), node=node.name), retry
        )


def convert_reason(plan: Schedule, rsc: Resource, reason: Reason) -> Iterator[ExplainedCause]:
    """Convert one of the scheduler's reasons about a node to the causes that are shown for it."""
    cluster, host = plan.cluster, plan.cluster.nodes[reason.node]
    node = host.name
    kind, subject, score = cause_kind(reason.cause), reason.subject, reason.score
    if isinstance(subject, Colocation):
        other = subject.primary if stopped.is_within(rsc, subject.dependent) else subject.dependent
        detail = None if subject.explicit else "implied"
        yield ExplainedCause(kind=kind, subject=subject.id, resource=other.id, node=node, score=score, detail=detail)
    elif isinstance(subject, Resource):
        yield ExplainedCause(kind=kind, subject=subject.id, resource=subject.id, node=node, score=score)
    elif isinstance(subject, AddressTrouble):
        yield explanation.address_cause(rsc, node, subject)
    elif reason.cause is Cause.CLONE_LIMIT:
        yield ExplainedCause(kind=kind, subject=str(subject), resource=str(subject), node=node, score=score)
    elif reason.cause is Cause.ORDERING:  # No single constraint is known.
        why = f"its start on {node} would wait forever for what is ordered before it"
        yield ExplainedCause(kind=cause_kind(Cause.BLOCKED), resource=rsc.id, node=node, score=score, detail=why)
    elif reason.cause is Cause.BLOCKED:
        why = f"it has to leave {node}, but a resource that needs it cannot stop there, so {rsc.id} does not move there"
        yield ExplainedCause(kind=kind, resource=str(subject), node=node, score=score, detail=why)
    elif reason.cause is Cause.OPTION:
        cause = ExplainedCause(kind=kind, subject=str(subject), node=node, score=score)
        yield explanation.with_detail(cause, say("why.cluster-nodes-only"))
    elif reason.cause is Cause.QUORUM:
        yield ExplainedCause(kind=cause_kind(Cause.OPTION), subject="no-quorum-policy", node=node, score=score)
    elif reason.cause is Cause.STICKINESS:
        yield ExplainedCause(kind=kind, subject="resource-stickiness", resource=rsc.id, node=node, score=score)
    elif reason.cause is Cause.FAIL_COUNT:
        yield from _fail_count_causes(cluster, cluster.resource_by_id.get(str(subject), rsc), host, score)
    elif reason.cause is Cause.FAILURE:
        yield from _related_failures(rsc, host) or [
            ExplainedCause(kind=kind, subject=str(subject), resource=rsc.id, node=node, score=score)
        ]
        yield from _retry_causes(cluster, rsc, host)
    elif reason.cause is Cause.LOCATION:
        yield _location_cause(cluster, str(subject), host, score)
    elif reason.cause is Cause.SHUTDOWN_LOCK and rsc.lock_node is not None:
        yield ExplainedCause(kind=kind, node=rsc.lock_node.name, score=score)
    elif reason.cause is Cause.UTILIZATION:
        yield ExplainedCause(
            kind=kind, node=node, score=score, detail=explanation.format_capacity_shortage(plan, rsc, host)
        )
    else:
        yield ExplainedCause(kind=kind, subject=None if subject is None else str(subject), node=node, score=score)


def _fail_count_causes(cluster: Cluster, rsc: Resource, node: Node, score: int) -> Iterator[ExplainedCause]:
    name, count = fail_count_name(rsc), fail_count(rsc, node).count
    cause = ExplainedCause(
        kind=cause_kind(Cause.FAIL_COUNT), subject=f"fail-count-{name}", resource=name, node=node.name, score=score
    )
    if count < INFINITY:
        detail = say("why.threshold", count=count, threshold=rsc.migration_threshold)
    elif name in list_waivable_bans(node.attributes):
        detail = say("why.banned-unless-last", resource=name)
    else:
        detail = say("why.banned-by-failure", resource=name)
    yield explanation.with_detail(cause, detail)
    yield from newest_failures(explanation.resources_sharing_failures(rsc), node.index)
    yield from _retry_causes(cluster, rsc, node)


def _related_failures(rsc: Resource, node: Node) -> Sequence[ExplainedCause]:
    """Return the resource's failures on the node, or else anywhere, or else those of its group or clone on the node."""
    parts = explanation.resources_sharing_failures(rsc)
    return (
        newest_failures(parts, node.index)
        or newest_failures(parts, None)
        or newest_failures(primitives(rsc.top), node.index)
    )


def _location_cause(cluster: Cluster, constraint_id: str, node: Node, score: int) -> ExplainedCause:
    """Return the cause for a location constraint. Health checks, files and `node-health-strategy` imply some."""
    if constraint_id == HEALTH_CHECK_META and explanation.find_constraint(cluster, constraint_id) is None:
        return ExplainedCause(kind=HEALTH_CHECK_META, node=node.name, score=score)
    if explanation.find_constraint(cluster, constraint_id) is not None:
        cause, detail = Cause.LOCATION, explanation.format_rule_attributes(cluster, constraint_id, node)
    elif constraint_id == service_files.LOCATION_ID:
        return ExplainedCause(kind="files", subject=constraint_id, node=node.name, score=score)
    else:
        cause, detail = Cause.HEALTH, explanation.format_health_attributes(node)
    return ExplainedCause(kind=cause_kind(cause), subject=constraint_id, node=node.name, score=score, detail=detail)


def _node_state_causes(plan: Schedule, node: Node) -> Iterator[ExplainedCause]:
    """Yield the reasons why a node cannot run any resource now."""
    is_disconnecting = node.remote_resource is not None and plan.placement.node_of(node.remote_resource) is None
    if node in (fence_reasons := find_unclean_nodes(plan)):
        yield fencing_cause(cause_kind(Cause.NODE_UNCLEAN), node.name, fence_reasons[node])
    if not node.online and not will_connect(plan, node):
        yield ExplainedCause(kind=cause_kind(Cause.NODE_OFFLINE), node=node.name)
    if node.standby:
        yield ExplainedCause(
            kind=cause_kind(Cause.STANDBY),
            subject="on-fail=standby" if node.standby_onfail else "standby",
            node=node.name,
        )
    if node.maintenance:
        yield ExplainedCause(kind=cause_kind(Cause.MAINTENANCE), subject="maintenance", node=node.name)
    if node.shutdown or is_disconnecting:
        yield ExplainedCause(kind=cause_kind(Cause.NODE_SHUTDOWN), subject="shutdown", node=node.name)
