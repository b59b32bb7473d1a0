"""Run one seed of the group layer (membership and ordered messaging) simulation: a staggered start, random faults,
healing, convergence and a quiet period.

Each node has an *engine*, which implements the layer, and a stub *manager*, which submits messages to it. A *view* is
an agreed membership.

This module decides which faults occur and when. Durations are multiples of the token timeout. The nodes and the cluster
are in the module `cluster`, and the invariants are in `checkers`.
"""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec

from quorate.core.messaging.engine import HeartbeatEngine
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.token_beyond_pace import PACE_MS_MAX
from quorate.simulation.world import Violation

from .cluster import RELEASE_MIXES, EngineFactory, EngineNode, GroupCluster

LONG_TOKEN_MS = 6500  # the token of a new cluster


class GroupSeedResult(msgspec.Struct):
    """The result of one seed. `violation` is None if all invariants held."""

    seed: int
    node_count: int
    violation: str | None = None
    digest: int = 0  # a hash of the trace, to check that the run is deterministic
    steps: int = 0
    virtual_seconds: float = 0.0
    view_count: int = 0
    delivery_count: int = 0
    submission_count: int = 0
    lost_submission_count: int = 0
    convergence_seconds: float = 0.0
    fault_counts: dict[str, int] = msgspec.field(default_factory=dict)  # the number of injected faults, by kind
    trace: tuple[str, ...] = ()


class _FaultInjector:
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
        self.random: random.Random = cluster.world.random_stream("faults")
        drawn_kinds = tuple(kind for kind in self.KINDS if self.random.random() < 0.5)
        self.kinds = kinds or drawn_kinds or ("crash",)
        if not kinds and cluster.world.random_stream("restarts").random() < 0.3:
            self.kinds += ("restart",)
        path_rng = cluster.world.random_stream("paths")
        if not kinds:
            self.kinds += tuple(kind for kind in ("cross", "hole") if path_rng.random() < 0.3)
        # the mean time between faults
        self.mean_gap_in_token_timeouts = self.random.choice((0.2, 0.7, 2.0))
        self.counts: dict[str, int] = {}
        self.fault_phase_end = 0
        version_rng = cluster.world.random_stream("versions")
        is_native_engine = all(isinstance(node, EngineNode) for node in cluster.nodes.values())
        self.releases = version_rng.choice(RELEASE_MIXES) if is_native_engine and version_rng.random() < 0.4 else ()
        self._version_rng = version_rng

    def install_random_release(self, node: int) -> None:
        """Install one of this seed's releases on a node that is down."""
        if self.releases:
            self.cluster.nodes[node].install_release(self._version_rng.choice(self.releases))

    def schedule_until(self, until: int) -> None:
        self.fault_phase_end = until
        self._schedule_next()

    def _schedule_next(self) -> None:
        world = self.cluster.world
        gap = int(self.random.expovariate(1.0) * self.mean_gap_in_token_timeouts * self.cluster.token_ns)
        inject_at = world.now + gap + MILLISECOND
        if inject_at < self.fault_phase_end:
            world.at(inject_at, self._inject)

    def _inject(self) -> None:
        kind = self.random.choice(self.kinds)
        if self._try_inject(kind):
            self.counts[kind] = self.counts.get(kind, 0) + 1
            self.cluster.world.note("world", kind)
        self._schedule_next()

    def _try_inject(self, kind: str) -> bool:
        """Inject a fault of this kind at a random node. Return False if it is not possible now."""
        cluster, rng = self.cluster, self.random
        node = rng.choice(tuple(cluster.nodes))
        other_node = rng.choice([n for n in cluster.nodes if n != node])
        engine_node = cluster.nodes[node]
        token_timeout_ns = cluster.token_ns
        network = cluster.network
        if kind in ("crash", "stop", "restart"):
            if not engine_node.is_up or engine_node.computer.is_paused:
                return False
            (cluster.stop if kind == "stop" else cluster.crash)(node)
            downtime = rng.uniform(0.05, 0.4) if kind == "restart" else rng.uniform(0.05, 4)
            cluster.world.after(int(downtime * token_timeout_ns), lambda: self._start_node(node))
        elif kind in ("pause", "short-pause"):
            if not engine_node.is_up or engine_node.computer.is_paused:
                return False
            cluster.pause(node)
            length = rng.uniform(1.0, 4.0) if kind == "pause" else rng.uniform(0.1, 1.0)
            cluster.world.after(int(length * token_timeout_ns), lambda: self._resume_node(node))
        elif kind == "cut-one-way":
            network.cut(node, other_node)
            cluster.world.after(int(rng.uniform(0.5, 5) * token_timeout_ns), lambda: network.restore(node, other_node))
        elif kind == "cut-both":
            network.cut(node, other_node)
            network.cut(other_node, node)
        elif kind == "cut-link":
            network.cut(node, other_node, rng.choice(network.links))
        elif kind == "cross":
            if len(network.links) < 2:
                return False
            inbound_link, outbound_link = rng.sample(
                network.links, 2
            )  # the node receives on one link only, and its own packets arrive only on the other
            for peer in [n for n in cluster.nodes if n != node]:
                for link in network.links:
                    (network.restore if link == inbound_link else network.cut)(peer, node, link)
                    (network.restore if link == outbound_link else network.cut)(node, peer, link)
        elif kind == "hole":  # an MTU black hole: large datagrams vanish
            network.drop_large_datagrams(node, other_node, rng.choice((250, 600, 1300)))
            network.drop_large_datagrams(other_node, node, rng.choice((250, 600, 1300)))
        elif kind == "partition":
            partition = [n for n in cluster.nodes if rng.random() < 0.5]
            network.partition(partition, [n for n in cluster.nodes if n not in partition])
        elif kind == "heal":
            network.heal()
        elif kind == "congestion":
            conditions = network.conditions[rng.choice(network.links)]
            conditions.delay_ns_max = int(rng.choice((0.01, 0.1, 0.4)) * token_timeout_ns)
            network.record_fault()
        elif kind in ("loss", "reorder", "duplicate"):
            for conditions in network.conditions.values():
                setattr(conditions, kind, rng.choice((0.0, 0.02, 0.1, 0.3)))
        elif kind == "replay":
            for _ in range(10):
                network.replay(node)
        elif kind in ("manager-kill", "manager-leave"):
            manager = cluster.managers[node]
            if not manager.is_joined or engine_node.computer.is_paused:
                return False
            (manager.kill if kind == "manager-kill" else manager.leave)()
            cluster.world.after(int(rng.uniform(0, 1) * token_timeout_ns), lambda: self._rejoin(node))
        elif kind == "large":
            cluster.managers[node].submit(rng.choice((5_000, 60_000)), bulk=rng.random() < 0.5)
        elif kind == "flood":
            for _ in range(200):
                cluster.managers[node].submit(rng.choice((20, 200, 900)))
        return True

    def _start_node(self, node: int) -> None:
        if not self.cluster.nodes[node].is_up:
            self.install_random_release(node)
            self.cluster.start(node)

    def _rejoin(self, node: int) -> None:
        if not self.cluster.nodes[node].computer.is_paused:
            self.cluster.managers[node].join()
        else:
            self.cluster.world.after(self.cluster.token_ns, lambda: self._rejoin(node))

    def _resume_node(self, node: int) -> None:
        if self.cluster.nodes[node].computer.is_paused:
            self.cluster.resume(node)

    def heal_all(self) -> None:
        """Heal the network, and resume, start or rejoin every node."""
        self.cluster.network.heal()
        for node, engine_node in self.cluster.nodes.items():
            self._resume_node(node)
            if not engine_node.is_up:
                self.cluster.start(node)
            else:
                self._rejoin(node)


def _generate_traffic(cluster: GroupCluster, until: int) -> None:
    """Make every manager submit messages at random times until `until`, and check progress periodically.

    In a large cluster each manager submits less often.
    """
    rng = cluster.world.random_stream("talk")
    mean_gap_in_token_timeouts = rng.choice((0.01, 0.05, 0.3)) * max(1, len(cluster.nodes) / 8) ** 2

    def submit(node: int) -> None:
        if cluster.world.now < until:
            cluster.managers[node].submit(rng.choice((16, 60, 200)), bulk=rng.random() < 0.1)
            cluster.world.after(
                int(rng.expovariate(1.0) * mean_gap_in_token_timeouts * cluster.token_ns) + 1, lambda: submit(node)
            )

    def check_progress() -> None:
        cluster.checker.check_progress()
        if cluster.world.now < until:
            cluster.world.after(cluster.token_ns, check_progress)

    for node in cluster.nodes:
        submit(node)
    check_progress()


def convergence_bound_seconds(cluster: GroupCluster) -> float:
    """Return the time that the nodes may need to converge after healing.

    This is the longest time that any link needs to prove that it is stable, plus the time to hear the peers, to time
    out twice, and to repair.
    """
    return 17 * cluster.token_ns / SECOND


def run_group_seed(
    seed: int,
    node_count: int,
    make_engine: EngineFactory = HeartbeatEngine,
    kinds: tuple[str, ...] = (),
    make_cluster: Callable[..., GroupCluster] | None = None,
) -> GroupSeedResult:
    """Run one seed: a staggered start, faults for several token timeouts, healing, convergence and a quiet period.

    `kinds` replaces the fault kinds that the seed would draw.
    `make_cluster(name, nodes, token_ms, links)` builds a cluster with another engine.
    """
    rng = random.Random(f"{seed}/run")
    token_ms = rng.choice((200, 1000))
    if seed % 25 >= 20:
        token_ms = LONG_TOKEN_MS
    links = (
        rng.choice((("lan",), ("lan", "ring"), ("lan", "serial0")))
        if node_count <= 3
        else rng.choice((("lan",), ("lan", "ring")))
    )
    name = f"group/{node_count}/{seed}"
    if make_cluster is not None:
        cluster = make_cluster(name, node_count, token_ms=token_ms, links=links)
    else:
        forwards = token_ms > PACE_MS_MAX or seed % 2 == 1
        cluster = GroupCluster(
            name, node_count, token_ms=token_ms, links=links, make_engine=make_engine, forwards=forwards
        )
    result = GroupSeedResult(seed=seed, node_count=node_count)
    world = cluster.world
    faults = _FaultInjector(cluster, kinds)
    try:
        for node in cluster.nodes:
            world.at(int(rng.uniform(0, 1.5) * cluster.token_ns), lambda node=node: faults._start_node(node))  # type: ignore[misc]
        fault_phase_end = int(rng.uniform(6, 18) * cluster.token_ns)
        _generate_traffic(cluster, fault_phase_end)
        faults.schedule_until(fault_phase_end)
        world.run_until(fault_phase_end)
        faults.heal_all()
        world.note("world", "HEALED")
        bound = convergence_bound_seconds(cluster)
        healed_at = world.now
        if not cluster.run_while(lambda: not cluster.is_converged(), bound):
            raise Violation(f"no convergence within {bound:.1f} s after healing: {cluster.checker.format_divergence()}")
        result.convergence_seconds = (world.now - healed_at) / SECOND
        for manager in cluster.managers.values():
            manager.submit(100)
        if not cluster.run_while(lambda: not cluster.is_converged(), 4 * cluster.token_ns / SECOND):
            raise Violation(f"submissions after convergence are unanswered: {cluster.checker.format_divergence()}")
        world.run_until(world.now + cluster.token_ns)
        cluster.checker.check_idle()
        if faults.releases and set(cluster.protocol_versions_in_use().values()) != {cluster.newest_shared_version()}:
            raise Violation(
                f"all speak version {cluster.newest_shared_version()}, but the view runs at {cluster.protocol_versions_in_use()}"
            )
    except (Violation, AssertionError, KeyError, IndexError) as error:
        result.violation = f"{type(error).__name__}: {error}"
        result.trace = tuple(world.trace)
    result.digest = world.digest
    result.steps = world.step_count
    result.virtual_seconds = world.now / SECOND
    result.view_count = cluster.checker.view_count
    result.delivery_count = cluster.checker.delivery_count
    result.submission_count = cluster.checker.submission_count
    result.lost_submission_count = cluster.checker.lost_count
    result.fault_counts = {
        **faults.counts,
        **{k: v for k, v in cluster.network.counters.items() if k not in ("sent", "arrived")},
    }
    return result
