"""Simulate a node that is cut off again and again, so that its links get a long probation.

The seed determines the links, and which sides report a risk of split brain. The run checks that the last partition ends
within two tokens if both sides do, that the probation stays otherwise, and that no link comes up at one end only.
"""

from __future__ import annotations

import random

from quorate.model.engine import group
from quorate.simulation.world import Violation

from .cluster import GroupCluster
from .run import GroupSeedResult

CUT_COUNT = 4  # The probation after the last cut is eight tokens.
QUICK_SECONDS = 2
DAMPED_SECONDS = 7
# Whether node 1 and the other nodes report a risk. Four consecutive seeds cover all cases.
RISKS = ((True, True), (True, False), (False, True), (False, False))


def run_split(seed: int) -> GroupSeedResult:
    """Run one seed. The result has a violation if a check has failed."""
    rng = random.Random(f"{seed}/split")
    links = rng.choice((("lan",), ("lan", "ring"), ("multicast", "ring")))
    cluster = GroupCluster(f"split/{seed}", rng.choice((2, 3, 4)), links=links)
    result = GroupSeedResult(seed=seed, node_count=len(cluster.nodes))
    try:
        _run_split_scenario(cluster, *RISKS[seed % len(RISKS)])
    except (Violation, AssertionError) as error:
        result.violation = f"{type(error).__name__}: {error}"
        result.trace = tuple(cluster.world.trace)
    result.delivery_count = cluster.checker.delivery_count
    return result


def _run_split_scenario(cluster: GroupCluster, has_lone_risk: bool, has_other_risk: bool) -> None:
    cluster.start()
    for _ in range(CUT_COUNT):
        cluster.network.heal()
        _require_convergence(cluster, DAMPED_SECONDS, "the cluster does not form")
        cluster.network.partition([1], [number for number in cluster.nodes if number != 1])
        cluster.run(2)
    for number, node in cluster.nodes.items():
        node.send_request(group.SplitRiskRequest(has_split_risk=has_lone_risk if number == 1 else has_other_risk))
    cluster.network.heal()
    if has_lone_risk and has_other_risk:
        _require_convergence(cluster, QUICK_SECONDS, "the probation of the links prolongs a split brain")
        cluster.run(0.5)
        if not all(_link_states(cluster)):
            raise Violation("a link that has healed together with the others is still on probation")
    else:
        cluster.run(DAMPED_SECONDS)
        if any(_link_states(cluster)):
            raise Violation("an unsteady link is up early, although a side has no risk of split brain")
        _require_convergence(cluster, QUICK_SECONDS, "the partition outlasts the probation")
    cluster.run(1)
    cluster.checker.check_idle()


def _link_states(cluster: GroupCluster) -> list[bool]:
    """Return whether each end of each link between node 1 and the others is up."""
    return [
        link.up
        for number, node in cluster.nodes.items()
        if node.engine is not None
        for peer in node.engine.detector.peers.values()
        if 1 in (number, peer.node)
        for link in peer.links.values()
    ]


def _require_convergence(cluster: GroupCluster, seconds: int, failure_message: str) -> None:
    if not cluster.run_while(lambda: not cluster.is_converged(), seconds):
        raise Violation(f"{failure_message}: {cluster.checker.format_divergence()}")
