"""Run one seed of the group layer simulation: a staggered start, random faults, healing, convergence and a quiet
period.

This module decides which faults occur and when. The nodes and the cluster are in `group`, and the invariants are in
`group_checkers`.
"""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec

from quorate.core.messaging.engine import HeartbeatEngine
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation

from .cluster import RELEASES, EngineFactory, EngineNode, GroupCluster


class GroupRun(msgspec.Struct):
    """The result of one seed. `violation` is None if all invariants held."""

    seed: int
    nodes: int
    violation: str | None = None
    digest: int = 0
    steps: int = 0
    virtual_seconds: float = 0.0
    views: int = 0
    deliveries: int = 0
    submissions: int = 0
    lost: int = 0
    convergence_seconds: float = 0.0
    faults: dict[str, int] = msgspec.field(default_factory=dict)
    trace: tuple[str, ...] = ()


class _Faults:
    """Draws and injects the faults of one run. Each seed has its own mix of fault kinds (swarm testing)."""

    KINDS = (
        "crash",
        "stop",
        "pause",
        "short-pause",
        "cut-one-way",
        "cut-both",
        "cut-link",
        "partition",
        "heal",
        "congestion",
        "loss",
        "reorder",
        "duplicate",
        "replay",
        "manager-kill",
        "manager-leave",
        "large",
        "flood",
    )

    def __init__(self, cluster: GroupCluster, kinds: tuple[str, ...] = ()) -> None:
        self.cluster = cluster
        self.random: random.Random = cluster.world.stream("faults")
        drawn = tuple(kind for kind in self.KINDS if self.random.random() < 0.5)
        self.kinds = kinds or drawn or ("crash",)
        if not kinds and cluster.world.stream("restarts").random() < 0.3:
            self.kinds += ("restart",)
        paths = cluster.world.stream("paths")
        if not kinds:
            self.kinds += tuple(kind for kind in ("cross", "hole") if paths.random() < 0.3)
        self.gap_tokens = self.random.choice((0.2, 0.7, 2.0))
        self.counts: dict[str, int] = {}
        self.until = 0
        versions = cluster.world.stream("versions")
        is_ours = all(isinstance(node, EngineNode) for node in cluster.nodes.values())
        self.releases = versions.choice(RELEASES) if is_ours and versions.random() < 0.4 else ()
        self._versions = versions

    def install_some(self, node: int) -> None:
        """Install one of this seed's releases on a node that is down."""
        if self.releases:
            self.cluster.nodes[node].install(self._versions.choice(self.releases))

    def run(self, until: int) -> None:
        self.until = until
        self._next()

    def _next(self) -> None:
        world = self.cluster.world
        gap = int(self.random.expovariate(1.0) * self.gap_tokens * self.cluster.token_ns)
        when = world.now + gap + MILLISECOND
        if when < self.until:
            world.at(when, self._inject)

    def _inject(self) -> None:
        kind = self.random.choice(self.kinds)
        if self._do(kind):
            self.counts[kind] = self.counts.get(kind, 0) + 1
            self.cluster.world.note("world", kind)
        self._next()

    def _do(self, kind: str) -> bool:
        """Inject a fault of this kind at a random node. Return False if it is not possible now."""
        cluster, draw = self.cluster, self.random
        node = draw.choice(tuple(cluster.nodes))
        other = draw.choice([n for n in cluster.nodes if n != node])
        engine_node = cluster.nodes[node]
        token = cluster.token_ns
        network = cluster.network
        if kind in ("crash", "stop", "restart"):
            if not engine_node.is_up or engine_node.computer.is_paused:
                return False
            (cluster.stop if kind == "stop" else cluster.crash)(node)
            away = draw.uniform(0.05, 0.4) if kind == "restart" else draw.uniform(0.05, 4)
            cluster.world.after(int(away * token), lambda: self._revive(node))
        elif kind in ("pause", "short-pause"):
            if not engine_node.is_up or engine_node.computer.is_paused:
                return False
            cluster.pause(node)
            length = draw.uniform(1.0, 4.0) if kind == "pause" else draw.uniform(0.1, 1.0)
            cluster.world.after(int(length * token), lambda: self._wake(node))
        elif kind == "cut-one-way":
            network.cut(node, other)
            cluster.world.after(int(draw.uniform(0.5, 5) * token), lambda: network.mend(node, other))
        elif kind == "cut-both":
            network.cut(node, other)
            network.cut(other, node)
        elif kind == "cut-link":
            network.cut(node, other, draw.choice(network.links))
        elif kind == "cross":
            if len(network.links) < 2:
                return False
            hears, is_heard = draw.sample(
                network.links, 2
            )  # the node receives on one link only, and its own packets arrive only on the other
            for peer in [n for n in cluster.nodes if n != node]:
                for link in network.links:
                    (network.mend if link == hears else network.cut)(peer, node, link)
                    (network.mend if link == is_heard else network.cut)(node, peer, link)
        elif kind == "hole":
            network.lose_large(node, other, draw.choice((250, 600, 1300)))
            network.lose_large(other, node, draw.choice((250, 600, 1300)))
        elif kind == "partition":
            side = [n for n in cluster.nodes if draw.random() < 0.5]
            network.partition(side, [n for n in cluster.nodes if n not in side])
        elif kind == "heal":
            network.heal()
        elif kind == "congestion":
            conditions = network.conditions[draw.choice(network.links)]
            conditions.delay_ns_max = int(draw.choice((0.01, 0.1, 0.4)) * token)
            network.disturbed()
        elif kind in ("loss", "reorder", "duplicate"):
            for conditions in network.conditions.values():
                setattr(conditions, kind, draw.choice((0.0, 0.02, 0.1, 0.3)))
        elif kind == "replay":
            for _ in range(10):
                network.replay(node)
        elif kind in ("manager-kill", "manager-leave"):
            manager = cluster.managers[node]
            if not manager.is_joined or engine_node.computer.is_paused:
                return False
            (manager.kill if kind == "manager-kill" else manager.leave)()
            cluster.world.after(int(draw.uniform(0, 1) * token), lambda: self._rejoin(node))
        elif kind == "large":
            cluster.managers[node].submit(draw.choice((5_000, 60_000)), bulk=draw.random() < 0.5)
        elif kind == "flood":
            for _ in range(200):
                cluster.managers[node].submit(draw.choice((20, 200, 900)))
        return True

    def _revive(self, node: int) -> None:
        if not self.cluster.nodes[node].is_up:
            self.install_some(node)
            self.cluster.start(node)

    def _rejoin(self, node: int) -> None:
        if not self.cluster.nodes[node].computer.is_paused:
            self.cluster.managers[node].join()
        else:
            self.cluster.world.after(self.cluster.token_ns, lambda: self._rejoin(node))

    def _wake(self, node: int) -> None:
        if self.cluster.nodes[node].computer.is_paused:
            self.cluster.resume(node)

    def end(self) -> None:
        """Heal the network, and resume, start or rejoin every node."""
        self.cluster.network.heal()
        for node, engine_node in self.cluster.nodes.items():
            self._wake(node)
            if not engine_node.is_up:
                self.cluster.start(node)
            else:
                self._rejoin(node)


def _talk(cluster: GroupCluster, until: int) -> None:
    """Make every manager submit messages at random times until `until`, and check progress periodically.

    In a large cluster each manager submits less often.
    """
    draw = cluster.world.stream("talk")
    gap_tokens = draw.choice((0.01, 0.05, 0.3)) * max(1, len(cluster.nodes) / 8) ** 2

    def say(node: int) -> None:
        if cluster.world.now < until:
            cluster.managers[node].submit(draw.choice((16, 60, 200)), bulk=draw.random() < 0.1)
            cluster.world.after(int(draw.expovariate(1.0) * gap_tokens * cluster.token_ns) + 1, lambda: say(node))

    def look() -> None:
        cluster.checker.look()
        if cluster.world.now < until:
            cluster.world.after(cluster.token_ns, look)

    for node in cluster.nodes:
        say(node)
    look()


def convergence_bound_seconds(cluster: GroupCluster) -> float:
    """Return the time that the nodes may need to converge after healing.

    This is the longest time that any link needs to prove that it is stable, plus the time to hear the peers, to time
    out twice, and to repair.
    """
    proving = 0
    for node in cluster.nodes.values():
        if node.engine is not None:
            detector = node.engine.detector
            proving = max(
                [
                    proving,
                    *(detector.proving_ns(link) for peer in detector.peers.values() for link in peer.links.values()),
                ]
            )
    return (proving + 16 * cluster.token_ns) / SECOND


def run_group(
    seed: int,
    nodes: int,
    make_engine: EngineFactory = HeartbeatEngine,
    kinds: tuple[str, ...] = (),
    make_cluster: Callable[..., GroupCluster] | None = None,
) -> GroupRun:
    """Run one seed: a staggered start, faults for several token timeouts, healing, convergence and a quiet period.

    `kinds` replaces the fault kinds that the seed would draw.
    `make_cluster(name, nodes, token_ms, links)` builds a cluster with another engine.
    """
    draw = random.Random(f"{seed}/run")
    token_ms = draw.choice((200, 1000))
    links = (
        draw.choice((("lan",), ("lan", "ring"), ("lan", "serial0")))
        if nodes <= 3
        else draw.choice((("lan",), ("lan", "ring")))
    )
    name = f"group/{nodes}/{seed}"
    if make_cluster is not None:
        cluster = make_cluster(name, nodes, token_ms=token_ms, links=links)
    else:
        cluster = GroupCluster(name, nodes, token_ms=token_ms, links=links, make_engine=make_engine)
    result = GroupRun(seed=seed, nodes=nodes)
    world = cluster.world
    faults = _Faults(cluster, kinds)
    try:
        for node in cluster.nodes:
            world.at(int(draw.uniform(0, 1.5) * cluster.token_ns), lambda node=node: faults._revive(node))  # type: ignore[misc]
        end = int(draw.uniform(6, 18) * cluster.token_ns)
        _talk(cluster, end)
        faults.run(end)
        world.run_until(end)
        faults.end()
        world.note("world", "HEALED")
        bound = convergence_bound_seconds(cluster)
        healed_at = world.now
        if not cluster.run_while(lambda: not cluster.is_converged(), bound):
            raise Violation(f"no convergence within {bound:.1f} s after healing: {cluster.checker.divergence()}")
        result.convergence_seconds = (world.now - healed_at) / SECOND
        for manager in cluster.managers.values():
            manager.submit(100)
        if not cluster.run_while(lambda: not cluster.is_converged(), 4 * cluster.token_ns / SECOND):
            raise Violation(f"submissions after convergence are unanswered: {cluster.checker.divergence()}")
        world.run_until(world.now + cluster.token_ns)
        cluster.checker.at_rest()
        if faults.releases and set(cluster.protocols().values()) != {cluster.newest_shared()}:
            raise Violation(f"all speak version {cluster.newest_shared()}, but the view runs at {cluster.protocols()}")
    except (Violation, AssertionError, KeyError, IndexError) as error:
        result.violation = f"{type(error).__name__}: {error}"
        result.trace = tuple(world.trace)
    result.digest = world.digest
    result.steps = world.steps
    result.virtual_seconds = world.now / SECOND
    result.views = cluster.checker.views
    result.deliveries = cluster.checker.deliveries
    result.submissions = cluster.checker.submissions
    result.lost = cluster.checker.lost
    result.faults = {
        **faults.counts,
        **{k: v for k, v in cluster.network.counters.items() if k not in ("sent", "arrived")},
    }
    return result
