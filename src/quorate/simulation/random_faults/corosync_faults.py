"""Kinds of faults that only a cluster on Corosync knows, each as those of `faults`."""

from __future__ import annotations

import random

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.engines.corosync import SimulatedCorosync
from quorate.simulation.engines.corosync_node import CorosyncSimulatedNode

from .cluster import PlannedCluster
from .scenarios import Fault


def _running(cluster: PlannedCluster) -> list[CorosyncSimulatedNode]:
    nodes = [node for _, node in sorted(cluster.nodes.items()) if node.machine.is_on]
    return [node for node in nodes if isinstance(node, CorosyncSimulatedNode)]


def kill_corosync(cluster: PlannedCluster, luck: random.Random) -> str:
    """kill -9 of Corosync itself, on one node."""
    nodes = _running(cluster)
    if not nodes:
        return ""
    node = luck.choice(nodes)
    cluster.excuse()  # the ring is formed twice: others may part for a moment too
    node.kill_corosync()
    return f"kill -9 of Corosync on {node.name}"


def kill_every_corosync(cluster: PlannedCluster, luck: random.Random) -> str:
    nodes = _running(cluster)
    if not nodes:
        return ""
    cluster.excuse()
    for node in nodes:
        cluster.world.after(luck.randint(0, 300) * MILLISECOND, node.kill_corosync)
    return "kill -9 of Corosync on all nodes"


def stop_corosync(cluster: PlannedCluster, luck: random.Random) -> str:
    """SIGSTOP of Corosync alone: its engine waits for it at the next call."""
    nodes = _running(cluster)
    if not nodes:
        return ""
    node = luck.choice(nodes)
    duration = luck.choice((300, 900, 1500, 3000, 5000, 12_000)) * MILLISECOND
    cluster.excuse(node.name)
    node.stop_process("corosync", duration)
    cluster.world.after(duration, lambda: cluster.excuse(node.name))
    return f"Corosync of {node.name} stands still for {duration / SECOND:.1f} s"


def veto(cluster: PlannedCluster, luck: random.Random) -> str:
    """A quorum device takes its vote back for a while: nobody may do what needs quorum."""
    corosync = cluster.engine
    if not isinstance(corosync, SimulatedCorosync):
        return ""
    duration = luck.randint(1, 20) * SECOND
    cluster.excuse()
    corosync.veto(True)

    def over() -> None:
        cluster.excuse()
        corosync.veto(False)

    cluster.world.after(duration, over)
    return f"votequorum says no for {duration // SECOND} s"


COROSYNC_FAULTS: dict[str, Fault] = {
    "kill-corosync": kill_corosync,
    "kill-every-corosync": kill_every_corosync,
    "stop-corosync": stop_corosync,
    "veto": veto,
}
