"""Acts in which the fence device does not work at once. They are drawn only when they are asked for by name."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.simulation.faults.surroundings import Partition

from . import idle
from .run import Day
from .scenarios import Act

REFUSES_MS = (1_200, 2_500)  # from the cut: the loss is noticed after a second, so one to five orders are refused
RACE_S = 40


def refused_fencing(day: Day) -> str:
    """Two nodes lose each other, and the fence device refuses the first orders. The node that serves must survive."""
    if len(day.names) != 2 or day.cluster.remotes or not day.is_well():
        return ""
    counts = {name: len(node.machine.services) for name, node in day.cluster.nodes.items()}
    standby, serving = sorted(counts, key=counts.__getitem__)
    if day.crm("-F configure property priority-fencing-delay=12s") or day.crm(f"node standby {standby}"):
        return ""
    dc = idle.dc_of(day.cluster) if day.rests(120 * SECOND) else None
    if dc is None or day.cluster.nodes[standby].machine.services or not day.cluster.nodes[serving].machine.services:
        return ""
    day.wait(2_000, 2_000)
    machine, device = day.cluster.nodes[serving].machine, day.cluster.power_switch
    boot, cut = machine.boot, Partition.of_all(day.cluster)
    day.health.excuse()
    device.fail = 1.0
    cut.inject(day.cluster)
    day.wait(*REFUSES_MS)
    device.fail = 0.0
    day.wait(RACE_S * 1_000, RACE_S * 1_000)
    if machine.boot != boot or not machine.is_on:
        day.must("the fence device refused for a moment", f"{serving}, which served, was fenced", "serving-node-fenced")
    cut.mend(day.cluster)
    day.crm(f"node online {standby}")
    return f"the nodes lose each other, and the fence device refuses the first orders of {serving}"


ACTS: dict[str, Act] = {"refused-fencing": refused_fencing}
