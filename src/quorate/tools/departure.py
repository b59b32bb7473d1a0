"""Waiting until nodes have left the cluster, whoever has asked them to."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection

LEAVING_SECONDS = 300.0
_POLL_SECONDS = 0.1


def who_stays(leaving: Collection[str], present: Callable[[], Collection[str]], seconds: float = LEAVING_SECONDS) -> list[str]:
    """Wait for nodes to leave. Returns as soon as none of them is `present` any more: nobody; or, when the time is over, those that still
    are."""
    until = time.clock_gettime(time.CLOCK_BOOTTIME) + seconds
    while staying := sorted({*leaving} & {*present()}):
        if time.clock_gettime(time.CLOCK_BOOTTIME) > until:
            return staying
        time.sleep(_POLL_SECONDS)
    return []
