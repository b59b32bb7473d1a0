"""Views change in time and keep their IDs unique while the disks for the view counters are slow or frozen."""

from __future__ import annotations

import os
from unittest import mock

import msgspec
import pytest

from quorate.core.messaging.interface import EngineReport, Started, StoreViewCounter, ViewCounterStored
from quorate.core.messaging.rounds import ViewChangeProtocol
from quorate.core.messaging.view_counter import CounterReservation
from quorate.model.ids import MILLISECOND, SECOND
from tests.campaigns.group.cluster import EngineNode, GroupCluster, StubManager
from tests.campaigns.group.run import run_group_seed

from .regressions import assert_catches

SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "2"))
FROZEN_MS = 10**9


class DiskNode(EngineNode):
    """A node whose writes take the time that `write_ms` returns, and are lost in a crash."""

    def __init__(self, cluster, configuration):
        super().__init__(cluster.world, cluster.network, configuration)
        self.write_ms = lambda: 5
        self._checker = cluster.checker
        self._proposed_rounds = set()
        self._busy_since = self._busy_until = 0

    def handle(self, event):
        if isinstance(event, Started):
            event, self._busy_until = msgspec.structs.replace(event, confirms_writes=True), 0
        super().handle(event)

    def crash(self):
        if self._busy_since + self.configuration.counter_wait_ns <= self.world.now <= self._busy_until:
            self._checker.on_counter_forgotten(self.id)
        super().crash()

    def _execute(self, effect):
        if isinstance(effect, StoreViewCounter):
            self._begin_write(effect.value)
            return
        if isinstance(effect, EngineReport) and effect.code == "proposing":
            proposed_round = dict(effect.fields)["round"]
            assert proposed_round not in self._proposed_rounds, "a round is proposed twice"
            self._proposed_rounds.add(proposed_round)
        super()._execute(effect)

    def _begin_write(self, limit):
        engine = self.engine

        def finish():
            if self.engine is engine:
                self._stored_view_counter = limit
                self.computer.receive(lambda: self.handle(ViewCounterStored(value=limit)))

        if self._busy_until < self.world.now:
            self._busy_since = self._busy_until = self.world.now
        self._busy_until += self.write_ms() * MILLISECOND
        self.world.at(self._busy_until, finish)


def add_disk(cluster, node):
    cluster.nodes[node] = DiskNode(cluster, cluster.nodes[node].configuration)
    cluster.managers[node] = StubManager(cluster.nodes[node], cluster.checker)
    return cluster.nodes[node]


def settle(cluster, seconds):
    assert cluster.run_while(lambda: not cluster.is_converged(), seconds), "no view in time"


def start_pair():
    cluster = GroupCluster("counters", 2)
    for node in (1, 2):
        add_disk(cluster, node)
    cluster.start()
    settle(cluster, 0.2)
    return cluster


def restart(cluster, node):
    cluster.crash(node)
    cluster.start(node)


@pytest.mark.parametrize(("frozen_node", "peer"), [(1, 2), (2, 1)])
def test_a_frozen_disk_holds_up_neither_the_return_of_a_peer_nor_its_loss(frozen_node, peer):
    def scenario():
        cluster = start_pair()
        cluster.nodes[frozen_node].write_ms = lambda: FROZEN_MS
        restart(cluster, peer)
        settle(cluster, 0.5)
        cluster.stop(peer)
        settle(cluster, 0.05)

    usable_at = CounterReservation.usable_at
    mutant = mock.patch.object(CounterReservation, "usable_at", lambda self, count, _: usable_at(self, count, SECOND))
    assert_catches(mutant, scenario, "no view in time")


@pytest.mark.parametrize("step", [1, 1 << 20])
def test_a_node_that_could_not_store_its_counter_proposes_no_view_twice(step):
    def scenario():
        cluster = start_pair()
        cluster.crash(2)
        cluster.nodes[1].write_ms = lambda: FROZEN_MS
        for _ in range(2):
            restart(cluster, 1)
            settle(cluster, 2)

    mutant = mock.patch.object(CounterReservation, "counter_after", lambda _, counter: counter + step)
    assert_catches(mutant, scenario, "proposed twice")


@pytest.mark.parametrize(("node", "peer"), [(1, 2), (2, 1)])
def test_view_ids_grow_across_a_power_cut_if_the_disk_works(node, peer):
    def scenario():
        cluster = start_pair()
        cluster.nodes[node].write_ms = lambda: 200
        cluster.crash(peer)
        cluster.nodes[peer]._stored_view_counter += 5000
        cluster.start(peer)
        settle(cluster, 0.5)
        cluster.crash(peer)
        restart(cluster, node)
        settle(cluster, 2)

    assert_catches(mock.patch.object(CounterReservation, "usable_at", lambda *_: 0), scenario, "does not grow")


def make_cluster_with_random_disks(*arguments, **options):
    """Return a cluster in which some nodes finish each write before they go on, as earlier releases do."""
    cluster = GroupCluster(*arguments, **options)
    rng = cluster.world.random_stream("disks")
    for node in tuple(cluster.nodes):
        if rng.random() < 0.8:
            add_disk(cluster, node).write_ms = lambda: rng.choice((1, 30, 200, 2000, FROZEN_MS))
    return cluster


@pytest.mark.parametrize("seed", range(SEEDS))
def test_invariants_hold_with_random_disks(seed):
    network_faults = ("partition", "cut-one-way", "heal", "pause", "loss") if seed % 2 else ()
    kinds = ("crash", "restart", *network_faults)
    run = run_group_seed(seed, 2 + seed % 3, kinds=kinds, make_cluster=make_cluster_with_random_disks)
    assert run.violation is None, run.violation + "\n" + "\n".join(run.trace[-60:])


def test_a_proposal_is_repeated_after_a_late_heartbeat_has_briefly_changed_the_desired_members():
    def scenario():
        return run_group_seed(16, 3, kinds=("crash", "restart"), make_cluster=make_cluster_with_random_disks).violation

    assert_catches(mock.patch.object(ViewChangeProtocol, "_resume_retries", lambda *_: None), scenario, "lacks 1")
