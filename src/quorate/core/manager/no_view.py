"""Stops this node's services if it has had no view (agreed membership) for too long, because the other nodes may be
about to take them over.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.executor import Executor
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.model.engine import group
from quorate.model.ids import SECOND

from .cluster import KnownCluster, Outputs
from .departure import Departure
from .settings import AgreedSettings

NO_VIEW_STOP_NS = 5 * SECOND  # how long the node may be without a view before it stops its services
NO_VIEW_TIMER = "node-no-view"


class NoView(ManagerPart):
    """The part of the manager that times how long this node has had no view, and stops its services when that is too
    long.
    """

    EVENTS = (ev.Started, group.ViewChanged, group.EngineGone, ev.Handled)
    TIMERS = (NO_VIEW_TIMER,)

    def __init__(
        self,
        cluster: KnownCluster,
        outputs: Outputs,
        *,
        departure: Departure,
        executor: Executor,
        settings: AgreedSettings,
    ) -> None:
        self._cluster = cluster
        self._outputs = outputs
        self._departure = departure
        self._executor = executor
        self._settings = settings
        self._no_view_since: int | None = None  # since when there is no view, in ns; None while there is one
        self._timer_at: int | None = None

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        match event:
            case ev.Handled():
                self._set_timer()
            case ev.Started():
                self._no_view_since = moment.now
            case group.ViewChanged():
                self._no_view_since = None
            case group.EngineGone() if self._no_view_since is None:
                # An engine that exits repeatedly does not restart the clock, because the other nodes do not wait longer
                # either.
                self._no_view_since = moment.now
            case ev.TimerFired():
                return self._stop_services(moment.now)
        return ()

    def _set_timer(self) -> None:
        """Set or cancel the timer. While all nodes switch to another engine (the membership layer), the timeout is
        extended, and the other nodes know that.
        """
        at = (
            None
            if self._no_view_since is None
            else max(self._no_view_since + NO_VIEW_STOP_NS, self._settings.engine_change_until)
        )
        if at != self._timer_at:
            self._timer_at = at
            self._outputs.emit(
                fx.CancelTimer(name=NO_VIEW_TIMER) if at is None else fx.SetTimer(name=NO_VIEW_TIMER, at=at)
            )

    def _stop_services(self, now: int) -> Sequence[Output]:
        """Stop the managed services, unless there is a view again or `no-quorum-policy` lets them run."""
        replica, policy = self._cluster.log, self._cluster.options.policy
        if replica.is_synced or replica.view is not None or policy in ("ignore", "freeze"):
            return ()
        after_ns = NO_VIEW_STOP_NS if self._no_view_since is None else now - self._no_view_since
        self._outputs.report("critical", "no-view", after_s=str(after_ns // SECOND))
        return self._executor.stop_all(now, spared=self._departure.unmanaged_services())
