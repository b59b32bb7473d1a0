"""The engines (membership and messaging layers) that a simulated cluster can use, and their common interface.

| Engine | What runs |
|---|---|
| `heartbeat.HeartbeatEngines` | quorate's own engine, with every packet |
| `corosync_node.CorosyncEngines` | quorate's Corosync client, on a model of Corosync |
| `views_node.ViewsEngines` | a fast model that only delivers views (memberships) and totally ordered messages |
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from quorate.core.manager import ManagerConfiguration
from quorate.simulation.ground_truth import SimulatedMachine
from quorate.simulation.network import Network
from quorate.simulation.node import NodeEnvironment, SimulatedNode
from quorate.simulation.world import World


class ClusterEngines(Protocol):
    """The engines of all nodes of one cluster."""

    def node(
        self, machine: SimulatedMachine, environment: NodeEnvironment, settings: ManagerConfiguration
    ) -> SimulatedNode:
        """Create a node with this engine, and attach it to the network."""

    def on_network_changed(self) -> None:
        """React to links that were cut or restored."""


EnginesFactory = Callable[[World, Network, ManagerConfiguration], ClusterEngines]
"""The class of an engine. It gets the settings of the first node."""


def reject_packet(link: str, source: int, datagram: object) -> None:
    """Fail if a packet arrives. Engines that send no packets attach this receiver to the network."""
    raise AssertionError("this engine sends no packets")
