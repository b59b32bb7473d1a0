"""Cut off the active one of three nodes, and check that its watchdog resets it before another starts the service.

The active node is a QEMU machine. Its service never stops and its self-fencing command does nothing, so only the
emulated device can end it. The other nodes are namespaces, which are quicker than the guest and share QEMU's clock.
"""

from __future__ import annotations

import argparse
import dataclasses
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from quorate.lab import Laboratory, LaboratoryError, LabPlan
from quorate.lab.stacks import QuorateStack, StackError
from tests.machines.nemesis.__main__ import positive
from tests.machines.nemesis.machines import SETTINGS, WATCHDOG

from .guest import make_snapshot, resume_snapshot
from .image import BUILD, DEVICES, NODE, build_image

STACK = QuorateStack()
SURVIVORS = ("n2", "n3")
SERVICE, STARTS, STARTED = "/etc/init.d/service", "/var/lib/starts", "THE SERVICE RUNS"
_CONFIGURATION = f"""primitive service lsb:service op stop timeout=120s
location home service 100: {NODE}
"""


def service_file(start: str, stop: str) -> tuple[str, int]:
    actions = f"start) {start}; : >/run/service ;;\nstop) {stop} ;;\nstatus) [ -e /run/service ] || exit 3 ;;"
    return f"#!/bin/sh\ncase $1 in\n{actions}\nesac\n", 0o755


def plan_lab() -> LabPlan:
    files = {SERVICE: service_file(f"date +%s.%N >>{STARTS}", "rm -f /run/service"), STARTS: ("", 0o644)}
    plan = STACK.plan((NODE, *SURVIVORS), networks=("net0",), heartbeat_networks=("net0",), files=files)
    settings = f'{plan.files[SETTINGS][0]}[watchdog]\ndevice = "{WATCHDOG}"\n'
    guest_files = {
        SETTINGS: (f'self_fence_command = ["/bin/true"]\n{settings}', 0o644),
        SERVICE: service_file(f"echo {STARTED} >/dev/console", "sleep 3600"),
    }
    return dataclasses.replace(
        plan,
        files={**plan.files, SETTINGS: (settings, 0o644)},
        node_files={NODE: guest_files},
        node_boot={NODE: ()},
        watchdog=WATCHDOG,
    )


def measure_cut(lab: Laboratory, device: str) -> tuple[float, float]:
    """Form the cluster and cut the guest off. Return the seconds until its reset, and until another node's start."""
    lab.power_on()
    STACK.wait_until_online(lab, SURVIVORS)
    guest = resume_snapshot(device, lab)
    guest.await_output("promise-changed")  # It has joined, and has made its promise.
    lab.run(SURVIVORS[0], ["crm", "-F", "configure", "load", "update", "-"], input=_CONFIGURATION)
    guest.await_output(STARTED)
    time.sleep(random.uniform(2, 3))  # The cuts fall into different phases of the heartbeats and the feeding.
    guest.check_alive()
    cut_at = time.time()
    lab.drop_frames(path for node in SURVIVORS for path in ((NODE, node, "net0"), (node, NODE, "net0")))
    reset_at = guest.await_reset()
    starts = STACK.wait_until(
        "another node starts the service", lambda: "".join(lab.read(node, STARTS) for node in SURVIVORS).split()
    )
    return reset_at - cut_at, min(map(float, starts)) - cut_at


def run_cuts(plan: LabPlan, device: str, count: int) -> bool:
    """Print the times of each cut with one device, and return whether the reset came first in all of them."""
    try:
        make_snapshot(device)
        for number in range(1, count + 1):
            with Laboratory(plan) as lab:
                try:
                    reset_s, start_s = measure_cut(lab, device)
                finally:
                    for node in SURVIVORS:
                        (BUILD / f"{device}-{node}.log").write_text(STACK.logs(lab, node))
            print(f"{device}, cut {number}: reset after {reset_s:.1f} s, new start after {start_s:.1f} s", flush=True)
            if start_s <= reset_s:
                raise LaboratoryError("another node has started the service before the reset")
    except (LaboratoryError, StackError) as error:
        print(f"FAILED: {device}: {error}; the logs are in {BUILD}", flush=True)
        return False
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="make soak ONLY=watchdog-drivers", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=DEVICES, default=DEVICES, help="the devices to test")
    parser.add_argument("--cuts", type=positive, default=5, help="the number of cuts with each device")
    parser.add_argument("--jobs", type=positive, default=len(DEVICES), help="how many clusters run side by side")
    arguments = parser.parse_args()
    plan = plan_lab()
    build_image(plan)
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(lambda device: run_cuts(plan, device, arguments.cuts), arguments.only))
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
