"""Actions whose executor gives no answer: they count as timed out. Absent nodes are left to fencing."""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.ids import MILLISECOND

from . import requests

GUARD_TIMER = "controller-guard"


class Guard:
    """Watches pending actions, and counts them as timed out if their executor gives no answer. `delay_ms` is the cluster's delay, in which
    a message goes to a node and back."""

    def __init__(self, out: fx.Effects) -> None:
        self._out = out
        self._watched: dict[str, int] = {}  # key of a pending action -> ns by which its end must be known
        self._at = 0  # ns for which the timer is set, 0: not set

    def watch(self, request: entries.ActionRequest, now: int, delay_ms: int) -> None:
        """Set the time by which an action's end must be known, though its executor keeps the action's own timeout."""
        at = self._watched[request.key] = now + (request.timeout_ms + request.start_delay_ms + delay_ms) * MILLISECOND
        if not self._at or at < self._at:
            self._at = at
            self._out.set_timer(GUARD_TIMER, at)

    def ended(self, key: str) -> None:
        self._watched.pop(key, None)

    def forget(self) -> None:
        self._watched.clear()
        self._at = 0

    def look(self, now: int, state: ReplicatedState, online: Collection[str], delay_ms: int, wall: int) -> None:
        for key in [key for key, at in self._watched.items() if at <= now]:
            request = state.pending.get(key)
            if request is None:
                del self._watched[key]
                continue
            self._watched[key] = now + delay_ms * MILLISECOND  # asked again if this is lost
            if request.executor in online:
                self._out.report(
                    "error",
                    "action-lost",
                    key=key,
                    resource=request.resource,
                    operation=request.operation,
                    node=request.node,
                    executor=request.executor,
                )
                self._out.log(requests.lost_result(request, wall))
        self._at = min(self._watched.values(), default=0)
        if self._at:
            self._out.set_timer(GUARD_TIMER, self._at)
