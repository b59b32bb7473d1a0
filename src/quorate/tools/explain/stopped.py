"""Finds out why a resource does not run, what its start waits for, and what keeps the cluster from acting on it.

The module `causes` calls these functions to fill in an `Explanation` for `quorate explain`. Each result is an
`ExplainedCause`, which describes one cause. The scheduler's `rank_stop_causes` finds and ranks the causes that do not
depend on the table of nodes.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.scheduler import waits
from quorate.core.scheduler.cluster import Cause, Cluster, Node, Resource, Role
from quorate.core.scheduler.cluster.queries import is_unsupported_connection, lineage_of
from quorate.core.scheduler.constraints import Order, TicketConstraint
from quorate.core.scheduler.outcome import (
    departed_node_running,
    find_unclean_nodes,
    format_departed_node_advice,
)
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.sightings import list_confirmed_nodes
from quorate.core.scheduler.stop_causes import StopCause, StopKind, find_disabled_owner, rank_stop_causes
from quorate.model.addresses.reports import AddressTrouble
from quorate.model.cib.resolved import META
from quorate.model.options.cluster import REFUSED, TWO_NODE_DEFENCE_OPTION
from quorate.model.values import INFINITY, is_true

from . import drbd, explanation
from .explanation import FAILURE, ExplainedCause, Explanation, cause_kind, fencing_cause

_SETTING_KINDS = (StopKind.DISABLED, StopKind.FAILURE_POLICY, StopKind.STOP_ALL, StopKind.TICKET)
# These are not shown for a resource that a setting keeps stopped.
_CIRCUMSTANCE_KINDS = (StopKind.NO_QUORUM, StopKind.CLONE_LIMIT, StopKind.ADDRESS, StopKind.SHUTDOWN_LOCK)
_START_KINDS = (StopKind.NO_QUORUM, StopKind.NO_FENCE_DEVICE, StopKind.UNPROTECTED, StopKind.ORDER)
# With only these, the explanation goes on to sum up the table of nodes.
_PARTIAL_KINDS = (StopKind.NO_FENCE_DEVICE, StopKind.SHUTDOWN_LOCK)


def option_owner(rsc: Resource, option: str) -> Resource:
    """Return the resource or ancestor on which a meta attribute is written. For a default, return the outermost."""
    while rsc.parent is not None and option in rsc.parent.meta and option not in rsc.definition.own_values(META):
        rsc = rsc.parent
    return rsc


def disabling_resource(rsc: Resource) -> Resource | None:
    """Return the resource or enclosing resource whose target-role keeps `rsc` stopped, if there is one."""
    owner = find_disabled_owner(rsc)
    return None if owner is None else option_owner(owner, "target-role")


def why_stopped(plan: Schedule, rsc: Resource, placement: Explanation) -> Iterator[ExplainedCause]:
    """Yield why a resource is not meant to run: the setting that stops it, or that no node is left for it."""
    causes = _select_causes(plan, rsc)
    for cause in causes:
        yield from _convert_cause(plan, rsc, cause)
    is_explained = any(cause.kind not in _PARTIAL_KINDS for cause in causes)
    if not is_explained or plan.placement.node_of(rsc) is None:
        if not is_explained and all(node.verdict in ("forbidden", "unavailable") for node in placement.nodes):
            yield _common_exclusion_cause(rsc, placement) or ExplainedCause(kind=cause_kind(Cause.NO_NODE))
        for ancestor in lineage_of(rsc):
            for colocation in plan.constraints.by_dependent.get(ancestor, ()):
                if colocation.primary_role is Role.PROMOTED and colocation.score >= INFINITY:
                    if colocation.primary.clone is not None and not _has_promoted(plan, colocation.primary):
                        yield from drbd.causes_of(plan, colocation.primary)
                    yield from why_not_promoted(plan, colocation.primary)


def _select_causes(plan: Schedule, rsc: Resource) -> list[StopCause]:
    """Return the ranked causes, without those that add nothing to the first."""
    kinds = {*_SETTING_KINDS, StopKind.REMOVED, StopKind.NO_FENCE_DEVICE, *_CIRCUMSTANCE_KINDS}
    if not rsc.managed:
        kinds.remove(StopKind.SHUTDOWN_LOCK)  # The return of its node would not start it.
    causes = rank_stop_causes(plan, rsc, kinds)
    if not causes:
        return []
    hidden_kinds = {StopKind.CLONE_LIMIT}
    if causes[0].kind in _SETTING_KINDS:
        hidden_kinds.update(_CIRCUMSTANCE_KINDS)
    if plan.placement.node_of(rsc) is not None:
        hidden_kinds.add(StopKind.NO_FENCE_DEVICE)
    return [causes[0], *(cause for cause in causes[1:] if cause.kind not in hidden_kinds)]


def _convert_cause(plan: Schedule, rsc: Resource, cause: StopCause) -> Iterator[ExplainedCause]:
    """Yield what `quorate explain` shows for one of the ranked causes."""
    match cause:
        case StopCause(kind=StopKind.DISABLED, resource=Resource() as disabled):
            owner = option_owner(disabled, "target-role")
            yield ExplainedCause(kind=cause_kind(Cause.TARGET_ROLE), subject="target-role", resource=owner.id)
        case StopCause(kind=StopKind.FAILURE_POLICY):
            latest_failures = explanation.newest_failures(explanation.resources_sharing_failures(rsc), None)
            node_name = latest_failures[0].node if latest_failures else None
            yield ExplainedCause(kind="on-fail", subject=cause.setting, resource=rsc.id, node=node_name)
        case StopCause(kind=StopKind.STOP_ALL):
            yield ExplainedCause(kind=cause_kind(Cause.OPTION), subject="stop-all-resources")
        case StopCause(ticket=TicketConstraint() as ticket):
            yield ticket_cause(ticket)
        case StopCause(kind=StopKind.REMOVED):
            yield ExplainedCause(kind=cause_kind(Cause.REMOVED), resource=rsc.id)
        case StopCause(kind=StopKind.NO_QUORUM):
            policy = plan.cluster.quorum_policy.value
            yield ExplainedCause(kind=cause_kind(Cause.QUORUM), subject="no-quorum-policy", detail=policy)
        case StopCause(kind=StopKind.CLONE_LIMIT, resource=Resource() as clone):
            limit = clone.clone.clone_max if clone.clone is not None else 0
            yield ExplainedCause(
                kind=cause_kind(Cause.CLONE_LIMIT), subject="clone-max", resource=clone.id, score=limit
            )
        case StopCause(kind=StopKind.NO_FENCE_DEVICE):
            yield ExplainedCause(
                kind=cause_kind(Cause.FENCING), subject="fencing-enabled", detail="no fencing device is configured"
            )
        case StopCause(kind=StopKind.UNPROTECTED):
            yield ExplainedCause(
                kind=cause_kind(Cause.UNDEFENDED), subject=TWO_NODE_DEFENCE_OPTION, resource=rsc.id, detail=REFUSED
            )
        case StopCause(node=Node() as node, trouble=AddressTrouble() as trouble):
            yield explanation.address_cause(rsc, node.name, trouble)
        case StopCause(order=Order() as order, resource=Resource() as first):
            yield from _order_causes(plan, order, first)
        case StopCause(kind=StopKind.SHUTDOWN_LOCK, node=Node() as node):
            yield ExplainedCause(kind=cause_kind(Cause.SHUTDOWN_LOCK), resource=rsc.id, node=node.name)
        case _:
            raise AssertionError(f"`quorate explain` has no words for {cause.kind}")


def _order_causes(plan: Schedule, order: Order, first: Resource) -> Iterator[ExplainedCause]:
    if order.firsts_min and first.parent is not None and first.parent.clone is not None:
        yield explanation.clone_min_cause(plan, order.id, first.parent, order.firsts_min)
    else:
        yield ExplainedCause(kind=cause_kind(Cause.ORDERING), subject=order.id, resource=first.id)
        if order.first_task == "promote":
            yield from why_not_promoted(plan, first)


def _has_promoted(plan: Schedule, clone: Resource) -> bool:
    return plan.placement.role_of(clone) is Role.PROMOTED


def _common_exclusion_cause(rsc: Resource, placement: Explanation) -> ExplainedCause | None:
    """Return a summary cause if the resource has failed on every available node, or is banned from each.

    Return None if the causes differ from node to node.
    """
    available_nodes = [node for node in placement.nodes if node.verdict == "forbidden"]
    failures_by_node = [[cause for cause in node.causes if cause.kind == FAILURE] for node in available_nodes]
    if failures_by_node and all(failures_by_node):
        latest_failures = [node_causes[0] for node_causes in failures_by_node]
        # a single failure that counts for all nodes
        if len({(cause.subject, cause.node) for cause in latest_failures}) == 1 < len(latest_failures):
            return max(latest_failures, key=lambda cause: len(cause.detail or ""))
        # the same choice as in the summary of `quorate doctor`
        newest_failure = max(
            rsc.failures, key=lambda operation: (operation.task == "stop", operation.last_change or 0), default=None
        )
        underlying_cause = next(
            (
                cause
                for cause in latest_failures
                if newest_failure is not None and cause.node == newest_failure.node.name
            ),
            latest_failures[0],
        )
        return ExplainedCause(kind="failed", resource=rsc.id, underlying_cause=underlying_cause)
    bans_by_node = [
        [cause for cause in node.causes if cause.kind == "location" and cause.score == -INFINITY]
        for node in available_nodes
    ]
    if bans_by_node and all(bans_by_node):
        names = dict.fromkeys(cause.subject or "" for node_causes in bans_by_node for cause in node_causes[:1])
        return ExplainedCause(kind="forbidden", subject=", ".join(names), resource=rsc.id)
    return None


def is_unsupported(rsc: Resource) -> bool:
    """Return whether the resource is of a kind that quorate can schedule but not run (see `model/cib/unsupported`)."""
    bundle = rsc.top_with_bundle.bundle
    unsupported_replicas = bundle.replicas if bundle is not None and not bundle.has_quorate_daemon else []
    return is_unsupported_connection(rsc) or any(
        is_within(rsc, replica.child) for replica in unsupported_replicas if replica.child is not None
    )


def start_prerequisites(plan: Schedule, rsc: Resource) -> Iterator[ExplainedCause]:
    """Yield what must happen before the start: the fencing of nodes, and connections to remote nodes.

    If one of them fails, the resource does not start.
    """
    for awaited in waits.find_start_prerequisites(plan, rsc):
        if isinstance(awaited, Resource):
            yield ExplainedCause(kind="connection", resource=awaited.id)
        else:
            yield fencing_cause(cause_kind(Cause.FENCING), awaited.name, find_unclean_nodes(plan).get(awaited))


def why_not_promoted(plan: Schedule, clone: Resource) -> Iterator[ExplainedCause]:
    """Yield why no instance of a clone is promoted.

    Yield nothing if an instance is promoted, or if the obstacle is already reported for the individual nodes.
    """
    clone_state = clone.clone
    if clone_state is None or not clone.promotable or _has_promoted(plan, clone) or not clone_state.promoted_max:
        return
    for constraint in plan.constraints.tickets.get(clone, ()):
        if constraint.role is Role.PROMOTED and not constraint.is_met:
            yield ticket_cause(constraint)
    for attribute, detail in explanation.promotion_score_problems(plan, clone):
        yield ExplainedCause(kind="not-promoted", subject=attribute, resource=clone.id, detail=detail)


def ticket_cause(constraint: TicketConstraint) -> ExplainedCause:
    return ExplainedCause(
        kind=cause_kind(Cause.TICKET),
        subject=constraint.id,
        resource=constraint.ticket.id,
        detail="in standby" if constraint.ticket.granted else "not granted",
    )


def _freeze_cause(plan: Schedule, rsc: Resource) -> ExplainedCause | None:
    """Return the cause if the resource is frozen because this site has lost a ticket with loss-policy=freeze."""
    tickets = (constraint for ancestor in lineage_of(rsc) for constraint in plan.constraints.tickets.get(ancestor, ()))
    return next(
        (
            ticket_cause(constraint)
            for constraint in tickets
            if constraint.loss_policy == "freeze" and not constraint.ticket.granted
        ),
        None,
    )


def why_not_started(plan: Schedule, rsc: Resource) -> Iterator[ExplainedCause]:
    """Yield why a resource that is assigned to a node does not start."""
    causes = rank_stop_causes(plan, rsc, _START_KINDS)
    for cause in causes:
        yield from _convert_cause(plan, rsc, cause)
    if not causes and (obstacle := waits.format_start_obstacle(plan, rsc)) is not None:
        yield ExplainedCause(kind=cause_kind(Cause.BLOCKED), resource=rsc.id, detail=obstacle)


def why_blocked(plan: Schedule, rsc: Resource) -> Iterator[ExplainedCause]:
    """Yield what keeps the cluster from acting on a resource, and whether it is active on several nodes."""
    # A node that left or was lost, and on which the resource may still be running.
    departed_node = departed_node_running(rsc)
    assignment = plan.placement.assignments[rsc]
    if assignment.blocked and departed_node is not None:
        yield ExplainedCause(
            kind=cause_kind(Cause.BLOCKED),
            resource=rsc.id,
            node=departed_node.name,
            detail=format_departed_node_advice(departed_node),
        )
    elif assignment.blocked and not rsc.failures and (freeze_cause := _freeze_cause(plan, rsc)) is not None:
        yield freeze_cause
    elif assignment.blocked and (obstacle := _format_awaited(plan, rsc)):
        yield ExplainedCause(kind=cause_kind(Cause.BLOCKED), resource=rsc.id, detail=obstacle)
    elif assignment.blocked:
        last_failure = rsc.failures[-1] if rsc.failures else None
        if last_failure is None:
            yield ExplainedCause(kind=cause_kind(Cause.BLOCKED), resource=rsc.id)
        else:
            cause = ExplainedCause(
                kind=cause_kind(Cause.BLOCKED), subject=last_failure.key, resource=rsc.id, node=last_failure.node.name
            )
            yield explanation.with_result(cause, last_failure)
    elif not assignment.managed and (unmanaged_cause := why_unmanaged(plan.cluster, rsc)) is not None:
        yield unmanaged_cause
    if len(confirmed_nodes := list_confirmed_nodes(rsc)) > 1:
        yield ExplainedCause(
            kind=cause_kind(Cause.MULTIPLE_ACTIVE),
            subject=f"multiple-active={rsc.multiple_active.value}",
            resource=rsc.id,
            detail=", ".join(node.name for node in confirmed_nodes),
        )


def _format_awaited(plan: Schedule, rsc: Resource) -> str:
    """Return the dependent or the joining node for which a blocked resource waits, or "" if its own failure blocks it."""
    dependent = waits.find_blocked_dependent(plan, rsc)
    if dependent is not None:
        return f"{dependent.history_id} needs it, and cannot be stopped"
    joining_names = [node.name for node in plan.cluster.nodes if node.pending] if rsc.serves_while_blocked else []
    return f"it waits for {', '.join(joining_names)} to join" if joining_names else ""


def why_unmanaged(cluster: Cluster, rsc: Resource) -> ExplainedCause | None:
    """Return the setting that tells the cluster to leave the resource alone.

    Return None if there is none. If the resource is unmanaged nevertheless, another cause explains it.
    """
    if cluster.maintenance_mode:
        return ExplainedCause(kind=cause_kind(Cause.MAINTENANCE), subject="maintenance-mode")
    if rsc.maintenance:
        node = next((node.name for node in rsc.running_on if node.maintenance), None)
        if node is not None:
            return ExplainedCause(kind=cause_kind(Cause.MAINTENANCE), subject="maintenance", node=node)
        return ExplainedCause(
            kind=cause_kind(Cause.UNMANAGED), subject="maintenance", resource=option_owner(rsc, "maintenance").id
        )
    if not rsc.removed and not is_true(rsc.meta.get("is-managed", "true")):
        return ExplainedCause(
            kind=cause_kind(Cause.UNMANAGED), subject="is-managed", resource=option_owner(rsc, "is-managed").id
        )
    return None


def is_within(rsc: Resource, ancestor: Resource) -> bool:
    """Return whether `rsc` is `ancestor` or is nested in it."""
    return ancestor in lineage_of(rsc)
