"""Tells the engine whether this node may be running the same services as a node that is absent.

The engine keeps a link that has failed repeatedly on probation for up to 32 s (`membership/links`). That protects a
cluster whose partitions cannot overlap, but otherwise it prolongs a split brain. Each node reports only its own risk.
The engines exchange the reports, and shorten the probation between two nodes that both have one.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorView
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.model.cib.overlap import overlap_sections
from quorate.model.cib.start_requirements import has_harmless_services
from quorate.model.engine import group
from quorate.model.fencing.configuration import has_enabled_device
from quorate.model.options.cluster import ACCEPTED

from .cluster import ClusterView


class SplitRiskReporter(ManagerPart):
    """Sends a `SplitRiskRequest` whenever the risk differs from what the engine knows."""

    EVENTS = (group.EngineStatus, group.EngineDied, ev.QueueDrained)

    def __init__(self, cluster: ClusterView, executor: ExecutorView) -> None:
        self._cluster = cluster
        self._executor = executor
        self._engine_risk: bool | None = None  # what the engine knows; None unless it accepts the request
        self._configuration_key: object = None  # the configuration from which the next two were read
        self._can_fence = False
        self._has_harmless_services = False

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        if isinstance(event, group.EngineStatus):
            self._engine_risk = event.has_split_risk
        elif isinstance(event, group.EngineDied):
            self._engine_risk = None  # The next engine may be of another release.
        elif self._engine_risk is not None and (has_risk := self._has_risk()) != self._engine_risk:
            self._engine_risk = has_risk
            return [fx.ToEngine(request=group.SplitRiskRequest(has_split_risk=has_risk))]
        return ()

    def _has_risk(self) -> bool:
        """Return whether this node runs services, or may start them, although nothing switches an absent node off.

        That may also hold while it misses nobody, because a node that was paused does not notice that it was lost.
        """
        situation = self._cluster.situation
        if not situation.synced or situation.rights.is_decision_pending:
            return False
        self._read_configuration()
        if self._can_fence:
            return False
        if self._has_harmless_services:  # They need neither quorum nor a proof.
            return True
        if not situation.absent:
            return self._cluster.options.two_nodes_without_defence == ACCEPTED
        if situation.rights.may_fence:  # This partition may act, but it may still be waiting for a proof.
            return situation.rights.may_take_over
        return bool(self._executor.active_services())

    def _read_configuration(self) -> None:
        cluster = self._cluster
        key = cluster.configuration_cache_key()
        if key == self._configuration_key:
            return
        self._configuration_key, options = key, cluster.options
        self._can_fence = options.stonith_enabled and bool(
            options.watchdog_wait_ms
            or cluster.state.cib.derived(has_enabled_device, *overlap_sections(cluster.state.cib))
        )
        self._has_harmless_services = has_harmless_services(cluster.state.cib)
