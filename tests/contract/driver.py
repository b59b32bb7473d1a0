"""The interface that the contract tests need from an engine, and its simulated and real drivers for the embedded one.

A driver runs nodes 1..N of one kind of engine. It is used from one thread, and `wait` lets virtual or real time pass.
To test another engine, write a class like `SimulatedDriver` and add it to DRIVERS, whose values are functions from
(nodes, token_ms) to a driver.
"""

from __future__ import annotations

import signal
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

import pytest

from quorate.core.membership.configuration import engine_configuration_for
from quorate.host import clock
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import ConfiguredNode, Quorum, UdpLink
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.network import Network
from quorate.simulation.world import World
from tests.campaigns.group.changes import NETWORKS
from tests.campaigns.group.changes import make_settings as agreed_settings
from tests.campaigns.group.cluster import EngineNode, engine_configuration
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS

from .real_engines import RealCluster, RealNode


class EngineDriver(Protocol):
    """Runs a cluster of engines for a test. A driver that cannot inject a fault skips the test.

    `is_virtual` is true if the test controls time. Only then are upper bounds on time meaningful, because real
    processes compete for the machine.
    """

    is_virtual: bool

    def start(self, *nodes: int) -> None: ...

    def stop(self, node: int) -> None:
        """Shut the engine down cleanly, as SIGTERM does."""

    def kill(self, node: int) -> None:
        """Kill the node without any notice to its peers."""

    def pause(self, node: int) -> None: ...

    def resume(self, node: int) -> None: ...

    def partition(self, *sides: tuple[int, ...]) -> None: ...

    def heal(self) -> None: ...

    def request(self, node: int, request: group.EngineRequest) -> None:
        """Send a request as the node's manager. The first one after `drop_manager` comes from a new manager."""

    def drop_manager(self, node: int) -> None:
        """Simulate a crash of the manager. Its engine keeps running."""

    def events(self, node: int) -> list[group.EngineEvent]:
        """Return all events that the node's current manager has received, in order."""

    def wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait until the condition holds. Return False if it does not within `seconds`."""

    def close(self) -> None: ...


class ChangingDriver(EngineDriver, Protocol):
    """A driver for an engine that can be reconfigured. `least_links` are the links needed to change one of them."""

    least_links: tuple[int, ...]
    keeps_first_link: bool
    removes_stopped_nodes: bool  # the engine can remove a node only after it has stopped
    has_doubts: bool  # messages in flight may be reported lost when a node joins or leaves
    token_ms: int

    def settings(
        self, nodes: tuple[int, ...], links: tuple[int, ...], token_ms: int, moved: bool = False
    ) -> AgreedSettings:
        """Build settings for these nodes and links. If `moved` is true, the last link gets different addresses."""

    def configure(self, agreed: AgreedSettings) -> None:
        """Set the settings that nodes start with."""


class SimulatedDriver:
    """Runs the embedded engine in virtual time."""

    is_virtual = True

    def __init__(self, nodes: int, token_ms: int, links: tuple[str, ...] = ("lan", "ring")) -> None:
        self._world = World("contract")
        self._network = Network(self._world, links)
        self._nodes = {
            n: EngineNode(self._world, self._network, engine_configuration(n, nodes, links, token_ms))
            for n in range(1, nodes + 1)
        }
        self._events: dict[int, list[group.EngineEvent]] = {n: [] for n in self._nodes}
        for n, node in self._nodes.items():
            node.listener = lambda event, n=n: self._events[n].append(event)  # type: ignore[misc]

    def start(self, *nodes: int) -> None:
        for n in nodes:
            self._nodes[n].start()

    def stop(self, node: int) -> None:
        self._nodes[node].stop()
        self._events[node] = []

    def kill(self, node: int) -> None:
        self._nodes[node].crash()
        self._events[node] = []

    def pause(self, node: int) -> None:
        self._nodes[node].computer.pause()

    def resume(self, node: int) -> None:
        self._nodes[node].computer.resume()

    def partition(self, *sides: tuple[int, ...]) -> None:
        self._network.partition(*sides)

    def heal(self) -> None:
        self._network.heal()

    def request(self, node: int, request: group.EngineRequest) -> None:
        self._nodes[node].send_request(request)

    def drop_manager(self, node: int) -> None:
        self._nodes[node].on_manager_gone("dropped")
        self._events[node] = []

    def events(self, node: int) -> list[group.EngineEvent]:
        return self._events[node]

    def wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        until = self._world.now + int(seconds * SECOND)
        while not condition():
            if not self._world.step(until):
                self._world.now = max(self._world.now, until)
                return condition()
        return True

    def close(self) -> None:
        pass


class SimulatedChanges(SimulatedDriver):
    """A simulated driver with one network per link, and a spare network that a link can move to."""

    least_links = (0,)
    keeps_first_link = False
    removes_stopped_nodes = False
    has_doubts = False
    token_ms = 500

    def __init__(self, nodes: int) -> None:
        super().__init__(nodes, self.token_ms, NETWORKS)

    def settings(
        self, nodes: tuple[int, ...], links: tuple[int, ...], token_ms: int, moved: bool = False
    ) -> AgreedSettings:
        networks = {number: NETWORKS[number] for number in links}
        if moved:
            networks[links[-1]] = NETWORKS[-1]
        return agreed_settings(nodes, networks, token_ms)

    def configure(self, agreed: AgreedSettings) -> None:
        for n, node in self._nodes.items():
            if not node.is_up and agreed.name_of(n) is not None:
                node.configuration = engine_configuration_for(agreed, NodeId(n))


class ProcessDriver:
    """Runs the embedded engine as processes on the loopback interface. It cannot create partitions."""

    is_virtual = False

    def __init__(self, nodes: int, token_ms: int, kind: str = "udp") -> None:
        self._directory = tempfile.TemporaryDirectory(prefix="quorate-contract-")
        self._cluster = RealCluster(Path(self._directory.name), nodes, token_ms=token_ms, kind=kind)
        for node in self._cluster.nodes:
            self._cluster.configure(node)

    def _node(self, node: int) -> RealNode:
        return self._cluster.nodes[node - 1]

    def start(self, *nodes: int) -> None:
        for node in nodes:
            self._node(node).start()
        for node in nodes:
            self._node(node).connect()

    def stop(self, node: int) -> None:
        self._node(node).signal(signal.SIGTERM)
        process = self._node(node).process
        assert process is not None
        process.wait(PATIENCE_SECONDS)
        self.kill(node)

    def kill(self, node: int) -> None:
        self._node(node).kill()
        self._node(node).events = []

    def pause(self, node: int) -> None:
        self._node(node).signal(signal.SIGSTOP)

    def resume(self, node: int) -> None:
        self._node(node).signal(signal.SIGCONT)

    def partition(self, *sides: tuple[int, ...]) -> None:
        pytest.skip("the loopback is not cut without namespaces; tests/cluster does that")

    def heal(self) -> None:
        pass

    def request(self, node: int, request: group.EngineRequest) -> None:
        if self._node(node).connection is None:
            self._node(node).connect()
        self._node(node).send(request)

    def drop_manager(self, node: int) -> None:
        self._node(node).leave_socket()
        self._node(node).events = []

    def events(self, node: int) -> list[group.EngineEvent]:
        return self._node(node).events

    def wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        until = clock.now() + int(seconds * SECOND)
        while not condition():
            if clock.now() >= until:
                return False
            self._cluster.turn(0.02)
        return True

    def close(self) -> None:
        self._cluster.__exit__(None, None, None)
        self._directory.cleanup()


class ProcessChanges(ProcessDriver):
    """A process driver in which each link has its own port and the addresses 127.0.LINK.NODE (moved: 127.0.9.NODE)."""

    least_links = (0,)
    keeps_first_link = False
    removes_stopped_nodes = False
    has_doubts = False
    token_ms = 2000  # a busy machine may stall for a while

    def __init__(self, nodes: int) -> None:
        super().__init__(nodes, self.token_ms)
        self._ports = [free_port() for _ in range(3)]

    def settings(
        self, nodes: tuple[int, ...], links: tuple[int, ...], token_ms: int, moved: bool = False
    ) -> AgreedSettings:
        return AgreedSettings(
            cluster=self._cluster.name,
            nodes=tuple(ConfiguredNode(name=f"n{node}", id=node) for node in nodes),
            links=tuple(
                UdpLink(
                    name=f"link{number}",
                    number=number,
                    port=self._ports[number],
                    addresses={f"n{n}": f"127.0.{9 if moved and number == links[-1] else number}.{n}" for n in nodes},
                )
                for number in links
            ),
            engine="heartbeat",
            token_ms=token_ms,
            quorum=Quorum(),
        )

    def configure(self, agreed: AgreedSettings) -> None:
        for node in self._cluster.nodes:
            if node.process is None and agreed.name_of(node.number) is not None:
                self._cluster.write_settings(node, agreed)


CHANGING: dict[str, Callable[[int], ChangingDriver]] = {"simulated": SimulatedChanges, "processes": ProcessChanges}
DRIVERS: dict[str, Callable[[int, int], EngineDriver]] = {
    "simulated": SimulatedDriver,
    "simulated-multicast": lambda nodes, token_ms: SimulatedDriver(nodes, token_ms, ("multicast",)),
    "processes": ProcessDriver,
    "processes-multicast": lambda nodes, token_ms: ProcessDriver(nodes, token_ms, "multicast"),
}
