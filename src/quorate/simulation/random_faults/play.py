"""What happens to a simulated cluster in one seed.

A run has three phases: the cluster forms and is configured; trouble, with faults drawn at random; peace, in which everything heals and
the cluster must converge within a bound.
"""

from __future__ import annotations

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.ground_truth import DISK_DELAY_NS
from quorate.simulation.world import violation_of

from .cluster import PlannedCluster
from .plan import Outcome
from .scenarios import TROUBLES

PEACE_NS = 240 * SECOND


def play(cluster: PlannedCluster) -> Outcome:
    """The whole seed; a violation is an outcome, not an exception."""
    try:
        cluster.form()
        _trouble(cluster)
        _peace(cluster)
    except Exception as error:
        cluster.outcome.violation = violation_of(error)
    cluster.outcome.virtual_s = cluster.world.now / SECOND
    cluster.outcome.steps = cluster.world.steps
    cluster.outcome.digest = cluster.world.digest
    if cluster.outcome.violation:
        cluster.outcome.trace = tuple(cluster.world.trace)[-400:]
    return cluster.outcome


def _trouble(cluster: PlannedCluster) -> None:
    cluster.in_trouble = True
    end = cluster.world.now + cluster.plan.trouble_ns
    for kind in cluster.plan.kinds if cluster.plan.in_order else ():
        _strike(cluster, kind)
        cluster.world.run_until(cluster.world.now + cluster.luck.randint(300, 8_000) * MILLISECOND)
    if cluster.plan.in_order:
        cluster.world.run_until(end)
    while cluster.world.now < end:
        pause = int(cluster.luck.expovariate(1 / 1.5) * SECOND)
        cluster.world.run_until(min(end, cluster.world.now + pause))
        if cluster.world.now >= end:
            break
        if cluster.luck.random() < 0.4:
            cluster.ask_change(cluster.luck.choice(sorted(cluster.nodes)))
            continue
        kind = cluster.luck.choice(cluster.plan.kinds)
        _strike(cluster, kind)
    cluster.in_trouble = False


def _strike(cluster: PlannedCluster, kind: str) -> None:
    told = TROUBLES[kind].strike(cluster, cluster.luck)
    if told:
        cluster.outcome.faults[kind] += 1
        cluster.world.note("fault", f"{kind}: {told}")


def _peace(cluster: PlannedCluster) -> None:
    """Everything heals: the wires, the devices, the agents; an operator switches on what is off and cleans up
    failures."""
    cluster.world.note("peace", "everything heals")
    cluster.network.heal()
    cluster.agent_faults.fail = cluster.agent_faults.slow = 0.0
    cluster.agent_faults.long_starts = False
    cluster.power_switch.fail = cluster.power_switch.hang = cluster.power_switch.lie = 0.0
    cluster.arbiters.heal()
    for node in cluster.nodes.values():
        node.unplugged = False
        node.machine.disk.is_full = False
        node.machine.disk.delay_ns = DISK_DELAY_NS
        for process in node.processes.values():
            if process.stopped_until > cluster.world.now:
                process.stopped_until = cluster.world.now
                node.wake(process)
    cluster.world.after(15 * SECOND, lambda: _switch_on(cluster))
    cluster.world.after(30 * SECOND, lambda: _clean_up(cluster))
    cluster.world.after(45 * SECOND, lambda: _switch_on(cluster))
    cluster.wait_until(
        lambda: not cluster.unsettled(),
        cluster.world.now + PEACE_NS,
        "the cluster does not converge",
    )
    cluster.check_at_rest()


def _switch_on(cluster: PlannedCluster) -> None:
    for node in cluster.nodes.values():
        if not node.machine.is_on or node.departed or node.gave_up:
            if node.machine.is_on:
                node.power_off()
            node.boot()


def _clean_up(cluster: PlannedCluster) -> None:
    node = next(
        (n for _, n in sorted(cluster.nodes.items()) if n.manager is not None and n.manager.situation.synced), None
    )
    if node is not None:
        for name in sorted(cluster.nodes):
            cluster.set_standby(node.name, name, "off")
            if "upgrade" in cluster.plan.kinds:
                cluster.set_maintenance(node.name, name, "false")
        cluster.clean_up(node.name)
    if cluster.unsettled():
        cluster.world.after(40 * SECOND, lambda: _clean_up(cluster))
