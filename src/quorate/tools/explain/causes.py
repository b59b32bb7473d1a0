"""Builds an `Explanation` of one resource's placement from the reasons that the scheduler recorded.

Each cause (an `ExplainedCause`) names its constraint, attribute, failure or option. `quorate explain` formats the
result as text or JSON. `ws` is the scheduler's working set (the unpacked CIB), and a `view` is the `Explanation` of one
primitive.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.core.scheduler.facts.failcounts import fail_count, fail_name
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.placement.colocations import node_available
from quorate.core.scheduler.working_set import Colocation, Node, Resource, Role, WorkingSet
from quorate.core.scheduler.working_set.reasons import Cause, Reason
from quorate.model.values import INFINITY

from . import explanation, stopped
from .explanation import FAILURE, Because, Explanation, NodeView, fencing_cause, kind_of, newest_failures

__all__ = ["Because", "Explanation", "NodeView", "explain", "find", "main_cause"]

NO_NODE = kind_of(Cause.NO_NODE)
_CLONE_WIDE_CAUSES = (Cause.FAIL_COUNT, Cause.FAILURE)


def find(ws: WorkingSet, name: str) -> Resource | None:
    """Return the resource with this id. The plain name of an anonymous clone's primitive gives the clone."""
    rsc = ws.resource_by_id.get(name)
    if rsc is not None:
        return rsc
    first = ws.resource_by_id.get(f"{name}:0")
    return first.enclosing_clone if first is not None else None


def explain(plan: Schedule, rsc: Resource, visited: frozenset[int] = frozenset()) -> Explanation:
    """Explain where a primitive runs, and why.

    `plan` must have been scheduled with `explained=True`, and `rsc` is a primitive of its working set. `visited` holds
    the indexes of the dependent resources whose explanation led to this one.
    """
    ws = plan.working_set
    assert ws is not None
    assigned = rsc.assigned
    is_stopped = assigned is None or rsc.next_role <= Role.STOPPED
    result = Explanation(
        resource=rsc.id,
        role=rsc.role.text,
        running_on=[node.name for node in rsc.running_on],
        next_role=rsc.next_role.text,
        node=assigned.name if assigned is not None and not is_stopped else None,
        score=rsc.allowed.get(assigned.index) if assigned is not None else None,
    )
    recorded = _recorded_reasons(ws, rsc)
    for node in _nodes_for(ws, rsc):
        result.nodes.append(_node_view(ws, rsc, node, None if is_stopped else assigned, recorded))
    if is_stopped:
        result.not_running = list(stopped.why_stopped(ws, rsc, result))
    elif not will_run(rsc):  # this includes a running resource that may not keep running
        result.not_running = list(stopped.why_not_started(ws, rsc))
    elif assigned not in rsc.running_on and stopped.is_unsupported(rsc):
        result.not_running = [Because(kind="unsupported", resource=rsc.id)]
    elif assigned not in rsc.running_on:
        result.awaited = list(stopped.start_prerequisites(rsc))
    dependency_cause = _dependency_cause(plan, rsc, result, visited | {rsc.index})
    if dependency_cause is not None:
        result.not_running = [dependency_cause, *(cause for cause in result.not_running if cause.kind != NO_NODE)]
    if rsc.next_role is Role.UNPROMOTED and rsc.enclosing_clone is not None:
        result.not_promoted = list(stopped.why_not_promoted(ws, rsc.enclosing_clone))
    result.blocked = list(stopped.why_blocked(ws, rsc))
    reported = {
        (cause.subject, cause.node)
        for cause in (*result.blocked, *(cause for view in result.nodes for cause in view.because))
    }
    result.failures = [cause for cause in explanation.failures_of(rsc) if (cause.subject, cause.node) not in reported]
    return result


def _nodes_for(ws: WorkingSet, rsc: Resource) -> list[Node]:
    """Return the nodes that a resource's explanation covers.

    A bundle's container node exists for its own instance, which runs nowhere else. That needs no explanation.
    """
    bundle = rsc.top_with_bundle.bundle
    container_nodes = (
        [replica.node for replica in bundle.replicas if replica.child is rsc and replica.node is not None]
        if bundle is not None
        else []
    )
    candidates = container_nodes or [node for node in ws.ordered_nodes if not node.is_bundle_node]
    return [node for node in ws.ordered_nodes if node in candidates or node in rsc.running_on or node is rsc.assigned]


def _dependency_cause(plan: Schedule, rsc: Resource, view: Explanation, visited: frozenset[int]) -> Because | None:
    """Return the cause that a resource on which `rsc` depends does not run either, with the reason for that.

    In a chain of such dependencies, the last one is named.
    """
    ws = plan.working_set
    assert ws is not None
    names = [cause.resource for cause in view.not_running if cause.kind == "ordering"]
    if view.node is None or not will_run(rsc):
        names += _bundle_dependencies(rsc)
    if view.node is None:
        names += [
            cause.resource
            for node in view.nodes
            for cause in node.because
            if cause.kind == "colocation" and _forbids(cause)
        ]
    for name in dict.fromkeys(names):
        other = ws.resource_by_id.get(name or "")
        parts = [] if other is None or stopped.is_within(rsc, other) else list(primitives(other))
        if any(map(will_run, parts)):
            continue
        now_visited = visited | {part.index for part in parts}
        for part in parts:
            cause = None if part.index in visited else main_cause(explain(plan, part, now_visited), view.not_running)
            if cause is not None:
                return cause if cause.kind == "needs" else Because(kind="needs", resource=fail_name(part), behind=cause)
    return None


def _bundle_dependencies(rsc: Resource) -> list[str]:
    """Return the ids of the container and the remote connection of a resource that runs inside a bundle."""
    bundle = rsc.top_with_bundle.bundle
    replicas = (
        [replica for replica in bundle.replicas if replica.child is rsc]
        if bundle is not None and bundle.has_our_daemon
        else []
    )
    return [part.id for replica in replicas for part in (replica.container, replica.remote) if part is not None]


def _forbids(cause: Because) -> bool:
    return cause.score is not None and cause.score <= -INFINITY


def main_cause(view: Explanation, reported: Sequence[Because] = ()) -> Because | None:
    """Return the cause that best explains why a resource does not run.

    Causes in `reported` are skipped in `view.not_running`. Return None if no cause is left or the cause lies with other
    resources.
    """
    candidates = [cause for cause in view.not_running if cause.kind != NO_NODE and cause not in reported]
    candidates += view.blocked
    excluded_nodes = sorted(
        (node for node in view.nodes if node.verdict in ("forbidden", "unavailable")), key=_relevance_key
    )
    ruled_out = [cause for node in excluded_nodes for cause in node.because]
    candidates += [cause for cause in ruled_out if cause.kind == FAILURE]
    candidates += [
        cause for cause in ruled_out if cause.kind != "colocation" and (cause.score is None or _forbids(cause))
    ]
    return next(iter(candidates), None)


def _relevance_key(node: NodeView) -> tuple[bool, bool]:
    """Sort the most informative nodes first: those that are online and on which the resource is allowed at all."""
    return node.score is None, any(cause.kind in ("node-offline", "node-unclean") for cause in node.because)


def _recorded_reasons(ws: WorkingSet, rsc: Resource) -> list[Reason]:
    """Return the reasons behind the resource's own scores. A colocation counts with the change that it caused, not its
    configured score.
    """
    reasons = [reason for reason in rsc.reasons if reason.cause is not Cause.COLOCATION]
    for ancestor in list(stopped.self_and_ancestors(rsc))[1:]:  # a failure of one instance applies to its whole clone
        reasons += [reason for reason in ancestor.reasons if reason.cause in _CLONE_WIDE_CAUSES]
    if rsc.blocked or stopped.why_unmanaged(ws, rsc) is None:
        reasons = [reason for reason in reasons if reason.cause is not Cause.UNMANAGED]
    if ws.ledger is not None:
        reasons += ws.ledger.reasons_for(rsc)
        if rsc.parent is not None:
            # bans on the parent; its location constraints are already among the instance's reasons
            reasons += [reason for reason in ws.ledger.reasons_for(rsc.parent) if reason.score <= -INFINITY]
    return reasons


def _node_view(ws: WorkingSet, rsc: Resource, node: Node, assigned: Node | None, recorded: list[Reason]) -> NodeView:
    score = rsc.allowed.get(node.index)
    because: list[Because] = []
    for reason in recorded:
        if reason.node == node.index:
            because += _to_causes(ws, rsc, reason)
    because = list(dict.fromkeys(because))
    state = list(_node_state(node))
    if node is assigned:
        return NodeView(node=node.name, verdict="chosen", score=score, because=because)
    if state:
        return NodeView(node=node.name, verdict="unavailable", score=score, because=state + because)
    if score is None:
        because.append(Because(kind=kind_of(Cause.ASYMMETRIC), subject="symmetric-cluster", node=node.name))
        return NodeView(node=node.name, verdict="forbidden", score=None, because=because)
    if score < 0:
        return NodeView(node=node.name, verdict="forbidden", score=score, because=because)
    if assigned is not None:
        because.append(Because(kind=kind_of(Cause.BEST), node=assigned.name, score=rsc.allowed.get(assigned.index)))
    return NodeView(node=node.name, verdict="possible", score=score, because=because)


def _to_causes(ws: WorkingSet, rsc: Resource, reason: Reason) -> Iterator[Because]:
    """Convert one of the scheduler's reasons to the causes that are shown for it."""
    node = ws.nodes[reason.node].name if reason.node >= 0 else None
    kind, subject, score = kind_of(reason.cause), reason.subject, reason.score
    if isinstance(subject, Colocation):
        other = subject.primary if stopped.is_within(rsc, subject.dependent) else subject.dependent
        yield Because(
            kind=kind,
            subject=subject.id,
            resource=other.id,
            node=node,
            score=score,
            detail=None if subject.explicit else "implied",
        )
    elif isinstance(subject, Resource):
        yield Because(kind=kind, subject=subject.id, resource=subject.id, node=node, score=score)
    elif reason.cause is Cause.STICKINESS:
        yield Because(kind=kind, subject="resource-stickiness", resource=rsc.id, node=node, score=score)
    elif reason.cause is Cause.FAIL_COUNT:
        failed = ws.resource_by_id.get(str(subject), rsc)
        count = fail_count(ws, ws.nodes[reason.node], failed).count
        yield Because(
            kind=kind,
            subject=f"fail-count-{fail_name(failed)}",
            resource=fail_name(failed),
            node=node,
            score=score,
            detail=f"{_format_count(count)} of migration-threshold {_format_count(failed.migration_threshold)}",
        )
        yield from explanation.newest_failures(explanation.failure_group(failed), reason.node)
    elif reason.cause is Cause.FAILURE:
        parts, others = explanation.failure_group(rsc), primitives(rsc.top)
        failures = (
            newest_failures(parts, reason.node) or newest_failures(parts, None) or newest_failures(others, reason.node)
        )
        yield from failures or [Because(kind=kind, subject=str(subject), resource=rsc.id, node=node, score=score)]
    elif reason.cause is Cause.LOCATION and node is not None:
        # not a configured constraint, so it comes from node-health-strategy
        if explanation.find_constraint(ws, str(subject)) is None:
            detail = explanation.format_health_attributes(ws.nodes[reason.node])
            yield Because(kind=kind_of(Cause.HEALTH), subject=str(subject), node=node, score=score, detail=detail)
        else:
            detail = explanation.format_rule_attributes(ws, str(subject), ws.nodes[reason.node])
            yield Because(kind=kind, subject=str(subject), node=node, score=score, detail=detail)
    elif reason.cause is Cause.UTILIZATION and node is not None:
        yield Because(kind=kind, node=node, score=score, detail=explanation.format_shortage(rsc, ws.nodes[reason.node]))
    elif reason.cause not in (Cause.BEST, Cause.NO_NODE):
        yield Because(kind=kind, subject=None if subject is None else str(subject), node=node, score=score)


def _format_count(value: int) -> str:
    return "INFINITY" if value >= INFINITY else str(value)


def _node_state(node: Node) -> Iterator[Because]:
    """Yield the reasons why a node cannot run any resource now."""
    if node_available(node):
        return
    if node.unclean:
        yield fencing_cause(kind_of(Cause.NODE_UNCLEAN), node.name, node.fence_reason)
    if not node.online:
        yield Because(kind=kind_of(Cause.NODE_OFFLINE), node=node.name)
    if node.standby:
        yield Because(
            kind=kind_of(Cause.STANDBY), subject="on-fail=standby" if node.standby_onfail else "standby", node=node.name
        )
    if node.maintenance:
        yield Because(kind=kind_of(Cause.MAINTENANCE), subject="maintenance", node=node.name)
    if node.shutdown:
        yield Because(kind=kind_of(Cause.NODE_SHUTDOWN), subject="shutdown", node=node.name)
