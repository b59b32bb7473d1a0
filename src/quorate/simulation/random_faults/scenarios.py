"""The kinds of faults, each a function of the cluster and its luck. It returns what it did, or "" if it could do
nothing."""

from __future__ import annotations

import random
from collections.abc import Callable

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.ground_truth import DISK_DELAY_NS

from .cluster import PlannedCluster

Fault = Callable[[PlannedCluster, random.Random], str]


def _running(cluster: PlannedCluster, luck: random.Random) -> str | None:
    names = [name for name, node in sorted(cluster.nodes.items()) if node.machine.is_on]
    return luck.choice(names) if names else None


def power_cut(cluster: PlannedCluster, luck: random.Random) -> str:
    """A machine loses power and comes back after a while."""
    name = _running(cluster, luck)
    if name is None:
        return ""
    cluster.excuse(name)
    cluster.nodes[name].power_off()
    after = luck.randint(1, 40) * SECOND

    def back() -> None:
        cluster.excuse(name)
        cluster.nodes[name].boot()

    cluster.world.after(after, back)
    return f"{name} loses power for {after // SECOND} s"


def blackout(cluster: PlannedCluster, luck: random.Random) -> str:
    """Every machine loses power at once; they come back one after the other. Only what is on the disks is left."""
    cluster.excuse()
    for node in cluster.nodes.values():
        node.power_off()
        cluster.world.after(luck.randint(1, 15_000) * MILLISECOND, node.boot)
    return "all machines lose power"


def disk_full(cluster: PlannedCluster, luck: random.Random) -> str:
    """A disk takes nothing more for a while: that node must acknowledge nothing."""
    name = _running(cluster, luck)
    if name is None:
        return ""
    disk = cluster.nodes[name].machine.disk
    disk.is_full = True
    cluster.excuse(name)
    duration = luck.randint(2, 20) * SECOND

    def free() -> None:
        cluster.excuse(name)
        disk.is_full = False

    cluster.world.after(duration, free)
    return f"the disk of {name} is full for {duration // SECOND} s"


def slow_disk(cluster: PlannedCluster, luck: random.Random) -> str:
    """Every disk takes its time; what waits for it must wait."""
    for node in cluster.nodes.values():
        node.machine.disk.delay_ns = (20 * MILLISECOND, 900 * MILLISECOND)
    duration = luck.randint(5, 30) * SECOND

    def calm() -> None:
        for node in cluster.nodes.values():
            node.machine.disk.delay_ns = DISK_DELAY_NS

    cluster.world.after(duration, calm)
    return f"all disks are slow for {duration // SECOND} s"


def kill_manager(cluster: PlannedCluster, luck: random.Random) -> str:
    name = _running(cluster, luck)
    if name is None:
        return ""
    cluster.excuse(name)
    cluster.nodes[name].kill_manager()
    return f"kill -9 of the manager on {name}"


def kill_engine(cluster: PlannedCluster, luck: random.Random) -> str:
    name = _running(cluster, luck)
    if name is None:
        return ""
    cluster.excuse(name)
    cluster.nodes[name].kill_engine()
    return f"kill -9 of the engine on {name}"


def stop_process(cluster: PlannedCluster, luck: random.Random) -> str:
    """SIGSTOP of the engine, the manager, or the whole machine (a virtual machine's pause)."""
    name = _running(cluster, luck)
    if name is None:
        return ""
    which = luck.choice(("engine", "manager", "both"))
    duration = luck.choice((300, 900, 1500, 3000, 5000, 12_000, 25_000)) * MILLISECOND
    cluster.excuse(name)
    cluster.nodes[name].stop_process(which, duration)
    cluster.world.after(duration, lambda: cluster.excuse(name))
    return f"{which} of {name} stands still for {duration / SECOND:.1f} s"


def partition(cluster: PlannedCluster, luck: random.Random) -> str:
    names = sorted(cluster.nodes)
    luck.shuffle(names)
    cut = luck.randint(1, max(1, len(names) - 1))
    sides = names[:cut], names[cut:]
    cluster.network.partition(*[[cluster.nodes[name].machine.id for name in side] for side in sides])
    cluster.excuse()
    duration = luck.randint(1, 40) * SECOND

    def heal() -> None:
        cluster.excuse()
        cluster.network.heal()

    cluster.world.after(duration, heal)
    return f"{' '.join(sides[0])} | {' '.join(sides[1])} for {duration // SECOND} s"


def one_way_cut(cluster: PlannedCluster, luck: random.Random) -> str:
    names = sorted(cluster.nodes)
    source, target = luck.sample(names, 2)
    a, b = cluster.nodes[source].machine.id, cluster.nodes[target].machine.id
    cluster.network.cut(a, b)
    cluster.excuse()
    duration = luck.randint(1, 30) * SECOND

    def mend() -> None:
        cluster.excuse()
        cluster.network.mend(a, b)

    cluster.world.after(duration, mend)
    return f"nothing from {source} reaches {target} for {duration // SECOND} s"


def cut_link(cluster: PlannedCluster, luck: random.Random) -> str:
    """One of two links between all nodes: nothing may come of it."""
    link = luck.choice(cluster.network.links)
    ids = [node.machine.id for node in cluster.nodes.values()]
    for a in ids:
        for b in ids:
            if a != b:
                cluster.network.cut(a, b, link)
    duration = luck.randint(1, 30) * SECOND

    def mend() -> None:
        for a in ids:
            for b in ids:
                if a != b:
                    cluster.network.mend(a, b, link)

    cluster.world.after(duration, mend)
    if any(cluster.network.unreachable_since(a, b) is not None for a in ids for b in ids if a != b):
        cluster.excuse()
    return f"link {link} is cut for {duration // SECOND} s"


def bad_wire(cluster: PlannedCluster, luck: random.Random) -> str:
    """Loss, duplicates and reordering on one link or on all."""
    links = cluster.network.links if luck.random() < 0.5 else (luck.choice(cluster.network.links),)
    for link in links:
        conditions = cluster.network.conditions[link]
        conditions.loss = luck.choice((0.01, 0.1, 0.3))
        conditions.duplicate = luck.choice((0.0, 0.1))
        conditions.reorder = luck.choice((0.0, 0.2))
    cluster.excuse()
    duration = luck.randint(5, 40) * SECOND

    def calm() -> None:
        cluster.excuse()
        for link in links:
            conditions = cluster.network.conditions[link]
            conditions.loss = conditions.duplicate = conditions.reorder = 0.0

    cluster.world.after(duration, calm)
    return f"{' '.join(links)} lose and reorder for {duration // SECOND} s"


def agent_trouble(cluster: PlannedCluster, luck: random.Random) -> str:
    cluster.agent_faults.fail = luck.choice((0.05, 0.3))
    cluster.agent_faults.slow = luck.choice((0.0, 0.1, 0.3))
    cluster.excuse()
    duration = luck.randint(5, 30) * SECOND

    def calm() -> None:
        cluster.excuse()
        cluster.agent_faults.fail = cluster.agent_faults.slow = 0.0

    cluster.world.after(duration, calm)
    return f"agents fail {cluster.agent_faults.fail:.0%} and hang {cluster.agent_faults.slow:.0%} of the time for {duration // SECOND} s"


def service_dies(cluster: PlannedCluster, luck: random.Random) -> str:
    """A service ends by itself; its monitor must find out."""
    candidates = [
        (name, resource) for name, node in sorted(cluster.nodes.items()) for resource in sorted(node.machine.services)
    ]
    if not candidates:
        return ""
    name, resource = luck.choice(candidates)
    cluster.dies(cluster.nodes[name].name, resource)
    cluster.excuse(name)
    return f"{resource} dies on {name}"


def device_trouble(cluster: PlannedCluster, luck: random.Random) -> str:
    cluster.power_switch.fail = luck.choice((0.3, 1.0))
    cluster.power_switch.hang = luck.choice((0.0, 0.3))
    duration = luck.randint(5, 40) * SECOND

    def calm() -> None:
        cluster.power_switch.fail = cluster.power_switch.hang = 0.0

    cluster.world.after(duration, calm)
    return f"the fence device fails {cluster.power_switch.fail:.0%} of the time for {duration // SECOND} s"


def device_lies(cluster: PlannedCluster, luck: random.Random) -> str:
    """The device says off and does nothing. What follows for the liar's node cannot be prevented, only bounded to
    it."""
    cluster.power_switch.lie = 0.5
    duration = luck.randint(5, 20) * SECOND

    def calm() -> None:
        cluster.power_switch.lie = 0.0

    cluster.world.after(duration, calm)
    return f"the fence device lies for {duration // SECOND} s"


def leave(cluster: PlannedCluster, luck: random.Random) -> str:
    """An administrator stops the cluster on a node, and starts it again later."""
    name = _running(cluster, luck)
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
    """The cluster's software on a node is stopped and started again while its services run on in maintenance. Sometimes the
    administrator ends the maintenance before the software runs."""
    name = _running(cluster, luck)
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
    """No fault but work: an administrator empties a node, and takes it back."""
    name = _running(cluster, luck)
    if name is None:
        return ""
    by = luck.choice(sorted(cluster.nodes))
    cluster.set_standby(by, name, "on")
    cluster.world.after(luck.randint(2, 12) * SECOND, lambda: cluster.set_standby(by, name, "off"))
    return f"{name} is put into standby through {by}"


def cold_start_parted(cluster: PlannedCluster, luck: random.Random) -> str:
    """All machines lose power, and boot while no wire works: each finds itself alone, knowing nothing of the others."""
    cluster.excuse()
    for node in cluster.nodes.values():
        node.power_off()
        cluster.world.after(luck.randint(500, 6_000) * MILLISECOND, node.boot)
    cluster.network.partition(*([node.machine.id] for node in cluster.nodes.values()))
    duration = luck.randint(15, 45) * SECOND

    def heal() -> None:
        cluster.excuse()
        cluster.network.heal()

    cluster.world.after(duration, heal)
    return f"all machines boot, parted for {duration // SECOND} s"


def restart_in_action(cluster: PlannedCluster, luck: random.Random) -> str:
    """Starts take seconds; a service is moved; where it starts the manager is killed, and the administrator empties that
    node. What the former manager began must not end as a second owner."""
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
                cluster.excuse(victim)
                node.kill_manager()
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
    """Writes all the time on slow disks; in their midst the view changes; in the next writes all machines lose power."""
    names = sorted(cluster.nodes)
    slow_disk(cluster, luck)
    cluster.excuse()

    def write(times: int) -> None:
        for _ in range(times):
            cluster.ask_change(luck.choice(names))

    def turn() -> None:
        name = _running(cluster, luck)
        if name is not None and cluster.in_trouble:
            cluster.excuse()
            (cluster.nodes[name].kill_manager if luck.random() < 0.5 else cluster.nodes[name].kill_engine)()

    def dark() -> None:
        if cluster.in_trouble:
            blackout(cluster, luck)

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
    """A manager that stands still and cannot be killed (it waits for a device): the engine reports it absent."""
    name = _running(cluster, luck)
    if name is None or not cluster.nodes[name].manager_process.alive:
        return ""
    duration = luck.choice((11_000, 15_000, 19_500, 20_500, 24_000, 35_000)) * MILLISECOND
    cluster.excuse(name)
    cluster.nodes[name].stop_process("manager", duration, is_killable=False)
    cluster.world.after(duration, lambda: cluster.excuse(name))
    return f"the manager of {name} is stuck for {duration / SECOND:.1f} s"


def attributes(cluster: PlannedCluster, luck: random.Random) -> str:
    """No fault but work: an agent sets an attribute of a node."""
    by, name = luck.choice(sorted(cluster.nodes)), luck.choice(sorted(cluster.nodes))
    value = luck.choice(("1", "2", "++", "+=5", None))
    cluster.set_attribute(by, f"attribute-{luck.randint(1, 3)}", value, name)
    return f"an attribute of {name} is set to {value} through {by}"


def forced_write(cluster: PlannedCluster, luck: random.Random) -> str:
    """The operator writes without quorum: a fork by name, which may lose but not vanish."""
    name = _running(cluster, luck)
    if name is None or cluster.nodes[name].manager is None:
        return ""
    cluster.ask_change(name, forced=True)
    return f"a forced write through {name}"


def confirm(cluster: PlannedCluster, luck: random.Random) -> str:
    """The fence device is broken: the operator pulls a machine's plug, and tells the cluster so."""
    name = _running(cluster, luck)
    if name is None:
        return ""
    cluster.excuse(name)
    cluster.power_switch.fail = 1.0
    cluster.nodes[name].power_off()
    cluster.nodes[name].unplugged = True
    others = [other for other in sorted(cluster.nodes) if other != name]

    def tell() -> None:
        if not cluster.nodes[name].machine.is_on:
            cluster.confirm_off(luck.choice(others), name)

    def plug() -> None:
        cluster.excuse(name)
        cluster.power_switch.fail = 0.0
        cluster.nodes[name].unplugged = False
        cluster.nodes[name].boot()

    at = luck.randint(2, 10) * SECOND
    for _ in range(3):
        cluster.world.after(at, tell)
        at += luck.randint(1, 6) * SECOND
    cluster.world.after(at + luck.randint(5, 20) * SECOND, plug)
    return f"the fence device is broken; {name} is unplugged, and the operator says so"


FAULTS: dict[str, Fault] = {
    "power-cut": power_cut,
    "blackout": blackout,
    "disk-full": disk_full,
    "slow-disk": slow_disk,
    "kill-manager": kill_manager,
    "kill-engine": kill_engine,
    "stop-process": stop_process,
    "partition": partition,
    "one-way-cut": one_way_cut,
    "cut-link": cut_link,
    "bad-wire": bad_wire,
    "agent-trouble": agent_trouble,
    "service-dies": service_dies,
    "device-trouble": device_trouble,
    "device-lies": device_lies,
    "leave": leave,
    "standby": standby,
    "cold-start-parted": cold_start_parted,
    "restart-in-action": restart_in_action,
    "upheaval": upheaval,
    "stuck-manager": stuck_manager,
    "attributes": attributes,
    "forced-write": forced_write,
    "confirm": confirm,
    "upgrade": upgrade,
}
