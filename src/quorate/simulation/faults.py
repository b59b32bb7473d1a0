"""The faults of a simulated cluster. Each is defined once, here, and has a row in `FAULTS`.

A fault is a value: `PowerCut(node="n2", ns=5 * SECOND).inject(cluster)`. Campaigns, `quorate prove`, `quorate what-if` and tests all
inject these values. Campaigns can also draw them by the seed. docs/extending.md says how to add one.
"""

from __future__ import annotations

import enum
import itertools
import random
from collections.abc import Collection
from typing import Self

import msgspec

from quorate.model.arbiters import Nature, Verdict
from quorate.model.ids import MILLISECOND, SECOND

from .cluster import SimulatedCluster
from .engines.corosync import SimulatedCorosync
from .engines.corosync_node import CorosyncSimulatedNode
from .ground_truth import DISK_DELAY_NS


class Fault(msgspec.Struct, frozen=True, kw_only=True):
    """Something that goes wrong. It ends by itself after `ns`; with None it lasts until somebody calls `mend`."""

    ns: int | None = None

    def inject(self, cluster: SimulatedCluster) -> None:
        """Lets the fault happen at once."""
        self.begin(cluster)
        self._excuse(cluster)
        if self.ns is not None:
            cluster.world.after(self.ns, lambda: self.mend(cluster))

    def mend(self, cluster: SimulatedCluster) -> None:
        self.end(cluster)
        self._excuse(cluster)

    def _excuse(self, cluster: SimulatedCluster) -> None:
        if nodes := self.hits(cluster):
            cluster.excuse(*nodes)

    @property
    def seconds(self) -> int:
        return (self.ns or 0) // SECOND

    def begin(self, cluster: SimulatedCluster) -> None:
        """Does the damage."""
        raise NotImplementedError

    def end(self, cluster: SimulatedCluster) -> None:
        """Undoes the damage, if the cluster cannot do that by itself."""

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        """The nodes that may be fenced because of this fault. To fence any other node is a violation."""
        return cluster.places

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        """Draws such a fault, or None if none can happen at present. Only a fault that a campaign draws needs `draw` and `text`."""
        raise NotImplementedError

    def text(self) -> str:
        """The fault's line in the trace."""
        raise NotImplementedError


class NodeFault(Fault, frozen=True, kw_only=True):
    """A fault of one node, which alone may be fenced for it."""

    node: str

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return (self.node,)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        node = running_node(cluster, luck)
        return None if node is None else cls(node=node).drawn(luck)

    def drawn(self, luck: random.Random) -> Self:
        """Draws all other fields of the fault, after its node."""
        return self

    def lasting(self, ns: int) -> Self:
        return msgspec.structs.replace(self, ns=ns)


def running_node(cluster: SimulatedCluster, luck: random.Random) -> str | None:
    """Draws a node that has power."""
    names = [name for name, node in sorted(cluster.nodes.items()) if node.machine.is_on]
    return luck.choice(names) if names else None


def some_arbiter(cluster: SimulatedCluster, luck: random.Random) -> str | None:
    names = list(cluster.arbiters.models)
    return luck.choice(names) if names else None


# ---- machines -----------------------------------------------------------------------------------------------------------


class PowerCut(NodeFault, frozen=True, kw_only=True):
    """A machine loses its power, and boots at the end. While the cord is out, a fence device cannot switch it on."""

    is_cord_out: bool = False

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.places[self.node].unplugged |= self.is_cord_out
        cluster.places[self.node].power_off()

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.places[self.node].unplugged &= not self.is_cord_out
        cluster.places[self.node].boot()

    def drawn(self, luck: random.Random) -> Self:
        return self.lasting(luck.randint(1, 40) * SECOND)

    def text(self) -> str:
        return f"{self.node} loses power for {self.seconds} s"


class Blackout(Fault, frozen=True, kw_only=True):
    """All nodes lose their power at once. Each boots after its own time in `off_ns`."""

    off_ns: tuple[int, ...]

    def begin(self, cluster: SimulatedCluster) -> None:
        for node, off_ns in zip(cluster.nodes.values(), self.off_ns, strict=True):
            node.power_off()
            cluster.world.after(off_ns, node.boot)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls(off_ns=tuple(luck.randint(1, 15_000) * MILLISECOND for _ in cluster.nodes))

    def text(self) -> str:
        return "all machines lose power"


class DiskFull(NodeFault, frozen=True, kw_only=True):
    """A disk refuses every write, so its node must not acknowledge anything."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].machine.disk.is_full = True

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].machine.disk.is_full = False

    def drawn(self, luck: random.Random) -> Self:
        return self.lasting(luck.randint(2, 20) * SECOND)

    def text(self) -> str:
        return f"the disk of {self.node} is full for {self.seconds} s"


class SlowDisk(Fault, frozen=True, kw_only=True):
    """The disks of some nodes are slow. `write_ns` is the least and the most time for each write."""

    nodes: tuple[str, ...]
    write_ns: tuple[int, int] = (20 * MILLISECOND, 900 * MILLISECOND)

    def begin(self, cluster: SimulatedCluster) -> None:
        for name in self.nodes:
            cluster.nodes[name].machine.disk.delay_ns = self.write_ns

    def end(self, cluster: SimulatedCluster) -> None:
        for name in self.nodes:
            cluster.nodes[name].machine.disk.delay_ns = DISK_DELAY_NS

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls(nodes=tuple(cluster.nodes), ns=luck.randint(5, 30) * SECOND)

    def text(self) -> str:
        return f"all disks are slow for {self.seconds} s"


class ClockAhead(NodeFault, frozen=True, kw_only=True):
    """The wall clock of a node jumps ahead."""

    ahead_s: int

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].ahead_s = self.ahead_s

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].ahead_s = 0

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()


# ---- processes ----------------------------------------------------------------------------------------------------------


class KillManager(NodeFault, frozen=True, kw_only=True):
    """The manager gets SIGKILL, and the supervisor starts it again."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].kill_manager()

    def text(self) -> str:
        return f"kill -9 of the manager on {self.node}"


class KillEngine(NodeFault, frozen=True, kw_only=True):
    """The engine gets SIGKILL, and the supervisor starts it again."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].kill_engine()

    def text(self) -> str:
        return f"kill -9 of the engine on {self.node}"


class KillRemoteDaemon(NodeFault, frozen=True, kw_only=True):
    """The daemon of a remote node gets SIGKILL. In a container, this ends the container."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.remotes[self.node].kill_daemon()


class StopProcess(NodeFault, frozen=True, kw_only=True):
    """A process gets SIGSTOP, and SIGCONT after `ns`. `which` is "engine", "manager", or "both" for a machine that is paused."""

    which: str = "both"
    is_killable: bool = True  # False: the manager waits for a device, and the supervisor cannot kill it

    def begin(self, cluster: SimulatedCluster) -> None:
        assert self.ns is not None
        cluster.nodes[self.node].stop_process(self.which, self.ns, self.is_killable)

    def drawn(self, luck: random.Random) -> Self:
        which = luck.choice(("engine", "manager", "both"))
        return msgspec.structs.replace(self, which=which, ns=luck.choice((300, 900, 1500, 3000, 5000, 12_000, 25_000)) * MILLISECOND)

    def text(self) -> str:
        return f"{self.which} of {self.node} stands still for {(self.ns or 0) / SECOND:.1f} s"


# ---- the network --------------------------------------------------------------------------------------------------------


class Partition(Fault, frozen=True, kw_only=True):
    """Only the nodes of one side reach each other. Its end mends the whole network."""

    sides: tuple[tuple[str, ...], ...]

    @classmethod
    def around(cls, cluster: SimulatedCluster, side: Collection[str], ns: int | None = None) -> Self:
        """The partition between some nodes and all others."""
        return cls(sides=(tuple(side), tuple(name for name in cluster.nodes if name not in side)), ns=ns)

    @classmethod
    def of_all(cls, cluster: SimulatedCluster, ns: int | None = None) -> Self:
        """The partition in which every node is alone."""
        return cls(sides=tuple((name,) for name in cluster.nodes), ns=ns)

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.network.partition(*([cluster.nodes[name].id for name in side] for side in self.sides))
        cluster.wires_changed()

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.network.heal()
        cluster.wires_changed()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        names = sorted(cluster.nodes)
        luck.shuffle(names)
        cut = luck.randint(1, max(1, len(names) - 1))
        return cls(sides=(tuple(names[:cut]), tuple(names[cut:])), ns=luck.randint(1, 40) * SECOND)

    def text(self) -> str:
        return f"{' | '.join(' '.join(side) for side in self.sides)} for {self.seconds} s"


class OneWayCut(Fault, frozen=True, kw_only=True):
    """Nothing gets from the first node of each pair in `ways` to the second. `links`: on which links; None means all."""

    ways: tuple[tuple[str, str], ...]
    links: tuple[str, ...] | None = None

    def _wires(self, cluster: SimulatedCluster) -> list[tuple[int, int, str]]:
        links = cluster.network.links if self.links is None else self.links
        return [(cluster.nodes[source].id, cluster.nodes[target].id, link) for source, target in self.ways for link in links]

    def begin(self, cluster: SimulatedCluster) -> None:
        for wire in self._wires(cluster):
            cluster.network.cut(*wire)
        cluster.wires_changed()

    def end(self, cluster: SimulatedCluster) -> None:
        for wire in self._wires(cluster):
            cluster.network.mend(*wire)
        cluster.wires_changed()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        source, target = luck.sample(sorted(cluster.nodes), 2)
        return cls(ways=((source, target),), ns=luck.randint(1, 30) * SECOND)

    def text(self) -> str:
        return ", ".join(f"nothing from {source} reaches {target}" for source, target in self.ways) + f" for {self.seconds} s"


class CutLink(OneWayCut, frozen=True, kw_only=True):
    """Links are cut between all nodes. Nobody may be fenced while another link works."""

    @classmethod
    def of(cls, cluster: SimulatedCluster, links: Collection[str], ns: int | None = None) -> Self:
        return cls(ways=tuple(itertools.permutations(cluster.nodes, 2)), links=tuple(links), ns=ns)

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        is_parted = any(cluster.network.unreachable_since(source, target) is not None for source, target, _ in self._wires(cluster))
        return cluster.places if is_parted else ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls.of(cluster, (luck.choice(cluster.network.links),), luck.randint(1, 30) * SECOND)

    def text(self) -> str:
        return f"link {' '.join(self.links or ())} is cut for {self.seconds} s"


class BadWire(Fault, frozen=True, kw_only=True):
    """Links lose, duplicate and reorder packets, with these three chances. The fast model of an engine has no packets."""

    chances: dict[str, tuple[float, float, float]]

    def begin(self, cluster: SimulatedCluster) -> None:
        for link, chances in self.chances.items():
            conditions = cluster.network.conditions[link]
            conditions.loss, conditions.duplicate, conditions.reorder = chances

    def end(self, cluster: SimulatedCluster) -> None:
        BadWire(chances=dict.fromkeys(self.chances, (0.0, 0.0, 0.0))).begin(cluster)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        links = cluster.network.links if luck.random() < 0.5 else (luck.choice(cluster.network.links),)
        chances = {link: (luck.choice((0.01, 0.1, 0.3)), luck.choice((0.0, 0.1)), luck.choice((0.0, 0.2))) for link in links}
        return cls(chances=chances, ns=luck.randint(5, 40) * SECOND)

    def text(self) -> str:
        return f"{' '.join(self.chances)} lose and reorder for {self.seconds} s"


class SlowLine(NodeFault, frozen=True, kw_only=True):
    """The line of a node is so slow that its manager's messages wait for `ns`. It needs the fast model of an engine."""

    def begin(self, cluster: SimulatedCluster) -> None:
        assert self.ns is not None
        cluster.views.crowd(cluster.nodes[self.node].id, self.ns)

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()


class RemoteCut(NodeFault, frozen=True, kw_only=True):
    """No member reaches a remote node."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.remotes[self.node].is_plugged = False
        cluster.calls.fell_silent(cluster.remotes[self.node])

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.remotes[self.node].is_plugged = True


# ---- services and fence devices -----------------------------------------------------------------------------------------


class AgentTrouble(Fault, frozen=True, kw_only=True):
    """All agents fail and hang by chance. Only the agents of `random_faults` do this."""

    fail: float
    hang: float

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.agent_faults.fail, cluster.agent_faults.slow = self.fail, self.hang

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.agent_faults.fail = cluster.agent_faults.slow = 0.0

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls(fail=luck.choice((0.05, 0.3)), hang=luck.choice((0.0, 0.1, 0.3)), ns=luck.randint(5, 30) * SECOND)

    def text(self) -> str:
        return f"agents fail {self.fail:.0%} and hang {self.hang:.0%} of the time for {self.seconds} s"


class ActionsFail(NodeFault, frozen=True, kw_only=True):
    """Some operations of one resource always fail on one node, or hang. The agents of `random_faults` do not do this."""

    resource: str
    operations: tuple[str, ...]
    hangs: bool = False

    def _troubled(self, cluster: SimulatedCluster) -> set[tuple[str, str, str]]:
        return cluster.agents.hanging if self.hangs else cluster.agents.failing

    def begin(self, cluster: SimulatedCluster) -> None:
        self._troubled(cluster).update((self.node, self.resource, operation) for operation in self.operations)

    def end(self, cluster: SimulatedCluster) -> None:
        self._troubled(cluster).difference_update((self.node, self.resource, operation) for operation in self.operations)


class ServiceDies(NodeFault, frozen=True, kw_only=True):
    """A service ends by itself, and its monitor must find that out."""

    resource: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.dies(self.node, self.resource)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        running = [cls(node=name, resource=each) for name, node in cluster.places.items() for each in sorted(node.machine.services)]
        return luck.choice(running) if running else None

    def text(self) -> str:
        return f"{self.resource} dies on {self.node}"


class DeviceTrouble(Fault, frozen=True, kw_only=True):
    """The power switch fails and hangs with these chances."""

    fail: float = 0.0
    hang: float = 0.0

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.power_switch.fail, cluster.power_switch.hang = self.fail, self.hang

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.power_switch.fail = cluster.power_switch.hang = 0.0

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls(fail=luck.choice((0.3, 1.0)), hang=luck.choice((0.0, 0.3)), ns=luck.randint(5, 40) * SECOND)

    def text(self) -> str:
        return f"the fence device fails {self.fail:.0%} of the time for {self.seconds} s"


class DeviceLies(Fault, frozen=True, kw_only=True):
    """The power switch says "off" and does nothing, in half of the cases. No cluster can prevent a second owner on that node."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.power_switch.lie = 0.5

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.power_switch.lie = 0.0

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls(ns=luck.randint(5, 20) * SECOND)

    def text(self) -> str:
        return f"the fence device lies for {self.seconds} s"


# ---- Corosync -----------------------------------------------------------------------------------------------------------


def _corosync_node(cluster: SimulatedCluster, name: str) -> CorosyncSimulatedNode:
    node = cluster.nodes[name]
    assert isinstance(node, CorosyncSimulatedNode)
    return node


class KillCorosync(NodeFault, frozen=True, kw_only=True):
    """Corosync gets SIGKILL on one node."""

    def begin(self, cluster: SimulatedCluster) -> None:
        _corosync_node(cluster, self.node).kill_corosync()

    def hits(self, cluster: SimulatedCluster) -> Collection[str]:
        return cluster.places  # the ring is formed twice: others may part for a moment, too

    def text(self) -> str:
        return f"kill -9 of Corosync on {self.node}"


class KillEveryCorosync(Fault, frozen=True, kw_only=True):
    """Corosync gets SIGKILL on all running nodes, on each after its own time."""

    after_ns: dict[str, int]

    def begin(self, cluster: SimulatedCluster) -> None:
        for name, after_ns in self.after_ns.items():
            cluster.world.after(after_ns, _corosync_node(cluster, name).kill_corosync)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        after_ns = {name: luck.randint(0, 300) * MILLISECOND for name, node in sorted(cluster.nodes.items()) if node.machine.is_on}
        return cls(after_ns=after_ns) if after_ns else None

    def text(self) -> str:
        return "kill -9 of Corosync on all nodes"


class StopCorosync(StopProcess, frozen=True, kw_only=True):
    """Corosync alone gets SIGSTOP. Its engine waits for it at the next call."""

    which: str = "corosync"

    def drawn(self, luck: random.Random) -> Self:
        return self.lasting(luck.choice((300, 900, 1500, 3000, 5000, 12_000)) * MILLISECOND)

    def text(self) -> str:
        return f"Corosync of {self.node} stands still for {(self.ns or 0) / SECOND:.1f} s"


class Veto(Fault, frozen=True, kw_only=True):
    """A quorum device takes its vote back, so nobody may do what needs quorum."""

    def begin(self, cluster: SimulatedCluster) -> None:
        assert isinstance(cluster.engine, SimulatedCorosync)
        cluster.engine.veto(True)

    def end(self, cluster: SimulatedCluster) -> None:
        assert isinstance(cluster.engine, SimulatedCorosync)
        cluster.engine.veto(False)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self:
        return cls(ns=luck.randint(1, 20) * SECOND)

    def text(self) -> str:
        return f"votequorum says no for {self.seconds} s"


# ---- arbiters -----------------------------------------------------------------------------------------------------------


class ArbiterDown(Fault, frozen=True, kw_only=True):
    """An arbiter answers nobody, and is restarted at the end."""

    arbiter: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].is_down = True

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].restart(cluster.world.now)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        arbiter = some_arbiter(cluster, luck)
        return None if arbiter is None else cls(arbiter=arbiter, ns=luck.randint(1, 60) * SECOND)

    def text(self) -> str:
        return f"{self.arbiter} is down for {self.seconds} s"


class ArbiterRestart(Fault, frozen=True, kw_only=True):
    """An arbiter is restarted. It grants nothing until all its leases have run out."""

    arbiter: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].restart(cluster.world.now)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        arbiter = some_arbiter(cluster, luck)
        return None if arbiter is None else cls(arbiter=arbiter)

    def text(self) -> str:
        return f"{self.arbiter} is restarted"


class ArbiterSlow(Fault, frozen=True, kw_only=True):
    """An arbiter needs `slow_ms` more for each answer."""

    arbiter: str
    slow_ms: int

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].slow_ns = self.slow_ms * MILLISECOND

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].slow_ns = 0

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        if (arbiter := some_arbiter(cluster, luck)) is None:
            return None
        return cls(arbiter=arbiter, slow_ms=luck.choice((300, 1_500, 1_990, 2_500, 7_000)), ns=luck.randint(3, 40) * SECOND)

    def text(self) -> str:
        return f"{self.arbiter} takes {self.slow_ms} ms for {self.seconds} s"


class ArbiterCut(Fault, frozen=True, kw_only=True):
    """One node does not reach an arbiter, as if it were behind another switch."""

    arbiter: str
    node: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].cut.add(self.node)

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].cut.discard(self.node)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        if (arbiter := some_arbiter(cluster, luck)) is None:
            return None
        return cls(arbiter=arbiter, node=luck.choice(sorted(cluster.nodes)), ns=luck.randint(3, 40) * SECOND)

    def text(self) -> str:
        return f"{self.node} does not reach {self.arbiter} for {self.seconds} s"


class ArbiterLies(Fault, frozen=True, kw_only=True):
    """An arbiter that can object does so to one node without a reason, or is silent to it."""

    arbiter: str
    node: str
    says: Verdict

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].says[self.node] = self.says

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.arbiters.models[self.arbiter].says.pop(self.node, None)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, luck: random.Random) -> Self | None:
        vetoing = [name for name, model in cluster.arbiters.models.items() if model.arbiter.nature is Nature.VETO]
        if not vetoing:
            return None
        arbiter, node = luck.choice(vetoing), luck.choice(sorted(cluster.nodes))
        says = luck.choice((Verdict.OBJECTS, Verdict.OBJECTS, Verdict.SILENT))
        return cls(arbiter=arbiter, node=node, says=says, ns=luck.randint(3, 40) * SECOND)

    def text(self) -> str:
        return f"{self.arbiter} says {self.says.value} to {self.node} for {self.seconds} s"


# ---- the table ----------------------------------------------------------------------------------------------------------


class Campaign(enum.Flag):
    """The campaigns that draw a fault by the seed. Scenarios, `prove` and tests can inject every fault."""

    NONE = 0
    RANDOM = enum.auto()  # quorate simulate
    DAILY = enum.auto()  # quorate simulate --daily; its clusters have neither Corosync nor an arbiter


class Needs(enum.Enum):
    """What a cluster must have for a fault to happen."""

    NOTHING = enum.auto()
    COROSYNC = enum.auto()
    ARBITER = enum.auto()


class FaultRow(msgspec.Struct, frozen=True):
    fault: type[Fault]
    drawn_by: Campaign
    needs: Needs = Needs.NOTHING


# The order counts: with another one, every seed draws other faults.
FAULTS: dict[str, FaultRow] = {
    "power-cut": FaultRow(PowerCut, Campaign.RANDOM),
    "blackout": FaultRow(Blackout, Campaign.RANDOM),
    "disk-full": FaultRow(DiskFull, Campaign.RANDOM | Campaign.DAILY),
    "slow-disk": FaultRow(SlowDisk, Campaign.RANDOM),
    "clock-ahead": FaultRow(ClockAhead, Campaign.NONE),
    "kill-manager": FaultRow(KillManager, Campaign.RANDOM),
    "kill-engine": FaultRow(KillEngine, Campaign.RANDOM),
    "kill-remote-daemon": FaultRow(KillRemoteDaemon, Campaign.NONE),
    "stop-process": FaultRow(StopProcess, Campaign.RANDOM),
    "partition": FaultRow(Partition, Campaign.RANDOM),
    "one-way-cut": FaultRow(OneWayCut, Campaign.RANDOM | Campaign.DAILY),
    "cut-link": FaultRow(CutLink, Campaign.RANDOM),
    "bad-wire": FaultRow(BadWire, Campaign.RANDOM),
    "slow-line": FaultRow(SlowLine, Campaign.NONE),
    "remote-cut": FaultRow(RemoteCut, Campaign.NONE),
    "agent-trouble": FaultRow(AgentTrouble, Campaign.RANDOM),
    "actions-fail": FaultRow(ActionsFail, Campaign.NONE),
    "service-dies": FaultRow(ServiceDies, Campaign.RANDOM),
    "device-trouble": FaultRow(DeviceTrouble, Campaign.RANDOM),
    "device-lies": FaultRow(DeviceLies, Campaign.RANDOM),
    "kill-corosync": FaultRow(KillCorosync, Campaign.RANDOM, Needs.COROSYNC),
    "kill-every-corosync": FaultRow(KillEveryCorosync, Campaign.RANDOM, Needs.COROSYNC),
    "stop-corosync": FaultRow(StopCorosync, Campaign.RANDOM, Needs.COROSYNC),
    "veto": FaultRow(Veto, Campaign.RANDOM, Needs.COROSYNC),
    "arbiter-down": FaultRow(ArbiterDown, Campaign.RANDOM, Needs.ARBITER),
    "arbiter-restart": FaultRow(ArbiterRestart, Campaign.RANDOM, Needs.ARBITER),
    "arbiter-slow": FaultRow(ArbiterSlow, Campaign.RANDOM, Needs.ARBITER),
    "arbiter-cut": FaultRow(ArbiterCut, Campaign.RANDOM, Needs.ARBITER),
    "arbiter-lies": FaultRow(ArbiterLies, Campaign.RANDOM, Needs.ARBITER),
}
