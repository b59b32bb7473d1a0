"""Find the failed operation for which a node is fenced: the resource, and the error that its agent reported.

If a resource has several failures on the node, a failed stop counts as the cause, and otherwise the newest. This module
also interprets a cause in the fencing history (`failed_resource`, `is_fencing_requested`).

A cause has the type `LocalizedText`: either a `Sentence` (a message code with fields, built by `say`) or plain text.
Causes that were written by earlier releases are plain text.
"""

from __future__ import annotations

from quorate.model.agents.error_output import shorten
from quorate.model.return_codes import OP_STATUS_COMPLETE, OP_STATUS_TIMEOUT
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words

from .document import Cib, Element
from .holdings import NEVER_STARTED_ATTRIBUTE, numeric_attribute
from .status import find_history, find_node_state, is_failed_result
from .status_marks import exit_reason

_REASON_CHARACTERS_MAX = 240
_FAILURE_CODES = frozenset(
    {
        "reasons.resource-failed",
        "reasons.stop-failed",
        "reasons.stop-failed-why",
        "reasons.failed",
        "reasons.failed-why",
    }
)
_REQUESTED_CODE = "reasons.asked"
_FAILURE_TEXT = lazy_pattern(r"^(?:\S+ of )?(\S+) (?:could not be stopped|failed) there\b")


def failed_resource(cause: LocalizedText) -> str:
    """Return the resource whose failure caused a fencing, or "" if the node was lost or the fencing was requested."""
    if isinstance(cause, Sentence):
        return str(cause.fields["resource"]) if cause.code in _FAILURE_CODES else ""
    match = _FAILURE_TEXT.match(cause)
    return match[1] if match else ""


def is_fencing_requested(cause: LocalizedText) -> bool:
    """Return whether a node is fenced on request."""
    return cause.code == _REQUESTED_CODE if isinstance(cause, Sentence) else cause.startswith("asked for by ")


def describe_failure(cib: Cib, node: str, resource: str = "") -> LocalizedText:
    """Return a message that says which operation of the resource failed on the node and why, or "" if its history there
    has no failure.

    Without a resource, describe the stop that failed last. A clone instance may be recorded in the status under its
    plain name.
    """
    state = find_node_state(cib, node)
    histories = state.iterfind("lrm/lrm_resources/lrm_resource") if state is not None else ()
    names = (resource, resource.partition(":")[0])
    failures = [
        (record.get("operation") == "stop", numeric_attribute(record, "last-rc-change"), history.get("id", ""), record)
        for history in histories
        if not resource or history.get("id") in names
        for record in history.iterchildren("lrm_rsc_op")
        if _has_failed(record) and (resource or record.get("operation") == "stop")
    ]
    if not failures:
        return ""
    *_, name, record = max(failures, key=lambda failure: failure[:3])
    return _failure_message(name, record)


def is_failing(cib: Cib, node: str, resource: str) -> bool:
    """Return whether the resource has failed on the node, and has not been started there since."""
    history = find_history(cib, node, resource)
    records = [] if history is None else history.findall("lrm_rsc_op")
    starts = (record for record in records if record.get("operation") == "start")
    start_call_id = max((numeric_attribute(record, "call-id") for record in starts), default=0)
    # A result that the DC has written for a silent node has no call ID.
    return any(
        _has_failed(record) and not 0 < numeric_attribute(record, "call-id") < start_call_id for record in records
    )


def _has_failed(record: Element) -> bool:
    is_failure = is_failed_result(
        numeric_attribute(record, "rc-code"), numeric_attribute(record, "op-status"), record.get("transition-key", "")
    )
    # `NEVER_STARTED_ATTRIBUTE` marks the stop of a resource that was never known to be active on the node.
    return is_failure and record.get(NEVER_STARTED_ATTRIBUTE) != "true"


def _failure_message(resource: str, record: Element) -> Sentence:
    operation = record.get("operation", "")
    detail = _failure_detail(record)
    if operation == "stop":
        return (
            say("reasons.stop-failed-why", resource=resource, why=detail)
            if detail
            else say("reasons.stop-failed", resource=resource)
        )
    if detail:
        return say("reasons.failed-why", operation=operation, resource=resource, why=detail)
    return say("reasons.failed", operation=operation, resource=resource)


def _failure_detail(record: Element) -> LocalizedText:
    reason, status = exit_reason(record), numeric_attribute(record, "op-status")
    text = in_words(reason)
    reason = reason if len(text) <= _REASON_CHARACTERS_MAX else shorten(text, _REASON_CHARACTERS_MAX)
    if status == OP_STATUS_COMPLETE and "exit code " not in text:
        code = record.get("rc-code", "")
        return say("reasons.exit-code-why", code=code, why=reason) if reason else say("reasons.exit-code", code=code)
    return reason or (say("reasons.late") if status == OP_STATUS_TIMEOUT else "")  # "late": the operation timed out
