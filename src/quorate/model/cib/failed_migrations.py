"""Keeps the last failed step of a live migration for the status display.

The record of such a step is dropped once the guest has been recovered (`migrations`), because it suggests that the
guest is on its way. A copy therefore stays in attributes of the node's `lrm_resource`, which no decision reads. It
lasts until a cleanup, or until the same step succeeds there, as Pacemaker's record does.
"""

from __future__ import annotations

from quorate.model.entries import ActionResult, HistoryCleared

from .document import Cib, Element, element_xpath
from .status import find_history, is_failed_result
from .status.records import MIGRATIONS, records_by_id, success_record_id
from .status_marks import (
    EXIT_REASON_ATTRIBUTE,
    FAILED_MIGRATION_ATTRIBUTE,
    FAILED_MIGRATION_PREFIX,
    LOCALIZED_REASON_ATTRIBUTE,
)

_COPIED_ATTRIBUTES = (
    "operation",
    "call-id",
    "rc-code",
    "op-status",
    "last-rc-change",
    "exec-time",
    "queue-time",
    EXIT_REASON_ATTRIBUTE,
    LOCALIZED_REASON_ATTRIBUTE,
)
histories_with_failed_migration = element_xpath(  # It takes the root of a CIB.
    f"status/node_state/lrm/lrm_resources/lrm_resource[@{FAILED_MIGRATION_ATTRIBUTE}]"
)


def update_failed_migration(cib: Cib, result: ActionResult) -> None:
    """Copy the record that this result has just written, if it is a failed step. Drop the copy if the step succeeded."""
    history = find_history(cib, result.node, result.resource) if result.operation in MIGRATIONS else None
    if history is None:
        return
    for record in records_by_id(history, id=success_record_id(result.resource, result.operation, 0)):
        if (record.get("transition-key"), record.get("rc-code")) != (result.key, str(result.rc)):
            continue  # The result was not recorded, because the step was refused or cancelled.
        has_failed = is_failed_result(result.rc, result.status, result.key)
        if has_failed or history.get(FAILED_MIGRATION_ATTRIBUTE) == result.operation:
            _drop_copy(history)
        for name in _COPIED_ATTRIBUTES if has_failed else ():
            if (value := record.get(name)) is not None:
                history.set(FAILED_MIGRATION_PREFIX + name, value)


def clear_failed_migrations(cib: Cib, cleanup: HistoryCleared) -> bool:
    """Drop the copies that a cleanup applies to, and return whether there were any."""
    histories = [
        history
        for history in histories_with_failed_migration(cib.root)
        if cleanup.node in (None, node_name_of(history))
        and cleanup.applies_to(history.get("id", ""))
        and cleanup.operation in (None, history.get(FAILED_MIGRATION_ATTRIBUTE))
        and not cleanup.interval_ms
    ]
    for history in histories:
        _drop_copy(history)
    return bool(histories)


def _drop_copy(history: Element) -> None:
    for name in _COPIED_ATTRIBUTES:
        history.attrib.pop(FAILED_MIGRATION_PREFIX + name, "")


def node_name_of(history: Element) -> str:
    return next(history.iterancestors("node_state")).get("uname", "")


def restore_record(history: Element) -> Element:
    """Return the copy in a history as an `lrm_rsc_op` that is no part of the document."""
    key = success_record_id(history.get("id", ""), history.get(FAILED_MIGRATION_ATTRIBUTE, ""), 0)
    values = {
        name: value for name in _COPIED_ATTRIBUTES if (value := history.get(FAILED_MIGRATION_PREFIX + name)) is not None
    }
    return history.makeelement("lrm_rsc_op", {"id": key, "operation_key": key, "interval": "0", **values})
