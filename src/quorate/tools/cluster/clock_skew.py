"""The limits for clock skew between nodes, and the formatting of a skew as a duration."""

from __future__ import annotations

CLOCK_SKEW_MS_MAX = 3_600_000  # a node with more skew is not admitted to the cluster
CLOCK_SKEW_WARNING_MS = 2_000  # the same threshold as in `quorate doctor`


def format_duration(ms: float) -> str:
    """Format a duration roughly, such as `5 years`, `3 minutes` or `12 s`."""
    seconds = ms / 1000
    for unit, unit_seconds in (("years", 31_556_952), ("days", 86_400), ("hours", 3600), ("minutes", 60)):
        if seconds >= 2 * unit_seconds:
            return f"{seconds / unit_seconds:.0f} {unit}"
    return f"{seconds:.0f} s"
