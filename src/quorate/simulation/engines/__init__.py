"""The engines that a simulated cluster can have, and what it needs of them.

| Engine | What runs |
|---|---|
| `heartbeat.HeartbeatEngines` | quorate's own engine, with every packet |
| `corosync_node.CorosyncEngines` | quorate's client of Corosync, on a model of Corosync |
| `views_node.ViewsEngines` | a fast model that only gives views and one order of messages |
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from quorate.core.manager import ManagerConfiguration
from quorate.simulation.ground_truth import SimulatedMachine
from quorate.simulation.network import Network
from quorate.simulation.node import SimulatedNode, Surroundings
from quorate.simulation.world import World


class Engine(Protocol):
    """The engines of all nodes of one cluster."""

    def node(self, machine: SimulatedMachine, around: Surroundings, settings: ManagerConfiguration) -> SimulatedNode:
        """Makes a node with this engine, and attaches it to the network."""

    def wires_changed(self) -> None:
        """Takes note that links were cut or mended."""


MakeEngine = Callable[[World, Network, ManagerConfiguration], Engine]
"""The class of an engine. It gets the settings of the first node."""


def no_packets(link: str, source: int, datagram: object) -> None:
    """The receiver of a node whose engine only looks at the cuts of the network."""
    raise AssertionError("this engine sends no packets")
