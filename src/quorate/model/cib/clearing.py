"""Clear operation history and fail counts from the CIB's status section.

This implements resource cleanup and refresh, and the scheduler's removal of history for what is no longer configured. A
`HistoryCleared` log entry describes what to clear: it has filters for the node, the resource, the operation and the
interval.

Source: crm_resource(8), "--cleanup" and "--refresh"; the status sections of Pacemaker 2.1.5 clusters.
"""

from __future__ import annotations

from quorate.model.entries import HistoryCleared
from quorate.model.return_codes import OP_STATUS_PENDING
from quorate.model.text.patterns import lazy_pattern

from .document import Cib, Element, detach
from .failed_migrations import clear_failed_migrations
from .holdings import forget_history, is_probe_that_found_active, numeric_attribute
from .remotes import is_connection_element
from .status import is_failed_result
from .status.records import MIGRATIONS
from .status_marks import is_awaiting_probe


def clear_history(cib: Cib, cleanup: HistoryCleared) -> bool:
    """Clear operations and failures, and return whether anything changed.

    The fields of `cleanup` decide what is removed. A filter that is None matches everything.
    - With `failures_only`, the recorded failure is removed. A resource whose last operation failed loses its whole
      history.
    - Otherwise the resource's whole history is removed, or with `operation` only the records of that operation. Pending
      operations stay, because they are known to be running. The exception is a deleted resource, of which nothing
      stays.
    - If `history` is false, only the fail counts and their recorded failures are removed.

    A resource whose state is then unknown gets probed, even if it is no longer configured.
    """
    changed = clear_failed_migrations(cib, cleanup)
    for state in _node_states(cib, cleanup):
        if cleanup.history:
            changed |= _clear_operations(state, cleanup)
        if cleanup.failcounts:
            changed |= _clear_failcounts(state, cleanup)
            if not cleanup.history:
                changed |= _clear_last_failures(state, cleanup)
    return changed


def clear_monitors(cib: Cib, cleanup: HistoryCleared) -> bool:
    """Remove only the records of the recurring operations that a cleanup cancels, and return whether there were any.

    The scheduler then starts them again. Failures stay, and so does a history that has no other record of the state.
    """
    records = [
        record
        for state in _node_states(cib, cleanup)
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        if cleanup.applies_to(history.get("id", "")) and history.find("*[@interval='0']") is not None
        for record in history
        if record.get("interval", "0") != "0" and _matches_operation_filter(record, cleanup)
        if not record.get("id", "").endswith("_last_failure_0")
    ]
    for record in records:
        detach(record)
    return bool(records)


def affected_elements(cib: Cib, cleanup: HistoryCleared) -> list[Element]:
    """Return the status elements that a cleanup affects: the fail counts, and whole histories even if only part of one
    is cleared.
    """
    elements: list[Element] = []
    for state in _node_states(cib, cleanup):
        elements += [
            history
            for history in state.iterfind("lrm/lrm_resources/lrm_resource")
            if cleanup.applies_to(history.get("id", ""))
        ]
        elements += _failcounts(state, cleanup)
    return elements


def find_failcounts(cib: Cib, cleanup: HistoryCleared) -> list[Element]:
    """Return the fail counts and last-failure times that a cleanup affects."""
    return [pair for state in _node_states(cib, cleanup) for pair in _failcounts(state, cleanup)]


def _node_states(cib: Cib, cleanup: HistoryCleared) -> list[Element]:
    return [state for state in cib.status.findall("node_state") if cleanup.node in (None, state.get("uname"))]


def _clear_operations(state: Element, cleanup: HistoryCleared) -> bool:
    changed = False
    for element in state.findall("lrm/lrm_resources/lrm_resource"):
        if not cleanup.applies_to(element.get("id", "")):
            continue
        # `is_awaiting_probe`: the history was cleared earlier, and only a mark remains that requests a probe.
        if is_awaiting_probe(element):
            continue
        if cleanup.operation is None and not cleanup.failures_only:
            to_remove = [record for record in element if not (cleanup.failcounts and _is_pending(record))]
            clears_whole_history = len(to_remove) == len(element)
        else:
            to_remove = [record for record in element if _should_clear(record, cleanup)]
            clears_last_operation = any(record.get("id", "").endswith("_last_0") for record in to_remove)
            clears_last_operation |= any(map(_is_final_migration, to_remove))
            clears_whole_history = bool(to_remove) and (
                len(to_remove) == len(element) or cleanup.failures_only and clears_last_operation
            )
        if clears_whole_history:
            forget_history(element)
        else:
            for record in to_remove:
                element.remove(record)
        changed |= clears_whole_history or bool(to_remove)
    return changed


def _is_final_migration(record: Element) -> bool:
    """Return whether this is a step of a migration, and no other operation has been requested since, except monitors.

    Such a step has a record of its own, so the `_last_0` record shows the state from before it. The connection to
    a remote node is exempt: a probe never finds it, and the scheduler would fence the healthy node.
    """
    history = record.getparent()
    return (
        history is not None
        and not is_connection_element(history)
        and record.get("operation") in MIGRATIONS
        and not any(
            _is_pending(other) or numeric_attribute(other, "call-id") > numeric_attribute(record, "call-id")
            for other in history
            if other.get("interval", "0") == "0"
        )
    )


def _is_pending(record: Element) -> bool:
    return record.get("op-status") == str(OP_STATUS_PENDING) and record.get("interval", "0") == "0"


def _clear_last_failures(state: Element, cleanup: HistoryCleared) -> bool:
    """Remove the node's last-failure records that a cleanup affects, and return whether there were any.

    Such a record is removed together with its fail count. The rest of the resource's history stays.
    """
    changed = False
    for element in state.findall("lrm/lrm_resources/lrm_resource"):
        id = element.get("id", "")
        if cleanup.applies_to(id):
            for record in [r for r in element if r.get("id") == f"{id}_last_failure_0"]:
                if _matches_operation_filter(record, cleanup):
                    element.remove(record)
                    changed = True
    return changed


def _matches_operation_filter(record: Element, cleanup: HistoryCleared) -> bool:
    if cleanup.operation is not None and record.get("operation") != cleanup.operation:
        return False
    return cleanup.interval_ms is None or record.get("interval") == str(cleanup.interval_ms)


def _should_clear(record: Element, cleanup: HistoryCleared) -> bool:
    if not _matches_operation_filter(record, cleanup):
        return False
    if not cleanup.failures_only:
        return True
    if is_probe_that_found_active(record):
        return False
    try:
        rc, status = int(record.get("rc-code", "0")), int(record.get("op-status", "0"))
    except ValueError:
        return True
    return record.get("id", "").endswith("_last_failure_0") or is_failed_result(
        rc, status, record.get("transition-key", "")
    )


_FAILURE_ATTRIBUTE_PATTERN = lazy_pattern(
    r"(?:fail-count|last-failure)-(?P<resource>.+?)(?:#(?P<operation>[^#]+)_(?P<interval>\d+))?"
)


def _clear_failcounts(state: Element, cleanup: HistoryCleared) -> bool:
    to_remove = _failcounts(state, cleanup)
    for pair in to_remove:
        detach(pair)
    return bool(to_remove)


def _failcounts(state: Element, cleanup: HistoryCleared) -> list[Element]:
    def is_affected(name: str) -> bool:
        match = _FAILURE_ATTRIBUTE_PATTERN.fullmatch(name)
        if match is None or not cleanup.applies_to(match["resource"]):
            return False
        if cleanup.operation is not None and match["operation"] not in (None, cleanup.operation):
            return False
        return cleanup.interval_ms is None or match["interval"] in (None, str(cleanup.interval_ms))

    pairs = state.findall("transient_attributes/instance_attributes/nvpair")
    return [pair for pair in pairs if is_affected(pair.get("name", ""))]
