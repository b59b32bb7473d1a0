"""The words for an agent's exit code, and for the status of its execution."""

from __future__ import annotations

from quorate.model.sentences import Sentence, say

RC_TEXT = {
    0: "ok",
    1: "error",
    2: "invalid parameter",
    3: "unimplemented feature",
    4: "insufficient privileges",
    5: "not installed",
    6: "not configured",
    7: "not running",
    8: "promoted",
    9: "promoted (failed)",
    190: "degraded",
    191: "promoted (degraded)",
    193: "unknown",
}
_RC_MESSAGE_CODES = {
    1: "error",
    2: "arguments",
    3: "unimplemented",
    4: "privileges",
    5: "not-installed",
    6: "not-configured",
    7: "not-running",
    8: "promoted",
    9: "promoted-failed",
}
_STATUS_MESSAGE_CODES = {
    1: "cancelled",
    2: "timed-out",
    3: "not-supported",
    4: "status-error",
    5: "hard-error",
    6: "fatal-error",
    7: "status-not-installed",
    8: "not-connected",
    9: "not-now",
    10: "no-device",
    11: "no-secrets",
}


def result_message(rc: int, status: int) -> Sentence:
    """Return a localizable message for a failed operation: the execution status if it is not 0, else the agent's exit
    code.
    """
    return say(
        f"reasons.{_STATUS_MESSAGE_CODES.get(status, 'unknown') if status else _RC_MESSAGE_CODES.get(rc, 'unknown')}"
    )
