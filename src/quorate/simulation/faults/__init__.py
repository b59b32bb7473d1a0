"""The faults of a simulated cluster. Each is a class in the module `nodes`, `surroundings` or `lans`, and is in `table`.

A fault is an immutable value, such as a `PowerCut` with a node and a duration. Its `inject(cluster)` applies it.
Campaigns (`tests/campaigns`), `quorate prove`, `quorate what-if` and tests all inject these
values. Campaigns can also draw them at random from the seed. docs/dev/extending.md explains how to add one.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from typing import Self

import msgspec

from quorate.model.ids import SECOND
from quorate.simulation.cluster import SimulatedCluster


class Fault(msgspec.Struct, frozen=True, kw_only=True):
    """The base class of faults.

    A fault ends by itself after `duration_ns`. If that is None, it lasts until `repair` is called.
    """

    duration_ns: int | None = msgspec.field(default=None, name="ns")

    def inject(self, cluster: SimulatedCluster) -> None:
        """Start the fault now."""
        self.begin(cluster)
        self._notify_fenceable_nodes(cluster)
        if self.duration_ns is not None:
            cluster.world.after(self.duration_ns, lambda: self.repair(cluster))

    def repair(self, cluster: SimulatedCluster) -> None:
        self.end(cluster)
        self._notify_fenceable_nodes(cluster)

    def _notify_fenceable_nodes(self, cluster: SimulatedCluster) -> None:
        if nodes := self.fenceable_nodes(cluster):
            cluster.allow_fencing(*nodes)

    @property
    def duration_s(self) -> int:
        return (self.duration_ns or 0) // SECOND

    def begin(self, cluster: SimulatedCluster) -> None:
        """Apply the fault to the cluster."""
        raise NotImplementedError

    def end(self, cluster: SimulatedCluster) -> None:
        """Undo the fault, if the cluster cannot recover from it by itself."""

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        """Return the nodes that may be fenced because of this fault. Fencing any other node is a violation."""
        return cluster.all_nodes

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        """Return a random fault of this type, or None if none is possible now. Only faults that a campaign draws need
        `draw` and `format_trace_line`.
        """
        raise NotImplementedError

    def format_trace_line(self) -> str:
        """Return the fault's line in the trace."""
        raise NotImplementedError


class NodeFault(Fault, frozen=True, kw_only=True):
    """A fault of one node. Only that node may be fenced for it."""

    node: str

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return (self.node,)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        node = random_running_node(cluster, rng)
        return None if node is None else cls(node=node).with_random_fields(rng)

    def with_random_fields(self, rng: random.Random) -> Self:
        """Return a copy with all fields other than the node drawn at random."""
        return self

    def with_duration(self, duration_ns: int) -> Self:
        return msgspec.structs.replace(self, duration_ns=duration_ns)


def random_running_node(cluster: SimulatedCluster, rng: random.Random) -> str | None:
    """Return a random node that has power, or None."""
    names = [name for name, node in sorted(cluster.nodes.items()) if node.machine.is_on]
    return rng.choice(names) if names else None
