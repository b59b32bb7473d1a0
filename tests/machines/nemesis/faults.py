"""Inject faults into a lab, and repair them."""

from __future__ import annotations

import contextlib
import os
import resource
import signal
from collections.abc import Iterable, Iterator, Mapping, Sequence

from quorate.base import pidfds
from quorate.lab import Laboratory
from quorate.lab.plan import CLIENT_NAME
from tests.cluster.third_party import THIRD

from .state_disks import StateDisks
from .steps import Fault, Kind

# A word of each daemon's command line. The supervisor's is also in those of its forks, so it is found as their parent.
DAEMONS = {
    "manager": "quorated",
    "scheduler": "quorate-scheduler",
    "engine": "quorate.host.engine.heartbeat",
    "feeder": "quorate.host.watchdog.feeder",
    "disk": "quorate.host.disk.service",
}
_PULLED_NETWORKS = {Kind.CABLES_PULLED: ("net0", "net1"), Kind.NIC_LOSS: ("net0",)}


class Injector:
    """The active faults of one lab.

    They may overlap: a cable or a machine works again when the last fault on it is repaired.
    """

    def __init__(
        self,
        lab: Laboratory,
        *,
        heartbeat_networks: Sequence[str] = ("net1",),
        daemons: Mapping[str, str] = DAEMONS,
        has_quorum_disk: bool = False,
        has_dead_switch: bool = False,
        state_disks: StateDisks | None = None,
    ) -> None:
        self._state_disks = state_disks
        self._lab, self._heartbeat_networks, self._daemons = lab, heartbeat_networks, daemons
        self._has_quorum_disk, self._has_dead_switch = has_quorum_disk, has_dead_switch
        self._extra_drops: list[set[tuple[str, str, str]]] = []
        self.lasting: list[Fault] = []
        self._frozen: dict[
            Fault, list[int]
        ] = {}  # file descriptors of processes: the PID of one that dies may be used again
        self._dropped: set[tuple[str, str, str]] = set()
        self._set_switch_mode()

    def inject(self, fault: Fault) -> bool:
        """Inject the fault. Return False if there is no target, as when the daemon's node is off."""
        match fault.kind:
            case Kind.POWER_CUT:
                self._lab.unplug_power(fault.node)
            case Kind.ARBITER_CRASH:
                self._lab.unplug_power(THIRD)
            case Kind.CABLES_PULLED | Kind.NIC_LOSS:
                self._lab.cut(fault.node, *_PULLED_NETWORKS[fault.kind])
            case Kind.PAUSE:
                self._lab.pause(fault.node)
            case Kind.DISK_STALL | Kind.DISK_FAILURE:
                assert self._state_disks is not None
                self._state_disks.inject(fault)
            case Kind.KILL | Kind.FREEZE:
                if not self._signal_daemon(fault):
                    return False
        self.lasting.append(fault)
        self._apply(fault)
        return True

    def repair(self, fault: Fault) -> None:
        if fault not in self.lasting:
            return
        self.lasting.remove(fault)
        self._apply(fault)
        match fault.kind:
            case Kind.POWER_CUT:
                self._lab.power_on(fault.node)
            case Kind.ARBITER_CRASH:
                self._lab.power_on(THIRD)
            case Kind.CABLES_PULLED | Kind.NIC_LOSS:
                self._plug_in(fault)
            case Kind.PAUSE if self._lab.state(fault.node)["runs"]:
                self._lab.resume(fault.node)
            case Kind.DISK_STALL | Kind.DISK_FAILURE:
                assert self._state_disks is not None
                self._state_disks.repair(fault)
            case Kind.FREEZE:
                _send(self._frozen.pop(fault), signal.SIGCONT)
            case Kind.KILL if fault.value == "supervisor":
                self._reboot_if_stopped(fault.node)

    @contextlib.contextmanager
    def drop_paths(self, paths: Iterable[tuple[str, str, str]]) -> Iterator[None]:
        """Drop the frames on these paths, in addition to those that the active faults drop."""
        self._extra_drops.append(extra_paths := set(paths))
        self._drop_frames()
        yield
        self._extra_drops.remove(extra_paths)
        self._drop_frames()

    def limit_disk_writes(self) -> None:
        """Make the quorum disk refuse the writes of the nodes that are cut off from it. Call this often: a disk process
        may be new.

        The disk is a file, so a file size limit of 0 makes each write fail.
        """
        if not self._has_quorum_disk:
            return
        cut_off = {fault.node for fault in self.lasting if fault.kind in (Kind.ARBITER_CUT, Kind.ISOLATION)}
        for node in cut_off:
            self._limit_file_size(node, 0)

    def _plug_in(self, repaired: Fault) -> None:
        """Plug in the cables of a repaired fault, except those that another fault keeps pulled."""
        others = [_PULLED_NETWORKS.get(fault.kind, ()) for fault in self.lasting if fault.node == repaired.node]
        for network in _PULLED_NETWORKS[repaired.kind]:
            if not any(network in networks for networks in others):
                self._lab.heal(repaired.node, network)

    def _limit_file_size(self, node: str, limit: int) -> None:
        for pid in self._pids(node, "disk"):
            with contextlib.suppress(ProcessLookupError):
                resource.prlimit(pid, resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))

    def _apply(self, changed: Fault) -> None:
        """Bring the networks, the quorum disk and the fence device into the state that the active faults demand."""
        self._drop_frames()
        if self._has_quorum_disk and changed.kind in (Kind.ARBITER_CUT, Kind.ISOLATION):
            if not any(Fault(kind, changed.node) in self.lasting for kind in (Kind.ARBITER_CUT, Kind.ISOLATION)):
                self._limit_file_size(changed.node, resource.RLIM_INFINITY)
            self.limit_disk_writes()
        if changed.kind is Kind.FENCE_FAILURE:
            self._set_switch_mode()

    def _drop_frames(self) -> None:
        dropped = {path for fault in self.lasting for path in self._paths(fault)}.union(*self._extra_drops)
        if dropped != self._dropped:
            self._lab.drop_frames(dropped)
            self._dropped = dropped

    def _set_switch_mode(self) -> None:
        modes = [fault.value for fault in self.lasting if fault.kind is Kind.FENCE_FAILURE]
        self._lab.set_fence_device_mode("hang" if self._has_dead_switch else modes[-1] if modes else "ok")

    def _paths(self, fault: Fault) -> Iterator[tuple[str, str, str]]:
        """Yield the paths on which the fault drops all frames."""
        peers = [node for node in self._lab.plan.nodes if node != fault.node]
        heartbeats = [(peer, network) for peer in peers if peer != THIRD for network in self._heartbeat_networks]
        ends = {
            Kind.HEARTBEAT_CUT: heartbeats,
            Kind.ONE_WAY_CUT: heartbeats,
            Kind.ARBITER_CUT: [(THIRD, "net0")] if THIRD in peers else [],
            **dict.fromkeys(
                (Kind.ISOLATION, Kind.PAUSE), [*heartbeats, *((peer, "net0") for peer in (*peers, CLIENT_NAME))]
            ),
        }
        for peer, network in ends.get(fault.kind, ()):
            if fault.value != "in":
                yield fault.node, peer, network
            if fault.value != "out":
                yield peer, fault.node, network

    def _signal_daemon(self, fault: Fault) -> bool:
        processes = []
        for pid in self._pids(fault.node, fault.value):
            with contextlib.suppress(ProcessLookupError):
                processes.append(pidfds.open_process(pid))
        if fault.kind is Kind.KILL:
            _send(processes, signal.SIGKILL)
        elif processes:
            self._frozen[fault] = [os.dup(process) for process in processes]
            _send(processes, signal.SIGSTOP)
        return bool(processes)

    def _pids(self, node: str, daemon: str) -> list[int]:
        try:
            if daemon != "supervisor":
                return self._lab.pids(node, self._daemons[daemon])
            engines = self._lab.pids(node, self._daemons["engine"])
            return sorted({_parent(pid) for pid in engines} & set(self._lab.pids(node, " run ")))
        except (FileNotFoundError, ProcessLookupError):  # the engine has just died
            return []

    def _reboot_if_stopped(self, node: str) -> None:
        """Reboot a node whose supervisor was killed, because a lab has no systemd that would restart it."""
        if self._lab.state(node)["runs"] and not self._pids(node, "supervisor"):
            self._lab.power_off(node)
            self._lab.power_on(node)


def _send(processes: list[int], number: signal.Signals) -> None:
    """Send a signal to the processes that still exist, and close their file descriptors."""
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            pidfds.send_signal(process, number)
        os.close(process)


def _parent(pid: int) -> int:
    with open(f"/proc/{pid}/stat") as file:
        return int(file.read().rpartition(")")[2].split()[1])
