"""Waits for a condition in a simulated cluster, as `tests.waiting` does in real time."""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.cluster import SimulatedCluster


def advance_until(
    cluster: SimulatedCluster, ready: Callable[[], object], seconds: int = 90, poll_ns: int = SECOND // 10
) -> None:
    """Let up to `seconds` pass until `ready` is true. On timeout, fail with the end of the trace."""
    world = cluster.world
    assert world.wait_for(ready, seconds * SECOND, poll_ns), "\n".join(
        [*list(world.trace)[-60:], idle.busy_reason(cluster)]
    )
