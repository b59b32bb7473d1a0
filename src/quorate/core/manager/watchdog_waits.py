"""Collects the facts from which `lost_nodes/promise_expiry` derives when each lost node's promise expires.

It also says which lost nodes need no such wait, and which nodes a watchdog can fence.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.effects import ManagerOutput
from quorate.core.lost_nodes.node import LostNode
from quorate.core.lost_nodes.promise_expiry import Departure, PromiseExpiry, find_departed_ids, find_expiry, is_proof
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.quorum.conditions import Presence, blocks_failover
from quorate.core.quorum.rights import QuorumFacts, check_quorum
from quorate.model.engine import group
from quorate.model.self_fencing.promises import wait_ms

from .cluster import ClusterView
from .promise_records import PromiseRecordsView
from .safety import is_split_brain_accepted
from .silences import SilencesView


class WatchdogWaitsView(Protocol):
    """What other parts may read of `WatchdogWaits`."""

    @property
    def view(self) -> group.View | None: ...
    @property
    def left_at(self) -> Mapping[int, int]: ...
    def expiries(self, rights: ev.PartitionRights, now: int) -> tuple[PromiseExpiry, ...]: ...
    def unproven_nodes(self, expiries: Sequence[PromiseExpiry]) -> tuple[str, ...]: ...
    def presumed_off_nodes(
        self, expiries: Sequence[PromiseExpiry], unproven_nodes: Sequence[str]
    ) -> tuple[str, ...] | None: ...
    def watchdog_fenceable_nodes(self) -> tuple[str, ...]: ...
    def reset_waits_ms(self) -> tuple[tuple[str, int], ...]: ...


class WatchdogWaits(ManagerPart):
    """The part of the manager that tracks when nodes leave the view (the agreed membership), and computes the waits for
    lost nodes.
    """

    EVENTS = (group.ViewChanged,)

    def __init__(
        self,
        cluster: ClusterView,
        promise_records: PromiseRecordsView,
        arbitration: ArbitrationView,
        silences: SilencesView,
    ) -> None:
        self._silences = silences
        self._cluster = cluster
        self._promise_records = promise_records
        self._arbitration = arbitration
        self.view: group.View | None = None
        # By node id: when its manager left the view, or when its engine did if that was later.
        self.left_at: dict[int, int] = {}

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        assert isinstance(event, group.ViewChanged)
        previous_view, view = self.view, event.view
        self.view = view
        if previous_view is not None:
            self.left_at |= dict.fromkeys(find_departed_ids(previous_view, view), moment.now)
        return ()

    def expiries(self, rights: ev.PartitionRights, now: int) -> tuple[PromiseExpiry, ...]:
        """Return the expiry of each lost node for which waiting proves that it runs no services."""
        lost_nodes = self._arbitration.facts.lost_nodes
        if (
            not lost_nodes
            or not self._promise_records.is_in_use
            or not (rights.quorate and rights.may_fence and self._knows_all_promises(now))
        ):
            return ()
        return tuple(expiry for lost_node in lost_nodes if (expiry := self._find_expiry(lost_node, now)) is not None)

    def _find_expiry(self, lost_node: LostNode, now: int) -> PromiseExpiry | None:
        cluster, promise = self._cluster, self._promise_records.promise_of(lost_node.name)
        view, lost_at = cluster.log.view, self._arbitration.lost_at.get(lost_node.node_and_boot_id)
        if view is None or lost_at is None or not blocks_failover(cluster.state.presence(lost_node.name)):
            return None
        if not is_proof(promise, is_fencing_enabled=cluster.options.stonith_enabled):
            return None
        departure = self._describe_departure(lost_node.name, lost_at, view, now)
        return find_expiry(
            promise, departure, view, granted_at=self._arbitration.granted_at, drift_ppm=cluster.timing.drift_ppm
        )

    def unproven_nodes(self, expiries: Sequence[PromiseExpiry]) -> tuple[str, ...]:
        """Return the lost nodes that must not be presumed off although fencing is disabled.

        Some clusters have no protection against split brain anyway. In those, `stonith-enabled=false` is taken as the
        operator's statement that a lost node is off, and the result is empty.
        """
        cluster, options = self._cluster, self._cluster.options
        # `allows_dual_quorum`: two partitions can be quorate at the same time
        if options.stonith_enabled or not cluster.configuration.can_self_fence or cluster.electorate.allows_dual_quorum:
            return ()
        is_accepted = is_split_brain_accepted(cluster.configuration, options)
        expiring_nodes = {expiry.node for expiry in expiries}
        lost_nodes = (node.name for node in self._arbitration.facts.lost_nodes if node.name not in expiring_nodes)
        return tuple(
            name
            for name in lost_nodes
            if not is_accepted
            or (self._promise_records.promise_of(name).off_ms and options.effective_no_quorum_policy != "ignore")
        )

    def presumed_off_nodes(
        self, expiries: Sequence[PromiseExpiry], unproven_nodes: Sequence[str]
    ) -> tuple[str, ...] | None:
        """Return the lost nodes that are presumed off without proof, or None if the nodes of this cluster do not
        self-fence.

        The controller presumes a node off only if the node is listed here. It cannot rely on `unproven_nodes` alone,
        because it may learn of a loss before that list has been updated.
        """
        cluster = self._cluster
        if not cluster.configuration.can_self_fence:
            return None
        awaited_nodes = {*unproven_nodes, *(expiry.node for expiry in expiries)}
        lost_nodes = (name for name, presence in cluster.state.presences.items() if blocks_failover(presence))
        return (
            () if cluster.options.stonith_enabled else tuple(name for name in lost_nodes if name not in awaited_nodes)
        )

    def watchdog_fenceable_nodes(self) -> tuple[str, ...]:
        """Return the nodes whose watchdog counts as a fence device.

        It must reset the node even if no service runs there.
        """
        if not self._cluster.options.watchdog_wait_ms or not self._promise_records.is_in_use:
            return ()
        promises = ((name, self._promise_records.promise_of(name)) for name in self._cluster.electorate.names)
        return tuple(name for name, promise in promises if promise.has_watchdog and promise.resets_when_idle)

    def reset_waits_ms(self) -> tuple[tuple[str, int], ...]:
        """Return the nodes that can be fenced by an order to reset, each with the wait for its promise."""
        cluster = self._cluster
        if not cluster.options.have_watchdog or not cluster.options.stonith_enabled:
            return ()
        drift_ppm = cluster.timing.drift_ppm
        promises = ((name, self._promise_records.promise_of(name)) for name in cluster.electorate.names)
        return tuple(
            (name, wait_ms(promise.off_ms, drift_ppm))
            for name, promise in promises
            if promise.off_ms and promise.has_watchdog
        )

    def _knows_all_promises(self, now: int) -> bool:
        """Return whether the nodes whose manager is running have quorum on their own.

        Otherwise a node's latest promise may be known only to nodes whose manager is absent.
        """
        cluster = self._cluster
        online_presences = {
            name: presence for name, presence in cluster.state.presences.items() if presence is Presence.ONLINE
        }
        arbiter_verdicts = self._arbitration.status(now)
        facts = QuorumFacts(
            presences=online_presences,
            has_seen_all_nodes=True,
            synced=True,
            writable=True,
            policy="stop",
            arbiter_answers=arbiter_verdicts,
        )
        return not cluster.electorate.allows_dual_quorum and check_quorum(cluster.electorate, facts)[0]

    def _describe_departure(self, node: str, lost_at: int, view: group.View, now: int) -> Departure:
        node_id, record = self._cluster.state.record(node).id, self._cluster.promises.records.get(node)
        counts_from_silence = node_id not in view.nodes and record is not None and not record.is_assumed
        return Departure(
            node=node,
            node_id=node_id,
            lost_at=lost_at,
            left_at=self.left_at.get(node_id),
            silent_since=self._silences.silent_since(node_id, now) if counts_from_silence else None,
        )
