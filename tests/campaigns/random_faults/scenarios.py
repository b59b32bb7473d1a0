"""The scenarios of a run with random faults, and the registry that joins them with the single faults in `FAULTS`.

A scenario is a short script of faults and commands. It creates a situation that would almost never arise by chance.
Each scenario returns a description of what it did, or "" if it could do nothing. `cluster.allow_fencing()` tells the
checkers that a node was affected by a fault and so may be fenced.

A node's manager corresponds to Pacemaker, and its engine to Corosync. A view is an agreed membership. An arbiter is a
third party that grants its vote to one partition.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial

import msgspec

from quorate.model.arbiters import Nature
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.faults import Fault, random_running_node
from quorate.simulation.faults.nodes import Blackout, KillEngine, KillManager, PowerCut, SlowDisk, StopProcess
from quorate.simulation.faults.surroundings import Partition, random_arbiter
from quorate.simulation.faults.table import FAULTS, Campaign, FaultRequirement

from .cluster import PlannedCluster


def stop_and_restart_node(cluster: PlannedCluster, rng: random.Random) -> str:
    """Stop the cluster software on a node as an administrator does, and start it again later."""
    name = random_running_node(cluster, rng)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    node = cluster.nodes[name]
    node.ask_to_stop()
    cluster.allow_fencing(name)

    def restart() -> None:
        cluster.allow_fencing(name)
        if node.has_departed:
            node.power_off()
            node.boot()

    cluster.world.after(rng.randint(20, 60) * SECOND, restart)
    return f"{name} is asked to leave"


def upgrade_node_software(cluster: PlannedCluster, rng: random.Random) -> str:
    """Restart a node's cluster software while its services keep running in maintenance mode.

    Sometimes the administrator ends the maintenance before the software is running again.
    """
    name = random_running_node(cluster, rng)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    node, boot = cluster.nodes[name], cluster.nodes[name].machine.boot_count
    via_node = rng.choice(sorted(cluster.nodes))
    cluster.allow_fencing(name)
    cluster.set_maintenance(via_node, name, "true")
    downtime, ends_early = rng.randint(1, 20) * SECOND, rng.random() < 0.2

    def stop() -> None:
        if node.machine.boot_count == boot:
            node.ask_to_stop()

    def start() -> None:
        cluster.allow_fencing(name)
        if node.machine.boot_count == boot and node.has_departed:
            node.start_software()

    def end_maintenance() -> None:
        cluster.allow_fencing(name)
        cluster.set_maintenance(via_node, name, "false")

    cluster.world.schedule_fault_step(2 * SECOND, stop)
    cluster.world.after(5 * SECOND + downtime, start)
    cluster.world.after(5 * SECOND + (downtime // 2 if ends_early else downtime + 5 * SECOND), end_maintenance)
    return (
        f"the software of {name} is upgraded under its services, in {downtime // SECOND} "
        f"s{', and managed too early' if ends_early else ''}"
    )


def toggle_standby(cluster: PlannedCluster, rng: random.Random) -> str:
    """Put a node into standby and bring it back. This is ordinary work, not a fault."""
    name = random_running_node(cluster, rng)
    if name is None:
        return ""
    via_node = rng.choice(sorted(cluster.nodes))
    cluster.set_standby(via_node, name, "on")
    cluster.world.after(rng.randint(2, 12) * SECOND, lambda: cluster.set_standby(via_node, name, "off"))
    return f"{name} is put into standby through {via_node}"


def cold_start_partitioned(cluster: PlannedCluster, rng: random.Random) -> str:
    """Cut the power of all machines and boot them without a network, so that each is alone and knows nothing of the
    others.
    """
    Blackout(boot_delays_ns=tuple(rng.randint(500, 6_000) * MILLISECOND for _ in cluster.nodes)).inject(cluster)
    duration = rng.randint(15, 45) * SECOND
    Partition.isolating_all(cluster, duration).inject(cluster)
    return f"all machines boot, parted for {duration // SECOND} s"


def kill_manager_during_start(cluster: PlannedCluster, rng: random.Random) -> str:
    """Kill a manager during a slow start, and put its node into standby.

    To cause the start, a node that runs a service is put into standby first. The start that the killed manager leaves
    behind must not make the service run on two nodes.
    """
    owners = [
        (name, resource) for name, node in sorted(cluster.nodes.items()) for resource in sorted(node.machine.services)
    ]
    owners = [owner for owner in owners if owner[1] in cluster.configuration.exclusive_resources]
    if not owners:
        return ""
    name, _ = rng.choice(owners)
    via_node = rng.choice(sorted(cluster.nodes))
    cluster.agent_faults.has_slow_starts = True
    cluster.allow_fencing()
    cluster.set_standby(via_node, name, "on")
    polls_left = 40

    def kill_during_start() -> None:
        nonlocal polls_left
        polls_left = polls_left - 1 if cluster.in_fault_phase else 0
        for victim, node in sorted(cluster.nodes.items()):
            if polls_left and any(action.operation == "start" for action in node.machine.running_actions.values()):
                KillManager(node=victim).inject(cluster)
                cluster.set_standby(via_node, name, "off")
                cluster.set_standby(via_node, victim, "on")
                cluster.world.after(15 * SECOND, lambda name=victim: cluster.set_standby(via_node, name, "off"))  # type: ignore[misc]
                return
        if polls_left:
            cluster.world.after(250 * MILLISECOND, kill_during_start)
        else:
            cluster.set_standby(via_node, name, "off")

    def end_slow_starts() -> None:
        cluster.allow_fencing()
        cluster.agent_faults.has_slow_starts = False

    cluster.world.after(500 * MILLISECOND, kill_during_start)
    cluster.world.after(20 * SECOND, end_slow_starts)
    return f"{name} is emptied, and a manager is killed where something starts"


def disrupt_writes(cluster: PlannedCluster, rng: random.Random) -> str:
    """Write continuously to slow disks, change the view in between, and cut the power of all machines during later
    writes.
    """
    names = sorted(cluster.nodes)
    SlowDisk.draw(cluster, rng).inject(cluster)
    cluster.allow_fencing()

    def request_changes(count: int) -> None:
        for _ in range(count):
            cluster.request_new_option(rng.choice(names))

    def change_view() -> None:
        name = random_running_node(cluster, rng)
        if name is not None:
            cluster.allow_fencing()
            (KillManager(node=name) if rng.random() < 0.5 else KillEngine(node=name)).inject(cluster)

    def cut_all_power() -> None:
        Blackout.draw(cluster, rng).inject(cluster)

    delay_ns = 0
    for _ in range(12):
        delay_ns += rng.randint(5, 60) * MILLISECOND
        cluster.world.schedule_fault_step(delay_ns, lambda: request_changes(2))
    cluster.world.schedule_fault_step(rng.randint(50, 400) * MILLISECOND, change_view)
    power_cut_ns = rng.randint(600, 3_000) * MILLISECOND
    for lead_ms in (50, 120, 250, 400, 550):
        cluster.world.schedule_fault_step(power_cut_ns - lead_ms * MILLISECOND, lambda: request_changes(2))
    cluster.world.schedule_fault_step(power_cut_ns, cut_all_power)
    return f"writes, a change of the view, writes, and no power after {power_cut_ns // MILLISECOND} ms"


def hang_manager(cluster: PlannedCluster, rng: random.Random) -> str:
    """Hang a manager so that it cannot be killed, as if it waited for a device. The engine reports it as absent."""
    name = random_running_node(cluster, rng)
    if name is None or not cluster.nodes[name].manager_process.is_alive:
        return ""
    duration = rng.choice((11_000, 15_000, 19_500, 20_500, 24_000, 35_000)) * MILLISECOND
    StopProcess(node=name, process_name="manager", duration_ns=duration, is_killable=False).inject(cluster)
    return f"the manager of {name} is stuck for {duration / SECOND:.1f} s"


def set_random_attribute(cluster: PlannedCluster, rng: random.Random) -> str:
    """Set a node attribute as an agent does. This is ordinary work, not a fault."""
    via_node, name = rng.choice(sorted(cluster.nodes)), rng.choice(sorted(cluster.nodes))
    value = rng.choice(("1", "2", "++", "+=5", None))
    cluster.set_attribute(via_node, f"attribute-{rng.randint(1, 3)}", value, name)
    return f"an attribute of {name} is set to {value} through {via_node}"


def force_write(cluster: PlannedCluster, rng: random.Random) -> str:
    """Force a write without quorum.

    The node's configuration then diverges from the cluster's on purpose (a fork). It may be replaced when the
    partitions merge, but a copy must be kept somewhere.
    """
    name = random_running_node(cluster, rng)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    cluster.request_new_option(name, forced=True)
    return f"a forced write through {name}"


def confirm_fencing_manually(cluster: PlannedCluster, rng: random.Random) -> str:
    """Break the fence device, then unplug a machine and confirm to the cluster that it is off, as an operator does."""
    name = random_running_node(cluster, rng)
    if name is None:
        return ""
    cluster.fence_device.fail_probability = 1.0
    power_cut = PowerCut(node=name, is_unplugged=True)
    power_cut.inject(cluster)
    other_nodes = [node_name for node_name in sorted(cluster.nodes) if node_name != name]

    def send_confirmation() -> None:
        if not cluster.nodes[name].machine.is_on:
            cluster.confirm_off(rng.choice(other_nodes), name)

    def plug_in() -> None:
        cluster.fence_device.fail_probability = 0.0
        power_cut.repair(cluster)

    delay_ns = rng.randint(2, 10) * SECOND
    for _ in range(3):
        cluster.world.schedule_fault_step(delay_ns, send_confirmation)
        delay_ns += rng.randint(1, 6) * SECOND
    cluster.world.after(delay_ns + rng.randint(5, 20) * SECOND, plug_in)
    return f"the fence device is broken; {name} is unplugged, and the operator says so"


def partition_and_cut_arbiter(cluster: PlannedCluster, rng: random.Random) -> str:
    """Split the cluster, and a moment later cut one partition off from an arbiter.

    If a partition holds the arbiter's vote, that partition is the one that is cut off. The arbiter must not give its
    vote to the other partition until the first one's lease has expired.
    """
    arbiter = random_arbiter(cluster, rng)
    if arbiter is None:
        return ""
    model, names, partition = cluster.arbiters.models[arbiter], sorted(cluster.nodes), Partition.isolating_all(cluster)
    partition.inject(cluster)

    def cut_holder() -> None:
        model.cut_off_nodes.add(model.holder if model.holder in names else rng.choice(names))

    cluster.world.schedule_fault_step(rng.randint(1_000, 9_000) * MILLISECOND, cut_holder)
    duration = rng.randint(15, 45) * SECOND

    def heal() -> None:
        model.cut_off_nodes.clear()
        partition.repair(cluster)

    cluster.world.after(duration, heal)
    return f"all are parted for {duration // SECOND} s, and the holder is cut from {model.arbiter.name}"


def partition_and_fail_agents(cluster: PlannedCluster, rng: random.Random) -> str:
    """Split the cluster, and make all starts and stops fail for most of that time."""
    duration = rng.randint(70, 90) * SECOND
    Partition.isolating_all(cluster, duration).inject(cluster)
    cluster.agent_faults.fail_probability = 1.0

    def fix_agents() -> None:
        cluster.agent_faults.fail_probability = 0.0

    cluster.world.after(duration - 10 * SECOND, fix_agents)
    return f"all are parted for {duration // SECOND} s, and no agent works"


def isolate_node(cluster: PlannedCluster, rng: random.Random) -> str:
    """Isolate a node, preferably a serving one, for longer than the others wait for it to self-fence.

    In most cases its manager is killed soon afterwards.
    """
    names = sorted(cluster.nodes)
    serving_nodes = [name for name in names if cluster.nodes[name].machine.services]
    name = rng.choice(serving_nodes or names)
    if rng.random() < 0.7:
        cluster.world.schedule_fault_step(
            rng.randint(500, 15_000) * MILLISECOND, lambda: KillManager(node=name).inject(cluster)
        )
    duration = rng.randint(50, 70) * SECOND
    Partition.isolating(cluster, [name], duration).inject(cluster)
    return f"{name} is alone for {duration // SECOND} s"


def send_failover_decision(cluster: PlannedCluster, rng: random.Random) -> str:
    """Answer a postponed failover as an operator does: "now" allows it, and "no" forbids it."""
    if not any(arbiter.nature is Nature.POSTPONE for arbiter in cluster.plan.defence.arbiters):
        return ""
    via_node, target = rng.sample(sorted(cluster.nodes), 2)
    decision = rng.choice(("now", "now", "no"))
    cluster.decide_failover(via_node, target, decision)
    return f"an operator says {decision} to the takeover of {target} through {via_node}"


class FaultKind(msgspec.Struct, frozen=True):
    """Something that can be injected: a single fault from `FAULTS`, or a scenario."""

    # injects it and returns a description, or "" if it could do nothing
    inject: Callable[[PlannedCluster, random.Random], str]
    needs: FaultRequirement = FaultRequirement.NOTHING  # what the cluster must have for this kind to be drawn


def _inject_random(kind: type[Fault], cluster: PlannedCluster, rng: random.Random) -> str:
    fault = kind.draw(cluster, rng)
    if fault is None:
        return ""
    fault.inject(cluster)
    return fault.format_trace_line()


_SINGLE_FAULTS = {
    name: FaultKind(partial(_inject_random, row.fault_class), row.needs)
    for name, row in FAULTS.items()
    if Campaign.RANDOM in row.drawn_by
}
_SCENARIOS = {
    "leave": FaultKind(stop_and_restart_node),
    "standby": FaultKind(toggle_standby),
    "cold-start-parted": FaultKind(cold_start_partitioned),
    "restart-in-action": FaultKind(kill_manager_during_start),
    "upheaval": FaultKind(disrupt_writes),
    "stuck-manager": FaultKind(hang_manager),
    "attributes": FaultKind(set_random_attribute),
    "forced-write": FaultKind(force_write),
    "confirm": FaultKind(confirm_fencing_manually),
    "upgrade": FaultKind(upgrade_node_software),
    "parted-with-arbiter": FaultKind(partition_and_cut_arbiter, FaultRequirement.ARBITER),
    "parted-and-stuck": FaultKind(partition_and_fail_agents, FaultRequirement.ARBITER),
    "takeover-word": FaultKind(send_failover_decision, FaultRequirement.ARBITER),
    "cut-off": FaultKind(isolate_node, FaultRequirement.ARBITER),
}
FAULT_KINDS = _SINGLE_FAULTS | _SCENARIOS


def inject_fault(cluster: PlannedCluster, kind: str) -> None:
    """Inject a fault or scenario of this kind, and count it if it happened."""
    description = FAULT_KINDS[kind].inject(cluster, cluster.rng)
    if description:
        cluster.outcome.fault_counts[kind] += 1
        cluster.world.note("fault", f"{kind}: {description}")


def _kinds_needing(needs: FaultRequirement) -> tuple[str, ...]:
    return tuple(name for name, fault_kind in FAULT_KINDS.items() if fault_kind.needs is needs)


GENERAL_FAULTS, COROSYNC_FAULTS, ARBITER_FAULTS = (
    _kinds_needing(FaultRequirement.NOTHING),
    _kinds_needing(FaultRequirement.COROSYNC),
    _kinds_needing(FaultRequirement.ARBITER),
)
ALL_FAULTS = (*GENERAL_FAULTS, *COROSYNC_FAULTS, *ARBITER_FAULTS)  # the values that `--faults` accepts
