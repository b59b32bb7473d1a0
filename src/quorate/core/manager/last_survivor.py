"""Ends the wait for the peer (`wait_for_all`) on a node whose disk shows that it was the last survivor of a pair.

The node then has quorum, and its peer is unseen. So it fences the peer before it starts a service or changes the
configuration. `replication/survivor_mark` decides which node has the mark.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.fencing.interface import FencerView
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

    def __init__(self, cluster: ClusterWithLog[ReplicaForSurvivor], fencer: FencerView, signs: SignsOfLife) -> None:
        self._cluster = cluster
        self._fencer = fencer
        self._signs = signs

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        cluster, replica = self._cluster, self._cluster.log
        if not replica.lone_starts or replica.has_seen_all_nodes or cluster.situation.rights.quorate:
            return ()
        peer = find_waiting_peer(cluster.electorate, cluster.node)
        if peer is None:
            return ()
        # A disk with a problem cannot count this start, and may have kept a mark that the node tried to erase.
        is_due = isinstance(event, ev.TimerFired) and not replica.own_disk_problem
        if is_due and self._would_fence(peer) and self._is_silent(peer):
            replica.stop_waiting_for_all()
            return [fx.Report(severity="warning", code="last-survivor", fields={"node": peer})]
        wait_ns = max(WAIT_NS_MIN, cluster.options.dc_deadtime_ms * MILLISECOND)
        return [fx.SetTimer(name=SURVIVOR_TIMER, at=moment.now + wait_ns)]

    def _would_fence(self, peer: str) -> bool:
        """Return whether quorum would make this node fence its unseen peer, rather than assume that it is off."""
        options = self._cluster.options
        is_enabled = options.stonith_enabled and options.startup_fencing and not options.maintenance_mode
        return is_enabled and bool(self._fencer.device_ids(self._cluster.state, peer))

    def _is_silent(self, peer: str) -> bool:
        situation = self._cluster.situation
        is_waiting = dict(situation.rights.denial_reasons).get("fence") == "wait-for-all"
        is_alone = situation.view is not None and len(situation.view.nodes) == 1
        return is_waiting and is_alone and self._signs.best_sign(peer) is None
