"""Simulated faults outside the nodes: of the network, the fence devices and the arbiters (external tie-breakers).

Each fault lasts for `duration_ns`: `begin` applies it and `end` undoes it. `draw` creates one at random, and
`fenceable_nodes` names the nodes that the cluster may fence because of it.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Collection
from typing import Self

import msgspec

from quorate.model.arbiters import Nature, Verdict
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster

from . import Fault, NodeFault


class Partition(Fault, frozen=True, kw_only=True):
    """A network partition: only nodes within the same group of `node_groups` can reach each other. When it ends, the whole
    network is healed.
    """

    node_groups: tuple[tuple[str, ...], ...] = msgspec.field(name="sides")

    @classmethod
    def isolating(
        cls, cluster: SimulatedCluster, isolated_nodes: Collection[str], duration_ns: int | None = None
    ) -> Self:
        """Return the partition between some nodes and all others."""
        return cls(
            node_groups=(tuple(isolated_nodes), tuple(name for name in cluster.nodes if name not in isolated_nodes)),
            duration_ns=duration_ns,
        )

    @classmethod
    def isolating_all(cls, cluster: SimulatedCluster, duration_ns: int | None = None) -> Self:
        """Return the partition in which every node is isolated."""
        return cls(node_groups=tuple((name,) for name in cluster.nodes), duration_ns=duration_ns)

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.network.partition(*([cluster.nodes[name].id for name in node_group] for node_group in self.node_groups))
        cluster.on_network_changed()

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.network.heal()
        cluster.on_network_changed()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        names = sorted(cluster.nodes)
        rng.shuffle(names)
        split_index = rng.randint(1, max(1, len(names) - 1))
        return cls(
            node_groups=(tuple(names[:split_index]), tuple(names[split_index:])),
            duration_ns=rng.randint(1, 40) * SECOND,
        )

    def format_trace_line(self) -> str:
        return f"{' | '.join(' '.join(node_group) for node_group in self.node_groups)} for {self.duration_s} s"


class OneWayCut(Fault, frozen=True, kw_only=True):
    """Nothing gets from the first node of each pair in `directions` to the second. `links` are the affected links, or None
    for all.
    """

    directions: tuple[tuple[str, str], ...] = msgspec.field(name="ways")
    links: tuple[str, ...] | None = None

    def _paths(self, cluster: SimulatedCluster) -> list[tuple[int, int, str]]:
        links = cluster.network.links if self.links is None else self.links
        return [
            (cluster.nodes[source].id, cluster.nodes[target].id, link)
            for source, target in self.directions
            for link in links
        ]

    def begin(self, cluster: SimulatedCluster) -> None:
        for path in self._paths(cluster):
            cluster.network.cut(*path)
        cluster.on_network_changed()

    def end(self, cluster: SimulatedCluster) -> None:
        for path in self._paths(cluster):
            cluster.network.restore(*path)
        cluster.on_network_changed()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        source, target = rng.sample(sorted(cluster.nodes), 2)
        return cls(directions=((source, target),), duration_ns=rng.randint(1, 30) * SECOND)

    def format_trace_line(self) -> str:
        return (
            ", ".join(f"nothing from {source} reaches {target}" for source, target in self.directions)
            + f" for {self.duration_s} s"
        )


class CutLink(OneWayCut, frozen=True, kw_only=True):
    """Links are cut between all nodes. No node may be fenced while another link works."""

    @classmethod
    def between_all_nodes(
        cls, cluster: SimulatedCluster, links: Collection[str], duration_ns: int | None = None
    ) -> Self:
        return cls(
            directions=tuple(itertools.permutations(cluster.nodes, 2)), links=tuple(links), duration_ns=duration_ns
        )

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        is_partitioned = any(
            cluster.network.unreachable_since(source, target) is not None for source, target, _ in self._paths(cluster)
        )
        return cluster.all_nodes if is_partitioned else ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls.between_all_nodes(cluster, (rng.choice(cluster.network.links),), rng.randint(1, 30) * SECOND)

    def format_trace_line(self) -> str:
        return f"link {' '.join(self.links or ())} is cut for {self.duration_s} s"


class LossyLinks(Fault, frozen=True, kw_only=True):
    """Links lose, duplicate and reorder packets, with the three probabilities in `probabilities`.

    This has no effect if membership and messaging are simulated by the fast model (`engines.views`), which sends no
    packets.
    """

    probabilities: dict[str, tuple[float, float, float]] = msgspec.field(name="chances")

    def begin(self, cluster: SimulatedCluster) -> None:
        for link, probabilities in self.probabilities.items():
            conditions = cluster.network.conditions[link]
            conditions.loss, conditions.duplicate, conditions.reorder = probabilities

    def end(self, cluster: SimulatedCluster) -> None:
        LossyLinks(probabilities=dict.fromkeys(self.probabilities, (0.0, 0.0, 0.0))).begin(cluster)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        links = cluster.network.links if rng.random() < 0.5 else (rng.choice(cluster.network.links),)
        probabilities = {
            link: (rng.choice((0.01, 0.1, 0.3)), rng.choice((0.0, 0.1)), rng.choice((0.0, 0.2))) for link in links
        }
        return cls(probabilities=probabilities, duration_ns=rng.randint(5, 40) * SECOND)

    def format_trace_line(self) -> str:
        return f"{' '.join(self.probabilities)} lose and reorder for {self.duration_s} s"


class SlowLink(NodeFault, frozen=True, kw_only=True):
    """A node's link is so slow that its cluster messages are delayed for `duration_ns`. This needs the fast model of
    messaging (`engines.views`).
    """

    def begin(self, cluster: SimulatedCluster) -> None:
        assert self.duration_ns is not None
        cluster.views.congest(cluster.nodes[self.node].id, self.duration_ns)

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()


class RemoteNodeCut(NodeFault, frozen=True, kw_only=True):
    """No cluster member can reach a remote node."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.remotes[self.node].is_network_connected = False
        cluster.remote_calls.on_unreachable(cluster.remotes[self.node])

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.remotes[self.node].is_network_connected = True


class FenceDeviceTrouble(Fault, frozen=True, kw_only=True):
    """The fence device fails and hangs with these probabilities."""

    fail_probability: float = msgspec.field(default=0.0, name="fail")
    hang_probability: float = msgspec.field(default=0.0, name="hang")

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.fence_device.fail_probability, cluster.fence_device.hang_probability = (
            self.fail_probability,
            self.hang_probability,
        )

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.fence_device.fail_probability = cluster.fence_device.hang_probability = 0.0

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls(
            fail_probability=rng.choice((0.3, 1.0)),
            hang_probability=rng.choice((0.0, 0.3)),
            duration_ns=rng.randint(5, 40) * SECOND,
        )

    def format_trace_line(self) -> str:
        return f"the fence device fails {self.fail_probability:.0%} of the time for {self.duration_s} s"


class FenceDeviceLies(Fault, frozen=True, kw_only=True):
    """Half of the time, the fence device reports "off" and does nothing. No cluster can then prevent a service from
    running twice.
    """

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.fence_device.lie_probability = 0.5

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.fence_device.lie_probability = 0.0

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls(duration_ns=rng.randint(5, 20) * SECOND)

    def format_trace_line(self) -> str:
        return f"the fence device lies for {self.duration_s} s"


def random_arbiter(cluster: SimulatedCluster, rng: random.Random) -> str | None:
    names = list(cluster.arbiters.models)
    return rng.choice(names) if names else None


class ArbiterDown(Fault, frozen=True, kw_only=True):
    """An arbiter answers no node, and is restarted when the fault ends."""

    arbiter: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].is_down = True

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].restart(cluster.world.now)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        arbiter = random_arbiter(cluster, rng)
        return None if arbiter is None else cls(arbiter=arbiter, duration_ns=rng.randint(1, 60) * SECOND)

    def format_trace_line(self) -> str:
        return f"{self.arbiter} is down for {self.duration_s} s"


class ArbiterRestart(Fault, frozen=True, kw_only=True):
    """An arbiter is restarted. It grants nothing until all its leases have expired."""

    arbiter: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].restart(cluster.world.now)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        arbiter = random_arbiter(cluster, rng)
        return None if arbiter is None else cls(arbiter=arbiter)

    def format_trace_line(self) -> str:
        return f"{self.arbiter} is restarted"


class ArbiterSlow(Fault, frozen=True, kw_only=True):
    """An arbiter takes `delay_ms` longer for each answer."""

    arbiter: str
    delay_ms: int = msgspec.field(name="slow_ms")

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].extra_latency_ns = self.delay_ms * MILLISECOND

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].extra_latency_ns = 0

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        if (arbiter := random_arbiter(cluster, rng)) is None:
            return None
        return cls(
            arbiter=arbiter,
            delay_ms=rng.choice((300, 1_500, 1_990, 2_500, 7_000)),
            duration_ns=rng.randint(3, 40) * SECOND,
        )

    def format_trace_line(self) -> str:
        return f"{self.arbiter} takes {self.delay_ms} ms for {self.duration_s} s"


class ArbiterCut(Fault, frozen=True, kw_only=True):
    """One node cannot reach an arbiter, as if it were behind a different network switch."""

    arbiter: str
    node: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].cut_off_nodes.add(self.node)

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].cut_off_nodes.discard(self.node)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        if (arbiter := random_arbiter(cluster, rng)) is None:
            return None
        return cls(arbiter=arbiter, node=rng.choice(sorted(cluster.nodes)), duration_ns=rng.randint(3, 40) * SECOND)

    def format_trace_line(self) -> str:
        return f"{self.node} does not reach {self.arbiter} for {self.duration_s} s"


class ArbiterLies(Fault, frozen=True, kw_only=True):
    """An arbiter whose consent a partition needs (a veto arbiter) objects to one node for no reason, or does not answer
    it.
    """

    arbiter: str
    node: str
    verdict: Verdict = msgspec.field(name="says")  # What the arbiter answers to that node.

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].verdicts[self.node] = self.verdict

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].verdicts.pop(self.node, None)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        vetoing_names = [name for name, model in cluster.arbiters.models.items() if model.arbiter.nature is Nature.VETO]
        if not vetoing_names:
            return None
        arbiter, node = rng.choice(vetoing_names), rng.choice(sorted(cluster.nodes))
        verdict = rng.choice((Verdict.OBJECTS, Verdict.OBJECTS, Verdict.SILENT))
        return cls(arbiter=arbiter, node=node, verdict=verdict, duration_ns=rng.randint(3, 40) * SECOND)

    def format_trace_line(self) -> str:
        return f"{self.arbiter} says {self.verdict.value} to {self.node} for {self.duration_s} s"
