"""Ends the wait for the peer (`wait_for_all`) on a node whose disk shows that it was the last survivor of a pair.

It does so only if a trusted device reports the peer as off. The node then has quorum, and fences the unseen peer through
that device before it starts a service or changes the configuration. `replication/survivor_mark` decides who has the mark.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.fencing.interface import FencerForSurvivor
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.replication.interface import ReplicaForSurvivor
from quorate.core.replication.survivor_mark import find_waiting_peer
from quorate.model.ids import MILLISECOND, SECOND

from .cluster import ClusterWithLog
from .signs_of_life import SignsOfLife

SURVIVOR_TIMER = "last-survivor"
WAIT_NS_MIN = 10 * SECOND  # By then, a peer whose machine is reachable has shown a sign of life.


class LastSurvivor(ManagerPart):
    """The part of the manager that gives the peer `dc-deadtime` to appear, and more while it shows signs of life."""

    EVENTS = (ev.ManagerStarted,)
    TIMERS = (SURVIVOR_TIMER,)

    def __init__(
        self, cluster: ClusterWithLog[ReplicaForSurvivor], fencer: FencerForSurvivor, signs: SignsOfLife
    ) -> None:
        self._cluster = cluster
        self._fencer = fencer
        self._signs = signs

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        cluster, replica = self._cluster, self._cluster.log
        peer = find_waiting_peer(cluster.electorate, cluster.node) if replica.lone_starts else None
        if peer is None:
            return ()
        if isinstance(event, ev.ManagerStarted):
            self._fencer.fence_only_if_off(peer)  # This also binds a manager that inherits the quorum of a lone start.
        if replica.has_seen_all_nodes or cluster.situation.rights.quorate:
            return ()
        # A disk with a problem may have kept a mark that the node tried to erase.
        is_due = isinstance(event, ev.TimerFired) and not replica.own_disk_problem
        is_off = self._fencer.is_reported_off(peer, moment.now, cluster.state)
        if is_due and is_off and self._would_fence() and self._is_silent(peer):
            replica.stop_waiting_for_all()
            return [fx.Report(severity="warning", code="last-survivor", fields={"node": peer})]
        wait_ns = max(WAIT_NS_MIN, cluster.options.dc_deadtime_ms * MILLISECOND)
        return [fx.SetTimer(name=SURVIVOR_TIMER, at=moment.now + wait_ns)]

    def _would_fence(self) -> bool:
        """Return whether quorum would make this node fence its unseen peer, rather than assume that it is off."""
        options = self._cluster.options
        return options.stonith_enabled and options.startup_fencing and not options.maintenance_mode

    def _is_silent(self, peer: str) -> bool:
        situation = self._cluster.situation
        is_waiting = dict(situation.rights.denial_reasons).get("fence") == "wait-for-all"
        is_alone = situation.view is not None and len(situation.view.nodes) == 1
        return is_waiting and is_alone and self._signs.best_sign(peer) is None
