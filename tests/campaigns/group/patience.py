"""Simulate a token that is longer than the pace, with outages of exactly the length that the manual calls safe.

One run has pauses and blackouts of one, several or all nodes, and loses one of two links. Then a node crashes, and is
lost by the token or by a report that it is off. Another outage may meet that view change. At last the node boots again.

Four things are checked:
- No running node is declared lost, and an outage alone changes no view.
- Messages and renewals resume at the pace.
- A report that is older than the node's last packet is void.
- The crashed node leaves and rejoins in time.
"""

from __future__ import annotations

import random

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.simulation.world import Violation

from .cluster import GroupCluster
from .run import LONG_TOKEN_MS, GroupSeedResult
from .token import ViewChecker

MARGIN_MS = 260  # An outage is safe if it is this much shorter than the token (docs/operate/changes.md).
LOSS, MARGIN_WITH_LOSS_MS = 0.05, 1000
OUTAGE_KINDS = ("pause", "blackout", "deaf", "mute")


def run_patience(seed: int) -> GroupSeedResult:
    rng = random.Random(f"patience {seed}")
    node_count = rng.choice((2, 3, 3, 3, 4, 5))
    links = rng.choice((("lan",), ("lan", "ring")))
    cluster = GroupCluster(f"patience/{seed}", node_count, token_ms=LONG_TOKEN_MS, links=links)
    try:
        _PatienceRun(cluster, rng).simulate()
    except Violation as violation:
        return GroupSeedResult(seed, node_count, str(violation), trace=tuple(cluster.world.trace))
    return GroupSeedResult(seed, node_count)


class _PatienceRun:
    def __init__(self, cluster: GroupCluster, rng: random.Random) -> None:
        self._cluster, self._rng = cluster, rng
        self._has_loss = rng.random() < 0.3

    def simulate(self) -> None:
        cluster, rng = self._cluster, self._rng
        cluster.start()
        self._await_convergence("the start", 0.5)
        checker, view_count = ViewChecker(cluster), cluster.checker.view_count
        for conditions in cluster.network.conditions.values():
            conditions.loss = LOSS * self._has_loss
        cluster.run(rng.uniform(4, 7))
        self._inject_outage()
        self._await_convergence("an outage", 0.5)
        self._check_renewals()
        self._send_stale_report()
        if len(cluster.network.links) > 1:
            self._cut_first_link()
        if cluster.checker.view_count != view_count:
            raise Violation("an outage has changed the view")
        checker.crashed_node = rng.choice(self._running_nodes)
        self._crash(checker.crashed_node)
        cluster.start(checker.crashed_node)
        self._await_convergence("a boot", 0.7)

    @property
    def _running_nodes(self) -> list[int]:
        return [number for number, node in self._cluster.nodes.items() if node.is_up]

    def _await_convergence(self, cause: str, seconds: float) -> None:
        cluster = self._cluster
        if not cluster.run_while(lambda: not cluster.is_converged(), seconds + self._has_loss):
            raise Violation(f"no convergence {seconds} s after {cause}: {cluster.checker.format_divergence()}")

    def _submit_messages(self) -> None:
        for node in self._running_nodes:
            self._cluster.managers[node].submit(100)

    def _inject_outage(self) -> None:
        cluster, rng, nodes = self._cluster, self._rng, self._running_nodes
        kind, victims = rng.choice(OUTAGE_KINDS), rng.sample(nodes, rng.choice((1, rng.randint(1, len(nodes)))))
        cluster.world.note("world", f"{kind} {victims}")
        outbound = [(victim, node) for victim in victims for node in nodes if node != victim]
        inbound = [(node, victim) for victim, node in outbound]
        paths = {"pause": [], "blackout": outbound + inbound, "deaf": inbound, "mute": outbound}[kind]
        paused_nodes = victims if kind == "pause" else []
        for path in paths:
            cluster.network.cut(*path)
        for node in paused_nodes:
            cluster.pause(node)
        self._submit_messages()
        cluster.run((LONG_TOKEN_MS - (MARGIN_WITH_LOSS_MS if self._has_loss else MARGIN_MS)) / 1000)
        for path in paths:
            cluster.network.restore(*path)
        for node in paused_nodes:
            cluster.resume(node)

    def _check_renewals(self) -> None:
        cluster = self._cluster
        cluster.run(0.5 + self._has_loss)
        for node in cluster.nodes.values():
            assert node.engine is not None
            age_ns = cluster.world.now - min(at for _, at in node.engine.renewals.snapshot().peers)
            if age_ns > 600 * MILLISECOND + self._has_loss * SECOND:
                raise Violation(f"a renewal of node {node.id} is {age_ns // MILLISECOND} ms old")

    def _off_report(self, asker: int, target: int) -> group.PeerOffRequest:
        engine = self._cluster.nodes[asker].engine
        assert engine is not None
        return group.PeerOffRequest(peer=NodeId(target), heard_at=engine.detector.peers[NodeId(target)].heard_at)

    def _send_stale_report(self) -> None:
        cluster = self._cluster
        asker, target = self._rng.sample(self._running_nodes, 2)
        report = self._off_report(asker, target)
        while report == self._off_report(asker, target):
            cluster.run(0.1)
        cluster.pause(target)
        cluster.run(0.7)
        cluster.nodes[asker].send_request(report)
        cluster.run(0.1)
        cluster.resume(target)
        cluster.run(1)

    def _cut_first_link(self) -> None:
        """Cut one direction of the preferred link. Only the receiver can notice that, and must tell the sender."""
        cluster = self._cluster
        sender, receiver = self._rng.sample(self._running_nodes, 2)
        cluster.network.cut(sender, receiver, "lan")
        cluster.run(1.5 + self._has_loss)
        engine = cluster.nodes[sender].engine
        assert engine is not None
        if not cluster.run_while(lambda: "ring" not in engine.detector.send_links(NodeId(receiver)), 0.3):
            raise Violation(f"node {sender} still sends on a dead link")
        cluster.network.restore(sender, receiver, "lan")
        cluster.run(1)

    def _crash(self, node: int) -> None:
        cluster, rng = self._cluster, self._rng
        cluster.crash(node)
        asker = rng.choice(self._running_nodes)
        engine = cluster.nodes[asker].engine
        assert engine is not None
        is_reported, outage_time = rng.random() < 0.5, rng.choice(("never", "before", "at the loss", "in the round"))
        cluster.world.note("world", f"crash {node}, reported: {is_reported}, outage: {outage_time}")
        cluster.run(0.6)
        if outage_time == "before":
            cluster.run(rng.uniform(0, 5.5))
        else:
            if is_reported:
                cluster.nodes[asker].send_request(self._off_report(asker, node))
            if not cluster.run_while(lambda: engine.detector.hears(NodeId(node)), 0.01 if is_reported else 5.91):
                raise Violation(f"the crashed node {node} is not lost in time")
        if outage_time == "in the round":
            cluster.run(rng.uniform(0, 0.004))
        if outage_time != "never":
            self._inject_outage()
        self._await_convergence("a loss", 0.5 if outage_time == "never" else 2)
