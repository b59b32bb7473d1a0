"""Simulates the containers of bundles.

Each container is a guest node, which is powered on for as long as its container resource runs on some host.

The remote daemon is the main process of its container, so if one exits so does the other, along with all services
inside.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.core import effects as fx
from quorate.model.cib import bundles
from quorate.model.cib.document import Element

from .ground_truth import SimulatedMachine
from .observers import Observer
from .remotes import SimulatedRemote
from .services import primitive_id
from .world import Violation

if TYPE_CHECKING:
    from .cluster import SimulatedCluster


class ContainerNode(SimulatedRemote, Observer):
    """The guest node inside a container.

    `container` is the resource that provides the node. `inner_resource` is the only resource whose agent may run in it.
    """

    def __init__(self, name: str, container: str, inner_resource: str, cluster: SimulatedCluster) -> None:
        super().__init__(SimulatedMachine(name=name, id=0), cluster)
        self.container = container
        self._inner_resource = inner_resource
        self._cluster = cluster

    def boot(self) -> None:
        if self._cluster.owners(self.container):
            super().boot()

    def kill_daemon(self) -> None:
        for host in self._cluster.owners(self.container):
            self._cluster.crash_service(host, self.container)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if node == self.name and primitive_id(effect.resource) != self._inner_resource:
            raise Violation(
                "stray-in-container",
                f"{effect.resource} {effect.operation} runs in {node}, which is for {self._inner_resource}",
            )

    def on_service_started(self, node: str, resource: str) -> None:
        if resource == self.container:
            self.boot()

    def on_service_stopped(self, node: str, resource: str) -> None:
        if resource == self.container and not self._cluster.owners(self.container):
            self._cluster.remote_calls.on_process_died(self)  # The host's kernel is alive, and closes the connection.
            self._shut_down()

    def on_power_lost(self, node: str) -> None:
        if node != self.name and not self._cluster.owners(self.container):
            self._shut_down()

    def _shut_down(self) -> None:
        self.power_off()
        self.is_network_connected = True


def add_containers(cluster: SimulatedCluster, configuration: Element) -> list[ContainerNode]:
    """Add a guest node for each container of the bundles that contain a primitive. None of them is running yet."""
    guests = [
        ContainerNode(name, container, primitive.get("id", ""), cluster)
        for bundle in bundles.with_primitive(configuration)
        for primitive in bundle.iterchildren("primitive")
        for container, name in bundles.containers_of(bundle).items()
    ]
    for guest in guests:
        cluster.remotes[guest.name] = guest
    cluster.observers += guests
    return guests


def machine_count(cluster: SimulatedCluster) -> int:
    """Return the number of nodes that can run a service outside a bundle."""
    return sum(not isinstance(node, ContainerNode) for node in cluster.all_nodes.values())
