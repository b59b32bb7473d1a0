"""Passes the events of the engine (the membership and messaging process) and of the disk to the replicated log."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorForStops
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.replication.interface import ReplicaForInput
from quorate.model.engine import group

from .cluster import ClusterWithLog
from .departure import DepartureView
from .restart_facts import RestartFactsForSaving


class LogInput(ManagerPart):
    """Passes engine events, disk results and timers to this node's replica of the log (`core/replication`)."""

    EVENTS = (
        group.ViewChanged,
        group.MessageDelivered,
        group.SubmissionLost,
        group.FlowControl,
        group.EngineDied,
        ev.SaveFinished,
    )
    TIMERS = ("replication-",)

    def __init__(
        self,
        cluster: ClusterWithLog[ReplicaForInput],
        *,
        departure: DepartureView,
        executor: ExecutorForStops,
        restart_facts: RestartFactsForSaving,
    ) -> None:
        self._cluster = cluster
        self._departure = departure
        self._executor = executor
        self._restart_facts = restart_facts

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case (
                group.MessageDelivered()
                | group.ViewChanged()
                | group.SubmissionLost()
                | group.FlowControl()
                | group.EngineDied()
            ):
                return self._on_engine_event(event, moment.now)
            case ev.SaveFinished():
                return self._cluster.log.handle_saved(event, moment.now)
            case ev.TimerFired():
                return self._cluster.log.handle_timer(event.name, moment.now)
        return ()

    def _on_engine_event(self, event: group.EngineEvent, now: int) -> Sequence[ManagerOutput]:
        """Pass an engine event to the replica.

        If the node's state turns out to belong to another cluster (it becomes an "outcast"), the node stops its
        services. If any were running, it then leaves the membership and joins again.
        """
        replica = self._cluster.log
        was_outcast = replica.is_outcast
        outputs = replica.handle_engine(event, now)
        if not replica.is_outcast or was_outcast:
            return outputs
        self._restart_facts.save()
        incarnation = self._cluster.situation.incarnation
        rejoin = (
            fx.ToEngine(request=group.LeaveRequest()),
            fx.ToEngine(request=group.JoinRequest(incarnation=incarnation)),
        )
        effects_after_stop = rejoin if self._executor.active_services() else ()
        return [
            *outputs,
            *self._executor.stop_all(now, on_success=effects_after_stop, spared=self._departure.unmanaged_services()),
        ]
