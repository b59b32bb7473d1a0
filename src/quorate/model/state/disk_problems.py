"""What a member reports about its state disk: "" if all is well, `SLOW`, `STALLED`, or the error of a failed write."""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, say

SLOW, STALLED = "slow", "stalled"


def is_unusable(problem: str) -> bool:
    """Return whether the problem makes its node *degraded*. A slow disk does not."""
    return problem not in ("", SLOW)


def format_cause(problem: str) -> LocalizedText:
    return say("manager.disk-stalled") if problem in (SLOW, STALLED) else problem
