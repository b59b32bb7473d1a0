"""Simulate the calm heartbeat rate, at which a node sends fewer heartbeats and asks for those that are overdue.

One run lets the cluster become calm, and then loses packets, cuts single directions for a moment, and pauses nodes. At
the end a node crashes. In some runs, one node behaves like a release that knows only the full rate.

Three things are checked:
- No running node is declared lost.
- Nobody slows down if a node has the older release, and everybody does otherwise.
- The crash is noticed within a token timeout.
"""

from __future__ import annotations

import random

import msgspec

from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.model.ids import SECOND
from quorate.simulation.world import Violation

from .cluster import GroupCluster
from .run import GroupSeedResult
from .token import ViewChecker

SETTLE_SECONDS = 6.5  # by then a cluster with a token of one second is calm
LOSS = 0.1  # twice the share of lost packets for which false losses are calculated
LOSS_SECONDS = 60
SILENCE_SECONDS_MAX = 0.7  # a little less than the token minus the calm interval
DETECTION_SECONDS_MAX = 1.02  # the token, and the time to agree on a view


class FullRateConfiguration(EngineConfiguration, frozen=True):
    """The configuration of a release that neither slows down nor asks for heartbeats."""

    @property
    def allows_calm_heartbeats(self) -> bool:
        return False


def make_calm_cluster(seed: int, nodes: int, links: tuple[str, ...], older_node: int | None = None) -> GroupCluster:
    """Return a cluster that has run long enough to be calm. `older_node` knows only the full rate."""

    def make_engine(configuration: EngineConfiguration) -> HeartbeatEngine:
        if configuration.node == older_node:
            configuration = FullRateConfiguration(**msgspec.structs.asdict(configuration))
        return HeartbeatEngine(configuration)

    # The requests alone must be enough, because no neighbour helps against a loss on all paths.
    cluster = GroupCluster(f"calm/{seed}", nodes, links=links, make_engine=make_engine, forwards=False)
    cluster.start()
    if not cluster.run_while(lambda: not cluster.is_converged(), 10):
        raise Violation(f"the cluster does not form: {cluster.checker.format_divergence()}")
    cluster.run(SETTLE_SECONDS)
    return cluster


def calm_nodes(cluster: GroupCluster) -> list[int]:
    return [number for number, node in cluster.nodes.items() if node.engine and node.engine.pacing.is_calm]


def run_calm(seed: int) -> GroupSeedResult:
    rng = random.Random(f"calm {seed}")
    nodes = rng.randint(3, 5)
    older_node = rng.randint(1, nodes) if seed % 4 == 3 else None
    try:
        cluster = make_calm_cluster(seed, nodes, rng.choice((("lan",), ("lan",), ("multicast", "ring"))), older_node)
        _simulate(cluster, older_node, rng)
    except Violation as violation:
        return GroupSeedResult(seed, nodes, str(violation))
    return GroupSeedResult(seed, nodes, None)


def _simulate(cluster: GroupCluster, older_node: int | None, rng: random.Random) -> None:
    if calm_nodes(cluster) != ([] if older_node else list(cluster.nodes)):
        raise Violation(f"nodes {calm_nodes(cluster)} send fewer heartbeats; the older release is on {older_node}")
    checker = ViewChecker(cluster)
    for conditions in cluster.network.conditions.values():
        conditions.loss = LOSS
    cluster.run(LOSS_SECONDS)
    for conditions in cluster.network.conditions.values():
        conditions.loss = 0
    for _ in range(3):
        cluster.run(SETTLE_SECONDS + rng.random())
        _inject_silence(cluster, rng)
    cluster.run(SETTLE_SECONDS + rng.random())
    checker.crashed_node = rng.choice(tuple(cluster.nodes))
    cluster.crash(checker.crashed_node)
    cluster.run(DETECTION_SECONDS_MAX)
    if not checker.detected_at:
        raise Violation(f"at {cluster.world.now / SECOND:.3f} s, the crashed node {checker.crashed_node} is not lost")


def _inject_silence(cluster: GroupCluster, rng: random.Random) -> None:
    """Pause a node, or cut one direction between two nodes, for a time that must be survived."""
    seconds = rng.uniform(0.3, SILENCE_SECONDS_MAX)
    sender, receiver = rng.sample(tuple(cluster.nodes), 2)
    if rng.random() < 0.5:
        cluster.pause(sender)
        cluster.run(seconds)
        cluster.resume(sender)
    else:
        cluster.network.cut(sender, receiver)
        cluster.run(seconds)
        cluster.network.restore(sender, receiver)
