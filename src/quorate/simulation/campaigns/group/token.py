"""Simulate one seed with an adaptive token timeout: a calm period, then process pauses and short link outages, then a
crash.

Two things are checked:
- No running node is declared lost, as long as every silence stays within the shortest token timeout or within four
  times the longest silence so far.
- A node that crashes in a calm cluster is declared lost within the shortest token timeout.

In a two-node cluster the second link is a direct cable without a switch. It loses its carrier when it is unplugged, and
when a node loses power.
"""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec

from quorate.core.messaging.interface import CarrierTurned
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation

from .cluster import GroupCluster

TOKEN_MS = 1000
SHORTEST_MS = (250, 300, 400)
CALM_S = 66  # by then the token timeout has shrunk to its minimum
MARGIN = 4
SHARE = 0.7  # share of the allowed silence that a fault uses; heartbeat interval and delay take the rest
JITTER_NS = 8 * MILLISECOND
STAGGER_S = 0.12  # after the host was frozen, its processes resume one by one within this time
KINDS = ("pause", "stutter", "standstill")
CABLE = "ring"  # in a two-node cluster this link is a direct cable


class TokenRun(msgspec.Struct):
    """The result of one seed."""

    seed: int
    violation: str | None = None
    faults: int = 0
    noticed_ms: int = 0  # from the crash to the first view without the node
    trace: tuple[str, ...] = ()


class _Watch:
    """Checks that every view contains all running nodes, and records when the crash is detected."""

    def __init__(self, cluster: GroupCluster) -> None:
        self._cluster = cluster
        self.crashed: int | None = None
        self.crashed_at = self.noticed_at = 0
        for number, node in cluster.nodes.items():
            node.listener = self._listener(number, node.listener)

    def _listener(self, number: int, hears: Callable[[group.EngineEvent], None]) -> Callable[[group.EngineEvent], None]:
        def listen(event: group.EngineEvent) -> None:
            if isinstance(event, group.ViewChanged):
                self._look(number, tuple(event.view.nodes))
            hears(event)

        return listen

    def _look(self, number: int, nodes: tuple[int, ...]) -> None:
        now = self._cluster.world.now
        if lost := [node for node in self._cluster.nodes if node not in nodes and node != self.crashed]:
            raise Violation(f"at {now / SECOND:.3f} s, node {number}: false loss of {lost}, who run")
        if self.crashed is not None and self.crashed not in nodes and not self.noticed_at:
            self.noticed_at = now


class _Unrest:
    """Injects silences. The earlier silences determine how long the next one may be."""

    def __init__(self, cluster: GroupCluster, shortest_ms: int, luck: random.Random) -> None:
        self._cluster = cluster
        self._luck = luck
        self._allowed_ns = self._shortest_ns = shortest_ms * MILLISECOND
        self._kinds = luck.sample(KINDS, luck.randint(1, len(KINDS)))
        if has_cable(cluster):
            self._kinds.append("unplug")

    def strike(self) -> None:
        """Inject one silence, and run until the cluster has recovered."""
        cluster, luck = self._cluster, self._luck
        length = int(luck.uniform(0.2, 1) * SHARE * self._allowed_ns)
        kind = luck.choice(self._kinds)
        cluster.world.note("world", f"{kind} {length // MILLISECOND} ms")
        if kind == "standstill":
            self._stand_still(int(luck.choice((luck.uniform(0.6, 1), luck.uniform(1, 8))) * self._shortest_ns))
        elif kind == "pause":
            node = luck.choice(tuple(cluster.nodes))
            cluster.pause(node)
            cluster.run(length / SECOND)
            cluster.resume(node)
        elif kind == "unplug":
            self._unplug(luck.uniform(0.01, 3))
        else:
            one, other = luck.sample(tuple(cluster.nodes), 2)
            cluster.network.cut(one, other)
            cluster.run(length / SECOND)
            cluster.network.mend(one, other)
        if kind in ("pause", "stutter"):
            self._allowed_ns = min(TOKEN_MS * MILLISECOND, max(self._allowed_ns, MARGIN * (length - JITTER_NS)))
        cluster.run(luck.uniform(0.3, 2))

    def _unplug(self, seconds: float) -> None:
        cluster = self._cluster
        for one, other in ((1, 2), (2, 1)):
            cluster.network.cut(one, other, CABLE)
        tell_carrier(cluster, False)
        cluster.run(seconds)
        for one, other in ((1, 2), (2, 1)):
            cluster.network.mend(one, other, CABLE)
        tell_carrier(cluster, True)

    def _stand_still(self, length: int) -> None:
        """Freeze the host on which all nodes run."""
        cluster = self._cluster
        for node in cluster.nodes:
            cluster.pause(node)
        cluster.run(length / SECOND)
        last = 0.0
        for node, later in sorted(
            ((node, self._luck.uniform(0, STAGGER_S)) for node in cluster.nodes), key=lambda each: each[1]
        ):
            cluster.run(later - last)
            cluster.resume(node)
            last = later


def has_cable(cluster: GroupCluster) -> bool:
    return len(cluster.nodes) == 2 and CABLE in cluster.network.links


def tell_carrier(cluster: GroupCluster, has_carrier: bool) -> None:
    for node in cluster.nodes.values():
        if node.is_up:
            node.handle(CarrierTurned(link=CABLE, has_carrier=has_carrier))


def run_token(seed: int) -> TokenRun:
    luck = random.Random(f"token {seed}")
    shortest_ms = luck.choice(SHORTEST_MS)
    links = luck.choice((("lan",), ("lan", "ring")))
    cluster = GroupCluster(
        f"token/{seed}", luck.randint(2, 3), token_ms=TOKEN_MS, links=links, token_min_ms=shortest_ms
    )
    run = TokenRun(seed)
    try:
        _play(cluster, run, shortest_ms, luck)
    except Violation as violation:
        run.violation = str(violation)
        run.trace = tuple(cluster.world.trace)
    return run


def _play(cluster: GroupCluster, run: TokenRun, shortest_ms: int, luck: random.Random) -> None:
    cluster.start()
    if not cluster.run_while(lambda: not cluster.is_converged(), 10):
        raise Violation(f"not together: {cluster.checker.divergence()}")
    for conditions in cluster.network.conditions.values():
        conditions.delay_ns_max = luck.choice((MILLISECOND // 2, JITTER_NS))
    watch = _Watch(cluster)
    cluster.run(CALM_S)
    run.faults = luck.choice((0, 4, 12))
    unrest = _Unrest(cluster, shortest_ms, luck)
    for _ in range(run.faults):
        unrest.strike()
    watch.crashed, watch.crashed_at = luck.choice(tuple(cluster.nodes)), cluster.world.now
    cluster.crash(watch.crashed)
    if has_cable(cluster):
        tell_carrier(cluster, False)
    limit_ms = 1.3 * (TOKEN_MS if run.faults else shortest_ms)
    cluster.run(limit_ms / 1000)
    if not watch.noticed_at:
        raise Violation(f"{limit_ms:.0f} ms after its crash, node {watch.crashed} is not lost")
    run.noticed_ms = (watch.noticed_at - watch.crashed_at) // MILLISECOND
