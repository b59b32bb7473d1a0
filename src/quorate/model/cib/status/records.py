# Derived from Pacemaker (actions.c): is_failed_result.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""The format of an operation's record, which is an `lrm_rsc_op`, and the meaning of its codes."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from lxml import etree

from quorate.model.return_codes import (
    OP_STATUS_CANCELLED,
    OP_STATUS_ERROR,
    OP_STATUS_NO_SECRETS,
    OP_STATUS_NOT_INSTALLED,
    OP_STATUS_NOT_SUPPORTED,
    OP_STATUS_PENDING,
    OP_STATUS_TIMEOUT,
)

from ..digests import META_TIMEOUT, operation_digest
from ..document import Element
from ..status_marks import PENDING_ORIGIN
from .elements import compile_query, xml_text

if TYPE_CHECKING:
    from quorate.model.entries import ActionRequest


FEATURE_SET = "3.16.1"  # That of Pacemaker 2.1.5. Agents see it, and it is stored with each operation.
MIGRATIONS = frozenset({"migrate_to", "migrate_from"})

_RESULT_ORIGIN = "do_update_resource"  # The crm-debug-origin of a completed operation, as Pacemaker writes it.
# With these statuses, the agent gave no answer, so the return code means nothing.
_UNANSWERED = frozenset(
    {
        OP_STATUS_TIMEOUT,
        OP_STATUS_NOT_SUPPORTED,
        OP_STATUS_ERROR,
        *range(OP_STATUS_NOT_INSTALLED, OP_STATUS_NO_SECRETS + 1),
    }
)
records_by_id = compile_query("lrm_rsc_op[@id=$id]")


def expected_rc_of(key: str) -> int | None:
    """Return the expected return code from a transition key "ACTION:TRANSITION:TARGETRC:UUID", or None if the key is
    malformed.
    """
    parts = key.split(":", 3)
    try:
        return int(parts[2]) if len(parts) == 4 else None
    except ValueError:
        return None


def effective_rc(rc: int) -> int:
    """Map the degraded codes (OCF 190, 191) to their healthy ones. A degraded service is reported, but does not count
    as failed.
    """
    return {190: 0, 191: 8}.get(rc, rc)


def is_failed_result(rc: int, status: int, transition_key: str) -> bool:
    """Return whether an operation has ended without the answer that its transition key expects."""
    has_ended = status not in (OP_STATUS_PENDING, OP_STATUS_CANCELLED)
    return has_ended and (status in _UNANSWERED or rc != (expected_rc_of(transition_key) or 0))


def is_pending_record(record: Element) -> bool:
    return record.get("op-status") == str(OP_STATUS_PENDING)


def request_digest(request: ActionRequest, excluded_names: Collection[str] = ()) -> str:
    """Return the `op-digest` of a request. Pass the secret parameters in `excluded_names` to leave them out of the
    digest.
    """
    parameters = {name: value for name, value in request.parameters.items() if name not in excluded_names}
    if request.interval_ms:
        parameters[META_TIMEOUT] = request.meta.get("timeout") or str(request.timeout_ms)
    return operation_digest(parameters, interval_ms=request.interval_ms)


def operation_values(
    *,
    resource: str,
    operation: str,
    interval_ms: int,
    key: str,
    feature_set: str,
    rc: int,
    status: int,
    reason: str,
    executor: str,
    call_id: int,
) -> dict[str, str]:
    """Return the attributes with which every operation record begins, in the order of the format."""
    key = xml_text(key)
    return {
        "operation_key": f"{resource}_{operation}_{interval_ms}",
        "operation": operation,
        "crm-debug-origin": PENDING_ORIGIN if status == OP_STATUS_PENDING else _RESULT_ORIGIN,
        "crm_feature_set": feature_set,
        "transition-key": key,
        "transition-magic": f"{status}:{rc};{key}",
        "exit-reason": reason and xml_text(reason),
        "on_node": executor,
        "call-id": str(call_id),
        "rc-code": str(rc),
        "op-status": str(status),
        "interval": str(interval_ms),
    }


def migration_attributes(operation: str, source: str | None, target: str | None) -> dict[str, str]:
    if operation not in MIGRATIONS:
        return {}
    return {name: value for name, value in (("migrate_source", source), ("migrate_target", target)) if value}


def success_record_id(resource: str, operation: str, interval_ms: int) -> str:
    """Return the record ID for an operation that has not failed.

    That is RESOURCE_last_0. Only recurring operations and migrations have records of their own.
    """
    if interval_ms or operation in MIGRATIONS:
        return f"{resource}_{operation}_{interval_ms}"
    return f"{resource}_last_0"


def write_operation(history: Element, record_id: str, values: dict[str, str]) -> bool:
    """Write a record, replacing all attributes of an existing one. Return whether anything changed."""
    existing = records_by_id(history, id=record_id)
    record = existing[0] if existing else etree.SubElement(history, "lrm_rsc_op")
    new_attributes = {"id": record_id, **values}
    if existing:
        if dict(record.items()) == new_attributes:
            return False
        record.attrib.clear()
    for name, value in new_attributes.items():
        record.set(name, value)
    return True
