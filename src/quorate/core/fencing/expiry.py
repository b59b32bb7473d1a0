"""Decides when an open fencing request has an unknown outcome, because its executor is gone or silent."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.sentences import LocalizedText, say

from .due_requests import LOST_RETRY_NS
from .wall import WallTime

EXPIRY_MARGIN_NS = 30 * SECOND  # A request's outcome counts as unknown this long after its own timeout.
EXPIRY_TIMER = "fencing-guard"


class RequestExpiry:
    """The deadlines of the open requests. Every node keeps them, because any node may become DC."""

    def __init__(self, node: str, wall: WallTime, effects: fx.Effects) -> None:
        self.node = node
        self._wall = wall
        self._effects = effects
        # By request id: when this node learned of each open request, in ns.
        self.open_since: dict[str, int] = {}
        self._expired_requests: set[str] = set()  # Requests for which this node has submitted an unknown outcome.

    def on_synced(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        self._expired_requests.clear()
        open_ids = [fence.request.id for fence in state.fences.values() if fence.is_open]
        self.open_since = {key: self.open_since.get(key, now) for key in open_ids}
        self.expire_open_requests(situation, now, state)

    def on_request_applied(self, entry: entries.FenceRequest, now: int, state: ReplicatedState) -> None:
        self.open_since[entry.id] = now
        self._set_expiry_timer(now, state)

    def close(self, request_id: str, now: int) -> int:
        """Forget a request that has a result, and return since when it was open."""
        self._expired_requests.discard(request_id)
        return self.open_since.pop(request_id, now)

    def on_unknown_result_lost(self, entry: entries.FenceResult, now: int, state: ReplicatedState) -> None:
        self._expired_requests.discard(entry.id)
        self._set_expiry_timer(now, state, at=now + LOST_RETRY_NS)

    def expire_open_requests(self, situation: ev.ClusterSituation | None, now: int, state: ReplicatedState) -> None:
        """On the DC, submit an unknown outcome for each request whose executor is gone or whose deadline has passed.

        Such a request must not be relied on, and the fencing is still needed.
        """
        if situation is None or not situation.synced or situation.dc != self.node:
            return
        for fence in list(state.fences.values()):
            request = fence.request
            if not fence.is_open or request.id in self._expired_requests:
                continue
            reason: LocalizedText = ""
            if state.presence(request.executor) not in (Presence.ONLINE, Presence.JOINING):
                reason = say("reasons.executor-gone", node=request.executor)
            elif now >= self._deadline(request, now):
                reason = say("reasons.executor-silent", node=request.executor)
            if reason:
                self._expired_requests.add(request.id)
                self._effects.log(self._unknown_result(request, reason, now))
        self._set_expiry_timer(now, state)

    def _deadline(self, request: entries.FenceRequest, now: int) -> int:
        since = self.open_since.setdefault(request.id, now)
        return since + (request.timeout_ms + max(0, request.delay_ms)) * MILLISECOND + EXPIRY_MARGIN_NS

    def _set_expiry_timer(self, now: int, state: ReplicatedState, at: int | None = None) -> None:
        times = [
            self._deadline(fence.request, now)
            for fence in state.fences.values()
            if fence.is_open and fence.request.id not in self._expired_requests
        ]
        if at is not None:
            times.append(at)
        if times:
            self._effects.set_timer(EXPIRY_TIMER, min(times))

    def _unknown_result(self, request: entries.FenceRequest, reason: LocalizedText, now: int) -> entries.FenceResult:
        return request.result_without_device(reason, self._wall.seconds(now), unknown=True)
