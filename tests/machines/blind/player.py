"""`python -m tests.machines.blind.player STACK FAULT DIRECTORY` causes one fault, and stores what a reader may see."""

from __future__ import annotations

import contextlib
import sys
import time
from pathlib import Path

from quorate.lab import Laboratory
from quorate.lab.stacks import web_server_files
from tests.machines import ROOT
from tests.machines.parity.cluster import Cluster
from tests.machines.parity.disks import Disk
from tests.machines.parity.player import isolate_process
from tests.machines.parity.scenario import Scenario, Setup, Workload
from tests.machines.parity.stacks import STATUS, make_stack, run_script
from tests.machines.parity.workloads import Services

from .faults import FAULTS
from .outages import OUTAGES
from .services import BOOT_SCRIPT, DEVICE, MOUNT_POINT, MY_CNF, Service
from .steps import Fault

ALL_FAULTS = FAULTS | OUTAGES
SCREEN_FILE, LOG_FILE = "screen.txt", "log.txt"
REST_S = 20  # The fault comes after this time, so that the set-up is not taken for its cause.
RESPONSE_S = 90  # The operator logs in this long after the fault.
# Pacemaker has no command that explains an incident, so its reader gets the whole status.
COMMANDS = {
    "quorate": ("crm status | head -10", "quorate explain --incident | head -10"),
    "pacemaker": ("crm status",),
}
# These files hold what the journal would: the system log, and the output of quorate's unit.
LOGS = {"quorate": ("boot-0.log", "syslog"), "pacemaker": ("syslog",)}


def services_on_disk(service: Service, disk: Disk) -> Services:
    initialization = f"mount {DEVICE} {MOUNT_POINT}\n{service.initialization}\numount {MOUNT_POINT}"
    return Services(
        files={**web_server_files(), "/etc/my.cnf": (MY_CNF, 0o644)},
        pid_files={},
        resources=service.resources,
        boot_script=f"{BOOT_SCRIPT}\nmknod {DEVICE} b {disk.device_number.replace(':', ' ')}\n"
        f"if [ $(uname -n) = n1 ] && [ ! -e /etc/has-booted ]; then\n{initialization}\nfi",
    )


def start_cluster(stack: str, fault: Fault, disk: Disk, cleanup: contextlib.ExitStack) -> Cluster:
    if isinstance(fault.service, Service):
        workload, services, names = Workload("web"), services_on_disk(fault.service, disk), [fault.service.name, "vip"]
    else:
        workload, services, names = fault.service, None, ["nginx" if fault.service.kind == "unit" else "service"]
    scenario = Scenario(name="blind", setup=Setup("bmc"), workload=workload, steps=())
    cluster = Cluster(scenario, make_stack(stack, scenario, Path(ROOT)), cleanup, services)
    cleanup.callback(cluster.keep_logs, disk.path.parent)
    cluster.start()
    cluster.lab.client_stop()
    STATUS.wait_until_running(cluster.lab, "n1", names)
    return cluster


def read_logs(lab: Laboratory, stack: str) -> dict[Path, str]:
    files = (Path(lab.directory, node, "log", name) for node in lab.plan.nodes for name in LOGS[stack])
    return {file: file.read_text(errors="replace") for file in files if file.exists()}


def play_fault(stack: str, fault: Fault, directory: Path) -> None:
    with contextlib.ExitStack() as cleanup:
        disk = cleanup.enter_context(contextlib.closing(Disk(directory / "disk")))
        cluster = start_cluster(stack, fault, disk, cleanup)
        time.sleep(REST_S)
        old_logs = read_logs(cluster.lab, stack)
        for step in fault.steps:
            step(cluster, disk)
        time.sleep(RESPONSE_S)
        logs = [
            f"--- {file.parents[1].name}\n{new_lines}"
            for file, text in read_logs(cluster.lab, stack).items()
            if (new_lines := text.removeprefix(old_logs.get(file, "")))
        ]
        screen = [f"n2# {line}\n{run_script(cluster.lab, 'n2', f'exec 2>&1; {line}')}" for line in COMMANDS[stack]]
    (directory / LOG_FILE).write_text("".join(logs))
    (directory / SCREEN_FILE).write_text("".join(screen))


if __name__ == "__main__":
    isolate_process()
    play_fault(sys.argv[1], ALL_FAULTS[sys.argv[2]], Path(sys.argv[3]))
