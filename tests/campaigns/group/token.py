"""Simulate the adaptive token timeout, which shrinks while heartbeats are punctual and grows when they are late.

One run has a calm period, then process pauses and short link outages ("silences"), then a crash. A *view* is the
membership that the nodes agree on.

Two things are checked:
- No running node is declared lost, as long as every silence stays within the shortest token timeout or within four
  times the longest silence so far.
- A node that crashes in a calm cluster is declared lost within the shortest token timeout.

In a two-node cluster the second link is a direct cable, which is sometimes unplugged.
"""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation

from .cluster import GroupCluster

TOKEN_MS = 1000
TOKEN_MIN_CHOICES_MS = (250, 300, 400)  # the choices for the minimum token timeout
CALM_SECONDS = 66  # by then the token timeout has shrunk to its minimum
TIMEOUT_TO_SILENCE_RATIO = 4  # the token timeout grows to this multiple of the longest silence
# A fault lasts at most this share of the allowed silence. The rest covers the heartbeat interval and delays.
SILENCE_SHARE = 0.7
JITTER_NS = 8 * MILLISECOND
STAGGER_S = 0.12  # after the host was frozen, its processes resume one by one within this time
# a paused node, a short one-way link outage, and a freeze of all nodes
SILENCE_KINDS = ("pause", "stutter", "standstill")
DIRECT_CABLE_LINK = "ring"  # in a two-node cluster this link is a direct cable


class AdaptiveTokenResult(msgspec.Struct):
    """The result of one seed."""

    seed: int
    violation: str | None = None
    fault_count: int = 0
    detection_ms: int = 0  # from the crash to the first view without the node
    trace: tuple[str, ...] = ()


class ViewChecker:
    """Checks that every view contains all running nodes, and records when the crash is detected."""

    def __init__(self, cluster: GroupCluster) -> None:
        self._cluster = cluster
        self.crashed_node: int | None = None
        self.crashed_at = self.detected_at = 0
        for number, node in cluster.nodes.items():
            node.listener = self._wrap_listener(number, node.listener)

    def _wrap_listener(
        self, node_id: int, forward: Callable[[group.EngineEvent], None]
    ) -> Callable[[group.EngineEvent], None]:
        def listen(event: group.EngineEvent) -> None:
            if isinstance(event, group.ViewChanged):
                self._check_view(node_id, tuple(event.view.nodes))
            forward(event)

        return listen

    def _check_view(self, node_id: int, nodes: tuple[int, ...]) -> None:
        now = self._cluster.world.now
        if lost_nodes := [node for node in self._cluster.nodes if node not in nodes and node != self.crashed_node]:
            raise Violation(f"at {now / SECOND:.3f} s, node {node_id}: false loss of {lost_nodes}, which are running")
        if self.crashed_node is not None and self.crashed_node not in nodes and not self.detected_at:
            self.detected_at = now


class _SilenceInjector:
    """Injects silences. The earlier silences determine how long the next one may be."""

    def __init__(self, cluster: GroupCluster, shortest_ms: int, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._allowed_ns = self._shortest_ns = shortest_ms * MILLISECOND
        self._kinds = rng.sample(SILENCE_KINDS, rng.randint(1, len(SILENCE_KINDS)))
        if has_cable(cluster):
            self._kinds.append("unplug")

    def inject(self) -> None:
        """Inject one silence, and run until the cluster has recovered."""
        cluster, rng = self._cluster, self._rng
        length_ns = int(rng.uniform(0.2, 1) * SILENCE_SHARE * self._allowed_ns)
        kind = rng.choice(self._kinds)
        cluster.world.note("world", f"{kind} {length_ns // MILLISECOND} ms")
        if kind == "standstill":
            self._freeze_host(int(rng.choice((rng.uniform(0.6, 1), rng.uniform(1, 8))) * self._shortest_ns))
        elif kind == "pause":
            node = rng.choice(tuple(cluster.nodes))
            cluster.pause(node)
            cluster.run(length_ns / SECOND)
            cluster.resume(node)
        elif kind == "unplug":
            self._unplug(rng.uniform(0.01, 3))
        else:
            sender, receiver = rng.sample(tuple(cluster.nodes), 2)
            cluster.network.cut(sender, receiver)
            cluster.run(length_ns / SECOND)
            cluster.network.restore(sender, receiver)
        if kind in ("pause", "stutter"):
            self._allowed_ns = min(
                TOKEN_MS * MILLISECOND, max(self._allowed_ns, TIMEOUT_TO_SILENCE_RATIO * (length_ns - JITTER_NS))
            )
        cluster.run(rng.uniform(0.3, 2))

    def _unplug(self, seconds: float) -> None:
        cluster = self._cluster
        for sender, receiver in ((1, 2), (2, 1)):
            cluster.network.cut(sender, receiver, DIRECT_CABLE_LINK)
        cluster.run(seconds)
        for sender, receiver in ((1, 2), (2, 1)):
            cluster.network.restore(sender, receiver, DIRECT_CABLE_LINK)

    def _freeze_host(self, length_ns: int) -> None:
        """Freeze the host on which all nodes run."""
        cluster = self._cluster
        for node in cluster.nodes:
            cluster.pause(node)
        cluster.run(length_ns / SECOND)
        previous_delay = 0.0
        for node, delay in sorted(
            ((node, self._rng.uniform(0, STAGGER_S)) for node in cluster.nodes), key=lambda pair: pair[1]
        ):
            cluster.run(delay - previous_delay)
            cluster.resume(node)
            previous_delay = delay


def has_cable(cluster: GroupCluster) -> bool:
    return len(cluster.nodes) == 2 and DIRECT_CABLE_LINK in cluster.network.links


def run_adaptive_token_seed(seed: int) -> AdaptiveTokenResult:
    rng = random.Random(f"token {seed}")
    shortest_ms = rng.choice(TOKEN_MIN_CHOICES_MS)
    links = rng.choice((("lan",), ("lan", "ring")))
    cluster = GroupCluster(f"token/{seed}", rng.randint(2, 3), token_ms=TOKEN_MS, links=links, token_min_ms=shortest_ms)
    result = AdaptiveTokenResult(seed)
    try:
        _simulate(cluster, result, shortest_ms, rng)
    except Violation as violation:
        result.violation = str(violation)
        result.trace = tuple(cluster.world.trace)
    return result


def _simulate(cluster: GroupCluster, result: AdaptiveTokenResult, shortest_ms: int, rng: random.Random) -> None:
    cluster.start()
    if not cluster.run_while(lambda: not cluster.is_converged(), 10):
        raise Violation(f"the cluster does not form: {cluster.checker.format_divergence()}")
    for conditions in cluster.network.conditions.values():
        conditions.delay_ns_max = rng.choice((MILLISECOND // 2, JITTER_NS))
    checker = ViewChecker(cluster)
    cluster.run(CALM_SECONDS)
    result.fault_count = rng.choice((0, 4, 12))
    injector = _SilenceInjector(cluster, shortest_ms, rng)
    for _ in range(result.fault_count):
        injector.inject()
    checker.crashed_node, checker.crashed_at = rng.choice(tuple(cluster.nodes)), cluster.world.now
    cluster.crash(checker.crashed_node)
    limit_ms = 1.3 * (TOKEN_MS if result.fault_count else shortest_ms)
    cluster.run(limit_ms / 1000)
    if not checker.detected_at:
        raise Violation(f"{limit_ms:.0f} ms after its crash, node {checker.crashed_node} is not lost")
    result.detection_ms = (checker.detected_at - checker.crashed_at) // MILLISECOND
