"""Cancels votequorum's `wait_for_all` once every absent node is confirmed off, as `pcs quorum unblock` does.

On Corosync, votequorum waits for all nodes by itself, and knows nothing of a confirmation. Its verdict is only a veto:
the partition still needs quorate's own quorum, and votequorum still counts its votes and those of a quorum device.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.quorum.rights import ArbiterAnswers, QuorumFacts, check_quorum
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.ids import SECOND

from .cluster import ClusterView

RETRY_TIMER = "votequorum-wait"
# Votequorum resumes its wait whenever it lacks votes, for example until a quorum device has voted.
RETRY_NS = 5 * SECOND


class VotequorumWaitView(Protocol):
    """What other parts may read of `VotequorumWait`."""

    def has_enough_votes(self) -> bool: ...
    def unconfirmed_nodes(self) -> Sequence[str]: ...


class VotequorumWait(ManagerPart):
    """The part of the manager that passes confirmations on to Corosync."""

    EVENTS = (ev.SituationChanged, ev.EntryApplied, group.EngineDied)
    TIMERS = (RETRY_TIMER,)

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        # The nodes that were confirmed off since Corosync and this manager have started. A restarted Corosync waits
        # again, and a new manager cannot tell whether that has happened.
        self._confirmed_nodes: set[str] = set()
        self._is_cancelling = False

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case group.EngineDied():
                self._confirmed_nodes.clear()
            case ev.EntryApplied(entry=entries.FenceResult(confirmed=True, is_obsolete=False) as result):
                if result.target in self._absent_nodes():
                    self._confirmed_nodes.add(result.target)
            case ev.EntryApplied():
                return ()
        was_cancelling, self._is_cancelling = self._is_cancelling, self._may_cancel()
        if not self._is_cancelling or (was_cancelling and not isinstance(event, ev.TimerFired)):
            return ()
        report = fx.Report(severity="notice", code="wait-cancelled", fields={"nodes": " ".join(self._absent_nodes())})
        return [
            *(() if was_cancelling else (report,)),
            fx.ToEngine(request=group.CancelWaitRequest()),
            fx.SetTimer(name=RETRY_TIMER, at=moment.now + RETRY_NS),
        ]

    def has_enough_votes(self) -> bool:
        """Return whether the members would have quorum if nothing waited, and the arbiters voted for them."""
        electorate = self._cluster.electorate
        facts = QuorumFacts(
            presences=self._cluster.state.presences,
            has_seen_all_nodes=True,
            synced=True,
            writable=True,
            policy="stop",
            arbiter_answers=ArbiterAnswers(granted_votes=electorate.arbiter_votes),
        )
        return check_quorum(electorate, facts)[0]

    def unconfirmed_nodes(self) -> Sequence[str]:
        """Return the absent nodes that must be confirmed off before the wait is cancelled."""
        state = self._cluster.state
        return [
            name
            for name in self._absent_nodes()
            if name not in self._confirmed_nodes or state.presence(name) is not Presence.DOWN
        ]

    def _absent_nodes(self) -> list[str]:
        return [name for name in self._cluster.electorate.votes if not is_present(self._cluster.state.presence(name))]

    def _may_cancel(self) -> bool:
        situation = self._cluster.situation
        is_vetoed = situation.synced and situation.view is not None and situation.view.is_quorum_vetoed
        return is_vetoed and bool(self._absent_nodes()) and not self.unconfirmed_nodes() and self.has_enough_votes()
