"""The faults of `python -m tests.campaigns --crossed`, made of those in the simulator's table.

Each function gets the node to aim at and returns the parts of the fault, or none if the cluster lacks what it breaks.
A part without a duration lasts until the run repairs it.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.faults import Fault, nodes, surroundings

from .cluster import CrossedCluster

BLIP_TOKEN_SHARE = 0.6  # This is just below what the manual calls harmless.


def power_cut(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.PowerCut(node=node, is_unplugged=True)]


def crash(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.PowerCut(node=node, duration_ns=cluster.rng.randint(500, 8_000) * MILLISECOND)]


def blackout(cluster: CrossedCluster, node: str) -> list[Fault]:
    """Cut the power of all nodes. One of them is back long before the others."""
    cluster.must_fail_over = False
    return [part for name in cluster.nodes for part in (crash if name == node else power_cut)(cluster, name)]


def isolation(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [surroundings.Partition.isolating(cluster, [node]), *arbiter_cut(cluster, node)]


def split(cluster: CrossedCluster, node: str) -> list[Fault]:
    """Cut the heartbeats between two halves of the nodes. Both still reach the arbiter."""
    companions = cluster.rng.sample(_other_nodes(cluster, node), len(cluster.nodes) // 2 - 1)
    return [surroundings.Partition.isolating(cluster, [node, *companions])]


def switch_down(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [surroundings.Partition.isolating_all(cluster)]


def one_way_cut(cluster: CrossedCluster, node: str) -> list[Fault]:
    peer = cluster.rng.choice(_other_nodes(cluster, node))
    return [surroundings.OneWayCut(directions=(cluster.rng.choice(((node, peer), (peer, node))),))]


def short_cut(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [surroundings.Partition.isolating(cluster, [node], int(BLIP_TOKEN_SHARE * cluster.token_ns))]


def short_stall(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.MachinePause(node=node, duration_ns=int(BLIP_TOKEN_SHARE * cluster.token_ns))]


def stall(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.MachinePause(node=node, duration_ns=cluster.rng.randint(1_000, 25_000) * MILLISECOND)]


def suspension(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.GuestSuspension(node=node)]


def hung_manager(cluster: CrossedCluster, node: str) -> list[Fault]:
    duration_ns, is_killable = cluster.rng.randint(3, 50) * SECOND, cluster.rng.random() < 0.5
    return [nodes.StopProcess(node=node, process_name="manager", duration_ns=duration_ns, is_killable=is_killable)]


def kill_manager(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.KillManager(node=node, duration_ns=0)]


def kill_engine(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [nodes.KillEngine(node=node, duration_ns=0)]


def service_dies(cluster: CrossedCluster, node: str) -> list[Fault]:
    service = cluster.workload.service
    cluster.must_fail_over &= cluster.fencing.is_enabled  # Without fencing, on-fail=fence means on-fail=stop.
    return [nodes.ServiceDies(node=owner, resource=service) for owner in cluster.owners(service)[:1]]


def service_hangs(cluster: CrossedCluster, node: str) -> list[Fault]:
    """Let the service's monitor and stop fail until its node is reset."""
    service, fencing = cluster.workload.service, cluster.fencing
    cluster.must_fail_over &= fencing.has_device or (fencing.is_enabled and not cluster.remotes)
    return [
        nodes.ActionsFail(node=owner, resource=service, operations=("monitor", "stop"))
        for owner in cluster.owners(service)[:1]
    ]


def arbiter_down(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [surroundings.ArbiterDown(arbiter=name) for name in cluster.arbiters.models]


def arbiter_cut(cluster: CrossedCluster, node: str) -> list[Fault]:
    return [surroundings.ArbiterCut(arbiter=name, node=node) for name in cluster.arbiters.models]


def dead_device(cluster: CrossedCluster, node: str) -> list[Fault]:
    """Cut a node off together with its fence device."""
    if not cluster.fencing.has_device:
        return []
    cluster.must_fail_over = False
    return [surroundings.FenceDeviceTrouble(fail_probability=1.0), *isolation(cluster, node)]


def remote_cut(cluster: CrossedCluster, node: str) -> list[Fault]:
    cluster.must_fail_over &= cluster.fencing.has_device or not cluster.remotes  # Otherwise it must be waited for.
    return [surroundings.RemoteNodeCut(node=name) for name in cluster.remotes]


def _other_nodes(cluster: CrossedCluster, node: str) -> list[str]:
    return [name for name in cluster.nodes if name != node]


FAULTS: dict[str, Callable[[CrossedCluster, str], list[Fault]]] = {
    fault.__name__.replace("_", "-"): fault
    for fault in (
        power_cut,
        crash,
        blackout,
        isolation,
        split,
        switch_down,
        one_way_cut,
        short_cut,
        short_stall,
        stall,
        hung_manager,
        kill_manager,
        kill_engine,
        service_dies,
        service_hangs,
        arbiter_down,
        arbiter_cut,
        dead_device,
        remote_cut,
        suspension,
    )
}
