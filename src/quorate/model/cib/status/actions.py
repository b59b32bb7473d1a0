# Derived from Pacemaker (pcmk_sched_actions.c): _store_result, _recorded_operation.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Update a history when an action is requested, ends, or is cancelled or lost.

`mark_awaiting_probe` replaces a history with a mark that says "may be running here, must be probed".
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from quorate.model.return_codes import (
    OCF_REFUSED,
    OCF_UNKNOWN,
    OP_STATUS_CANCELLED,
    OP_STATUS_COMPLETE,
    OP_STATUS_PENDING,
)

from .. import bundles, status_marks
from ..document import Cib, Element, detach
from ..status_marks import is_awaiting_probe, mark_awaiting_probe
from .elements import xml_text
from .histories import ensure_history, find_history
from .nodes import find_node_state
from .records import (
    FEATURE_SET,
    MIGRATIONS,
    is_failed_result,
    is_pending_record,
    migration_attributes,
    operation_values,
    records_by_id,
    request_digest,
    success_record_id,
    write_operation,
)

if TYPE_CHECKING:
    from quorate.model.entries import ActionCancel, ActionRequest, ActionResult

_UNRECORDED_OPERATIONS = frozenset({"notify", "cancel", "delete", "meta-data"})


def record_pending(cib: Cib, request: ActionRequest, feature_set: str = FEATURE_SET, requested_at: int = 0) -> bool:
    """Record that an operation is pending.

    Unlike in Pacemaker, this ignores `record-pending`, because the scheduler needs the record for the next transition.
    `requested_at` is the time in wall-clock seconds. It is 0 if the replicas have no common value for it.
    """
    if request.operation in _UNRECORDED_OPERATIONS:
        return False
    if request.agent_class == "" or request.operation == "" or _is_monitor_awaiting_probe(cib, request):
        return False
    digest = request_digest(request)
    values = operation_values(
        resource=request.resource,
        operation=request.operation,
        interval_ms=request.interval_ms,
        key=request.key,
        feature_set=feature_set,
        rc=OCF_UNKNOWN,
        status=OP_STATUS_PENDING,
        reason="",
        executor=request.executor,
        call_id=-1,
    )
    if requested_at:
        values |= {"last-rc-change": str(requested_at)}
    values |= {"exec-time": "0", "queue-time": "0"}
    values |= migration_attributes(
        request.operation, request.meta.get("migrate_source"), request.meta.get("migrate_target")
    )
    values |= {"op-digest": digest}
    history = ensure_history(cib, request.node, request.resource, request.agent_class, request.provider, request.agent)
    # Remember the container of a bundle's connection. Once the replica is deleted, nothing else names it.
    if bundles.NODE in request.meta and "container" in request.meta:
        history.set("container", request.meta["container"])
    record_id = success_record_id(request.resource, request.operation, request.interval_ms)
    return write_operation(history, record_id, values)


def record_result(cib: Cib, result: ActionResult, feature_set: str = FEATURE_SET) -> bool:
    """Record the result of an operation, replacing the record that it supersedes."""
    if result.status == OP_STATUS_CANCELLED:
        return _forget_recurring(cib, result.node, result.resource, result.operation, result.interval_ms)
    if result.operation in _UNRECORDED_OPERATIONS:
        return False
    if _is_monitor_awaiting_probe(cib, result):
        return False
    if result.rc == OCF_REFUSED:
        return _forget_pending(cib, result.node, result.resource, result.key)
    history = ensure_history(cib, result.node, result.resource, result.agent_class, result.provider, result.agent)
    return _store_result(history, result, feature_set)


def _store_result(history: Element, result: ActionResult, feature_set: str) -> bool:
    """Store a result in the operation's own record, and a failure also where no later success overwrites it."""
    operation, has_failed = _recorded_operation(result), is_failed_result(result.rc, result.status, result.key)
    values = _result_values(result, operation, feature_set, with_reason=has_failed)
    own_id = success_record_id(result.resource, operation, result.interval_ms)
    if not has_failed or operation in MIGRATIONS:
        return write_operation(history, own_id, values)
    changed = write_operation(history, f"{result.resource}_last_failure_0", values)
    if not result.interval_ms:
        return write_operation(history, own_id, values) or changed
    # The record of a recurring operation keeps its last success, if there was one.
    pending = [record for record in records_by_id(history, id=own_id) if is_pending_record(record)]
    for record in pending:
        history.remove(record)
    return changed or bool(pending)


def _recorded_operation(result: ActionResult) -> str:
    """Return the name under which a result is stored. A reload that ran to its end takes the place of the start."""
    if result.operation not in ("reload", "reload-agent"):
        return result.operation
    return "start" if result.status == OP_STATUS_COMPLETE else "monitor"


def _result_values(result: ActionResult, operation: str, feature_set: str, *, with_reason: bool) -> dict[str, str]:
    """Return the attributes of a result's record. Their order is part of the format, which all replicas must share."""
    localized = status_marks.localized_reason_attribute(result.localized_reason) if with_reason else {}
    return {
        **operation_values(
            resource=result.resource,
            operation=operation,
            interval_ms=result.interval_ms,
            key=result.key,
            feature_set=feature_set,
            rc=result.rc,
            status=result.status,
            reason=result.reason if with_reason else "",
            executor=result.executor,
            call_id=result.call_id,
        ),
        "last-rc-change": str((result.interval_ms and result.changed_at) or result.started_at or result.changed_at),
        "exec-time": str(result.execution_ms),
        "queue-time": str(result.queue_ms),
        **migration_attributes(operation, result.migrate_source, result.migrate_target),
        "op-digest": result.digest,
        **(
            {"op-force-restart": result.restart_parameters or "", "op-restart-digest": result.restart_digest}
            if result.restart_digest is not None
            else {}
        ),
        **{name: xml_text(text) for name, text in localized.items()},
        **(
            {"op-secure-params": result.secure_parameters or "", "op-secure-digest": result.secure_digest}
            if result.secure_digest is not None
            else {}
        ),
    }


def record_cancel(cib: Cib, cancel: ActionCancel) -> bool:
    """Remove the record of a cancelled recurring operation."""
    return _forget_recurring(cib, cancel.node, cancel.resource, cancel.operation, cancel.interval_ms)


def drop_pending_records(cib: Cib, node: str, running_keys: Collection[str] = ()) -> bool:
    """Drop a node's pending records, except those whose transition key is in `running_keys`.

    The dropped requests became void at a membership change, or were lost when the node's manager daemon exited. The
    state of their resources is then unknown, so the resources are probed.
    """
    state = find_node_state(cib, node)
    changed = False
    for record in list(state.iter("lrm_rsc_op")) if state is not None else []:
        if is_pending_record(record) and record.get("transition-key") not in running_keys:
            _forget_record(record)
            changed = True
    return changed


def _forget_record(record: Element) -> None:
    """Remove the record of an operation.

    If it is the `_last_0` record, clear the resource's whole history and mark it for probing, because an older monitor
    record alone would be misleading.
    """
    history = record.getparent()
    if history is not None and record.get("id", "").endswith("_last_0"):
        mark_awaiting_probe(history)
    else:
        detach(record)


def pending_transition_keys(cib: Cib, node: str) -> tuple[str, ...]:
    """Return the transition keys of a node's pending operations, in document order."""
    state = find_node_state(cib, node)
    if state is None:
        return ()
    records = state.iter("lrm_rsc_op")
    return tuple(record.get("transition-key", "") for record in records if is_pending_record(record))


def _is_monitor_awaiting_probe(cib: Cib, operation: ActionRequest | ActionResult) -> bool:
    """Return whether this is a recurring monitor of a resource that is waiting for a probe.

    Such a monitor was requested before the history was cleared, and does not show with which parameters the resource
    runs.
    """
    history = find_history(cib, operation.node, operation.resource) if operation.interval_ms else None
    return history is not None and is_awaiting_probe(history)


def _forget_recurring(cib: Cib, node: str, resource: str, operation: str, interval_ms: int) -> bool:
    history = find_history(cib, node, resource)
    if history is None or not interval_ms:
        return False
    records = records_by_id(history, id=f"{resource}_{operation}_{interval_ms}")
    for record in records:
        history.remove(record)
    if records and len(history) == 0:
        mark_awaiting_probe(history)
    return bool(records)


def _forget_pending(cib: Cib, node: str, resource: str, transition_key: str) -> bool:
    """Drop the pending record of a refused operation. That is no failure, but the resource's state is then unknown, so
    it is probed.
    """
    history = find_history(cib, node, resource)
    if history is None:
        return False
    records = [record for record in history if record.get("transition-key") == transition_key]
    records = [record for record in records if is_pending_record(record)]
    for record in records:
        _forget_record(record)
    return bool(records)


def drop_monitors(cib: Cib, node: str, resource: str) -> bool:
    """Drop the records that show a resource's recurring monitors as running. A recorded failure stays."""
    history = find_history(cib, node, resource)
    records = [
        record
        for record in (history if history is not None else ())
        if record.get("interval", "0") != "0" and not record.get("id", "").endswith("_last_failure_0")
    ]
    for record in records:
        detach(record)
    return bool(records)


def drop_pending_monitors(cib: Cib, node: str, resource: str) -> None:
    """Drop the records of a resource's pending monitors. Once its monitors are stopped, these will never get a result."""
    history = find_history(cib, node, resource)
    for record in list(history) if history is not None else ():
        if is_pending_record(record) and record.get("interval", "0") != "0":
            detach(record)


def is_known_failure(cib: Cib, result: ActionResult) -> bool:
    """Return whether this failure of a recurring operation is already recorded, and differs only in its message."""
    history = find_history(cib, result.node, result.resource) if result.interval_ms else None
    records = [] if history is None else records_by_id(history, id=f"{result.resource}_last_failure_0")
    magic = f"{result.status}:{result.rc};{xml_text(result.key)}"
    return any(
        (record.get("transition-magic"), record.get("last-rc-change")) == (magic, str(result.changed_at))
        for record in records
    )
