"""Builds the table that shows which of two nodes runs the service after a fault, and how long the outage lasts.

Each row is a recipe: a cluster setup with one kind of split-brain protection. Each column is a fault from `SITUATIONS`.
Each cell shows the longest outage of ten runs (`--seeds`).

The cluster is a new one (`failover-time=auto`) with a token timeout of one second. Agents and fence devices take well
below a second, except in the last situation. An arbiter is a third party that grants its vote to one partition.
`python -m tests.campaigns --who-serves` prints the table, and docs/dev/simulation.md contains that output.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Sequence

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import AUTO
from quorate.simulation.faults.nodes import PowerCut, StopProcess
from quorate.simulation.faults.surroundings import ArbiterCut, ArbiterDown, FenceDeviceTrouble, Partition

from .campaign import ProgressDisplay
from .cluster import PlannedCluster
from .pairs import plan_for_script
from .plan import TABLE_RECIPES, single_service_configuration

SERVICE = "service1"
SEEDS = 10
BOTH_OFF = "both nodes down"
SLOW_FENCE_DEVICE_MS = 4_000  # the latency of a slow fence device, as a BMC may have
# The wait before the fault. Some arbiters always give their vote to one node; by this time, that is the serving node.
SETTLE_TIME_S = 10
OBSERVATION_S = 120
STEP_NS = 200 * MILLISECOND


def _cut_heartbeats(cluster: PlannedCluster, serving_node: str) -> None:
    Partition.isolating_all(cluster).inject(cluster)


def _split_without_arbiters(cluster: PlannedCluster, serving_node: str) -> None:
    _cut_heartbeats(cluster, serving_node)
    for arbiter in cluster.arbiters.models:
        ArbiterDown(arbiter=arbiter).inject(cluster)


def _isolate(cluster: PlannedCluster, serving_node: str) -> None:
    """Cut the serving node off from its peer and from all arbiters."""
    _cut_heartbeats(cluster, serving_node)
    for arbiter in cluster.arbiters.models:
        ArbiterCut(arbiter=arbiter, node=serving_node).inject(cluster)


def _cut_power(cluster: PlannedCluster, serving_node: str) -> None:
    PowerCut(node=serving_node, is_unplugged=True).inject(cluster)  # The power cord is pulled.


def _cut_power_and_device(cluster: PlannedCluster, serving_node: str) -> None:
    FenceDeviceTrouble(fail_probability=1.0).inject(cluster)
    _cut_power(cluster, serving_node)


def _hang_other_manager(cluster: PlannedCluster, serving_node: str) -> None:
    """Hang the standby node's manager (its main cluster process), as if it waited for a disk.

    The process cannot be killed, and the node keeps sending heartbeats.
    """
    other_node = next(name for name in sorted(cluster.nodes) if name != serving_node)
    StopProcess(node=other_node, process_name="manager", duration_ns=OBSERVATION_S * SECOND, is_killable=False).inject(
        cluster
    )


def _cut_all_networks(cluster: PlannedCluster, serving_node: str) -> None:
    """Cut all networks. Both nodes can still reach the fence device, which is slow."""
    cluster.fence_device.duration_range_ns = (50 * MILLISECOND, SLOW_FENCE_DEVICE_MS * MILLISECOND)
    _cut_heartbeats(cluster, serving_node)
    for arbiter, node in itertools.product(cluster.arbiters.models, cluster.nodes):
        ArbiterCut(arbiter=arbiter, node=node).inject(cluster)


SITUATIONS: dict[str, Callable[[PlannedCluster, str], None]] = {
    "the active node loses power": _cut_power,
    "the active node loses power, fence device dead": _cut_power_and_device,
    "heartbeats cut": _cut_heartbeats,
    "heartbeats cut, arbiters down": _split_without_arbiters,
    "the active node loses all networks": _isolate,
    "the standby's manager hangs": _hang_other_manager,
    "all networks cut, fence device slow": _cut_all_networks,
}


def run_situation(recipe: str, situation: str, seed: int) -> tuple[str, int]:
    """Run one seed. Return the outcome, and for how many seconds no node ran the service.

    At least one of the two nodes should stay up; otherwise the result is `BOTH_OFF`.
    """
    cluster = PlannedCluster(seed, plan_for_script((recipe, ())))
    cluster.configuration = single_service_configuration(
        sorted(cluster.nodes), stonith=TABLE_RECIPES[recipe].stonith, failover_time=AUTO
    )
    cluster.form()
    cluster.in_fault_phase = True
    cluster.world.run_until(cluster.world.now + SETTLE_TIME_S * SECOND)
    (initial_owner,) = cluster.owners(SERVICE)
    started_at = cluster.world.now
    boots = {name: node.machine.boot_count for name, node in cluster.nodes.items()}
    SITUATIONS[situation](cluster, initial_owner)
    last_owner, last_served_at, outage_ns = initial_owner, started_at, 0
    while cluster.world.now < started_at + OBSERVATION_S * SECOND:
        cluster.allow_fencing()  # no fencing counts as needless here
        cluster.world.run_until(cluster.world.now + STEP_NS)
        owners = cluster.owners(SERVICE)
        if owners:
            if last_owner != owners[0] or cluster.world.now - last_served_at > 2 * STEP_NS:
                outage_ns += cluster.world.now - last_served_at
            last_owner, last_served_at = owners[0], cluster.world.now
    if all(node.machine.boot_count != boots[name] or not node.machine.is_on for name, node in cluster.nodes.items()):
        return BOTH_OFF, 0
    if cluster.world.now - last_served_at > 2 * STEP_NS:
        return "no service", 0
    outage_s = max(1, round(outage_ns / SECOND)) if outage_ns else 0
    return "no failover" if last_owner == initial_owner else "failover", outage_s


def format_cell(recipe: str, situation: str, seeds: int = SEEDS) -> str:
    """Format the results of all seeds, with the longest outage. If the seeds differ, add how many had each result."""
    outages: dict[str, list[int]] = {}
    for seed in range(1, seeds + 1):
        result, seconds = run_situation(recipe, situation, seed)
        outages.setdefault(result, []).append(seconds)
    parts = []
    for result, durations in sorted(outages.items(), key=lambda item: -len(item[1])):
        outage_text = f", {max(durations)} s" if max(durations) else ""
        parts.append(result + outage_text + (f" ({len(durations)} of {seeds})" if len(outages) > 1 else ""))
    return "; ".join(parts)


def format_table(recipes: Sequence[str] = (), seeds: int = SEEDS) -> str:
    """Format the whole table as Markdown."""
    names = [name for name in TABLE_RECIPES if not recipes or name in recipes]
    lines = [f"| Protection | {' | '.join(SITUATIONS)} |", "|---" * (len(SITUATIONS) + 1) + "|"]
    progress = ProgressDisplay(len(names) * len(SITUATIONS), "cells")
    for name in names:
        cells = []
        for situation in SITUATIONS:
            cells.append(format_cell(name, situation, seeds))
            progress.step()
        lines.append(f"| `{name}`: {TABLE_RECIPES[name].description} | {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"
