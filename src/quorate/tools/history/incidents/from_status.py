"""Reconstructs recent cluster events from the current status, so that they can be grouped into incidents.

Each event, such as a failed action or a lost node, becomes a `Fact`. Facts normally come from a node's recorded log.
This module serves callers that have no recording, such as the web console. The status section holds the last operation
of each kind for each resource and node, with times in whole seconds. Fencings and node losses have their own histories.
The status no longer says what ran on a lost or fenced node, so a resource that was started elsewhere afterwards is
assumed to have run there.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec
from lxml import etree

from quorate.core.incidents.entries import STATE_CHANGING_OPERATIONS, facts_of_entry, summarize_configuration
from quorate.core.incidents.grouping import LOSS_RESOLVED_KINDS
from quorate.core.scheduler.working_set import WorkingSet
from quorate.model import entries
from quorate.model.cib.copies import multiple_active_findings
from quorate.model.cib.failures import failed_resource, is_fencing_requested
from quorate.model.cib.status import PENDING
from quorate.model.cib.status_marks import exit_reason
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import Fact, FactKind, Placement
from quorate.model.messages.protocol import FenceRecord, NodeLoss, StatusReply
from quorate.model.state.fencings import MANUAL_DEVICE

FAILOVER_WINDOW_NS = 120 * SECOND  # a start on another node this soon after a node's loss is part of the failover
# operations that imply that the resource was running
_OPERATIONS_ON_RUNNING = frozenset({"stop", "demote", "monitor"})
# The order of facts that have the same time.
_SAME_TIME_ORDER = (
    FactKind.NODE_LOST,
    FactKind.FENCING_REQUESTED,
    FactKind.NODE_REJOINED,
    FactKind.MULTIPLE_ACTIVE,
    FactKind.ACTION_FAILED,
    FactKind.ACTION_STARTED,
    FactKind.ACTION_COMPLETED,
)


def facts_from_status(reply: StatusReply, ws: WorkingSet) -> list[Fact]:
    """Return the facts that the status still holds, in time order, with the configuration first.

    The `key` of a fact about a node's loss is the node's boot id.
    """
    actions = list(_history_facts(ws.cib))
    all_facts = [
        *actions,
        *_duplicate_facts(ws.cib),
        *_fencing_facts(reply.fences),
        *_node_facts(reply),
        *_rejoin_facts(reply, actions),
    ]
    latest_at = max((fact.at for fact in all_facts), default=0)
    all_facts = [fact if fact.at else msgspec.structs.replace(fact, at=latest_at) for fact in all_facts]
    resolved_seconds = {fact.at // SECOND for fact in all_facts if fact.kind in LOSS_RESOLVED_KINDS}
    loss_seconds = {fact.at // SECOND for fact in all_facts if fact.kind is FactKind.NODE_LOST} - resolved_seconds
    all_facts.sort(key=lambda fact: _sort_key(fact, loss_seconds))
    summary = summarize_configuration(ws, with_placements=False)
    initial_summary = msgspec.structs.replace(
        summary,
        single_instance=frozenset(),
        placements=frozenset(_initial_placements(all_facts, summary.single_instance)),
    )
    return [
        Fact(
            at=min((fact.at for fact in all_facts), default=0),
            kind=FactKind.CONFIGURATION,
            configuration=initial_summary,
        ),
        *all_facts,
    ]


def _sort_key(fact: Fact, loss_seconds: set[int]) -> tuple[int, bool, int, int]:
    """Return the sort key of a fact. Times are accurate only to the second.

    `loss_seconds` holds each second in which a node was lost but not yet fenced or otherwise known to be off. A
    failover cannot have begun that early, so the resource actions of that second are sorted before the loss.
    """
    second = fact.at // SECOND
    sorts_last_in_second = not (second in loss_seconds and fact.resource)
    return (
        second,
        sorts_last_in_second,
        fact.at,
        _SAME_TIME_ORDER.index(fact.kind) if fact.kind in _SAME_TIME_ORDER else len(_SAME_TIME_ORDER),
    )


def _history_facts(cib: etree._Element) -> Iterator[Fact]:
    """Yield the facts in the operation history.

    A pending action has no time yet and gets the time 0. Nothing counts as pending on an offline node.
    """
    for state in cib.iterfind("status/node_state"):
        for resource in state.iterfind("lrm/lrm_resources/lrm_resource"):
            seen_operations: set[tuple[str | None, str | None]] = set()  # a failure may be recorded twice
            for record in resource.iterchildren("lrm_rsc_op"):
                operation_id = record.get("operation"), record.get("call-id")
                started_at = _int_attribute(record, "last-rc-change") * SECOND
                is_pending = state.get("crmd") == "online" and record.get("op-status") == str(PENDING)
                if (started_at or is_pending) and operation_id not in seen_operations:
                    seen_operations.add(operation_id)
                    yield from _action_facts(started_at, _action_result(record, resource, state.get("uname") or ""))


def _action_facts(started_at: int, result: entries.ActionResult) -> Iterator[Fact]:
    start_fact = Fact(
        at=started_at,
        kind=FactKind.ACTION_STARTED,
        node=result.node,
        resource=result.resource,
        operation=result.operation,
        key=result.key,
        is_device=result.agent_class == "stonith",
    )
    if result.operation in STATE_CHANGING_OPERATIONS and not result.interval_ms:
        yield start_fact
    if result.status != PENDING:
        yield from facts_of_entry(started_at + result.execution_ms * MILLISECOND, result)


def _action_result(record: etree._Element, resource: etree._Element, node: str) -> entries.ActionResult:
    """Convert an `lrm_rsc_op` record of the status section to an action result."""
    return entries.ActionResult(
        key=record.get("transition-key") or "",
        node=node,
        executor=node,
        resource=resource.get("id") or "",
        agent_class=resource.get("class") or "",
        provider=resource.get("provider"),
        agent=resource.get("type") or "",
        operation=record.get("operation") or "",
        interval_ms=_int_attribute(record, "interval"),
        rc=_int_attribute(record, "rc-code"),
        status=_int_attribute(record, "op-status"),
        call_id=_int_attribute(record, "call-id"),
        reason=record.get("exit-reason") or "",
        execution_ms=_int_attribute(record, "exec-time"),
        localized_reason=entries.localized_field(exit_reason(record)),
    )


def _int_attribute(record: etree._Element, name: str) -> int:
    try:
        return int(record.get(name) or 0)
    except ValueError:
        return 0


def _duplicate_facts(cib: etree._Element) -> Iterator[Fact]:
    """Yield a fact for each resource that was found running on several nodes."""
    for duplicate in multiple_active_findings(cib):
        at = duplicate.at * SECOND
        yield Fact(
            at=at,
            kind=FactKind.MULTIPLE_ACTIVE,
            node=duplicate.recording_nodes[0],
            resource=duplicate.resource,
            operation="monitor",
            nodes=duplicate.nodes,
        )


def _fencing_facts(fences: Iterable[FenceRecord]) -> Iterator[Fact]:
    for fence in fences:
        request = entries.FenceRequest(
            id=fence.id,
            target=fence.target,
            boot_id=fence.boot_id,
            action=fence.action,
            origin=fence.origin,
            client=fence.client,
            executor=fence.executor,
            devices=(),
            timeout_ms=0,
            delay_ms=0,
            cause=fence.cause,
            at=fence.began_at,
            localized_reason=entries.localized_field(fence.cause_message),
        )
        yield from facts_of_entry(fence.began_at * SECOND, request)
        if fence.ended_at:
            result = entries.FenceResult(
                id=fence.id,
                target=fence.target,
                boot_id=fence.boot_id,
                action=fence.action,
                executor=fence.executor,
                device=fence.device,
                confirmed=fence.state == "success",
                by_hand=fence.device == MANUAL_DEVICE,
                reason=fence.reason,
                at=fence.ended_at,
                localized_reason=entries.localized_field(fence.failure_message),
            )
            yield from facts_of_entry(fence.ended_at * SECOND, result)


def _node_facts(reply: StatusReply) -> Iterator[Fact]:
    boot_ids = {node.name: node.boot_id for node in reply.nodes}
    reported_losses = {(loss.node, loss.boot_id) for loss in reply.losses}
    for loss in reply.losses:
        yield from _loss_facts(loss, has_rebooted=boot_ids.get(loss.node) != loss.boot_id)
    for node in reply.nodes:
        if node.lost_at and (node.name, node.boot_id) not in reported_losses:
            reported_losses.add((node.name, node.boot_id))
            yield _lost_fact(node.name, node.boot_id, node.lost_at)
    # For an older loss, only the fencing may still be on record. Fencing begins right after a loss, so its start time
    # stands in for the time of the loss.
    for fence in reply.fences:
        is_after_loss = (
            fence.action != "on"
            and not is_fencing_requested(fence.cause_message)
            and not failed_resource(fence.cause_message)
        )
        if is_after_loss and (fence.target, fence.boot_id) not in reported_losses:
            reported_losses.add((fence.target, fence.boot_id))
            yield _lost_fact(fence.target, fence.boot_id, fence.began_at)


def _rejoin_facts(reply: StatusReply, actions: list[Fact]) -> Iterator[Fact]:
    """Yield a fact for each fenced node that rejoined. The rejoin is not recorded, so it is inferred from the first
    later action there.
    """
    reported_rejoins = {(loss.node, loss.boot_id) for loss in reply.losses if loss.returned_at}
    for fence in reply.fences:
        if fence.action != "on" and fence.state == "success" and (fence.target, fence.boot_id) not in reported_rejoins:
            off_at = fence.ended_at * SECOND
            rejoined_at = min(
                (fact.at for fact in actions if fact.node == fence.target and fact.at > off_at), default=None
            )
            if rejoined_at is not None:
                yield Fact(
                    at=rejoined_at,
                    kind=FactKind.NODE_REJOINED,
                    node=fence.target,
                    has_rebooted=True,
                    last_healthy_at=off_at,
                )


def _lost_fact(node: str, boot_id: str, at: int) -> Fact:
    return Fact(at=at * SECOND, kind=FactKind.NODE_LOST, node=node, key=boot_id)


def _loss_facts(loss: NodeLoss, *, has_rebooted: bool) -> Iterator[Fact]:
    yield _lost_fact(loss.node, loss.boot_id, loss.lost_at)
    if loss.decision:
        decision = entries.FailoverDecisionMade(  # an operator's decision to allow or forbid the failover
            request_id="", node=loss.node, boot_id=loss.boot_id, decision=loss.decision, user=loss.decided_by
        )
        yield from facts_of_entry(loss.decided_at * SECOND, decision)
    if loss.presumed_off_at:
        yield from facts_of_entry(
            loss.presumed_off_at * SECOND,
            entries.PeerLeaseExpired(node=loss.node, boot_id=loss.boot_id, cause=""),  # the node is presumed to be off
        )
    if loss.returned_at:
        yield Fact(
            at=loss.returned_at * SECOND,
            kind=FactKind.NODE_REJOINED,
            node=loss.node,
            has_rebooted=has_rebooted,
            last_healthy_at=loss.lost_at * SECOND,
        )


def _initial_placements(all_facts: list[Fact], single_instance: frozenset[str]) -> Iterator[Placement]:
    """Yield where resources ran before the first fact.

    This is inferred. If a resource's first fact on a node is a stop or a failure, it must have been running there. If
    it was started soon after another node was lost, and was not stopped anywhere, it must have run on the lost node.
    """
    first_facts: dict[tuple[str, str], Fact] = {}
    for fact in all_facts:
        if fact.resource and not fact.is_device:
            first_facts.setdefault((fact.resource, fact.node), fact)
    running_placements = {
        placement
        for placement, fact in first_facts.items()
        if fact.operation in _OPERATIONS_ON_RUNNING and fact.kind in (FactKind.ACTION_STARTED, FactKind.ACTION_FAILED)
    }
    yield from (Placement(resource, node) for resource, node in running_placements)
    node_losses = [fact for fact in all_facts if fact.kind in (FactKind.NODE_LOST, FactKind.FENCED)]
    starts = [
        fact
        for fact in all_facts
        if fact.kind is FactKind.ACTION_COMPLETED and fact.operation == "start" and fact.resource in single_instance
    ]
    for start in starts:
        loss = next(
            (
                fact
                for fact in reversed(node_losses)
                if fact.node != start.node and 0 <= start.at - fact.at <= FAILOVER_WINDOW_NS
            ),
            None,
        )
        if (
            loss is not None
            and not any(resource == start.resource for resource, _ in running_placements)
            and (start.resource, loss.node) not in first_facts
        ):
            yield Placement(start.resource, loss.node)
