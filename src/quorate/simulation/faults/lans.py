"""Simulated faults of a client LAN and of the nodes' NICs on it. `network` is the LAN's name, such as "192.0.2.0/24"."""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.ids import MILLISECOND
from quorate.simulation.addresses.lan import Nic, network_of
from quorate.simulation.cluster import SimulatedCluster

from . import Fault, NodeFault
from .surroundings import OneWayCut


class LanCut(NodeFault, frozen=True, kw_only=True):
    """Nothing passes between a node's NIC and the LAN, although the NIC keeps its carrier."""

    network: str
    links: tuple[str, ...] = ()  # the heartbeat links that use the same NIC

    def begin(self, cluster: SimulatedCluster) -> None:
        self._set_broken(cluster, True)
        self._heartbeat_cut(cluster).begin(cluster)

    def end(self, cluster: SimulatedCluster) -> None:
        self._set_broken(cluster, False)
        self._heartbeat_cut(cluster).end(cluster)

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return cluster.all_nodes if self.links else ()

    def _nic(self, cluster: SimulatedCluster) -> Nic:
        return cluster.lans.named(self.network).nic(cluster.nodes[self.node].machine)

    def _set_broken(self, cluster: SimulatedCluster, is_broken: bool) -> None:
        self._nic(cluster).partition = cluster.nodes[self.node].id if is_broken else 0

    def _heartbeat_cut(self, cluster: SimulatedCluster) -> OneWayCut:
        peers = [peer for peer in cluster.nodes if peer != self.node]
        directions = tuple(pair for peer in peers for pair in ((self.node, peer), (peer, self.node)))
        return OneWayCut(directions=directions, links=self.links)


class NicDown(LanCut, frozen=True, kw_only=True):
    """A node's NIC loses its carrier."""

    def _set_broken(self, cluster: SimulatedCluster, is_broken: bool) -> None:
        self._nic(cluster).has_carrier = not is_broken
        self._nic(cluster).dead_links = self.links if is_broken else ()
        cluster.nodes[self.node].on_interface_changed()


class NicRemoval(LanCut, frozen=True, kw_only=True):
    """A node's interface is deleted with its addresses, as a bridge is when the network is restarted."""

    def _set_broken(self, cluster: SimulatedCluster, is_broken: bool) -> None:
        node = cluster.nodes[self.node]
        self._nic(cluster).exists = not is_broken
        for ip, resource in list(node.machine.addresses.items()):
            if is_broken and network_of(ip) == self.network:
                cluster.crash_service(self.node, resource)
        node.on_interface_changed()


class DeadSwitch(Fault, frozen=True, kw_only=True):
    """Nothing passes on the LAN, although all NICs keep their carrier."""

    network: str

    def begin(self, cluster: SimulatedCluster) -> None:
        for node in cluster.nodes:
            LanCut(node=node, network=self.network).begin(cluster)

    def end(self, cluster: SimulatedCluster) -> None:
        for node in cluster.nodes:
            LanCut(node=node, network=self.network).end(cluster)

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()


class LossyLan(Fault, frozen=True, kw_only=True):
    """The LAN loses and delays packets."""

    network: str
    loss: float
    delay_ns_max: int = MILLISECOND

    def begin(self, cluster: SimulatedCluster) -> None:
        lan = cluster.lans.named(self.network)
        lan.loss, lan.delay_range_ns = self.loss, (lan.delay_range_ns[0], self.delay_ns_max)

    def end(self, cluster: SimulatedCluster) -> None:
        LossyLan(network=self.network, loss=0.0).begin(cluster)

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()
