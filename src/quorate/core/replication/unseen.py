"""Marks the failures of a resource that was never seen running on a node, so that the scheduler does not assume that it
runs there.

An agent may need a daemon or a mount that comes up later than the cluster. Its first probe after a boot then fails, and
perhaps the following stop too. A failed probe normally means that the resource may be active, but here nothing has
started it. So the records of that probe and that stop are marked "never seen" in the status section
(`model/cib/status_marks`). The marks go away when the agent gives a definite result.

This is only safe on a *followed* node: one for which the replicated log has every action since its boot. A node becomes
followed when its manager joins for the first time after a boot. It stops being followed when something may have acted
on it without the log's knowledge, such as another partition of a split cluster or another manager process.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import is_present
from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element, parse_fragment
from quorate.model.cib.holdings import (
    ACTIVE_MONITOR_RCS,
    NEVER_STARTED_ATTRIBUTE,
    is_stop_of_never_started,
    may_be_running,
)
from quorate.model.cib.status_marks import (
    LOGGED_SINCE_BOOT_ATTRIBUTE,
    NEVER_SEEN_ATTRIBUTE,
    NEVER_SEEN_HERE,
    NEVER_SEEN_SUSPENDED_ATTRIBUTE,
    RETRIED_AT_ATTRIBUTE,
    RETRY_COUNT_ATTRIBUTE,
    RUNNING_ELSEWHERE,
    is_never_seen,
    is_running_elsewhere,
)
from quorate.model.entries import ActionRequest, ActionResult, Hello
from quorate.model.return_codes import (
    OCF_INVALID_PARAMETER,
    OCF_NOT_INSTALLED,
    OCF_NOT_RUNNING,
    OP_STATUS_COMPLETE,
    OP_STATUS_NOT_INSTALLED,
)
from quorate.model.values import parse_digits

from .state import NodeRecord

StatusMarks = dict[str, str]  # Attributes of an operation record (`lrm_rsc_op`).
# The meta attribute of a probe that is repeated after a failed stop; its value is when it was planned.
REPEATED_PROBE_META = "asked_again"


def is_followed_since_boot(cib: Cib, node: str) -> bool:
    node_state = status.find_node_state(cib, node)
    return node_state is not None and LOGGED_SINCE_BOOT_ATTRIBUTE in node_state.attrib


def set_followed_since_boot(cib: Cib, node: str, followed: bool) -> None:
    state = status.find_node_state(cib, node)
    if state is None:
        return
    if followed:
        state.set(LOGGED_SINCE_BOOT_ATTRIBUTE, "true")
    elif LOGGED_SINCE_BOOT_ATTRIBUTE in state.attrib:
        del state.attrib[LOGGED_SINCE_BOOT_ATTRIBUTE]


def resume_marks(cib: Cib) -> None:
    """Restore the marks that a mixed cluster of earlier releases has suspended, and that reloads have carried over.

    Results that were recorded in the meantime take precedence over the marks.
    """
    path = f"node_state/lrm/lrm_resources/lrm_resource/lrm_rsc_op[@{NEVER_SEEN_SUSPENDED_ATTRIBUTE}]"
    for record in cib.status.iterfind(path):
        record.set(NEVER_SEEN_ATTRIBUTE, record.attrib.pop(NEVER_SEEN_SUSPENDED_ATTRIBUTE))


def is_still_followed(cib: Cib, record: NodeRecord, hello: Hello, *, has_own_history: bool) -> bool:
    """Return whether the log has followed a joining member ever since its boot.

    `record` is the node's record before this hello. `has_own_history` is true if the history in the hello replaces the
    one in the log.
    """
    is_new_boot = record.boot_id != hello.boot_id
    if is_new_boot and hello.status is None:
        return not hello.synced and not hello.active
    if is_new_boot or has_own_history:
        node_state = parse_fragment(hello.status) if hello.status is not None else None
        return (
            node_state is not None
            and LOGGED_SINCE_BOOT_ATTRIBUTE in node_state.attrib
            and (has_own_history or not _may_run_resources(node_state))
        )
    return is_present(record.presence) and is_followed_since_boot(cib, hello.node)


def _may_run_resources(node_state: Element) -> bool:
    """Return whether a node's own history, which is about to be discarded, shows that a resource may run there."""
    return any(
        may_be_running(history) and not is_never_seen(history)
        for history in node_state.iterfind("lrm/lrm_resources/lrm_resource")
    )


def never_seen_marks_for(cib: Cib, entry: ActionRequest | ActionResult) -> StatusMarks:
    """Return the marks for the records of a probe or a stop. Call this before the entry is recorded.

    The mark of a failed stop is carried over to later probes, so that no stop is retried until the agent has given a
    definite result.
    """
    if entry.interval_ms or entry.operation not in ("monitor", "stop"):
        return {}
    history = status.find_history(cib, entry.node, entry.resource)
    if history is None:
        return (
            {NEVER_SEEN_ATTRIBUTE: NEVER_SEEN_HERE}
            if entry.operation == "monitor" and is_followed_since_boot(cib, entry.node)
            else {}
        )
    if not is_never_seen(history):
        return {}
    runs_elsewhere = (
        is_running_elsewhere(history)
        or entry.operation == "stop"
        and _runs_elsewhere(cib, entry.resource, except_node=entry.node)
    )
    has_failed_stop = any(record.get(NEVER_STARTED_ATTRIBUTE) == "true" for record in history)
    marks = {
        NEVER_SEEN_ATTRIBUTE: RUNNING_ELSEWHERE if runs_elsewhere else NEVER_SEEN_HERE,
        **({NEVER_STARTED_ATTRIBUTE: "true"} if has_failed_stop else {}),
    }
    return marks | (_probe_count_marks(history, entry) if has_failed_stop else {})


def _probe_count_marks(history: Element, entry: ActionRequest | ActionResult) -> StatusMarks:
    """Return the marks that count repeated probes.

    After a failed stop, the scheduler probes the resource repeatedly. `RETRY_COUNT_ATTRIBUTE` counts all probes since
    then, whatever their reason. `RETRIED_AT_ATTRIBUTE` is the time of the last probe that was planned as such a repeat
    (`REPEATED_PROBE_META`).
    """
    counted_record = next((record for record in history if RETRY_COUNT_ATTRIBUTE in record.attrib), None)
    count, planned_at = (
        (counted_record.get(RETRY_COUNT_ATTRIBUTE, ""), counted_record.get(RETRIED_AT_ATTRIBUTE))
        if counted_record is not None
        else ("", None)
    )
    if isinstance(entry, ActionRequest) and entry.operation == "monitor":
        count, planned_at = (
            str(parse_digits(count) + 1 if count.isdecimal() else 1),
            entry.meta.get(REPEATED_PROBE_META),
        )
    return ({RETRY_COUNT_ATTRIBUTE: count} if count else {}) | (
        {RETRIED_AT_ATTRIBUTE: planned_at} if planned_at else {}
    )


def _runs_elsewhere(cib: Cib, resource: str, except_node: str) -> bool:
    """Return whether the resource was seen active on another node and may still run there."""
    return any(_runs_on(cib, node, resource) for node in status.node_names(cib) if node != except_node)


def _runs_on(cib: Cib, node: str, resource: str) -> bool:
    history = status.find_history(cib, node, resource)
    return (
        history is not None
        and len(history) > 0
        and may_be_running(history)
        and not is_stop_of_never_started(cib, node, resource, "stop")
    )


def apply_marks(cib: Cib, entry: ActionRequest | ActionResult, marks: StatusMarks) -> None:
    """Put the marks on a resource's history, after the entry was recorded.

    If the entry is a definite result from the agent, the resource's state is now known. No marks are set then, and the
    records of the earlier failures are deleted.
    """
    history = status.find_history(cib, entry.node, entry.resource) if marks else None
    if history is None:
        return
    if isinstance(entry, ActionResult) and is_definite_result(entry):
        for record in [record for record in history if record.get("id") != f"{entry.resource}_last_0"]:
            history.remove(record)
        return
    for record in history:
        for name, value in marks.items():
            record.set(name, value)


def is_definite_result(result: ActionResult) -> bool:
    """Return whether the result shows if the resource runs."""
    if result.operation == "stop":
        return (result.rc, result.status) == (0, OP_STATUS_COMPLETE)
    if result.status == OP_STATUS_COMPLETE and result.rc in (*ACTIVE_MONITOR_RCS, OCF_NOT_RUNNING):
        return True
    return result.status == OP_STATUS_NOT_INSTALLED or result.rc in (OCF_INVALID_PARAMETER, OCF_NOT_INSTALLED)


def forget_served_elsewhere(cib: Cib, node: str) -> None:
    """When `node` leaves, drop its history of resources that were never seen on it and were running on another node.

    That history may contain a failed stop, which would wrongly suggest that the resource still runs on `node`.
    """
    state = status.find_node_state(cib, node)
    for history in state.findall("lrm/lrm_resources/lrm_resource") if state is not None else ():
        parent = history.getparent()
        if parent is not None and is_running_elsewhere(history):
            parent.remove(history)
