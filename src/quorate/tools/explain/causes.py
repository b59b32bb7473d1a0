"""Builds an `Explanation` of one resource's placement from the reasons that the scheduler recorded.

Each cause (a `Because`) names its constraint, attribute, failure or option. `quorate explain` formats the result as
text or JSON.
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
from .explanation import FAILURE, Because, Explanation, NodeView, kind_of, newest_failures, of_fencing

__all__ = ["Because", "Explanation", "NodeView", "explain", "find", "main_cause"]

NO_NODE = kind_of(Cause.NO_NODE)
_OF_ALL_INSTANCES = (Cause.FAIL_COUNT, Cause.FAILURE)


def find(ws: WorkingSet, name: str) -> Resource | None:
    """Return the resource with this id. The plain name of an anonymous clone's primitive gives the clone."""
    found = ws.resource_by_id.get(name)
    if found is not None:
        return found
    first = ws.resource_by_id.get(f"{name}:0")
    return first.enclosing_clone if first is not None else None


def explain(done: Schedule, rsc: Resource, asked: frozenset[int] = frozenset()) -> Explanation:
    """Explain where a primitive runs, and why.

    `plan` must have been scheduled with `explained=True`, and `rsc` is a primitive of its working set. `visited` holds
    the indexes of the dependent resources whose explanation led to this one.
    """
    ws = done.working_set
    assert ws is not None
    chosen = rsc.assigned
    is_stopped = chosen is None or rsc.next_role <= Role.STOPPED
    result = Explanation(
        resource=rsc.id,
        role=rsc.role.text,
        running_on=[node.name for node in rsc.running_on],
        next_role=rsc.next_role.text,
        node=chosen.name if chosen is not None and not is_stopped else None,
        score=rsc.allowed.get(chosen.index) if chosen is not None else None,
    )
    recorded = _recorded(ws, rsc)
    for node in _nodes_for(ws, rsc):
        result.nodes.append(_view(ws, rsc, node, None if is_stopped else chosen, recorded))
    if is_stopped:
        result.not_running = list(stopped.why_stopped(ws, rsc, result))
    elif not will_run(rsc):  # this includes a running resource that may not keep running
        result.not_running = list(stopped.why_not_started(ws, rsc))
    elif chosen not in rsc.running_on and stopped.is_unsupported(rsc):
        result.not_running = [Because(kind="unsupported", resource=rsc.id)]
    elif chosen not in rsc.running_on:
        result.awaited = list(stopped.awaited(rsc))
    needed = _needed(done, rsc, result, asked | {rsc.index})
    if needed is not None:
        result.not_running = [needed, *(each for each in result.not_running if each.kind != NO_NODE)]
    if rsc.next_role is Role.UNPROMOTED and rsc.enclosing_clone is not None:
        result.not_promoted = list(stopped.why_not_promoted(ws, rsc.enclosing_clone))
    result.blocked = list(stopped.blocked(ws, rsc))
    named = {
        (each.subject, each.node)
        for each in (*result.blocked, *(cause for view in result.nodes for cause in view.because))
    }
    result.failures = [each for each in explanation.failures_of(rsc) if (each.subject, each.node) not in named]
    return result


def _nodes_for(ws: WorkingSet, rsc: Resource) -> list[Node]:
    """Return the nodes that a resource's explanation covers.

    A bundle's container node exists for its own instance, which runs nowhere else. That needs no explanation.
    """
    bundle = rsc.top_with_bundle.bundle
    own = (
        [each.node for each in bundle.replicas if each.child is rsc and each.node is not None]
        if bundle is not None
        else []
    )
    usual = own or [node for node in ws.ordered_nodes if not node.is_bundle_node]
    return [node for node in ws.ordered_nodes if node in usual or node in rsc.running_on or node is rsc.assigned]


def _needed(done: Schedule, rsc: Resource, view: Explanation, asked: frozenset[int]) -> Because | None:
    """Return the cause that a resource on which `rsc` depends does not run either, with the reason for that.

    In a chain of such dependencies, the last one is named.
    """
    ws = done.working_set
    assert ws is not None
    names = [each.resource for each in view.not_running if each.kind == "ordering"]
    if view.node is None or not will_run(rsc):
        names += _around(rsc)
    if view.node is None:
        names += [
            each.resource
            for node in view.nodes
            for each in node.because
            if each.kind == "colocation" and _forbids(each)
        ]
    for name in dict.fromkeys(names):
        other = ws.resource_by_id.get(name or "")
        parts = [] if other is None or stopped.is_within(rsc, other) else list(primitives(other))
        if any(map(will_run, parts)):
            continue
        asking = asked | {part.index for part in parts}
        for part in parts:
            cause = None if part.index in asked else main_cause(explain(done, part, asking), view.not_running)
            if cause is not None:
                return cause if cause.kind == "needs" else Because(kind="needs", resource=fail_name(part), behind=cause)
    return None


def _around(rsc: Resource) -> list[str]:
    """Return the ids of the container and the remote connection of a resource that runs inside a bundle."""
    bundle = rsc.top_with_bundle.bundle
    replicas = (
        [each for each in bundle.replicas if each.child is rsc] if bundle is not None and bundle.has_our_daemon else []
    )
    return [part.id for each in replicas for part in (each.container, each.remote) if part is not None]


def _forbids(cause: Because) -> bool:
    return cause.score is not None and cause.score <= -INFINITY


def main_cause(view: Explanation, told: Sequence[Because] = ()) -> Because | None:
    """Return the cause that best explains why a resource does not run.

    Causes in `reported` are skipped in `view.not_running`. Return None if no cause is left or the cause lies with other
    resources.
    """
    found = [each for each in view.not_running if each.kind != NO_NODE and each not in told]
    found += view.blocked
    closed = sorted((node for node in view.nodes if node.verdict in ("forbidden", "unavailable")), key=_remoteness)
    ruled_out = [each for node in closed for each in node.because]
    found += [each for each in ruled_out if each.kind == FAILURE]
    found += [each for each in ruled_out if each.kind != "colocation" and (each.score is None or _forbids(each))]
    return next(iter(found), None)


def _remoteness(node: NodeView) -> tuple[bool, bool]:
    """Sort the most informative nodes first: those that are online and on which the resource is allowed at all."""
    return node.score is None, any(each.kind in ("node-offline", "node-unclean") for each in node.because)


def _recorded(ws: WorkingSet, rsc: Resource) -> list[Reason]:
    """Return the reasons behind the resource's own scores. A colocation counts with the change that it caused, not its
    configured score.
    """
    found = [reason for reason in rsc.reasons if reason.cause is not Cause.COLOCATION]
    for holder in list(stopped.holders(rsc))[1:]:  # a failure of one instance applies to its whole clone
        found += [reason for reason in holder.reasons if reason.cause in _OF_ALL_INSTANCES]
    if rsc.blocked or stopped.unmanaged(ws, rsc) is None:
        found = [reason for reason in found if reason.cause is not Cause.UNMANAGED]
    if ws.ledger is not None:
        found += ws.ledger.of(rsc)
        if rsc.parent is not None:
            # bans on the parent; its location constraints are already among the instance's reasons
            found += [reason for reason in ws.ledger.of(rsc.parent) if reason.score <= -INFINITY]
    return found


def _view(ws: WorkingSet, rsc: Resource, node: Node, chosen: Node | None, recorded: list[Reason]) -> NodeView:
    score = rsc.allowed.get(node.index)
    because: list[Because] = []
    for reason in recorded:
        if reason.node == node.index:
            because += _value(ws, rsc, reason)
    because = list(dict.fromkeys(because))
    state = list(_node_state(node))
    if node is chosen:
        return NodeView(node=node.name, verdict="chosen", score=score, because=because)
    if state:
        return NodeView(node=node.name, verdict="unavailable", score=score, because=state + because)
    if score is None:
        because.append(Because(kind=kind_of(Cause.ASYMMETRIC), subject="symmetric-cluster", node=node.name))
        return NodeView(node=node.name, verdict="forbidden", score=None, because=because)
    if score < 0:
        return NodeView(node=node.name, verdict="forbidden", score=score, because=because)
    if chosen is not None:
        because.append(Because(kind=kind_of(Cause.BEST), node=chosen.name, score=rsc.allowed.get(chosen.index)))
    return NodeView(node=node.name, verdict="possible", score=score, because=because)


def _value(ws: WorkingSet, rsc: Resource, reason: Reason) -> Iterator[Because]:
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
            detail=f"{_number(count)} of migration-threshold {_number(failed.migration_threshold)}",
        )
        yield from explanation.newest_failures(explanation.kin(failed), reason.node)
    elif reason.cause is Cause.FAILURE:
        parts, others = explanation.kin(rsc), primitives(rsc.top)
        found = (
            newest_failures(parts, reason.node) or newest_failures(parts, None) or newest_failures(others, reason.node)
        )
        yield from found or [Because(kind=kind, subject=str(subject), resource=rsc.id, node=node, score=score)]
    elif reason.cause is Cause.LOCATION and node is not None:
        # not a configured constraint, so it comes from node-health-strategy
        if explanation.constraint(ws, str(subject)) is None:
            told = explanation.health_behind(ws.nodes[reason.node])
            yield Because(kind=kind_of(Cause.HEALTH), subject=str(subject), node=node, score=score, detail=told)
        else:
            told = explanation.attributes_behind(ws, str(subject), ws.nodes[reason.node])
            yield Because(kind=kind, subject=str(subject), node=node, score=score, detail=told)
    elif reason.cause is Cause.UTILIZATION and node is not None:
        yield Because(kind=kind, node=node, score=score, detail=explanation.shortage(rsc, ws.nodes[reason.node]))
    elif reason.cause not in (Cause.BEST, Cause.NO_NODE):
        yield Because(kind=kind, subject=None if subject is None else str(subject), node=node, score=score)


def _number(value: int) -> str:
    return "INFINITY" if value >= INFINITY else str(value)


def _node_state(node: Node) -> Iterator[Because]:
    """Yield the reasons why a node cannot run any resource now."""
    if node_available(node):
        return
    if node.unclean:
        yield of_fencing(kind_of(Cause.NODE_UNCLEAN), node.name, node.fence_reason)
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
