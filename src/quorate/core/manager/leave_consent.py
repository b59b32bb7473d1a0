"""Keeps a leaving node in the cluster until the other members can do without its vote.

A member that has *promised* to self-fence is reset if it runs a service while no majority of the votes answers it. A
planned stop must not cause that. So if the DC has let so many nodes go that the rest has no quorum of its own, they
stay until every member has *consented*. A member consents as soon as the loss of their votes cannot reset it:
- Enough arbiters (external tie-breakers) have just answered it.
- Its services have stopped. The DC already plans as if quorum were lost (`ClusterSituation.is_quorum_ending`).
- A majority has recorded that it promises nothing. That is the last resort, because nothing fails over from such a node.

Source: docs/decisions/0740-a-planned-stop-resets-nobody.md.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationForConsent
from quorate.core.effects import ManagerOutput
from quorate.core.executor.activity import ACTIVATING_OPERATIONS
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.quorum.rights import ArbiterAnswers, QuorumFacts, check_quorum
from quorate.model import entries
from quorate.model.cib.status import get_attribute
from quorate.model.ids import MILLISECOND, SECOND

from .cluster import ClusterView
from .feeder_terms import FeederLinkView
from .own_promise import RETRY_NS, OwnPromiseForDeparture

CONSENT_TIMER = "node-departure-consent"
# If no action has run for this long, the remaining services are not going to stop. A wrong guess resets nobody.
STANDSTILL_NS = 3 * SECOND


def needed_leaving_nodes(cluster: ClusterView) -> tuple[str, ...]:
    """Return the members that the DC has let go, if the other members have no quorum by their own votes."""
    if not cluster.promises.records or not cluster.configuration.can_self_fence:
        return ()
    leaving_nodes = tuple(name for name in _members(cluster) if cluster.state.record(name).leaving)
    return leaving_nodes if leaving_nodes and not has_quorum_without(cluster, leaving_nodes, 0) else ()


def has_quorum_without(cluster: ClusterView, leaving_nodes: Collection[str], arbiter_votes: int) -> bool:
    """Return whether the other members have quorum if arbiters grant them this many votes.

    They have none to count on while all of them shut down: each may leave, or be fenced for a failed stop.
    """
    if all(
        get_attribute(cluster.state.cib, name, "shutdown") not in (None, "0") or name in leaving_nodes
        for name in _members(cluster)
    ):
        return False
    facts = QuorumFacts(
        presences={name: Presence.ONLINE for name in _members(cluster) if name not in leaving_nodes},
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy="stop",
        arbiter_answers=ArbiterAnswers(granted_votes=arbiter_votes),
    )
    return check_quorum(cluster.electorate, facts)[0]


def _members(cluster: ClusterView) -> tuple[str, ...]:
    presences = cluster.state.presences
    return tuple(name for name in cluster.electorate.names if is_present(presences.get(name, Presence.UNSEEN)))


class LeaveConsent:
    """Gives this node's consent, and collects those of all members. A consent counts only in its own view."""

    def __init__(
        self,
        cluster: ClusterView,
        own_promise: OwnPromiseForDeparture,
        feeder_link: FeederLinkView,
        arbitration: ArbitrationForConsent,
    ) -> None:
        self._cluster = cluster
        self._own_promise = own_promise
        self._feeder_link = feeder_link
        self._arbitration = arbitration
        self.forget_view()

    def forget_view(self) -> None:
        self._leaving_nodes: tuple[str, ...] = ()
        self._leaving_since = 0
        self._standstill_since: int | None = None
        self._needed_index = 0  # the last entry that a consent must have taken into account
        self._consent_indexes: dict[str, int] = {}  # by member
        self._sent_index = self._retry_at = self._timer_at = 0

    def on_log_event(self, event: ev.EntryApplied | ev.EntryLost, now: int) -> None:
        """Record a consent, or an entry that makes the earlier consents void."""
        match event:
            case ev.EntryApplied(entry=entries.ShutdownDone()):
                self._needed_index = event.view_index
            case ev.EntryApplied(entry=entries.ActionRequest() as action) if action.operation in ACTIVATING_OPERATIONS:
                self._needed_index = event.view_index
            case ev.EntryApplied(entry=entries.LeaveConsented() as consent):
                self._consent_indexes[consent.node] = consent.index
            case ev.EntryLost(entry=entries.LeaveConsented()):
                self._sent_index, self._retry_at = 0, now + RETRY_NS

    def awaited_members(self) -> tuple[str, ...]:
        """Return the members for which this node must stay, now that it has been let go."""
        cluster, members = self._cluster, _members(self._cluster)
        if not cluster.situation.needed_leaving_nodes or members == (cluster.node,):
            return ()
        # This node awaits its own consent too, so that all leaving nodes go at the same entry.
        return tuple(name for name in members if self._consent_indexes.get(name, 0) < self._needed_index)

    def advance(self, now: int) -> list[ManagerOutput]:
        """Take the next step towards this node's consent. Call this while there are `needed_leaving_nodes`."""
        cluster = self._cluster
        if _members(cluster) == (cluster.node,):
            return []
        if self._leaving_nodes != cluster.situation.needed_leaving_nodes:
            self._leaving_nodes, self._leaving_since = cluster.situation.needed_leaving_nodes, now
            self._standstill_since = None
        if self._sent_index >= self._needed_index or now < self._retry_at:
            return self._wake_at(self._retry_at, now)
        if not self._is_safe_without_votes():
            if cluster.node in self._leaving_nodes:
                return []  # It leaves with running services, and has asked for its release.
            if self._loses_quorum() or self._may_be_vetoed():
                return self._weaken_promise(now)
            votes, is_complete = self._arbitration.answering_votes(self._leaving_since)
            if not has_quorum_without(cluster, self._leaving_nodes, votes):
                return self._weaken_promise(now) if is_complete else [*self._arbitration.poll(self._leaving_since, now)]
        self._sent_index = self._needed_index
        return [fx.SubmitEntry(entry=entries.LeaveConsented(node=cluster.node, index=self._needed_index))]

    def _loses_quorum(self) -> bool:
        """Return whether not even the arbiters can replace the leaving nodes."""
        return not has_quorum_without(self._cluster, self._leaving_nodes, self._cluster.electorate.arbiter_votes)

    def _may_be_vetoed(self) -> bool:
        """Return whether Corosync, which counts no arbiter, may deny the quorum that the arbiters would give."""
        return self._cluster.timing.engine == "corosync" and len(self._cluster.electorate.votes) > 2

    def _is_safe_without_votes(self) -> bool:
        """Return whether this node would not be reset if nobody answered it from now on."""
        cluster = self._cluster
        if not self._own_promise.requested_promise.off_ms:
            return True
        if cluster.node in self._leaving_nodes:
            return not self._own_promise.is_leaving_with_services
        return cluster.situation.is_quorum_ending and not self._feeder_link.is_serving and not self._is_busy()

    def _is_busy(self) -> bool:
        """Return whether an action is running on some node, or this node is being fenced."""
        state = self._cluster.state
        return any(not request.interval_ms for request in state.pending_actions.values()) or any(
            fence.is_open and fence.request.target == self._cluster.node for fence in state.fences.values()
        )

    def _weaken_promise(self, now: int) -> list[ManagerOutput]:
        """Wait for the stops, and withdraw the promise if they do not come."""
        cluster = self._cluster
        if self._is_busy():
            self._standstill_since = None
        elif self._standstill_since is None:
            self._standstill_since = now
        # The leaving nodes stay for `shutdown-escalation` at most, and must still record the withdrawal.
        withdraw_at = self._leaving_since + cluster.options.shutdown_escalation_ms * MILLISECOND // 2
        if self._standstill_since is not None:
            withdraw_at = min(withdraw_at, self._standstill_since + STANDSTILL_NS)
        if now >= withdraw_at:
            return self._own_promise.withdraw_for_quorum_loss(now)
        is_staying = get_attribute(cluster.state.cib, cluster.node, "shutdown") in (None, "0")
        return [*(self._own_promise.spare_when_idle(now) if is_staying else ()), *self._wake_at(withdraw_at, now)]

    def _wake_at(self, at: int, now: int) -> list[ManagerOutput]:
        if at <= now or at == self._timer_at:
            return []
        self._timer_at = at
        return [fx.SetTimer(name=CONSENT_TIMER, at=at)]
