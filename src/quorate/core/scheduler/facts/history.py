# Derived from Pacemaker: lib/pengine/unpack.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Unpacks operation histories: where each resource is active and in which role, what has failed, and what recovery that
requires.

The entries of a resource's history on a node are processed in the order in which they happened. Each one updates the
role, and a failed one may escalate the on-fail recovery (ban, stop, fencing, ...). `apply_history` then records the
outcome in the working set.

A resource is "unseen" on a node if its agent has failed every call there since the node booted (`unseen.py`). Its
history is unpacked last, because the outcome depends on whether the resource runs elsewhere. The same holds for the
start of a lock that has not succeeded (`lock_waits.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.cib import status_marks
from quorate.model.cib.holdings import FIRST_PROBE_ATTRIBUTE, NEVER_STARTED_ATTRIBUTE
from quorate.model.return_codes import (
    OCF_DEGRADED,
    OCF_DEGRADED_PROMOTED,
    OCF_FAILED_PROMOTED,
    OCF_INVALID_PARAMETER,
    OCF_NOT_CONFIGURED,
    OCF_NOT_INSTALLED,
    OCF_NOT_RUNNING,
    OCF_OK,
    OCF_PERMISSION,
    OCF_PROMOTED,
    OCF_UNIMPLEMENTED,
    OP_STATUS_CANCELLED,
    OP_STATUS_COMPLETE,
    OP_STATUS_ERROR,
    OP_STATUS_ERROR_FATAL,
    OP_STATUS_ERROR_HARD,
    OP_STATUS_NO_FENCE_DEVICE,
    OP_STATUS_NO_SECRETS,
    OP_STATUS_NOT_CONNECTED,
    OP_STATUS_NOT_INSTALLED,
    OP_STATUS_NOT_SUPPORTED,
    OP_STATUS_PENDING,
)

from ..working_set import Node, OnFail, Operation, Resource, ResourceVariant, Role, WorkingSet
from . import in_flight, lock_waits, resource_options, unseen
from .activity import (
    apply_history,
    ban_everywhere,
    ban_from_node,
    hard_error_scope,
    require_removed_resource_probe,
    require_stop_of,
    set_active_role,
    set_next_role,
)
from .failcounts import FailCountFlags, fail_count, parse_score_integer, renew_expired_failure
from .fencing import can_fence
from .healing import can_heal, is_being_retried, is_free_of_data
from .history_entries import (
    RC_MAX,
    apply_shutdown_lock,
    create_removed_resource,
    find_resource_for_history,
    is_masked_probe,
    is_probe,
    last_start_and_stop_positions,
    parse_operation,
    request_removed_probe,
    sorted_by_time,
)
from .history_migration import MigrationReader
from .nodes import is_quorate_cib
from .operations import DigestMatch, compare_digests, needs_container_host_address, operation_settings
from .overlaps import is_history_void

if TYPE_CHECKING:
    from lxml import etree

_STATE_CHANGING_TASKS = frozenset(
    ("monitor", "start", "stop", "promote", "demote", "migrate_to", "migrate_from", "asyncmon")
)
_PENDING_TEXT = {
    "start": "Starting",
    "stop": "Stopping",
    "migrate_to": "Migrating",
    "migrate_from": "Migrating",
    "promote": "Promoting",
    "demote": "Demoting",
    "monitor": "Monitoring",
}


def unpack_node_history(ws: WorkingSet, node: Node, state: etree._Element) -> None:
    """Unpack the history of every resource on `node`. Those of unseen resources and of unfinished starts of locks are
    deferred to `unpack_unseen_histories`.
    """
    lrm = state.find("lrm")
    resources = lrm.find("lrm_resources") if lrm is not None else None
    if resources is None:
        return
    histories = ws.stage_cache.setdefault("histories", {})
    parsed_histories: list[tuple[etree._Element, str, list[Operation]]] = []
    for element in resources.iterchildren("lrm_resource"):
        identifier = element.get("id")
        if not identifier or (is_history_void(ws, node, identifier) and not _has_shutdown_lock(ws, element)):
            continue
        operations = []
        for child in element.iterchildren("lrm_rsc_op"):
            operation = parse_operation(child, node, identifier)
            if operation is not None:
                operations.append(operation)
        earlier_operations = histories.get((node.name, identifier))
        histories[(node.name, identifier)] = (
            operations if earlier_operations is None else earlier_operations + operations
        )
        parsed_histories.append((element, identifier, operations))
    ws.stage_cache.setdefault("history_elements", {}).setdefault(node.name, []).extend(parsed_histories)
    for element, identifier, operations in parsed_histories:
        if unseen.is_unseen(operations):
            # "doubts" holds the deferred histories
            ws.stage_cache.setdefault("doubts", []).append((node, element, identifier, operations))
        elif lock_waits.is_unfinished_lock_start(element, operations):
            ws.stage_cache.setdefault("lock_starts", []).append((node, element, identifier, operations))
        else:
            _unpack_lrm_resource(ws, node, element, identifier, operations)
    _link_removed_fillers(ws)


def _has_shutdown_lock(ws: WorkingSet, element: etree._Element) -> bool:
    return ws.shutdown_lock and parse_score_integer(element.get("shutdown-lock") or "0") != 0


def unpack_unseen_histories(ws: WorkingSet) -> None:
    """Unpack the deferred histories of locks and unseen resources. All other histories must have been unpacked."""
    for history in ws.stage_cache.pop("lock_starts", []):
        _unpack_lrm_resource(ws, *history)
    deferred_histories = ws.stage_cache.pop("doubts", [])
    unseen_resources = [unseen.record_unseen(ws, *history) for history in deferred_histories]
    for history, unseen_rsc in zip(deferred_histories, unseen_resources, strict=True):
        if unseen_rsc is not None and unseen_rsc.is_active_elsewhere:
            unseen.ban_unseen(ws, unseen_rsc)
        else:
            _unpack_lrm_resource(ws, *history)
    if deferred_histories:
        _link_removed_fillers(ws)


def _unpack_lrm_resource(
    ws: WorkingSet, node: Node, element: etree._Element, identifier: str, operations: list[Operation]
) -> None:
    rsc = _unpack_resource_history(ws, node, element, identifier, operations)
    if rsc is not None and rsc.removed:
        container = element.get("container")
        if container is not None:
            rsc.meta["container"] = container
            rsc.removed_filler = True
            ws.stage_cache.setdefault("removed_fillers", []).append(rsc)


def _link_removed_fillers(ws: WorkingSet) -> None:
    """Link each removed resource that ran inside a container (a "filler") to that container."""
    for rsc in ws.stage_cache.get("removed_fillers", ()):
        if rsc.container is None:
            container = ws.resource_by_id.get(rsc.meta["container"])
            if container is not None:
                rsc.container = container
                container.contained_resources.append(rsc)


def _unpack_resource_history(
    ws: WorkingSet, node: Node, element: etree._Element, identifier: str, operations: list[Operation]
) -> Resource | None:
    lock_time = parse_score_integer(element.get("shutdown-lock") or "0") if ws.shutdown_lock else 0
    if not operations and lock_time <= 0:
        # The history was cleared, but the resource may still be running. "doubted" collects the resources that await a
        # probe for that reason.
        if status_marks.is_awaiting_probe(element):
            ws.stage_cache.setdefault("doubted", set()).add((node.index, identifier))
            if element.get(status_marks.SOUGHT_ATTRIBUTE) == status_marks.DISMISSED:
                ws.stage_cache.setdefault("dismissed", set()).add((node.index, identifier))
            request_removed_probe(ws, node, element)
            # "holding" nodes left the cluster while resources were running there
            if node.index in ws.stage_cache.get("holding", ()):
                return _assume_active(ws, node, identifier)
            ws.stage_cache.setdefault("unanswered", []).append((node, identifier))
        return None
    rsc = find_resource_for_history(ws, node, identifier)
    if rsc is None and operations:
        rsc = create_removed_resource(ws, element)
    if rsc is None:
        return None
    if lock_time > 0:
        apply_shutdown_lock(ws, rsc, node, lock_time)
    if operations and all(
        is_probe(op) and op.status == OP_STATUS_PENDING and in_flight.is_written_by_quorate(op) for op in operations
    ):
        ws.stage_cache.setdefault("doubted", set()).add((node.index, identifier))
        if rsc.removed:
            require_removed_resource_probe(ws, rsc, node)
        elif all(FIRST_PROBE_ATTRIBUTE not in op.xml.attrib for op in operations):
            ws.stage_cache.setdefault("unanswered", []).append((node, identifier))
    only_waits = lock_waits.has_healthy_holder(ws, rsc) and lock_waits.is_unfinished_lock_start(element, operations)
    previous_role = rsc.role
    rsc.role = Role.UNKNOWN
    sorted_operations = sorted_by_time(operations)
    rsc.operations.extend(sorted_operations)
    if len(sorted_operations) == 1 and _is_inactive_probe(rsc, sorted_operations[0]):
        rsc.role = Role.STOPPED
        set_next_role(rsc, Role.UNKNOWN, "not running")
        apply_history(ws, rsc, node, OnFail.IGNORE)
    else:
        reader = _HistoryReader(ws, rsc, node)
        if rsc.failure_timeout_ms and _awaits_recovery(ws, rsc, node, sorted_operations):
            reader.awaits_recovery = True
            renew_expired_failure(ws, node, rsc)
        for operation in sorted_operations:
            reader.process_entry(operation)
        _record_recurring(ws, rsc, node, sorted_operations)
        if (
            rsc.role is Role.UNKNOWN
            and node.index in ws.stage_cache.get("holding", ())
            and all(FIRST_PROBE_ATTRIBUTE not in op.xml.attrib for op in sorted_operations)
        ):
            set_active_role(rsc)  # It was being probed when the node left.
        is_set_aside = only_waits and lock_waits.set_aside(rsc, node, reader.on_fail)
        apply_history(ws, rsc, node, OnFail.IGNORE if is_set_aside else reader.on_fail)
    target_role = resource_options.target_role(rsc)
    if target_role is not None and (rsc.next_role is Role.UNKNOWN or target_role < rsc.next_role):
        set_next_role(rsc, target_role, "target-role")
    if previous_role > rsc.role:
        rsc.role = previous_role
    return rsc


def _awaits_recovery(ws: WorkingSet, rsc: Resource, node: Node, sorted_operations: list[Operation]) -> bool:
    """Return whether a monitor of a managed resource still fails, and nothing has been done about it.

    Unlike in Pacemaker, such a failure does not expire, because the resource would pass for healthy (decision 0840).
    A cancelled monitor leaves only its last failure behind, which says nothing about the present.
    """
    if not rsc.managed or rsc.is_remote_connection or node.maintenance or not node.online or not is_quorate_cib(ws):
        return False
    healthy_monitors: set[tuple[str, int]] = set()
    for op in reversed(sorted_operations):
        if not op.interval_ms:
            break
        if not op.id.endswith("_last_failure_0") or op.rc in (OCF_DEGRADED, OCF_DEGRADED_PROMOTED):
            healthy_monitors.add((op.task, op.interval_ms))
        elif (op.task, op.interval_ms) not in healthy_monitors:
            is_monitored = any(
                other is not op and (other.task, other.interval_ms) == (op.task, op.interval_ms)
                for other in sorted_operations
            )
            on_fail = operation_settings(ws, rsc, node, op.task, op.interval_ms).on_fail
            return is_monitored and on_fail is not OnFail.IGNORE
    return False


def assume_active_on_lost_nodes(ws: WorkingSet) -> None:
    """Treat a resource as active if its history was cleared, and its node was lost before it could answer the probe.

    All histories must have been unpacked, because a resource that is known to run elsewhere must not be recovered as if
    it ran twice. Connections and containers are left out: the states of their nodes are settled by now.
    """
    # "unanswered" lists the resources that may have been running when their history was cleared.
    for node, identifier in ws.stage_cache.pop("unanswered", ()):
        if node.online or not node.unclean or node.is_guest:
            continue
        rsc = find_resource_for_history(ws, node, identifier)
        if rsc is not None and not (rsc.running_on or rsc.is_remote_connection or rsc.contained_resources):
            set_active_role(rsc)
            apply_history(ws, rsc, node, OnFail.IGNORE)


def _assume_active(ws: WorkingSet, node: Node, identifier: str) -> Resource | None:
    """Treat the resource as active, because the node has left and can no longer be probed."""
    rsc = find_resource_for_history(ws, node, identifier)
    if rsc is not None:
        set_active_role(rsc)
        apply_history(ws, rsc, node, OnFail.IGNORE)
    return rsc


def _is_inactive_probe(rsc: Resource, op: Operation) -> bool:
    """Return whether the entry is a probe that found the resource stopped, as expected.

    This is a fast path, because nearly every entry in a large cluster is one. `_HistoryReader` would conclude the same:
    stopped, and nothing failed.
    """
    return (
        op.rc == OCF_NOT_RUNNING
        and op.expected_rc == OCF_NOT_RUNNING
        and op.status == OP_STATUS_COMPLETE
        and op.task == "monitor"
        and op.interval_ms == 0
        and rsc.failure_timeout_ms == 0
        and not op.id.endswith("_last_failure_0")
    )


def _record_recurring(ws: WorkingSet, rsc: Resource, node: Node, sorted_operations: list[Operation]) -> None:
    """Record the recurring operations that are still running on the node, so that actions are created for them."""
    if not node.online:
        return
    start, stop = last_start_and_stop_positions(op.xml for op in sorted_operations)
    for position, op in enumerate(sorted_operations):
        if start < stop and position <= stop or position < start or op.interval_ms == 0:
            continue
        if op.xml.get("op-status") == "-1":
            continue
        ws.early_actions.append((op.task, rsc, node, f"{rsc.id}_{op.task}_{op.interval_ms}"))


class _HistoryReader:
    """Processes one resource's history entries on one node, oldest first."""

    __slots__ = ("ws", "rsc", "node", "migrations", "last_failure", "on_fail", "awaits_recovery")

    def __init__(self, ws: WorkingSet, rsc: Resource, node: Node) -> None:
        self.ws, self.rsc, self.node = ws, rsc, node
        self.migrations = MigrationReader(ws, rsc, node)
        self.last_failure: Operation | None = None
        self.on_fail = OnFail.IGNORE
        self.awaits_recovery = False  # If true, no entry expires, not even a failure that has no fail count.

    def process_entry(self, op: Operation) -> None:
        """Update the resource's role and the required recovery from one entry."""
        ws, rsc, node = self.ws, self.rsc, self.node
        if op.status == OP_STATUS_PENDING and in_flight.is_written_by_quorate(op):
            self._on_in_flight(op)
            return
        if (
            op.task not in _STATE_CHANGING_TASKS
            or not OP_STATUS_COMPLETE - 1 <= op.status <= OP_STATUS_NO_SECRETS
            or op.status == OP_STATUS_CANCELLED
            or (not 0 <= op.rc <= RC_MAX)
        ):
            return
        # Check successful entries too: a fail count may remain from an earlier failure.
        if op.status != OP_STATUS_NOT_INSTALLED:
            op.expired = self._check_expiry(op) and not self.awaits_recovery
        # a masked probe reports that the resource cannot run on the node, which does not count as a failure
        is_masked = not rsc.is_bundled and is_masked_probe(op)
        original_rc = op.rc
        self._remap_result(op, is_masked)
        if op.expired and is_masked and original_rc != op.expected_rc:
            if rsc.role <= Role.STOPPED:
                rsc.role = Role.UNKNOWN  # It will be probed again.
            return
        if op.expired and op.expected_rc != op.rc and op.status != OP_STATUS_PENDING:
            if op.interval_ms == 0:
                return
            if node.online and not node.unclean:
                ws.stage_cache.setdefault("expired_recurring_ops", []).append(op)
                return
        if is_masked:
            self._on_success(op, op.expected_rc)
            self._record_failure(op)
            ban_from_node(ws, hard_error_scope(rsc), node, "masked-probe-failure")
            return
        if op.status == OP_STATUS_PENDING:
            self._on_pending(op)
            return
        if op.status == OP_STATUS_COMPLETE:
            self._on_success(op, op.rc)
            return
        settings = operation_settings(ws, rsc, node, op.task, op.interval_ms)
        recovery = settings.on_fail
        # Nothing can end a failed stop without a fence device, and a second copy of a harmless service does no harm.
        # With a fence device, each retry of a failed start would otherwise put the node's other services at risk.
        is_harmless_stop = op.task == "stop" and rsc.skips_fencing and not settings.has_explicit_on_fail
        if is_harmless_stop and (recovery is OnFail.BLOCK or is_being_retried(ws, rsc, node)):
            self._count_as_stopped(op)
            return
        # The cluster never started this resource here, so its failed stop must not get the node fenced.
        if op.task == "stop" and op.xml.get(NEVER_STARTED_ATTRIBUTE) == "true":
            if rsc.removed or original_rc == OCF_NOT_INSTALLED or op.status == OP_STATUS_NOT_INSTALLED:
                self._count_as_stopped(op)
                return
            recovery = min(recovery, OnFail.BLOCK)
        elif is_probe(op) and op.xml.get(NEVER_STARTED_ATTRIBUTE) == "true":
            recovery = OnFail.BLOCK  # Its stop has failed before.
        if op.status == OP_STATUS_NOT_INSTALLED:
            if recovery is OnFail.IGNORE:
                self.on_fail = OnFail.BAN
            ban_from_node(ws, hard_error_scope(rsc), node, "hard-error")
            self._on_failure(op, recovery, settings.role_after_failure)
            return
        if op.status == OP_STATUS_NOT_CONNECTED and node.is_remote_or_guest:
            connection = node.remote_resource
            if connection is not None and connection.managed:
                connection.mark_failed()
        if recovery is OnFail.IGNORE or (recovery is OnFail.RESTART_CONTAINER and op.task == "stop"):
            self._on_success(op, op.expected_rc)
            rsc.failure_ignored = True
            self._record_failure(op)
            if recovery is OnFail.RESTART_CONTAINER and self.on_fail <= OnFail.RESTART:
                self.on_fail = recovery
            return
        self._on_failure(op, recovery, settings.role_after_failure)
        # A harmless service is configured by each node's own files, so the copies on other nodes are left alone.
        if op.status == OP_STATUS_ERROR_HARD or (op.status == OP_STATUS_ERROR_FATAL and is_free_of_data(ws, rsc)):
            ban_from_node(ws, hard_error_scope(rsc), node, "hard-error")
        elif op.status == OP_STATUS_ERROR_FATAL:
            for target in ws.nodes:
                ban_from_node(ws, hard_error_scope(rsc), target, "fatal-error")

    def _count_as_stopped(self, op: Operation) -> None:
        """Record a failed stop and ban the resource from the node, but let it start elsewhere."""
        self._on_success(op, op.expected_rc)
        self._record_failure(op)
        ban_from_node(self.ws, hard_error_scope(self.rsc), self.node, "hard-error")

    def _on_in_flight(self, op: Operation) -> None:
        """Handle a pending operation that quorate itself has requested."""
        if in_flight.record_pending(self.ws, self.rsc, self.node, op):
            self.on_fail = OnFail.IGNORE
            set_next_role(self.rsc, Role.UNKNOWN, "clear past failures")
        self._stop_on_migration_target(op)
        self._record_pending_for_display(op)

    def _record_failure(self, op: Operation) -> None:
        if op.failed:
            return
        op.failed = True
        self.rsc.failures.append(op)
        self.ws.failures.append(op)

    # Interpreting a result.

    def _remap_result(self, op: Operation, is_masked: bool) -> None:
        """Adjust the entry's return code and execution status according to the expected result."""
        rsc = self.rsc
        if op.rc in (OCF_DEGRADED, OCF_DEGRADED_PROMOTED):
            op.rc = OCF_OK if op.rc == OCF_DEGRADED else OCF_PROMOTED
            if not op.expired and (not self.node.shutdown or self.node.online):
                self._record_failure(op)
        is_probe_result = is_probe(op)
        if is_masked:
            op.status = OP_STATUS_COMPLETE
            op.rc = OCF_NOT_RUNNING
        if op.status in (OP_STATUS_NO_FENCE_DEVICE, OP_STATUS_NO_SECRETS):
            op.status = OP_STATUS_ERROR_HARD
        if op.status not in (OP_STATUS_COMPLETE, OP_STATUS_ERROR):
            return
        op.status = OP_STATUS_COMPLETE
        if op.expected_rc < 0:
            op.status = (
                OP_STATUS_COMPLETE
                if op.rc == OCF_OK or op.rc == OCF_NOT_RUNNING and is_probe_result
                else OP_STATUS_ERROR
            )
            if op.rc == OCF_NOT_RUNNING and is_probe_result:
                op.expected_rc = OCF_NOT_RUNNING
            elif op.rc == OCF_OK:
                op.expected_rc = OCF_OK
        elif op.expected_rc != op.rc:
            op.status = OP_STATUS_ERROR
        if op.rc == OCF_OK:
            if is_probe_result and op.expected_rc == OCF_NOT_RUNNING:
                op.status = OP_STATUS_COMPLETE
        elif op.rc == OCF_NOT_RUNNING:
            if is_probe_result or op.expected_rc == op.rc or not rsc.managed:
                op.status = OP_STATUS_COMPLETE
                rsc.role = Role.STOPPED
                self.on_fail = OnFail.IGNORE
                set_next_role(rsc, Role.UNKNOWN, "not running")
        elif op.rc == OCF_PROMOTED:
            if is_probe_result and op.rc != op.expected_rc:
                op.status = OP_STATUS_COMPLETE
            if not op.expired or op.rc == op.expected_rc:
                rsc.role = Role.PROMOTED
        elif op.rc == OCF_FAILED_PROMOTED:
            if not op.expired:
                rsc.role = Role.PROMOTED
            op.status = OP_STATUS_ERROR
        elif op.rc == OCF_NOT_CONFIGURED:
            op.status = OP_STATUS_ERROR_FATAL
        elif op.rc == OCF_UNIMPLEMENTED and op.interval_ms > 0:
            op.status = OP_STATUS_NOT_SUPPORTED
        elif op.rc in (OCF_UNIMPLEMENTED, OCF_NOT_INSTALLED, OCF_INVALID_PARAMETER, OCF_PERMISSION):
            self._block_if_unrecoverable(op)
            op.status = OP_STATUS_ERROR_HARD
        elif op.status == OP_STATUS_COMPLETE:
            op.status = OP_STATUS_ERROR

    def _block_if_unrecoverable(self, op: Operation) -> None:
        if op.expired or op.task != "stop" or can_fence(self.ws, self.node) or can_heal(self.ws, self.rsc):
            return
        self.rsc.mark_blocked()

    def _check_expiry(self, op: Operation) -> bool:
        """Return whether the entry has expired by failure-timeout. Also schedule the clearing of the fail count if that
        is due.
        """
        ws, rsc, node = self.ws, self.rsc, self.node
        is_expired = False
        is_last_failure_entry = op.id.endswith("_last_failure_0")
        clear_reason: str | None = None
        unexpired_count = 0
        if rsc.failure_timeout_ms > 0 and op.last_change is not None:
            timeout = rsc.failure_timeout_ms // 1000
            if ws.now >= op.last_change + timeout and not self._must_keep_failure(op):
                is_expired = True
            elif op.rc != op.target_rc:
                ws.request_recheck(op.last_change + timeout)
            unexpired_count = fail_count(ws, node, rsc, FailCountFlags.EFFECTIVE, op).count
        if is_expired:
            if fail_count(ws, node, rsc, FailCountFlags.DEFAULT, op).count:
                if unexpired_count == 0:
                    clear_reason = "it expired"
                else:
                    is_expired = False
            elif is_last_failure_entry and rsc.remote_reconnect_ms:
                clear_reason = "reconnect interval is set"
        if not is_expired and is_last_failure_entry and op.task in ("start", "monitor"):
            if needs_container_host_address(ws, rsc):
                ws.deferred_checks.append((rsc, node, op))
            elif compare_digests(ws, rsc, node, op.xml, op.task, op.interval_ms) in (
                DigestMatch.RESTART_PARAMETER_CHANGED,
                DigestMatch.ANY_PARAMETER_CHANGED,
            ):
                clear_reason = "resource parameters have changed"
        if clear_reason is not None:
            ws.early_actions.append(("clear_failcount", rsc, node, clear_reason))
        if (
            is_expired
            and op.interval_ms == 0
            and op.task == "monitor"
            and op.rc in (OCF_OK, OCF_NOT_RUNNING, OCF_PROMOTED, OCF_DEGRADED, OCF_DEGRADED_PROMOTED)
        ):
            is_expired = False
        return is_expired

    def _must_keep_failure(self, op: Operation) -> bool:
        """Return whether this is a failed connection to a remote node, which must not expire before the node is fenced."""
        rsc = self.rsc
        if (
            self.ws.fencing_enabled
            and rsc.is_remote_connection
            and rsc.remote_reconnect_ms
            and (op.interval_ms != 0 and op.task == "monitor")
        ):
            remote_node = self.ws.node_by_name.get(rsc.id)
            if remote_node is not None and not remote_node.remote_was_fenced:
                return True
        return False

    def _on_pending(self, op: Operation) -> None:
        rsc = self.rsc
        failure = self.last_failure
        if (
            failure is not None
            and (failure.task, failure.interval_ms) == (op.task, op.interval_ms)
            and (
                failure.last_change is not None and op.last_change is not None and failure.last_change >= op.last_change
            )
        ):
            return  # The recorded failure is this operation's result.
        if op.task == "start":
            rsc.start_pending = True
            set_active_role(rsc)
        elif op.task == "promote":
            rsc.role = Role.PROMOTED
        self._stop_on_migration_target(op)
        self._record_pending_for_display(op)

    def _stop_on_migration_target(self, op: Operation) -> None:
        """Require a stop on the target of a pending migration whose source is unclean, because the resource may have
        arrived there.
        """
        target = self.ws.node_by_name.get(op.xml.get("migrate_target") or "")
        if op.task == "migrate_to" and self.node.unclean and target is not None:
            require_stop_of(self.ws, self.rsc, target)
        elif op.task == "migrate_to" and target is not None:
            self.migrations.await_fencing_of(target.name)

    def _record_pending_for_display(self, op: Operation) -> None:
        """Record a pending operation for the status display."""
        rsc = self.rsc
        if is_probe(op):
            rsc.is_being_probed |= self.node.online
        elif rsc.pending_action is None:
            rsc.pending_action = op.task
            rsc.pending_task = _PENDING_TEXT.get(op.task)
            rsc.pending_node = self.node

    def _on_success(self, op: Operation, rc: int) -> None:
        """Update the role from a result that counts as a success, and clear the earlier failures that it supersedes."""
        rsc = self.rsc
        clears_failures = False
        if rc == OCF_NOT_INSTALLED or (not rsc.is_bundled and is_masked_probe(op)):
            rsc.role = Role.STOPPED
        elif rc == OCF_NOT_RUNNING:
            clears_failures = True
        elif op.task == "monitor":
            if self.last_failure is not None and self.last_failure.key == op.key:
                clears_failures = True
            if rsc.role < Role.STARTED:
                set_active_role(rsc)
        elif op.task in ("start", "migrate_from"):
            rsc.role = Role.STARTED
            clears_failures = True
        elif op.task == "stop":
            rsc.role = Role.STOPPED
            if self.node in rsc.dangling_migration_nodes:
                rsc.dangling_migration_nodes.remove(self.node)
            clears_failures = True
        elif op.task == "promote":
            rsc.role = Role.PROMOTED
            clears_failures = True
        elif op.task == "demote":
            clears_failures = self.on_fail is OnFail.DEMOTE
            rsc.role = Role.UNPROMOTED
        elif op.task == "migrate_to":
            self.migrations.on_migrate_to_succeeded(op)
        elif rsc.role < Role.STARTED:
            set_active_role(rsc)
        if not clears_failures:
            return
        if self.on_fail in (OnFail.BLOCK, OnFail.IGNORE, OnFail.DEMOTE, OnFail.RESTART, OnFail.RESTART_CONTAINER) or (
            self.on_fail is OnFail.RESET_REMOTE and not rsc.remote_reconnect_ms
        ):
            self.on_fail = OnFail.IGNORE
            set_next_role(rsc, Role.UNKNOWN, "clear past failures")

    def _on_failure(self, op: Operation, recovery: OnFail, role_after: Role) -> None:
        ws, rsc, node = self.ws, self.rsc, self.node
        self.last_failure = op
        # In an asymmetric cluster, "not installed" is no failure: the resource was not meant to run on that node.
        if ws.symmetric or op.rc != OCF_NOT_INSTALLED:
            self._record_failure(op)
        if self.on_fail < recovery:
            self.on_fail = recovery
        if op.task == "stop":
            ban_from_node(ws, rsc, node, "__stop_fail__")
        elif op.task == "migrate_to":
            self.migrations.on_migrate_to_failed(op)
        elif op.task == "migrate_from":
            self.migrations.on_migrate_from_failed(op)
        elif op.task == "promote":
            rsc.role = Role.PROMOTED
        elif op.task == "demote":
            if recovery is OnFail.BLOCK:
                rsc.role = Role.PROMOTED
                set_next_role(rsc, Role.STOPPED, "demote with on-fail=block")
            elif op.rc == OCF_NOT_RUNNING:
                rsc.role = Role.STOPPED
            else:
                rsc.role = Role.UNPROMOTED
        if is_probe(op) and op.rc == OCF_NOT_INSTALLED:
            rsc.role = Role.STOPPED
        elif rsc.role < Role.STARTED:
            set_active_role(rsc)
        if role_after is not Role.STARTED and rsc.next_role < role_after:
            set_next_role(rsc, role_after, "failure")
        if role_after is Role.STOPPED:
            banned_rsc = rsc.top if rsc.top.kind is ResourceVariant.CLONE and not rsc.top.unique else rsc
            ban_everywhere(ws, banned_rsc)
