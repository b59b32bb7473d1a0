"""Checks that no node is reset without a cause, and that one fault never takes both sides of a split.

A reset is any loss of power that the cluster causes: by a watchdog, a fence device or the node's own decision. The
checker reads only power, processes, cables, arbiters and the results of agents. It asks no manager and no feeder.

A *viable group* is a largest set of working nodes that all reach each other and have a majority of the votes. It may
count the vote of an arbiter that they all reach. A node is *secure* if there is such a group and it is in every one.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection

import msgspec

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.node import SimulatedNode
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation

POLL_NS = 200 * MILLISECOND
HARMLESS_TOKEN_SHARE = 2 / 3  # The manual promises that a shorter outage has no consequences.
ARBITER_NOTICE_NS = 5 * SECOND  # A silent arbiter is noticed within this time.
# A reset may follow this long after its cause has ended, plus two tokens: a lease must expire, or a device must act.
AFTERMATH_NS = 12 * SECOND
RECOVERY_MIN_NS = 10 * MILLISECOND  # Two outages with less time between them are one: no heartbeat was answered.
NEVER = -(10**18)


class _Outage(msgspec.Struct):
    """When a condition of one node began, and when it last held for longer than is harmless."""

    since: int | None = None
    serious_at: int = NEVER
    previous: tuple[int, int] = (NEVER, NEVER)  # When it began and ended the last time.

    def update(self, holds: bool, now: int, harmless_ns: int) -> None:
        if self.since is not None and now - self.since > harmless_ns:
            self.serious_at = now
        if not holds and self.since is not None:
            self.previous, self.since = (self.since, now), None
        elif holds and self.since is None:
            began_at, ended_at = self.previous
            self.since = began_at if now - ended_at < RECOVERY_MIN_NS else now


class _BootFacts(msgspec.Struct):
    """What has happened to a node since its boot."""

    was_viable: bool = False
    is_fencing_ordered: bool = False
    has_fatal_failure: bool = False  # An action has failed for which the node is fenced once fencing is enabled.
    stall: _Outage = msgspec.field(default_factory=_Outage)
    # The nodes from which a fault has hidden its planned stop, or None while it has not stopped.
    unaware_nodes: frozenset[str] | None = None


class ResetCauseChecker(Observer):
    """Allows a reset only if a fault has cost the node its majority, the node has stalled, or its fencing was ordered."""

    def __init__(self, cluster: SimulatedCluster, token_ns: int, *, is_fencing_enabled: bool) -> None:
        self._cluster, self._token_ns = cluster, token_ns
        self._is_fencing_enabled = is_fencing_enabled
        self.viable_groups: list[frozenset[str]] = []
        self._possible_groups: list[frozenset[str]] = []  # also those that are viable when stalled nodes resume
        self._boots = {name: _BootFacts() for name in cluster.all_nodes}
        self._losses = {name: _Outage() for name in cluster.all_nodes}  # A fault keeps the node from being secure.
        self._last_fault_at = NEVER
        self._fault_count = 0
        self._spared_groups: list[frozenset[str]] = []  # those that the only fault left viable, and no reset has hit
        self._world_state: object = None

    def start_polling(self) -> None:
        self._update()
        self._cluster.world.after(POLL_NS, self.start_polling)

    def count_fault(self) -> None:
        """Record that another fault has just begun."""
        self._fault_count += 1
        self.on_fault(())
        self._spared_groups = self.viable_groups if self._fault_count == 1 else []

    def order_fencing(self, node: str) -> None:
        """Record that the administrator, or a failure that is configured so, asks for this boot of the node to end."""
        self._boots[node].is_fencing_ordered = True
        self.count_fault()
        self._spared_groups = []

    def enable_fencing(self) -> None:
        """Record that the administrator enables fencing. As in Pacemaker, it applies to earlier failures too."""
        self._is_fencing_enabled = True
        for node, boot in self._boots.items():
            if boot.has_fatal_failure and not boot.is_fencing_ordered:
                self.order_fencing(node)

    def on_fault(self, nodes: Collection[str]) -> None:
        self._last_fault_at, self._world_state = self._cluster.world.now, None
        self._update()

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        is_failed_stop = effect.operation == "stop" and rc != 0
        is_fatal_monitor = effect.meta.get("on_fail") == "fence" and rc != 0
        if is_failed_stop or is_fatal_monitor:
            self._boots[node].has_fatal_failure = True
            if self._is_fencing_enabled:
                self.order_fencing(node)

    def on_power_lost(self, node: str) -> None:
        self._boots[node] = _BootFacts()
        self._losses[node].serious_at = self._cluster.world.now
        self.on_fault((node,))

    def on_self_fenced(self, node: str, cause: str) -> None:
        self._check_reset(node, cause, is_by_device=False)

    def on_self_shutdown(self, node: str, cause: str) -> None:
        self._check_reset(node, cause, is_by_device=False)

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        self._update()
        # To a node that could not hear the farewell, a stopped node looks like one that is cut off and still serves.
        if self._cluster.all_nodes[target].machine.is_on and requester not in (self._boots[target].unaware_nodes or ()):
            self._check_reset(target, f"{requester} fences it", is_by_device=True)

    def _check_reset(self, node: str, cause: str, *, is_by_device: bool) -> None:
        self._update()
        boot = self._boots[node]
        if self._is_recent(boot.stall):
            return
        if not boot.was_viable and not is_by_device:
            raise Violation("reset-before-quorum", f"{node} has had no majority since its boot, and is reset: {cause}")
        if boot.is_fencing_ordered:
            return
        if not self._is_recent(self._losses[node]):
            raise Violation("needless-reset", f"no fault has cost {node} its majority, and it is reset: {cause}")
        if self._spared_groups and node in self._cluster.nodes:
            self._spared_groups = [group for group in self._spared_groups if node not in group]
            if not self._spared_groups:
                raise Violation("both-sides-reset", f"one fault has taken another node, and now {node}: {cause}")

    def _is_recent(self, outage: _Outage) -> bool:
        return self._cluster.world.now - outage.serious_at <= AFTERMATH_NS + 2 * self._token_ns

    def _update(self) -> None:
        cluster, now = self._cluster, self._cluster.world.now
        harmless_ns = int(self._token_ns * HARMLESS_TOKEN_SHARE)
        working = tuple(name for name, node in cluster.nodes.items() if _is_working(node, now))
        present = tuple(name for name, node in cluster.nodes.items() if node.machine.is_on and not node.has_departed)
        with_arbiter = self._nodes_with_arbiter()
        if (world_state := (working, present, with_arbiter)) != self._world_state:
            self._world_state = world_state
            self.viable_groups = self._find_viable_groups(working, with_arbiter)
            self._possible_groups = self.viable_groups + self._find_viable_groups(present, with_arbiter)
        # A majority that ends at another time was ended by a planned stop, whose node knew of all faults.
        is_fault_new = now - self._last_fault_at <= 2 * self._token_ns + ARBITER_NOTICE_NS
        for name, node in cluster.nodes.items():
            boot, loss = self._boots[name], self._losses[name]
            boot.was_viable = boot.was_viable or any(name in group for group in self.viable_groups)
            boot.stall.update(name in present and name not in working, now, harmless_ns)
            is_secure = bool(self.viable_groups) and all(name in group for group in self._possible_groups)
            loss.update(not is_secure and (is_fault_new or loss.since is not None), now, harmless_ns)
            if loss.since is not None and self._has_timed_out_link(node):
                loss.serious_at = now  # An earlier fault has used up the token.
            if node.has_departed:  # The fault is no longer the only reason for which a node is missing.
                self._spared_groups = []
            if node.has_departed == (boot.unaware_nodes is None):
                boot.unaware_nodes = self._nodes_that_cannot_hear(node) if node.has_departed else None
        for name, remote in cluster.remotes.items():
            is_lost = not remote.machine.is_on or not remote.is_network_connected
            has_lost_host = any(self._losses[member].since is not None for member in cluster.nodes)
            self._losses[name].update(is_lost or has_lost_host, now, 0)

    def _has_timed_out_link(self, node: SimulatedNode) -> bool:
        cluster = self._cluster
        cuts_at = (
            cluster.network.unreachable_since(node.id, peer.id) for peer in cluster.nodes.values() if peer is not node
        )
        return any(at is not None and cluster.world.now - at >= self._token_ns for at in cuts_at)

    def _nodes_that_cannot_hear(self, sender: SimulatedNode) -> frozenset[str]:
        cluster = self._cluster
        return frozenset(
            name
            for name, node in cluster.nodes.items()
            if not node.has_departed
            and (
                not _is_working(node, cluster.world.now)
                or cluster.network.unreachable_since(sender.id, node.id) is not None
                or cluster.network.unreachable_since(node.id, sender.id) is not None
            )
        )

    def _nodes_with_arbiter(self) -> frozenset[str]:
        """Return the nodes to which the arbiter could give its vote now. In a plain pair, the fence race is the arbiter."""
        cluster = self._cluster
        if len(cluster.nodes) == 2 and not cluster.arbiters.models:
            return frozenset(cluster.nodes)
        return frozenset(
            name
            for model in cluster.arbiters.voting_models
            if not model.is_down and model.local_time(cluster.world.now) >= model.no_grants_until
            for name in cluster.nodes
            if name not in model.cut_off_nodes
        )

    def _find_viable_groups(self, working: tuple[str, ...], with_arbiter: frozenset[str]) -> list[frozenset[str]]:
        nodes, network = self._cluster.nodes, self._cluster.network
        groups: list[frozenset[str]] = []
        for size in range(len(working), (len(nodes) - 1) // 2, -1):
            for group in map(frozenset, itertools.combinations(working, size)):
                if (
                    (2 * size > len(nodes) or group <= with_arbiter)
                    and not any(group < larger_group for larger_group in groups)
                    and all(
                        network.unreachable_since(nodes[source].id, nodes[target].id) is None
                        for source, target in itertools.permutations(group, 2)
                    )
                ):
                    groups.append(group)
        return groups


def _is_working(node: SimulatedNode, now: int) -> bool:
    engine, manager = node.engine_process, node.manager_process
    return engine.is_alive and manager.is_alive and engine.stopped_until <= now and manager.stopped_until <= now
