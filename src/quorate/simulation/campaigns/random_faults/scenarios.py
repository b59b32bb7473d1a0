"""Everything that a run with random faults can inject: the faults of the table `FAULTS`, and scenarios.

A scenario is a short script of faults and commands. It creates a situation that would almost never arise by chance.
Each returns a description of what it did, or "" if it could do nothing.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial

import msgspec

from quorate.model.arbiters import Nature
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.faults import Fault, running_node
from quorate.simulation.faults.nodes import Blackout, KillEngine, KillManager, PowerCut, SlowDisk, StopProcess
from quorate.simulation.faults.surroundings import Partition, some_arbiter
from quorate.simulation.faults.table import FAULTS, Campaign, Needs

from .cluster import PlannedCluster


def leave(cluster: PlannedCluster, luck: random.Random) -> str:
    """Stop the cluster software on a node as an administrator does, and start it again later."""
    name = running_node(cluster, luck)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    node = cluster.nodes[name]
    node.ask_to_stop()
    cluster.excuse(name)

    def back() -> None:
        cluster.excuse(name)
        if node.departed:
            node.power_off()
            node.boot()

    cluster.world.after(luck.randint(20, 60) * SECOND, back)
    return f"{name} is asked to leave"


def upgrade(cluster: PlannedCluster, luck: random.Random) -> str:
    """Restart a node's cluster software while its services keep running in maintenance mode.

    Sometimes the administrator ends the maintenance before the software is running again.
    """
    name = running_node(cluster, luck)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    node, boot = cluster.nodes[name], cluster.nodes[name].machine.boot
    by = luck.choice(sorted(cluster.nodes))
    cluster.excuse(name)
    cluster.set_maintenance(by, name, "true")
    away, early = luck.randint(1, 20) * SECOND, luck.random() < 0.2

    def stop() -> None:
        if node.machine.boot == boot:
            node.ask_to_stop()

    def start() -> None:
        cluster.excuse(name)
        if node.machine.boot == boot and node.departed:
            node.start_software()

    def end() -> None:
        cluster.excuse(name)
        cluster.set_maintenance(by, name, "false")

    cluster.world.after(2 * SECOND, stop)
    cluster.world.after(5 * SECOND + away, start)
    cluster.world.after(5 * SECOND + (away // 2 if early else away + 5 * SECOND), end)
    return f"the software of {name} is upgraded under its services, in {away // SECOND} s{', and managed too early' if early else ''}"


def standby(cluster: PlannedCluster, luck: random.Random) -> str:
    """Put a node into standby and bring it back. This is ordinary work, not a fault."""
    name = running_node(cluster, luck)
    if name is None:
        return ""
    by = luck.choice(sorted(cluster.nodes))
    cluster.set_standby(by, name, "on")
    cluster.world.after(luck.randint(2, 12) * SECOND, lambda: cluster.set_standby(by, name, "off"))
    return f"{name} is put into standby through {by}"


def cold_start_parted(cluster: PlannedCluster, luck: random.Random) -> str:
    """Cut the power of all machines and boot them without a network, so that each is alone and knows nothing of the
    others.
    """
    Blackout(off_ns=tuple(luck.randint(500, 6_000) * MILLISECOND for _ in cluster.nodes)).inject(cluster)
    duration = luck.randint(15, 45) * SECOND
    Partition.of_all(cluster, duration).inject(cluster)
    return f"all machines boot, parted for {duration // SECOND} s"


def restart_in_action(cluster: PlannedCluster, luck: random.Random) -> str:
    """Kill a manager during a slow start, and put its node into standby.

    The start is caused by moving a service. An action of the killed manager must not produce a second owner.
    """
    owners = [
        (name, resource) for name, node in sorted(cluster.nodes.items()) for resource in sorted(node.machine.services)
    ]
    owners = [owner for owner in owners if owner[1] in cluster.configuration.exclusive]
    if not owners:
        return ""
    name, _ = luck.choice(owners)
    by = luck.choice(sorted(cluster.nodes))
    cluster.agent_faults.long_starts = True
    cluster.excuse()
    cluster.set_standby(by, name, "on")
    tries = 40

    def strike() -> None:
        nonlocal tries
        tries = tries - 1 if cluster.in_trouble else 0
        for victim, node in sorted(cluster.nodes.items()):
            if tries and any(running.operation == "start" for running in node.machine.agents.values()):
                KillManager(node=victim).inject(cluster)
                cluster.set_standby(by, name, "off")
                cluster.set_standby(by, victim, "on")
                cluster.world.after(15 * SECOND, lambda name=victim: cluster.set_standby(by, name, "off"))  # type: ignore[misc]
                return
        if tries:
            cluster.world.after(250 * MILLISECOND, strike)
        else:
            cluster.set_standby(by, name, "off")

    def calm() -> None:
        cluster.excuse()
        cluster.agent_faults.long_starts = False

    cluster.world.after(500 * MILLISECOND, strike)
    cluster.world.after(20 * SECOND, calm)
    return f"{name} is emptied, and a manager is killed where something starts"


def upheaval(cluster: PlannedCluster, luck: random.Random) -> str:
    """Write continuously to slow disks, change the view in between, and cut the power of all machines during later
    writes.
    """
    names = sorted(cluster.nodes)
    SlowDisk.draw(cluster, luck).inject(cluster)
    cluster.excuse()

    def write(times: int) -> None:
        for _ in range(times):
            cluster.ask_change(luck.choice(names))

    def turn() -> None:
        name = running_node(cluster, luck)
        if name is not None and cluster.in_trouble:
            cluster.excuse()
            (KillManager(node=name) if luck.random() < 0.5 else KillEngine(node=name)).inject(cluster)

    def dark() -> None:
        if cluster.in_trouble:
            Blackout.draw(cluster, luck).inject(cluster)

    at = 0
    for _ in range(12):
        at += luck.randint(5, 60) * MILLISECOND
        cluster.world.after(at, lambda: write(2))
    cluster.world.after(luck.randint(50, 400) * MILLISECOND, turn)
    cut = luck.randint(600, 3_000) * MILLISECOND
    for before in (50, 120, 250, 400, 550):
        cluster.world.after(cut - before * MILLISECOND, lambda: write(2))
    cluster.world.after(cut, dark)
    return f"writes, a change of the view, writes, and no power after {cut // MILLISECOND} ms"


def stuck_manager(cluster: PlannedCluster, luck: random.Random) -> str:
    """Hang a manager so that it cannot be killed, as if it waited for a device. The engine reports it as absent."""
    name = running_node(cluster, luck)
    if name is None or not cluster.nodes[name].manager_process.alive:
        return ""
    duration = luck.choice((11_000, 15_000, 19_500, 20_500, 24_000, 35_000)) * MILLISECOND
    StopProcess(node=name, which="manager", ns=duration, is_killable=False).inject(cluster)
    return f"the manager of {name} is stuck for {duration / SECOND:.1f} s"


def attributes(cluster: PlannedCluster, luck: random.Random) -> str:
    """Set a node attribute as an agent does. This is ordinary work, not a fault."""
    by, name = luck.choice(sorted(cluster.nodes)), luck.choice(sorted(cluster.nodes))
    value = luck.choice(("1", "2", "++", "+=5", None))
    cluster.set_attribute(by, f"attribute-{luck.randint(1, 3)}", value, name)
    return f"an attribute of {name} is set to {value} through {by}"


def forced_write(cluster: PlannedCluster, luck: random.Random) -> str:
    """Force a write without quorum. This is a deliberate fork, which may lose a merge but must be kept somewhere."""
    name = running_node(cluster, luck)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    cluster.ask_change(name, forced=True)
    return f"a forced write through {name}"


def confirm(cluster: PlannedCluster, luck: random.Random) -> str:
    """Break the fence device, then unplug a machine and confirm to the cluster that it is off, as an operator does."""
    name = running_node(cluster, luck)
    if name is None:
        return ""
    cluster.power_switch.fail = 1.0
    pulled = PowerCut(node=name, is_cord_out=True)
    pulled.inject(cluster)
    others = [other for other in sorted(cluster.nodes) if other != name]

    def tell() -> None:
        if not cluster.nodes[name].machine.is_on:
            cluster.confirm_off(luck.choice(others), name)

    def plug() -> None:
        cluster.power_switch.fail = 0.0
        pulled.mend(cluster)

    at = luck.randint(2, 10) * SECOND
    for _ in range(3):
        cluster.world.after(at, tell)
        at += luck.randint(1, 6) * SECOND
    cluster.world.after(at + luck.randint(5, 20) * SECOND, plug)
    return f"the fence device is broken; {name} is unplugged, and the operator says so"


def parted_with_arbiter(cluster: PlannedCluster, luck: random.Random) -> str:
    """Split the cluster, and a moment later cut one partition off from an arbiter.

    If a partition holds the arbiter's grant, that one is cut off. Its lease must end before the other partition's lease
    begins.
    """
    arbiter = some_arbiter(cluster, luck)
    if arbiter is None:
        return ""
    model, names, partition = cluster.arbiters.models[arbiter], sorted(cluster.nodes), Partition.of_all(cluster)
    partition.inject(cluster)

    def strike() -> None:
        model.cut.add(model.holder if model.holder in names else luck.choice(names))

    cluster.world.after(luck.randint(1_000, 9_000) * MILLISECOND, strike)
    duration = luck.randint(15, 45) * SECOND

    def heal() -> None:
        model.cut.clear()
        partition.mend(cluster)

    cluster.world.after(duration, heal)
    return f"all are parted for {duration // SECOND} s, and the holder is cut from {model.arbiter.name}"


def parted_and_stuck(cluster: PlannedCluster, luck: random.Random) -> str:
    """Split the cluster, and make all starts and stops fail for most of that time."""
    duration = luck.randint(70, 90) * SECOND
    Partition.of_all(cluster, duration).inject(cluster)
    cluster.agent_faults.fail = 1.0

    def calm() -> None:
        cluster.agent_faults.fail = 0.0

    cluster.world.after(duration - 10 * SECOND, calm)
    return f"all are parted for {duration // SECOND} s, and no agent works"


def cut_off(cluster: PlannedCluster, luck: random.Random) -> str:
    """Isolate a node, preferably a serving one, for longer than the others wait for it to self-fence.

    In most cases its manager is killed soon afterwards.
    """
    names = sorted(cluster.nodes)
    serving = [name for name in names if cluster.nodes[name].machine.services]
    name = luck.choice(serving or names)
    if luck.random() < 0.7:
        cluster.world.after(luck.randint(500, 15_000) * MILLISECOND, lambda: KillManager(node=name).inject(cluster))
    duration = luck.randint(50, 70) * SECOND
    Partition.around(cluster, [name], duration).inject(cluster)
    return f"{name} is alone for {duration // SECOND} s"


def takeover_word(cluster: PlannedCluster, luck: random.Random) -> str:
    """Send an operator's decision ("now" or "no") about a postponed failover from one node, through another node."""
    if not any(arbiter.nature is Nature.POSTPONE for arbiter in cluster.plan.defence.arbiters):
        return ""
    by, target = luck.sample(sorted(cluster.nodes), 2)
    word = luck.choice(("now", "now", "no"))
    cluster.say_takeover(by, target, word)
    return f"an operator says {word} to the takeover of {target} through {by}"


class Trouble(msgspec.Struct, frozen=True):
    """A fault of the table, or a scenario."""

    # injects it and returns a description, or "" if it could do nothing
    strike: Callable[[PlannedCluster, random.Random], str]
    needs: Needs = Needs.NOTHING


def _drawn(kind: type[Fault], cluster: PlannedCluster, luck: random.Random) -> str:
    fault = kind.draw(cluster, luck)
    if fault is None:
        return ""
    fault.inject(cluster)
    return fault.text()


_OF_THE_TABLE = {
    name: Trouble(partial(_drawn, row.fault), row.needs)
    for name, row in FAULTS.items()
    if Campaign.RANDOM in row.drawn_by
}
_SCENARIOS = {
    "leave": Trouble(leave),
    "standby": Trouble(standby),
    "cold-start-parted": Trouble(cold_start_parted),
    "restart-in-action": Trouble(restart_in_action),
    "upheaval": Trouble(upheaval),
    "stuck-manager": Trouble(stuck_manager),
    "attributes": Trouble(attributes),
    "forced-write": Trouble(forced_write),
    "confirm": Trouble(confirm),
    "upgrade": Trouble(upgrade),
    "parted-with-arbiter": Trouble(parted_with_arbiter, Needs.ARBITER),
    "parted-and-stuck": Trouble(parted_and_stuck, Needs.ARBITER),
    "takeover-word": Trouble(takeover_word, Needs.ARBITER),
    "cut-off": Trouble(cut_off, Needs.ARBITER),
}
TROUBLES = _OF_THE_TABLE | _SCENARIOS


def strike(cluster: PlannedCluster, kind: str) -> None:
    """Inject a fault or scenario of this kind, and count it if it happened."""
    told = TROUBLES[kind].strike(cluster, cluster.luck)
    if told:
        cluster.outcome.faults[kind] += 1
        cluster.world.note("fault", f"{kind}: {told}")


def _needing(needs: Needs) -> tuple[str, ...]:
    return tuple(name for name, trouble in TROUBLES.items() if trouble.needs is needs)


GENERAL_FAULTS, COROSYNC_FAULTS, ARBITER_FAULTS = (
    _needing(Needs.NOTHING),
    _needing(Needs.COROSYNC),
    _needing(Needs.ARBITER),
)
ALL_FAULTS = (*GENERAL_FAULTS, *COROSYNC_FAULTS, *ARBITER_FAULTS)  # the values that `--faults` accepts
