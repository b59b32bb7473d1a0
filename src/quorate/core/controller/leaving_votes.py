"""Decides for how long the DC keeps a leaving node, because the other members still need its vote.

A leaving node waits for a node that is just joining, whose vote may have to replace its own. If the members that stay
have no majority, it waits a moment for any absent node, because a starting node is not heard at once.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.lost_nodes import waits
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.status import get_attribute
from quorate.model.ids import MILLISECOND

JOIN_TIMER = "controller-join"


class LeavingVotes:
    """Times the DC's wait before it lets a node go."""

    def __init__(self, effects: fx.Effects) -> None:
        self._effects = effects
        self._view_nodes: tuple[int, ...] = ()
        self._joining_until: dict[int, int] = {}  # by the ID of a node whose engine has joined before its manager
        # Until when the leaving nodes keep their votes for an absent node, or 0 if no such wait has begun.
        self._votes_kept_until = 0
        # The members that were let go in an earlier view or in this one, and stay only until the others consent.
        self._let_go_nodes: frozenset[str] = frozenset()
        self._shutdown_times: Mapping[str, int] = {}  # When each member first asked to leave.

    def on_situation(self, situation: ev.ClusterSituation, token_ms: int, now: int, state: ReplicatedState) -> None:
        self._track_joining_nodes(situation, token_ms, now, state)
        self._track_leaving_nodes(situation, state)

    def _track_joining_nodes(
        self, situation: ev.ClusterSituation, token_ms: int, now: int, state: ReplicatedState
    ) -> None:
        """Give each node that has entered the view a token timeout to come online."""
        if situation.view is None:
            return
        nodes = situation.view.nodes
        online_ids = {state.record(name).id for name in situation.online}
        new_nodes = [node for node in nodes if self._view_nodes and node not in self._view_nodes]
        deadlines = self._joining_until | dict.fromkeys(new_nodes, now + token_ms * MILLISECOND)
        self._joining_until = {node: at for node, at in deadlines.items() if node in nodes and node not in online_ids}
        if nodes != self._view_nodes:
            self._votes_kept_until = 0
        self._view_nodes = nodes

    def on_shutdown_asked(self, node: str, now: int) -> None:
        self._shutdown_times = {node: now, **self._shutdown_times}

    def _track_leaving_nodes(self, situation: ev.ClusterSituation, state: ReplicatedState) -> None:
        """Note the members that have been let go, and forget those that have left or no longer want to."""
        let_go_nodes = self._let_go_nodes.union(situation.needed_leaving_nodes)
        if situation.synced and (let_go_nodes or self._shutdown_times):
            leaving = {name for name in let_go_nodes.union(self._shutdown_times) if _is_leaving(state, name)}
            leaving -= {*situation.absent}
            self._let_go_nodes = let_go_nodes & leaving
            self._shutdown_times = {name: at for name, at in self._shutdown_times.items() if name in leaving}

    def wait_for_joining_nodes(
        self, leaving_node: str, situation: ev.ClusterSituation, now: int, state: ReplicatedState, escalation_ms: int
    ) -> bool:
        """Return whether a node is still expected to come online, and set a timer for the end of that wait.

        A node that has been let go before is not held again, because the services would restart only to stop again.
        """
        deadline = max(self._joining_until.values(), default=0)
        # The consent of the other members can take half of `shutdown-escalation`, which counts from the request.
        latest_at = self._shutdown_times.get(leaving_node, now) + escalation_ms * MILLISECOND // 4
        if now < latest_at and leaving_node not in self._let_go_nodes and _needs_absent_votes(situation, state):
            if not self._votes_kept_until:
                self._votes_kept_until = min(waits.meeting_until(now), latest_at)
                self._effects.report("notice", "votes-kept", nodes=" ".join(situation.absent))
            deadline = max(deadline, min(self._votes_kept_until, latest_at))
        if now < deadline:
            self._effects.set_timer(JOIN_TIMER, deadline)
        return now < deadline


def _is_leaving(state: ReplicatedState, node: str) -> bool:
    return get_attribute(state.cib, node, "shutdown") not in (None, "0")


def _needs_absent_votes(situation: ev.ClusterSituation, state: ReplicatedState) -> bool:
    """Return whether some members stay, and would be no majority of the nodes without an absent one.

    Weights and arbiters are ignored, because a needless wait only makes a stop a few seconds longer.
    """
    if not situation.absent or not situation.rights.quorate or situation.rights.policy == "ignore":
        return False
    members = (*situation.online, *situation.nodes_in_grace_period)
    staying_count = sum(not _is_leaving(state, name) for name in members)
    return 0 < 2 * staying_count <= len(members) + len(situation.absent)
