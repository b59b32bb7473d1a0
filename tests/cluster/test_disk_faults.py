"""Two nodes with quorum disks and watchdogs lose their cables, or a disk and a node (`make soak ONLY=files PART=disk_faults`)."""

import dataclasses
import os
from contextlib import contextmanager

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .disk_cluster import AGENT, DISK_BYTES, NODES, WEB, configuration
from .live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster, retrying

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
SETTINGS = "/etc/quorate/quorate.toml"


@contextmanager
def start_pair(disks, *options):
    """Yield the lab, the active node and the standby. At the end, only the standby may be left, and it must serve."""
    stack = QuorateStack()
    plan = plan_web_cluster(stack, NODES, heartbeat_networks=("net1",), token_ms=SHORT_TOKEN_MS)
    text, mode = plan.files[SETTINGS]
    files = {**plan.files, SETTINGS: (text + '[watchdog]\ndevice = "/dev/watchdog"\ntimeout_ms = 5000\n', mode)}
    sbin = {**plan.sbin, "fence_quorate_disk": AGENT}
    lab = LiveLab(dataclasses.replace(plan, files=files, sbin=sbin, watchdog="/dev/watchdog"))

    def quorate(*arguments):
        return lab.run("n1", [f"{BIN}/quorate", *arguments]).stdout

    lab.power_on()
    stack.wait_until_online(lab, NODES)
    for number, disk in enumerate(disks):
        with open(f"{lab.directory}/{disk}", "wb") as file:
            file.truncate(DISK_BYTES)
        for node in NODES:
            os.link(file.name, f"{lab.directory}/{node}/lib/{disk}")
        if number == 1:
            quorate("set", "--yes", "votes.n1=2", "votes.n2=2")
        quorate("disk", "init", "--device", f"/var/lib/{disk}")
        quorate("arbiter", "add", "--yes", disk, "disk", f"device=/var/lib/{disk}", *options)
    stack.configure(lab, "n1", configuration(is_fenced=True))
    lab.client_start(VIRTUAL_IP)
    stack.wait_until_running(lab, "n1", WEB)
    active = lab.await_answer(boottime_ns(), 30).answer
    (standby,) = set(NODES) - {active}

    def is_ready():
        shown = quorate("disk", "show", "--arbiter", disks[-1])
        return shown.count("watchdog 5000") == 2 and (not options or f"lock: {active}, held" in shown)

    until(retrying(is_ready), "the disks are in use")
    fault_at = boottime_ns()
    yield lab, active, standby
    lab.await_answer(fault_at, 40, [standby])
    print(f"failover after {(boottime_ns() - fault_at) / 1e9:.1f} s")
    log = stack.logs(lab, standby)
    assert f"{active} is fenced (off, device evict" in log and "watchdog-starves" not in log
    assert lab.overlapping_holdings(VIRTUAL_IP) == []


@pytest.mark.parametrize("options", [(), ("hold=true",)])
def test_the_standby_takes_over_when_the_active_nodes_cables_are_pulled(options):
    with start_pair(["qd"], *options) as (lab, active, _):
        lab.expect_fencing(active)
        lab.cut(active)


def test_the_standby_takes_over_when_one_of_three_disks_fails_with_the_active_node():
    with start_pair(["qd1", "qd2", "qd3"]) as (lab, active, standby):
        os.truncate(f"{lab.directory}/qd1", 0)
        lab.power_off(active)
        lab.run(standby, [AGENT], input="action=monitor\n")
