"""The faults that `python -m tests.campaigns --addresses` draws. Each function takes the node to hit and the duration."""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.faults import Fault, NodeFault
from quorate.simulation.faults.lans import DeadSwitch, LanCut, LossyLan, NicDown, NicRemoval
from quorate.simulation.faults.nodes import Blackout, KillEngine, KillManager, MachinePause, PowerCut, StopProcess
from quorate.simulation.faults.surroundings import OneWayCut

from .cluster import AddressCluster
from .plan import NETWORK


class Reload(NodeFault, frozen=True, kw_only=True):
    """The manager is replaced, as by `quorate reload`."""

    def begin(self, cluster: SimulatedCluster) -> None:
        node = cluster.nodes[self.node]
        if node.manager_process.stopped_until <= cluster.world.now:
            node.replace_manager()


def _one_way_cut(cluster: AddressCluster, node: str, ns: int) -> Fault:
    return OneWayCut(directions=tuple((node, peer) for peer in cluster.nodes if peer != node), duration_ns=ns)


def _blackout(cluster: AddressCluster, node: str, ns: int) -> Fault:
    return Blackout(boot_delays_ns=tuple(SECOND if name == node else ns for name in cluster.nodes))


SCENARIOS: dict[str, Callable[[AddressCluster, str, int], Fault]] = {
    "power-cut": lambda _, node, ns: PowerCut(node=node, is_unplugged=True, duration_ns=ns),
    "blackout": _blackout,
    "nic-down": lambda cluster, node, ns: NicDown(
        node=node, network=NETWORK, links=cluster.plan.nic_links, duration_ns=ns
    ),
    "all-cables": lambda cluster, node, ns: NicDown(
        node=node, network=NETWORK, links=cluster.plan.links, duration_ns=ns
    ),
    "partition": lambda cluster, node, ns: LanCut(node=node, network=NETWORK, links=cluster.plan.links, duration_ns=ns),
    "dead-port": lambda cluster, node, ns: LanCut(
        node=node, network=NETWORK, links=cluster.plan.nic_links, duration_ns=ns
    ),
    "dead-switch": lambda _, __, ns: DeadSwitch(network=NETWORK, duration_ns=ns),
    "nic-removal": lambda cluster, node, ns: NicRemoval(
        node=node, network=NETWORK, links=cluster.plan.nic_links, duration_ns=ns
    ),
    "heartbeat-cut": lambda cluster, _, ns: cluster.heartbeat_cut(ns),
    "one-way-cut": _one_way_cut,
    "lossy-lan": lambda _, __, ns: LossyLan(network=NETWORK, loss=0.3, delay_ns_max=40 * MILLISECOND, duration_ns=ns),
    "hang": lambda _, node, ns: StopProcess(node=node, duration_ns=ns),
    "manager-hang": lambda _, node, ns: StopProcess(node=node, process_name="manager", duration_ns=ns),
    "pause": lambda _, node, ns: MachinePause(node=node, duration_ns=ns),
    "pause-with-clock": lambda _, node, ns: MachinePause(
        node=node, pauses_watchdog=True, pauses_clock=True, duration_ns=ns
    ),
    "kill-manager": lambda _, node, __: KillManager(node=node),
    "kill-engine": lambda _, node, __: KillEngine(node=node),
    "reload": lambda _, node, __: Reload(node=node),
}
