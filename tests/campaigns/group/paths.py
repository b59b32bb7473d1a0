"""Simulate a broken path: two nodes lose all links to each other, in one direction or both, and still reach the rest.

The view must stay as it is, and messages must be delivered. That also holds after one node has restarted.
"""

from __future__ import annotations

import random

from quorate.simulation.world import Violation

from .cluster import GroupCluster
from .run import GroupSeedResult

# The first is the shortest default, that of a virtual IP. The others leave no time to wait for a pace of silence.
TOKENS_MS = (2400, 1500, 1000, 400)
MESSAGE_BYTES = 20_000
FAULT_SECONDS = 4  # This outlasts the token.


def run_broken_path(seed: int) -> GroupSeedResult:
    rng = random.Random(f"path {seed}")
    nodes, links = rng.randint(3, 4), rng.choice((("lan",), ("lan", "ring"), ("multicast",)))
    try:
        _simulate(GroupCluster(f"path/{seed}", nodes, token_ms=TOKENS_MS[seed % len(TOKENS_MS)], links=links), rng)
    except Violation as violation:
        return GroupSeedResult(seed, nodes, str(violation))
    return GroupSeedResult(seed, nodes, None)


def _simulate(cluster: GroupCluster, rng: random.Random) -> None:
    cluster.start()
    _await_convergence(cluster)
    cluster.run(rng.uniform(1, 8))
    sender, receiver = rng.sample(list(cluster.nodes), 2)
    cluster.network.cut(sender, receiver)
    if rng.random() < 0.5:
        cluster.network.cut(receiver, sender)
    _check_view_stays(cluster)

    restarted_node = rng.choice(list(cluster.nodes))
    rng.choice((cluster.crash, cluster.stop))(restarted_node)
    cluster.run(rng.uniform(0, FAULT_SECONDS))
    cluster.start(restarted_node)
    _await_convergence(cluster)
    cluster.network.heal()
    _check_view_stays(cluster)


def _await_convergence(cluster: GroupCluster) -> None:
    if not cluster.run_while(lambda: not cluster.is_converged(), FAULT_SECONDS):
        raise Violation(f"the nodes do not converge: {cluster.checker.format_divergence()}")


def _check_view_stays(cluster: GroupCluster) -> None:
    view_count = cluster.checker.view_count
    for manager in cluster.managers.values():
        manager.submit(MESSAGE_BYTES)
    cluster.run(FAULT_SECONDS)
    if cluster.checker.view_count != view_count:
        raise Violation("the view has changed although a neighbour reaches both ends of the path")
    if not cluster.is_converged():
        raise Violation(f"messages are not delivered: {cluster.checker.format_divergence()}")
