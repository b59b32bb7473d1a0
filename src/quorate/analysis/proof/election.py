"""Simulates a primary that is elected through the store, such as Patroni's, and the node attribute that marks it.

The program itself is not simulated. It is assumed to run on both nodes of the store, and its standby is assumed to be
fit for promotion. The key of a lost node is free once that node is known to be off, or has rebooted.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from quorate.core import effects as fx
from quorate.core.replication.refuted import proven_outcome
from quorate.diagnosis.prediction import LiveState, leader_keys
from quorate.model.cib import Cib, status
from quorate.model.fencing.outcomes import FenceOutcome
from quorate.model.ids import MILLISECOND
from quorate.model.settings import Settings
from quorate.model.store import won
from quorate.simulation.node import WALL_EPOCH, SimulatedNode
from quorate.simulation.observers import Observer
from quorate.simulation.world import World

from .present_state import PresentState

# These times begin when the leader key is released, and fit Patroni with loop_wait = 2 (docs/recipes/patroni.md).
KEY_TAKEOVER_MS = 1_500  # until the standby has the key, and its node has the attribute
SWITCHOVER_KEY_MS = 250  # the same in a switchover, in which the standby is told to expect the key
ELECTION_MS = 3_000  # until the new primary accepts writes
LEASE_MS = 30_000  # Patroni's default `ttl`, for which a key outlives a store that has stopped in an orderly way
_CHECK_INTERVAL_NS = 250 * MILLISECOND


class ElectionCluster(Protocol):
    """What an election needs from the simulated cluster."""

    world: World
    nodes: dict[str, SimulatedNode]
    present: PresentState

    @property
    def quorate_nodes(self) -> list[str]: ...
    def active_nodes(self) -> list[SimulatedNode]: ...
    def set_attribute(self, node: str, name: str, value: str | None, *, is_private: bool = False) -> None: ...


def with_leader_keys(state: LiveState) -> Cib:
    """Return a copy of the CIB that also says which attributes stand for leader keys, as a manager's own CIB does."""
    cib, keys = state.cib.copy(), [key for key in leader_keys(state) if key.attribute]
    for node in dict.fromkeys(key.node for key in keys):
        names = [key.attribute for key in keys if key.node == node]
        status.set_attribute(cib, node, won.ATTRIBUTE, won.format_attribute(won.WonKeysReport(won_keys=len(names))))
        status.set_attribute(cib, node, won.INDEX_ATTRIBUTE, " ".join(names))
    for node, report in state.status.leader_keys_by_node if state.status is not None else ():
        if report.closed_reason:
            status.set_attribute(cib, node, won.ATTRIBUTE, won.format_attribute(report))
    return cib


def simulate_elections(cluster: ElectionCluster, cib: Cib, settings: Settings) -> list[SimulatedElection]:
    """Return an election for each leader key that has an attribute.

    A configuration without a status has no primary. The store's first node then gets each key that a rule tests.
    """
    nodes = settings.store.nodes
    if nodes and not cluster.present.places and not held_attributes(cib, settings):
        return [SimulatedElection(cluster, name, nodes[0], nodes) for name in leader_attributes(cib, settings)]
    return [
        SimulatedElection(cluster, key.attribute, key.node, (key.node, key.successor))
        for key in leader_keys(LiveState(cib=cib, now=WALL_EPOCH, settings=settings))
        if key.attribute and key.node in nodes
    ]


def held_attributes(cib: Cib, settings: Settings) -> list[str]:
    return [
        key.attribute for key in leader_keys(LiveState(cib=cib, now=WALL_EPOCH, settings=settings)) if key.attribute
    ]


def leader_attributes(cib: Cib, settings: Settings) -> list[str]:
    """Return the attributes of the leader keys that are held now, and of those that rules test while nobody has them."""
    tested_names = (test.get("attribute", "") for test in cib.configuration.iter("expression"))
    names = (*held_attributes(cib, settings), *(name for name in tested_names if name.endswith("-leader")))
    return list(dict.fromkeys(names)) if settings.store.nodes else []


def reports_node_off(node: SimulatedNode, report: fx.Report) -> bool:
    """Return whether this report of `node` is that of a fencing after which the store takes the target for off.

    A witness is assumed to cut the power, because its devices are not part of the cluster's configuration.
    """
    if report.code != "fenced" or node.manager is None:
        return False
    fence = node.manager.state.fences.get(report.fields["request"])
    return fence is not None and proven_outcome(fence.result) in (FenceOutcome.OFF, FenceOutcome.UNKNOWN)


class SimulatedElection(Observer):
    """One leader key. `holder` is the node that has it, or had it last."""

    def __init__(self, cluster: ElectionCluster, attribute: str, holder: str, nodes: Sequence[str]) -> None:
        self._cluster, self.attribute, self.holder, self._nodes = cluster, attribute, holder, nodes
        self._holder_boot = 1
        self._released_at: int | None = None  # when the key became free, or will
        self._takeover_ms = KEY_TAKEOVER_MS
        self._lost_at: int | None = None  # when the primary stopped serving
        self.outage_ms: int | None = None  # of the first change of the primary, once it is complete
        cluster.world.after(_CHECK_INTERVAL_NS, self._check)

    def switch_over(self) -> None:
        """Let the primary give up its key, as `patronictl switchover` does."""
        self._takeover_ms = SWITCHOVER_KEY_MS
        self._release(self._cluster.world.now)

    def on_power_lost(self, node: str) -> None:
        if node == self.holder and self._lost_at is None:
            self._lost_at = self._cluster.world.now

    def on_report(self, node: str, report: fx.Report) -> None:
        if reports_node_off(self._cluster.nodes[node], report) and report.fields["target"] == self.holder:
            self._release(self._cluster.world.now)

    def _release(self, at: int) -> None:
        self._released_at = at if self._released_at is None else min(at, self._released_at)
        if self._lost_at is None:
            self._lost_at = self._cluster.world.now

    def _check(self) -> None:
        cluster, now = self._cluster, self._cluster.world.now
        cluster.world.after(_CHECK_INTERVAL_NS, self._check)
        holder, quorate_nodes = cluster.nodes[self.holder], cluster.quorate_nodes
        if holder.has_departed:
            self._release(now + LEASE_MS * MILLISECOND)
        elif holder.machine.boot_count > self._holder_boot and self.holder in quorate_nodes:
            self._release(now)
        if self._released_at is None:
            self._publish(self.holder, is_holder=True)
            return
        self._publish(self.holder, is_holder=False)
        candidates = sorted((name for name in self._nodes if name in quorate_nodes), key=self.holder.__eq__)
        if candidates and now >= self._released_at + self._takeover_ms * MILLISECOND:
            self._elect(candidates[0])

    def _elect(self, node: str) -> None:
        assert self._lost_at is not None
        if self.outage_ms is None:
            self.outage_ms = (self._cluster.world.now - self._lost_at) // MILLISECOND + ELECTION_MS - KEY_TAKEOVER_MS
        self._report_keys(self.holder, 0)
        self.holder, self._holder_boot = node, self._cluster.nodes[node].machine.boot_count
        self._released_at = self._lost_at = None
        self._takeover_ms = KEY_TAKEOVER_MS
        self._publish(node, is_holder=True)

    def _publish(self, name: str, *, is_holder: bool) -> None:
        """Set or delete the attribute, as the node's store does."""
        node = self._cluster.nodes[name]
        if node not in self._cluster.active_nodes() or node.manager is None or not node.manager.situation.synced:
            return
        if (status.get_attribute(node.manager.state.cib, name, self.attribute) is not None) != is_holder:
            self._cluster.set_attribute(name, self.attribute, won.PUBLISHED_VALUE if is_holder else None)
            if is_holder:
                self._report_keys(name, 1)

    def _report_keys(self, name: str, count: int) -> None:
        """Report the node's keys, which decide who fences first, and whether an update waits for a switchover."""
        report = won.format_attribute(won.WonKeysReport(won_keys=count))
        self._cluster.set_attribute(name, won.ATTRIBUTE, report, is_private=True)
