"""Simulated faults on the nodes themselves: of their machines, their processes, their services and Corosync.

Each node runs a manager, an engine (membership and messaging), and a supervisor that restarts them. Each fault lasts
for `duration_ns`: `begin` applies it and `end` undoes it. `draw` creates one at random, and `fenceable_nodes` names the
nodes that the cluster may fence because of it.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from typing import Self

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.corosync import SimulatedCorosync
from quorate.simulation.engines.corosync_node import CorosyncSimulatedNode
from quorate.simulation.ground_truth import DISK_DELAY_RANGE_NS

from . import Fault, NodeFault


class PowerCut(NodeFault, frozen=True, kw_only=True):
    """A machine loses power, and boots when the fault ends. With `is_unplugged`, a fence device cannot switch it on in
    the meantime.
    """

    is_unplugged: bool = msgspec.field(default=False, name="is_cord_out")

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.all_nodes[self.node].is_unplugged |= self.is_unplugged
        cluster.all_nodes[self.node].power_off()

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.all_nodes[self.node].is_unplugged &= not self.is_unplugged
        cluster.all_nodes[self.node].boot()

    def with_random_fields(self, rng: random.Random) -> Self:
        return self.with_duration(rng.randint(1, 40) * SECOND)

    def format_trace_line(self) -> str:
        return f"{self.node} loses power for {self.duration_s} s"


class Blackout(Fault, frozen=True, kw_only=True):
    """All nodes lose power at once. Each boots after its own delay in `boot_delays_ns`."""

    boot_delays_ns: tuple[int, ...] = msgspec.field(name="off_ns")

    def begin(self, cluster: SimulatedCluster) -> None:
        for node, boot_delay_ns in zip(cluster.nodes.values(), self.boot_delays_ns, strict=True):
            node.power_off()
            cluster.world.after(boot_delay_ns, node.boot)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls(boot_delays_ns=tuple(rng.randint(1, 15_000) * MILLISECOND for _ in cluster.nodes))

    def format_trace_line(self) -> str:
        return "all machines lose power"


class DiskFull(NodeFault, frozen=True, kw_only=True):
    """A disk refuses every write, so its node must not acknowledge any change as stored."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].machine.disk.is_full = True

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].machine.disk.is_full = False

    def with_random_fields(self, rng: random.Random) -> Self:
        return self.with_duration(rng.randint(2, 20) * SECOND)

    def format_trace_line(self) -> str:
        return f"the disk of {self.node} is full for {self.duration_s} s"


class DiskStall(NodeFault, frozen=True, kw_only=True):
    """A disk keeps every write waiting, as a frozen file system does."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].machine.disk.is_stalled = True

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].thaw_disk()


class SlowDisk(Fault, frozen=True, kw_only=True):
    """The disks of some nodes are slow. `write_time_range_ns` is the minimum and maximum time of each write."""

    nodes: tuple[str, ...]
    write_time_range_ns: tuple[int, int] = msgspec.field(default=(20 * MILLISECOND, 900 * MILLISECOND), name="write_ns")

    def begin(self, cluster: SimulatedCluster) -> None:
        for name in self.nodes:
            cluster.nodes[name].machine.disk.delay_range_ns = self.write_time_range_ns

    def end(self, cluster: SimulatedCluster) -> None:
        for name in self.nodes:
            cluster.nodes[name].machine.disk.delay_range_ns = DISK_DELAY_RANGE_NS

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls(nodes=tuple(cluster.nodes), duration_ns=rng.randint(5, 30) * SECOND)

    def format_trace_line(self) -> str:
        return f"all disks are slow for {self.duration_s} s"


class MachinePause(NodeFault, frozen=True, kw_only=True):
    """A whole machine is frozen for `duration_ns`, including the process that feeds its watchdog.

    In a paused virtual machine the watchdog is frozen too, and possibly the clock.
    """

    pauses_watchdog: bool = msgspec.field(default=False, name="with_watchdog")
    pauses_clock: bool = msgspec.field(default=False, name="with_clock")

    def begin(self, cluster: SimulatedCluster) -> None:
        assert self.duration_ns is not None
        node = cluster.nodes[self.node]
        if node.is_paused or not all(process.is_alive for process in node.processes.values()):
            return  # Skip the pause, because a pending restart of a process would run in the middle of it.
        node.pause(self.duration_ns, with_watchdog=self.pauses_watchdog, with_clock=self.pauses_clock)
        cluster.notify(
            lambda observer: observer.on_paused(
                self.node, with_watchdog=self.pauses_watchdog, with_clock=self.pauses_clock
            )
        )

    def format_trace_line(self) -> str:
        suffix = ", with its watchdog" * self.pauses_watchdog + " and its clock" * self.pauses_clock
        return f"{self.node} is paused for {(self.duration_ns or 0) / SECOND:.1f} s{suffix}"


class GuestSuspension(NodeFault, frozen=True, kw_only=True):
    """A hypervisor saves a guest's memory, and reports it as off. A fence device that switches it on resumes it."""

    def begin(self, cluster: SimulatedCluster) -> None:
        node = cluster.nodes[self.node]
        if not node.is_paused and all(process.is_alive for process in node.processes.values()):
            node.suspend()
            cluster.notify(lambda observer: observer.on_paused(self.node, with_watchdog=True, with_clock=False))

    def end(self, cluster: SimulatedCluster) -> None:
        if (node := cluster.nodes[self.node]).machine.is_suspended:
            node.resume()


class WatchdogMissing(NodeFault, frozen=True, kw_only=True):
    """A node that boots during this fault has no watchdog device."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].feeder.is_watchdog_missing = True

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].feeder.is_watchdog_missing = False

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()


class ClockAhead(NodeFault, frozen=True, kw_only=True):
    """The wall clock of a node jumps ahead."""

    ahead_s: int

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].clock_ahead_s = self.ahead_s

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].clock_ahead_s = 0

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return ()


class KillManager(NodeFault, frozen=True, kw_only=True):
    """The manager gets SIGKILL, and the supervisor restarts it."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].kill_manager()

    def format_trace_line(self) -> str:
        return f"kill -9 of the manager on {self.node}"


class KillEngine(NodeFault, frozen=True, kw_only=True):
    """The engine gets SIGKILL, and the supervisor restarts it."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.nodes[self.node].kill_engine()

    def format_trace_line(self) -> str:
        return f"kill -9 of the engine on {self.node}"


class KillRemoteDaemon(NodeFault, frozen=True, kw_only=True):
    """The daemon of a remote node gets SIGKILL. In a container, this stops the container."""

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.remotes[self.node].kill_daemon()


class StopProcess(NodeFault, frozen=True, kw_only=True):
    """A process gets SIGSTOP, and SIGCONT after `duration_ns`. `process_name` is "engine", "manager", or "both" for a
    paused machine.
    """

    process_name: str = msgspec.field(default="both", name="which")
    # False if the manager is blocked on a device, so that the supervisor cannot kill it.
    is_killable: bool = True

    def begin(self, cluster: SimulatedCluster) -> None:
        assert self.duration_ns is not None
        cluster.nodes[self.node].stop_process(self.process_name, self.duration_ns, self.is_killable)

    def with_random_fields(self, rng: random.Random) -> Self:
        process_name = rng.choice(("engine", "manager", "both"))
        return msgspec.structs.replace(
            self,
            process_name=process_name,
            duration_ns=rng.choice((300, 900, 1500, 3000, 5000, 12_000, 25_000)) * MILLISECOND,
        )

    def format_trace_line(self) -> str:
        return f"{self.process_name} of {self.node} stands still for {(self.duration_ns or 0) / SECOND:.1f} s"


class AgentTrouble(Fault, frozen=True, kw_only=True):
    """All agents fail and hang with these probabilities. This affects only the agents of the `random_faults` campaign."""

    fail_probability: float = msgspec.field(name="fail")
    hang_probability: float = msgspec.field(name="hang")

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.agent_faults.fail_probability, cluster.agent_faults.hang_probability = (
            self.fail_probability,
            self.hang_probability,
        )

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.agent_faults.fail_probability = cluster.agent_faults.hang_probability = 0.0

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls(
            fail_probability=rng.choice((0.05, 0.3)),
            hang_probability=rng.choice((0.0, 0.1, 0.3)),
            duration_ns=rng.randint(5, 30) * SECOND,
        )

    def format_trace_line(self) -> str:
        return f"agents fail {self.fail_probability:.0%} and hang {self.hang_probability:.0%} of the time for {self.duration_s} s"


class SlowStops(Fault, frozen=True, kw_only=True):
    """Each stop of a running service takes `stop_ns`. This affects only the agents of the `random_faults` campaign."""

    stop_ns: int

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.agent_faults.stop_ns = self.stop_ns

    def end(self, cluster: SimulatedCluster) -> None:
        cluster.agent_faults.stop_ns = 0


class ActionsFail(NodeFault, frozen=True, kw_only=True):
    """Some operations of one resource always fail, or hang, on one node. This does not affect the agents of the
    `random_faults` campaign.
    """

    resource: str
    operations: tuple[str, ...]
    hangs: bool = False

    def _affected_actions(self, cluster: SimulatedCluster) -> set[tuple[str, str, str]]:
        return cluster.agents.hanging_actions if self.hangs else cluster.agents.failing_actions

    def begin(self, cluster: SimulatedCluster) -> None:
        self._affected_actions(cluster).update((self.node, self.resource, operation) for operation in self.operations)

    def end(self, cluster: SimulatedCluster) -> None:
        self._affected_actions(cluster).difference_update(
            (self.node, self.resource, operation) for operation in self.operations
        )


class ServiceDies(NodeFault, frozen=True, kw_only=True):
    """A service crashes, and its monitor must detect that."""

    resource: str

    def begin(self, cluster: SimulatedCluster) -> None:
        cluster.crash_service(self.node, self.resource)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        candidates = [
            cls(node=name, resource=resource)
            for name, node in cluster.all_nodes.items()
            for resource in sorted(node.machine.services)
        ]
        return rng.choice(candidates) if candidates else None

    def format_trace_line(self) -> str:
        return f"{self.resource} dies on {self.node}"


def _corosync_node(cluster: SimulatedCluster, name: str) -> CorosyncSimulatedNode:
    node = cluster.nodes[name]
    assert isinstance(node, CorosyncSimulatedNode)
    return node


class KillCorosync(NodeFault, frozen=True, kw_only=True):
    """Corosync gets SIGKILL on one node."""

    def begin(self, cluster: SimulatedCluster) -> None:
        _corosync_node(cluster, self.node).kill_corosync()

    def fenceable_nodes(self, cluster: SimulatedCluster) -> Collection[str]:
        return cluster.all_nodes  # The ring forms twice, so other nodes may briefly be separated too.

    def format_trace_line(self) -> str:
        return f"kill -9 of Corosync on {self.node}"


class KillEveryCorosync(Fault, frozen=True, kw_only=True):
    """Corosync gets SIGKILL on all running nodes, on each after its own delay."""

    delays_ns: dict[str, int] = msgspec.field(name="after_ns")

    def begin(self, cluster: SimulatedCluster) -> None:
        for name, delay_ns in self.delays_ns.items():
            cluster.world.schedule_fault_step(delay_ns, _corosync_node(cluster, name).kill_corosync)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self | None:
        delays_ns = {
            name: rng.randint(0, 300) * MILLISECOND
            for name, node in sorted(cluster.nodes.items())
            if node.machine.is_on
        }
        return cls(delays_ns=delays_ns) if delays_ns else None

    def format_trace_line(self) -> str:
        return "kill -9 of Corosync on all nodes"


class StopCorosync(StopProcess, frozen=True, kw_only=True):
    """Only Corosync gets SIGSTOP. The engine blocks at its next call to it."""

    process_name: str = msgspec.field(default="corosync", name="which")

    def with_random_fields(self, rng: random.Random) -> Self:
        return self.with_duration(rng.choice((300, 900, 1500, 3000, 5000, 12_000)) * MILLISECOND)

    def format_trace_line(self) -> str:
        return f"Corosync of {self.node} stands still for {(self.duration_ns or 0) / SECOND:.1f} s"


class QuorumDeviceVeto(Fault, frozen=True, kw_only=True):
    """A quorum device withdraws its vote, so no node may do anything that needs quorum."""

    def begin(self, cluster: SimulatedCluster) -> None:
        assert isinstance(cluster.engine, SimulatedCorosync)
        cluster.engine.set_veto(True)

    def end(self, cluster: SimulatedCluster) -> None:
        assert isinstance(cluster.engine, SimulatedCorosync)
        cluster.engine.set_veto(False)

    @classmethod
    def draw(cls, cluster: SimulatedCluster, rng: random.Random) -> Self:
        return cls(duration_ns=rng.randint(1, 20) * SECOND)

    def format_trace_line(self) -> str:
        return f"votequorum says no for {self.duration_s} s"
