"""The failed operation for which a node is fenced: which resource, and what its agent said.

Decided here: which of a resource's failures on the node is the cause (a stop before anything else, then the newest), and what the history
of fencing says of a cause (`failed_resource`, `is_asked`). What members of earlier releases have written there has no code, only a text.
"""

from __future__ import annotations

from quorate.model.agents import shortened
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words

from .document import Cib, Element
from .holdings import NEVER_BEGUN, number_in
from .status import COMPLETE, TIMEOUT, find_node_state, has_failed
from .status_marks import exit_reason

_REASON_CHARACTERS_MAX = 240
_CODES = frozenset(
    {
        "reasons.resource-failed",
        "reasons.stop-failed",
        "reasons.stop-failed-why",
        "reasons.failed",
        "reasons.failed-why",
    }
)
_ASKED = "reasons.asked"
_OF_A_FAILURE = lazy_pattern(r"^(?:\S+ of )?(\S+) (?:could not be stopped|failed) there\b")


def failed_resource(cause: Said) -> str:
    """The resource for whose failure a node is fenced; "" if it was lost, or somebody asked for it."""
    if isinstance(cause, Sentence):
        return str(cause.fields["resource"]) if cause.code in _CODES else ""
    found = _OF_A_FAILURE.match(cause)
    return found[1] if found else ""


def is_asked(cause: Said) -> bool:
    """Whether a node is fenced because somebody wants it."""
    return cause.code == _ASKED if isinstance(cause, Sentence) else cause.startswith("asked for by ")


def failure_on(cib: Cib, node: str, resource: str = "") -> Said:
    """What of the resource failed on the node and with which error; "" if its history there has no failure. Without a resource: the
    stop that failed last. An instance of a clone may stand in the status by the plain name."""
    state = find_node_state(cib, node)
    found = state.iterfind("lrm/lrm_resources/lrm_resource") if state is not None else ()
    wanted = (resource, resource.partition(":")[0])
    failed = [
        (record.get("operation") == "stop", number_in(record, "last-rc-change"), history.get("id", ""), record)
        for history in found
        if not resource or history.get("id") in wanted
        for record in history.iterchildren("lrm_rsc_op")
        if _has_failed(record) and (resource or record.get("operation") == "stop")
    ]
    if not failed:
        return ""
    *_, name, record = max(failed, key=lambda each: each[:3])
    return _said(name, record)


def _has_failed(record: Element) -> bool:
    counts = has_failed(number_in(record, "rc-code"), number_in(record, "op-status"), record.get("transition-key", ""))
    return counts and record.get(NEVER_BEGUN) != "true"


def _said(resource: str, record: Element) -> Sentence:
    operation = record.get("operation", "")
    why = _why(record)
    if operation == "stop":
        return (
            say("reasons.stop-failed-why", resource=resource, why=why)
            if why
            else say("reasons.stop-failed", resource=resource)
        )
    if why:
        return say("reasons.failed-why", operation=operation, resource=resource, why=why)
    return say("reasons.failed", operation=operation, resource=resource)


def _why(record: Element) -> Said:
    reason, status = exit_reason(record), number_in(record, "op-status")
    text = in_words(reason)
    reason = reason if len(text) <= _REASON_CHARACTERS_MAX else shortened(text, _REASON_CHARACTERS_MAX)
    if status == COMPLETE and "exit code " not in text:
        code = record.get("rc-code", "")
        return say("reasons.exit-code-why", code=code, why=reason) if reason else say("reasons.exit-code", code=code)
    return reason or (say("reasons.late") if status == TIMEOUT else "")
