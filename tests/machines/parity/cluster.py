"""Builds the lab of one run: its machines, disks and fence devices, with a stack and a workload on them.

This mounts file systems, so the calling process must have a mount namespace of its own.
"""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import shutil
import subprocess
import tempfile
from pathlib import Path

from quorate.lab import Laboratory, LabPlan, kernel
from quorate.lab.lab import LABS_DIRECTORY
from quorate.lab.stacks import VIRTUAL_IP
from tests.cluster.third_party import THIRD
from tests.machines import guest_clock
from tests.machines.nemesis.cluster import CLIENT_EVERY_MS
from tests.machines.nemesis.faults import Injector
from tests.machines.nemesis.machines import SHARED_FILE, WATCHDOG, share_file

from .cgroups import make_cgroup
from .devices import SCSI_BOOT_SCRIPT, Devices
from .disks import Disk
from .emulators import LOG_FILE
from .observer import Observer
from .scenario import Scenario
from .stacks import KEEPALIVED_CONF, START, STATUS, Stack, run_script
from .workloads import CALLS_FILE, RECORD_CALL, Services, script_file, services_of

BOOT_S = 10  # After a reset, a node is silent for this long, as in its firmware.
ADD_BRIDGE = "/etc/add-bridge"
_OCF_FUNCTIONS = Path("/usr/lib/ocf/lib/heartbeat/ocf-shellfuncs")
_PAGING_TROUBLES = ("paged-out", "memory-pressure")
STATE_DISK_TROUBLES = ("frozen-disk", "read-only-disk", "full-disk", *_PAGING_TROUBLES)
JOURNAL = "/run/journal"  # With `blocked-log`, the output of the stack passes this pipe, as it would pass journald.
# The first boot is quick, and removes the cluster configuration that the node has inherited from the host.
_FIRMWARE = f"""set -e
set_links() {{ ip link set eth0 $1; ip link set eth1 $1; }}
if [ -e /etc/has-booted ]; then set_links down; sleep {BOOT_S}; set_links up; else rm -rf /etc/quorate {KEEPALIVED_CONF}; fi"""
_BOOTED = f"touch /etc/has-booted /run/booted; exec {START}"
CRASH_MARK = (
    "/etc/has-crashed"  # With this file, the next boot is that of the crash kernel, and it names whom to notify.
)
DUMP_S = 60
_CRASH_KERNEL = f"""if [ -e {CRASH_MARK} ]; then
    peers=$(cat {CRASH_MARK}); rm {CRASH_MARK}
    /usr/libexec/fence-agents/fence_kdump_send --interval=1 --count={DUMP_S} $peers
fi"""


class Cluster:
    """The machines of one run. Closing `cleanup` removes them."""

    def __init__(
        self, scenario: Scenario, stack: Stack, cleanup: contextlib.ExitStack, services: Services | None = None
    ) -> None:
        self.scenario, self.stack, self.services = scenario, stack, services or services_of(scenario)
        self._cleanup = cleanup
        self._directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="parity-", dir=LABS_DIRECTORY)))
        self._directory.chmod(0o755)
        self.devices = Devices(scenario.setup, self._directory)
        self.state_disks = self._make_disks("state", *STATE_DISK_TROUBLES)
        self.unused_disks = self._make_disks("unused", "unused-disk-error")
        # The cgroup of each node that is charged for the cached pages of its programs.
        self.page_caches = {
            node: cleanup.enter_context(make_cgroup("memory", node))
            for node in scenario.troubled_nodes(*_PAGING_TROUBLES)
        }
        self._record_ocf_calls()
        self.lab = lab = cleanup.enter_context(Laboratory(self._plan()))
        cleanup.enter_context(self.devices.serve(lab.directory))
        self.injector = Injector(lab, heartbeat_networks=lab.plan.networks, daemons=stack.daemons)
        self.observer = Observer(lab, self.services.pid_files)
        self.data_file, self.calls_file = (
            share_file(lab, lab.plan.nodes, path, 0) for path in (SHARED_FILE, CALLS_FILE)
        )

    def start(self) -> None:
        """Boot the machines, install the stack, and start the client."""
        if self.scenario.setup.guest_clock:
            guest_clock.install(self.lab)
        self.lab.power_on()
        STATUS.wait_until(
            "the nodes have booted", lambda: [self.lab.run(node, ["ls", "/run/booted"]) for node in self.lab.plan.nodes]
        )
        if self.devices.emulator:
            self.devices.emulator.start(self.lab)
        self.lab.client_start(VIRTUAL_IP, every_ms=CLIENT_EVERY_MS)
        if self.services.seed_script:
            self._seed_data()
        self.stack.install(self.lab, self.devices.resources, self.services.resources)
        if self.services.start_script:
            run_script(self.lab, "n1", self.services.start_script)

    def keep_logs(self, directory: Path) -> None:
        if (self._directory / LOG_FILE).exists():
            shutil.copy(self._directory / LOG_FILE, directory)
        for node in self.lab.plan.nodes:
            for root in (Path(self.lab.directory, node, "log"), self._directory / f"state-{node}/var/log"):
                for file in root.rglob("*log"):
                    if file.is_file() and file.stat().st_size:
                        shutil.copyfile(file, directory / f"{node}-{file.name}")

    def _seed_data(self) -> None:
        """Create the workload's data on n1, and copy it to the other nodes."""
        run_script(self.lab, "n1", self.services.seed_script)
        source, *targets = (f"/proc/{self.lab.state(node)['pid']}/root" for node in self.scenario.setup.nodes)
        for target, path in itertools.product(targets, self.services.data_directories):
            subprocess.run(["cp", "-aT", source + path, target + path], check=True)

    def _make_disks(self, purpose: str, *troubles: str) -> dict[str, Disk]:
        return {
            node: self._cleanup.enter_context(contextlib.closing(Disk(self._directory / f"{purpose}-{node}")))
            for node in self.scenario.troubled_nodes(*troubles)
        }

    def _record_ocf_calls(self) -> None:
        """Make the stock agents record their calls, through a copy of the library that all of them load."""
        copy = self._directory / _OCF_FUNCTIONS.name
        copy.write_text(f'{_OCF_FUNCTIONS.read_text()}\n{RECORD_CALL}record_call "$OCF_RESOURCE_INSTANCE" "$1"\n')
        kernel.bind_mount(str(copy), str(_OCF_FUNCTIONS))

    def _plan(self) -> LabPlan:
        plan = self.stack.plan()
        node_files = {
            node: {
                "/etc/boot": script_file(self._prepare_boot(node)),
                ADD_BRIDGE: script_file(
                    "set -e; ip address flush dev eth0; ip link add br0 type bridge; ip link set eth0 master br0\n"
                    f"ip link set br0 up; ip address add {plan.address(node)}/24 dev br0"
                ),
            }
            for node in plan.nodes
        }
        for node in self.scenario.troubled_nodes("blocked-log"):
            node_files[node][START] = script_file(f"exec >{JOURNAL} 2>&1\n{plan.files[START][0]}")
        if self.scenario.setup.has_arbiter:
            node_files[THIRD] = {
                "/etc/boot": script_file(f"{_FIRMWARE}\n{_BOOTED}"),
                START: script_file(self.stack.arbiter_script),
            }
        return dataclasses.replace(
            plan,
            nodes=tuple(node_files),
            files={**plan.files, **self.services.files},
            node_files=node_files,
            boot=(("/etc/boot",), *plan.boot[1:]),
            keep_paths=(*plan.keep_paths, str(self._directory)),
            watchdog=WATCHDOG if self.scenario.setup.kind == "watchdog" else "",
            reboots=True,
            direct=("net1",) if self.scenario.setup.direct_cable else (),
            observe=(VIRTUAL_IP,) if self.services.pid_files else (),
        )

    def _prepare_boot(self, node: str) -> str:
        """Put the node's programs on its disk if the scenario needs that, and return its boot script."""
        lines = [_CRASH_KERNEL, _FIRMWARE]
        if disk := self.state_disks.get(node):
            for path in (*self.stack.state_directories, *self.services.data_directories):
                lines.append(f"mkdir -p {path}; [ -d {disk.path}{path} ] || cp -a --parents {path} {disk.path}")
                lines.append(f"mount --bind {disk.path}{path} {path}")
        if node in self.page_caches:
            for program in map(Path.resolve, self.stack.programs()):
                copy = self.state_disks[node].path / program.name
                script = 'echo $$ >"$0/cgroup.procs"; cp "$1" "$2"; sync "$2"'
                subprocess.run(["sh", "-ec", script, self.page_caches[node], program, copy], check=True)
                lines.append(f"mount --bind {copy} {program}")
        if disk := self.unused_disks.get(node):
            lines.append(f"mkdir -p /var/lib/backup; mount --bind {disk.path} /var/lib/backup")
        if node in self.scenario.troubled_nodes("blocked-log"):
            lines.append(f"mkfifo {JOURNAL}; cat <>{JOURNAL} & echo $! >{JOURNAL}.pid")
        if self.scenario.setup.kind == "scsi":
            lines.append(SCSI_BOOT_SCRIPT)
        if self.scenario.setup.bridge:
            lines.append(ADD_BRIDGE)
        return "\n".join([*lines, self.services.boot_script, _BOOTED])
