"""Simulate crossed links: one node hears the others on only one link, and they hear it only on the other link.

The view must stay as it is, and messages must be delivered without waiting for retransmissions.
"""

from __future__ import annotations

import random

from quorate.simulation.world import Violation

from .cluster import GroupCluster
from .run import GroupSeedResult

MESSAGE_BYTES = 60_000
DELIVERY_SECONDS_MAX = 0.1


def run_crossed_links(seed: int) -> GroupSeedResult:
    rng = random.Random(f"crossed {seed}")
    nodes = rng.randint(2, 4)
    try:
        _simulate(GroupCluster(f"crossed/{seed}", nodes, links=("lan", "ring")), rng.randint(1, nodes))
    except Violation as violation:
        return GroupSeedResult(seed, nodes, str(violation))
    return GroupSeedResult(seed, nodes, None)


def _simulate(cluster: GroupCluster, crossed_node: int) -> None:
    cluster.start()
    if not cluster.run_while(lambda: not cluster.is_converged(), 10):
        raise Violation(f"the cluster does not form: {cluster.checker.format_divergence()}")
    cluster.run(1)
    view_count = cluster.checker.view_count
    for other in cluster.nodes:
        if other != crossed_node:
            cluster.network.cut(crossed_node, other, "lan")
            cluster.network.cut(other, crossed_node, "ring")
    cluster.run(2)
    for manager in cluster.managers.values():
        manager.submit(MESSAGE_BYTES)
    if not cluster.run_while(lambda: not cluster.is_converged(), DELIVERY_SECONDS_MAX):
        raise Violation(f"messages wait although each direction has a link: {cluster.checker.format_divergence()}")
    if cluster.checker.view_count != view_count:
        raise Violation("the view has changed although each direction has a link")
