"""The detail of an answer while a lock service or witness waits for the leases from before its start to expire.

This is a module of its own, because a running earlier release may load a driver beside its own versions of the others.
"""

from __future__ import annotations

import math

_PREFIX = "it has just started, and grants nothing new"


def format_start_wait(wait_ms: int) -> str:
    return f"{_PREFIX} for {math.ceil(wait_ms / 1000)} s more"


def is_start_wait(detail: str) -> bool:
    """Return whether a problem, or the detail of an answer, is the wait of an arbiter that has just started."""
    return detail.startswith(_PREFIX)
