"""Writes to the state disk at intervals if a failover would need that disk.

A stall shows only when a write is due. Without one, the status could not warn before the failover.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.replication.interface import ReplicaForProbes
from quorate.model import entries
from quorate.model.ids import SECOND

from .cluster import ClusterWithLog
from .degraded_nodes import find_writing_resources

PROBE_TIMER = "state-disk-probe"
PROBE_INTERVAL_NS = 10 * SECOND


class DiskProber(ManagerPart):
    """Probes this node's disk while the configuration has a resource whose agent stores permanent attributes."""

    EVENTS = (ev.SaveFinished,)  # One follows each view and each change of the configuration.
    TIMERS = (PROBE_TIMER,)

    def __init__(self, cluster: ClusterWithLog[ReplicaForProbes]) -> None:
        self._cluster = cluster

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        replica = self._cluster.replica
        if replica is None or not find_writing_resources(replica.state.cib):
            return ()
        if replica.plan is None or replica.plan.rules_version < entries.PATIENCE:
            return ()
        if isinstance(event, ev.TimerFired):
            return replica.probe_disk(moment.now)
        return [fx.SetTimer(name=PROBE_TIMER, at=moment.now + PROBE_INTERVAL_NS)]
