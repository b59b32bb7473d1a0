"""Simulate MTU black holes: network paths that silently drop large datagrams.

The code under test is the *engine*, the membership and messaging layer on each node. Its client, a stub *manager*,
sends large messages.

The seed determines the paths (one direction or both, one link or all), their MTU, and whether the fault is there from
the start or appears in the middle of a message. The run checks that no node leaves the view (the agreed membership),
every message is delivered, exactly the broken paths are reported, and all paths get full-size packets again after they
have healed.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable

from quorate.core.membership.path_mtu import DATAGRAM_BYTES_MIN
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from quorate.simulation.world import Violation

from .cluster import GroupCluster
from .run import GroupSeedResult

MTUS = (DATAGRAM_BYTES_MIN, 400, 548, 1000, 1232, 1272, 1392)  # in bytes of datagram payload
REPORT_SECONDS = 12  # time to miss two large heartbeats and to finish the MTU search
HEAL_SECONDS = 7

NetworkPath = tuple[str, int, int]  # link, sender, receiver


class _MtuReportObserver:
    """Tracks which paths the engines report, and raises `Violation` when a view loses a node."""

    def __init__(self, cluster: GroupCluster) -> None:
        self.reported_paths: set[NetworkPath] = set()
        self.is_cluster_formed = False
        self._node_count = len(cluster.nodes)
        for number, node in cluster.nodes.items():
            node.listener = self._wrap_listener(number, node.listener)

    def _wrap_listener(
        self, node_id: int, manager_listener: Callable[[group.EngineEvent], None]
    ) -> Callable[[group.EngineEvent], None]:
        def listen(event: group.EngineEvent) -> None:
            if (
                isinstance(event, group.ViewChanged)
                and self.is_cluster_formed
                and len(event.view.nodes) < self._node_count
            ):
                raise Violation(f"a small MTU has cost a node: node {node_id} is in a view of {event.view.nodes}")
            if isinstance(event, group.Diagnosis) and event.link is not None and event.peer is not None:
                if event.code == "small-mtu":
                    self.reported_paths.add((event.link, node_id, event.peer))
                elif event.code == group.MTU_RESTORED and event.fields["ended"] == "small-mtu":
                    self.reported_paths.discard((event.link, node_id, event.peer))
            manager_listener(event)

        return listen


def run_mtu(seed: int) -> GroupSeedResult:
    """Run one seed. The result has a violation if a check has failed."""
    rng = random.Random(f"{seed}/mtu")
    links = rng.choice((("lan",), ("lan", "ring"), ("multicast", "ring")))
    cluster = GroupCluster(f"mtu/{seed}", rng.choice((2, 3, 4)), links=links)
    result = GroupSeedResult(seed=seed, node_count=len(cluster.nodes))
    try:
        _run_mtu_scenario(cluster, rng)
    except (Violation, AssertionError) as error:
        result.violation = f"{type(error).__name__}: {error}"
        result.trace = tuple(cluster.world.trace)
    result.delivery_count = cluster.checker.delivery_count
    return result


def _draw_paths(cluster: GroupCluster, rng: random.Random) -> set[NetworkPath]:
    node = rng.choice(tuple(cluster.nodes))
    links = rng.choice((cluster.network.links, cluster.network.links, cluster.network.links[:1]))
    inward = {(link, peer, node) for link, peer in itertools.product(links, cluster.nodes) if peer != node}
    outward = {(link, node, peer) for link, peer, _ in inward}
    return rng.choice((inward, outward, inward | outward))


def _run_mtu_scenario(cluster: GroupCluster, rng: random.Random) -> None:
    observer, paths, mtu = _MtuReportObserver(cluster), _draw_paths(cluster, rng), rng.choice(MTUS)

    def shrink_paths() -> None:
        for link, sender, receiver in sorted(paths):
            cluster.network.drop_large_datagrams(sender, receiver, mtu, link)

    def send_large_messages() -> None:
        for manager in cluster.managers.values():
            manager.submit(rng.choice((3_000, 200_000)))
        _require_convergence(cluster, "large messages are not delivered")

    is_from_start = rng.random() < 0.4
    if is_from_start:
        shrink_paths()
    cluster.start()
    _require_convergence(cluster, "the cluster does not form")
    observer.is_cluster_formed = True
    if not is_from_start:
        cluster.world.after(rng.randrange(2 * MILLISECOND), shrink_paths)
    send_large_messages()
    cluster.run(REPORT_SECONDS)
    if observer.reported_paths != paths:
        raise Violation(
            f"the paths {sorted(paths)} have a small MTU, but {sorted(observer.reported_paths)} are reported"
        )
    lost_before = cluster.network.counters["lost"]
    send_large_messages()
    is_unicast = (
        "multicast" not in cluster.network.links
    )  # With multicast, losses are expected: a large datagram for other nodes also takes the broken path.
    if (
        is_unicast and cluster.network.counters["lost"] - lost_before > 20 * len(paths) + 20
    ):  # the allowance is for MTU probes and large heartbeats
        raise Violation("packets that are too large are still sent on the reported paths")
    cluster.network.heal()
    cluster.run(HEAL_SECONDS)
    if limited_paths := observer.reported_paths | _limited_paths(cluster):
        raise Violation(f"the paths {sorted(limited_paths)} have healed, and still get small packets")
    send_large_messages()
    cluster.run(1)
    cluster.checker.check_idle()


def _limited_paths(cluster: GroupCluster) -> set[NetworkPath]:
    """Return the paths on which an engine still limits the datagram size."""
    return {
        (link, number, peer)
        for number, node in cluster.nodes.items()
        if node.engine is not None
        for peer, link in itertools.product(node.engine.detector.peers, cluster.network.links)
        if node.engine.detector.datagram_bytes(peer, link)
    }


def _require_convergence(cluster: GroupCluster, failure_message: str) -> None:
    if not cluster.run_while(lambda: not cluster.is_converged(), 5):
        raise Violation(f"{failure_message}: {cluster.checker.format_divergence()}")
