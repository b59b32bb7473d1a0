"""The troubles that a scenario can cause. They are the faults of the nemesis test, and trouble on the machine.

Each is a context manager for one node: entering it begins the trouble, and leaving it is the repair. It may yield a
function, which is then called at each poll while the trouble lasts.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

import msgspec

from quorate.lab import LaboratoryError, kernel
from quorate.lab.plan import CLIENT_NAME
from tests.machines import guest_clock
from tests.machines.nemesis.judge import SECOND
from tests.machines.nemesis.steps import Fault, Kind

from .cgroups import make_cgroup, move_processes
from .cluster import ADD_BRIDGE, CRASH_MARK, JOURNAL, Cluster
from .observer import ADDRESS, MACHINE, Period
from .scenario import Setup
from .shortages import exhaust_descriptors, leak_memory, occupy_cpus
from .stacks import START_IN_BACKGROUND, run_script
from .workloads import BROKEN_MARK, format_inside_command

CRASH_AFTER_NS = 4 * SECOND
LOSS_PERCENT = 10
_STALLING = ("no-processes", "no-descriptors", "paged-out", "frozen-manager")
Poll = Callable[[], None] | None


class NoTarget(Exception):
    """The node, daemon or service that a trouble should hit does not run."""


class TroubleKind(msgspec.Struct, frozen=True):
    begin: Callable[[Cluster, str], AbstractContextManager[Poll]]
    fits: Callable[[Setup], bool] = lambda _: True
    is_instant: bool = False  # It has no repair.
    ends_with_boot: bool = False  # It needs a running node, and a reset of that node ends it.
    halts_node: bool = False  # Nothing can be started on the node meanwhile.


class _LastingTrouble(msgspec.Struct, frozen=True):
    repair: contextlib.ExitStack
    poll: Poll
    boot: Period | None  # The trouble ends with this boot.


class Troubles:
    """The troubles that last in one cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._lasting: dict[tuple[str, str], _LastingTrouble] = {}

    def begin(self, name: str, node: str) -> bool:
        """Begin a trouble, and return False if there is nothing that it could hit."""
        self.poll()
        kind, boot = TROUBLES[name], self._cluster.observer.current(node, MACHINE)
        if kind.ends_with_boot and boot is None:
            return False
        if name == "power-cut":
            self._release_disks([node])
        repair = contextlib.ExitStack()
        try:
            poll = repair.enter_context(kind.begin(self._cluster, node))
        except NoTarget:
            return False
        self._lasting[name, node] = _LastingTrouble(repair, poll, boot if kind.ends_with_boot else None)
        if kind.is_instant:
            self.repair(name, node)
        return True

    def repair(self, name: str, node: str) -> None:
        if trouble := self._lasting.pop((name, node), None):
            trouble.repair.close()

    def poll(self) -> None:
        """Sample the nodes, and end the troubles of those that were reset."""
        self._cluster.observer.sample()
        for (name, node), trouble in list(self._lasting.items()):
            if trouble.boot and trouble.boot.has_ended:
                self.repair(name, node)
            elif trouble.poll:
                trouble.poll()

    def afflicts_running_node(self) -> bool:
        return any(self._cluster.observer.current(node, MACHINE) for _, node in self._lasting)

    def find_responsive_nodes(self) -> list[str]:
        """Return the running nodes on which a command can be expected to answer."""
        stalled_nodes = {node for name, node in self._lasting if TROUBLES[name].halts_node or name in _STALLING}
        nodes, observer = self._cluster.scenario.setup.nodes, self._cluster.observer
        return [node for node in nodes if node not in stalled_nodes and observer.current(node, MACHINE)]

    def close(self) -> None:
        """Undo what would outlast the lab."""
        self._release_disks(self._cluster.lab.plan.nodes)
        for node in self._cluster.lab.plan.nodes:
            for name in ("no-processes", "busy-cpus", "memory-pressure"):
                self.repair(name, node)

    def _release_disks(self, nodes: Iterable[str]) -> None:
        """End the stalls of these nodes' disks, because a process that waits for a disk would survive a power cut."""
        for node in nodes:
            self.repair("frozen-disk", node)
            self.repair("paged-out", node)


@contextmanager
def _inject(kind: Kind, value: str, cluster: Cluster, node: str) -> Iterator[None]:
    fault = Fault(kind, node, value)
    if kind is Kind.POWER_CUT:
        cluster.observer.excuse(node)
    if not cluster.injector.inject(fault):
        raise NoTarget
    yield
    cluster.injector.repair(fault)


def _drop_frames(network: str, cluster: Cluster, node: str, ends: Iterable[str] = ()) -> AbstractContextManager[None]:
    """Drop the frames between the node and `ends`, by default everybody on the network. The carrier stays."""
    ends = ends or {*cluster.lab.plan.nodes, *([CLIENT_NAME] if network == "net0" else [])} - {node}
    return cluster.injector.drop_paths(path for end in ends for path in ((node, end, network), (end, node, network)))


@contextmanager
def _break_path(cluster: Cluster, node: str) -> Iterator[None]:
    """Drop all frames between the node and the next one. The first node follows the last."""
    nodes = cluster.scenario.setup.nodes
    ends = [nodes[(nodes.index(node) + 1) % len(nodes)]]
    with _drop_frames("net0", cluster, node, ends), _drop_frames("net1", cluster, node, ends):
        yield


@contextmanager
def _pause(cluster: Cluster, node: str) -> Iterator[None]:
    """Stop the whole node and its watchdog, and its clocks too if the set-up says so."""
    if cluster.scenario.setup.guest_clock:
        with guest_clock.pause(cluster.lab, node), _inject(Kind.ISOLATION, "", cluster, node):
            yield
    else:
        with _inject(Kind.PAUSE, "", cluster, node):
            yield


@contextmanager
def _hang(cluster: Cluster, node: str) -> Iterator[None]:
    """Stop the whole node, while its watchdog keeps counting."""
    init = cluster.lab.state(node)["pid"]
    with _drop_frames("net0", cluster, node), _drop_frames("net1", cluster, node):
        os.kill(init, kernel.PAUSE_SIGNAL)
        yield
    if cluster.observer.current(node, MACHINE):
        cluster.lab.resume(node)


@contextmanager
def _cut_until_query(cluster: Cluster, node: str) -> Iterator[Poll]:
    """Cut the heartbeats, and let them return early when somebody has logged in to the node's BMC."""
    began = kernel.boottime_ns()
    with contextlib.ExitStack() as cut:
        cut.enter_context(_inject(Kind.HEARTBEAT_CUT, "", cluster, node))
        yield lambda: cut.close() if cluster.devices.logins.count_since(node, began) else None


@contextmanager
def _run_scripts(begin_script: str, repair_script: str, cluster: Cluster, node: str) -> Iterator[None]:
    boot = cluster.observer.current(node, MACHINE)

    def run_unless_reset(script: str) -> None:
        try:
            run_script(cluster.lab, node, script)
        except LaboratoryError:
            cluster.observer.sample()
            if boot and not boot.has_ended:
                raise

    run_unless_reset(begin_script)
    yield
    if boot and not boot.has_ended:
        run_unless_reset(repair_script)


def _lose_packets(cluster: Cluster, node: str) -> AbstractContextManager[None]:
    """Drop some of the heartbeats that the node receives. The client's TCP is spared."""
    rules = (
        "add table ip loss; add chain ip loss in { type filter hook input priority 0; }; "
        f"add rule ip loss in iif != lo ip protocol != tcp numgen random mod 100 < {LOSS_PERCENT} drop"
    )
    return _run_scripts(f"nft '{rules}'", "nft delete table ip loss", cluster, node)


def _block_log(cluster: Cluster, node: str) -> AbstractContextManager[None]:
    """Stop the readers of the stack's output and of /dev/log, as when journald hangs, and fill their buffers."""
    readers = f"$(cat {JOURNAL}.pid) $(pgrep -f '[s]ystem_log.py')"
    script = f"kill -STOP {readers}; sleep 0.1; {format_inside_command('fill_logs.py', JOURNAL)}"
    return _run_scripts(script, f"kill -CONT {readers}", cluster, node)


def _hang_lookups(cluster: Cluster, node: str) -> AbstractContextManager[None]:
    """Leave all host names to a name server on the node's own loopback interface, which never answers."""
    script = """nft 'add table ip dns; add chain ip dns in { type filter hook input priority 0; }'
nft add rule ip dns in udp dport 53 drop
printf 'nameserver 127.0.0.1\\noptions timeout:30\\n' >/run/resolv.conf; echo 127.0.0.1 localhost >/run/hosts
[ -e /etc/resolv.conf ] || cp --remove-destination /dev/null /etc/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf; mount --bind /run/hosts /etc/hosts"""
    return _run_scripts(script, "umount --lazy /etc/hosts /etc/resolv.conf; nft delete table ip dns", cluster, node)


@contextmanager
def _kill_supervisor(cluster: Cluster, node: str) -> Iterator[None]:
    """Kill the supervisor. Unlike in the nemesis test, nobody reboots the node afterwards."""
    if cluster.lab.run(node, ["sh", "-c", f"kill -KILL $({cluster.stack.supervisor_script})"], check=False).returncode:
        raise NoTarget
    yield


def _remove_bridge(cluster: Cluster, node: str) -> AbstractContextManager[None]:
    cluster.observer.excuse(node, ADDRESS)
    return _run_scripts("ip link delete br0", ADD_BRIDGE, cluster, node)


def _stop_stack(cluster: Cluster, node: str, *, is_cluster_wide: bool = False) -> AbstractContextManager[None]:
    """Stop the cluster software cleanly. The repair starts it again as soon as that stop has finished."""
    if (cluster.scenario.setup.kind, cluster.scenario.workload.kind) == ("recipe", "proxy"):
        cluster.observer.excuse(node, "nginx")  # The recipe makes it a part of the stack, so this command stops it.
    script = cluster.stack.cluster_stop_script if is_cluster_wide else cluster.stack.stop_script
    stop = f"rm -f /run/stopped; (set +e; {script}; touch /run/stopped) >/dev/null 2>&1 &"
    start = f"(until [ -e /run/stopped ]; do sleep 0.2; done; {START_IN_BACKGROUND}) >/dev/null 2>&1 &"
    return _run_scripts(stop, start, cluster, node)


def _kill_server(cluster: Cluster, node: str, age_ns: int = 0) -> bool:
    """Kill the processes that answer the client, if they are at least this old. Return whether they were."""
    period = cluster.observer.current(node, next(iter(cluster.services.pid_files)))
    if period is None or period.is_excused or kernel.boottime_ns() - period.first_seen < age_ns:
        return False
    cluster.observer.excuse(node, period.subject)
    for pid in cluster.lab.pids(node, cluster.services.server_pattern):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return True


@contextmanager
def _crash(cluster: Cluster, node: str) -> Iterator[None]:
    if not _kill_server(cluster, node):
        raise NoTarget
    yield


@contextmanager
def _crash_repeatedly(cluster: Cluster, node: str) -> Iterator[Poll]:
    def poll() -> None:
        _kill_server(cluster, node, CRASH_AFTER_NS)

    yield poll


def _stop_server(cluster: Cluster, node: str, *, is_broken: bool) -> AbstractContextManager[None]:
    """Stop nginx by hand, and start it by hand as the repair. A broken one cannot be started meanwhile."""
    cluster.observer.excuse(node, "nginx")
    stop = f"{f'touch {BROKEN_MARK}; ' if is_broken else ''}setsid --fork /etc/init.d/web stop >/dev/null 2>&1"
    return _run_scripts(
        stop, f"rm -f {BROKEN_MARK}; setsid --fork /etc/init.d/web start >/dev/null 2>&1", cluster, node
    )


def _change_mac(cluster: Cluster, node: str) -> AbstractContextManager[None]:
    interface = "br0" if cluster.scenario.setup.bridge else "eth0"
    return _run_scripts(f"ip link set {interface} address 02:00:5e:10:00:0{node[1]}", "true", cluster, node)


@contextmanager
def _crash_kernel(cluster: Cluster, node: str) -> Iterator[None]:
    """Boot the crash kernel. If the node is powered off during the dump, it counts as lost."""
    lab = cluster.lab
    cluster.observer.excuse(node)
    lab.power_off(node)
    Path(f"{lab.directory}/{node}{CRASH_MARK}").write_text(" ".join(peer for peer in lab.plan.nodes if peer != node))
    lab.power_on(node)
    yield


@contextmanager
def _silence_bmc(cluster: Cluster, node: str) -> Iterator[None]:
    cluster.devices.dead_bmcs.add(node)
    yield
    cluster.devices.dead_bmcs.remove(node)


@contextmanager
def _fail_fencing(cluster: Cluster, node: str) -> Iterator[None]:
    cluster.lab.set_fence_device_mode("fail", node)
    yield
    cluster.lab.set_fence_device_mode("ok", node)


@contextmanager
def _fail_disk(cluster: Cluster, node: str, *, is_used: bool) -> Iterator[None]:
    (cluster.state_disks if is_used else cluster.unused_disks)[node].make_read_only()
    yield


@contextmanager
def _exhaust_processes(cluster: Cluster, node: str) -> Iterator[None]:
    with make_cgroup("pids", node) as cgroup:
        move_processes(cluster.lab.pids(node), cgroup)
        (cgroup / "pids.max").write_text("1")
        yield


@contextmanager
def _page_out(cluster: Cluster, node: str) -> Iterator[None]:
    """Evict the code of the cluster software from memory, while its disk answers no read."""
    with make_cgroup("blkio", node) as cgroup:
        move_processes(cluster.lab.pids(node), cgroup)
        limit, device = cgroup / "blkio.throttle.read_bps_device", cluster.state_disks[node].device_number
        limit.write_text(f"{device} 10")
        try:
            (cluster.page_caches[node] / "memory.force_empty").write_text("0")
            yield
        finally:
            limit.write_text(f"{device} 0")


def _is_beside_pacemaker(setup: Setup) -> bool:
    return setup.peer == "pacemaker"


def _is_beside_keepalived(setup: Setup) -> bool:
    return setup.peer == "keepalived"


def _has_power_device(setup: Setup) -> bool:
    return setup.kind in ("switch", "pdu") or "bmc" in setup.kind


TROUBLES = {
    **{
        kind.value: TroubleKind(partial(_inject, kind, ""))
        for kind in (Kind.CABLES_PULLED, Kind.NIC_LOSS, Kind.ISOLATION, Kind.HEARTBEAT_CUT)
    },
    "one-way-cut": TroubleKind(partial(_inject, Kind.ONE_WAY_CUT, "out")),
    "broken-path": TroubleKind(_break_path, lambda setup: len(setup.nodes) > 2 and _is_beside_pacemaker(setup)),
    "cut-until-query": TroubleKind(_cut_until_query, lambda setup: setup.logins > 0),
    "dead-network": TroubleKind(partial(_drop_frames, "net0")),
    "dead-link": TroubleKind(partial(_drop_frames, "net1")),
    "client-cut": TroubleKind(partial(_drop_frames, "net0", ends=[CLIENT_NAME])),
    "packet-loss": TroubleKind(_lose_packets, ends_with_boot=True),
    "no-bridge": TroubleKind(_remove_bridge, lambda setup: setup.bridge, ends_with_boot=True),
    "power-cut": TroubleKind(partial(_inject, Kind.POWER_CUT, ""), halts_node=True),
    "pause": TroubleKind(_pause, ends_with_boot=True, halts_node=True),
    "hang": TroubleKind(_hang, ends_with_boot=True, halts_node=True),
    "kernel-crash": TroubleKind(
        _crash_kernel, lambda setup: setup.kind == "kdump-ipmi", is_instant=True, ends_with_boot=True
    ),
    "no-processes": TroubleKind(_exhaust_processes, ends_with_boot=True),
    "no-descriptors": TroubleKind(exhaust_descriptors, ends_with_boot=True),
    "memory-pressure": TroubleKind(leak_memory, ends_with_boot=True),
    "busy-cpus": TroubleKind(occupy_cpus, ends_with_boot=True),
    "blocked-log": TroubleKind(_block_log, _is_beside_pacemaker, ends_with_boot=True),
    "hanging-lookups": TroubleKind(_hang_lookups, ends_with_boot=True),
    "paged-out": TroubleKind(_page_out, ends_with_boot=True),
    "frozen-disk": TroubleKind(lambda cluster, node: cluster.state_disks[node].freeze(), ends_with_boot=True),
    "full-disk": TroubleKind(lambda cluster, node: cluster.state_disks[node].fill()),
    "read-only-disk": TroubleKind(partial(_fail_disk, is_used=True), is_instant=True),
    "unused-disk-error": TroubleKind(partial(_fail_disk, is_used=False), is_instant=True),
    "shutdown": TroubleKind(_stop_stack, ends_with_boot=True, halts_node=True),
    "cluster-stop": TroubleKind(
        partial(_stop_stack, is_cluster_wide=True),
        _is_beside_pacemaker,
        ends_with_boot=True,
        halts_node=True,
    ),
    "killed-manager": TroubleKind(partial(_inject, Kind.KILL, "manager"), is_instant=True),
    "killed-engine": TroubleKind(partial(_inject, Kind.KILL, "engine"), is_instant=True),
    **{
        f"killed-{daemon}": TroubleKind(partial(_inject, Kind.KILL, daemon), _is_beside_pacemaker, is_instant=True)
        for daemon in ("scheduler", "tools", "courier")
    },
    "killed-supervisor": TroubleKind(_kill_supervisor, _is_beside_pacemaker, is_instant=True, ends_with_boot=True),
    "killed-feeder": TroubleKind(
        partial(_inject, Kind.KILL, "feeder"), lambda setup: setup.kind == "watchdog", is_instant=True
    ),
    "frozen-manager": TroubleKind(partial(_inject, Kind.FREEZE, "manager"), ends_with_boot=True),
    "frozen-engine": TroubleKind(partial(_inject, Kind.FREEZE, "engine"), ends_with_boot=True),
    "crash": TroubleKind(_crash, is_instant=True),
    "crash-loop": TroubleKind(_crash_repeatedly),
    "stopped-service": TroubleKind(partial(_stop_server, is_broken=False), _is_beside_keepalived, ends_with_boot=True),
    "broken-service": TroubleKind(partial(_stop_server, is_broken=True), _is_beside_keepalived, ends_with_boot=True),
    "new-mac": TroubleKind(_change_mac, _is_beside_keepalived, is_instant=True, ends_with_boot=True),
    "dead-bmc": TroubleKind(_silence_bmc, lambda setup: "bmc" in setup.kind),
    "fence-failure": TroubleKind(_fail_fencing, _has_power_device),
}
