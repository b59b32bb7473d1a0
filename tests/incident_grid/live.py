"""The grid's rig with the real program: namespaces, nginx behind a virtual IP, and a client that asks it for a page."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import json
import signal
import time
from collections.abc import Iterator

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, harmless_pair_configuration, web_group_configuration
from quorate.model.ids import SECOND
from tests.cluster import truth_faults
from tests.cluster.live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster, retrying, start_cluster
from tests.cluster.lock_cluster import LockCluster, as_arbiter, with_arbiter
from tests.machines.tested_devices import mark_devices_tested
from tests.waiting import until

from .runner import Account

HEARTBEATS = "net1"  # The client is on net0.
ASKED_AFTER_S = (6, 15)
PAUSE_S = 6
EXCHANGE_S = 5  # until the nodes have exchanged their records
GAP_NS = SECOND // 2  # The client was not served if two answers are further apart.


def _start(setup: str, nodes: tuple[str, ...]) -> LiveLab:
    if setup == "third-vote":
        arbiter = as_arbiter("10.77.0.3")
        return LockCluster(with_arbiter(is_fenced=True), arbiter, boot_s=3.0, token_ms=SHORT_TOKEN_MS).lab
    stack = QuorateStack()
    plan = plan_web_cluster(stack, nodes, token_ms=SHORT_TOKEN_MS, heartbeat_networks=(HEARTBEATS,))
    lab = start_cluster(dataclasses.replace(plan, boot_s=3.0))
    stack.configure(
        lab, "n1", harmless_pair_configuration() if setup == "virtual-ip" else web_group_configuration(nodes)
    )
    lab.client_start(VIRTUAL_IP)
    return lab


class LiveRig:
    """A new cluster of one set-up."""

    tolerance_s = 1.5

    def __init__(self, setup: str) -> None:
        self.nodes = ("n1", "n2", "n3") if setup == "three" else ("n1", "n2")
        self.client_needs = ("address",) if setup == "virtual-ip" else WEB_RESOURCES
        self.lab = lab = _start(setup, self.nodes)
        if setup == "virtual-ip":
            lab.expect_two_owners(VIRTUAL_IP)
        else:
            mark_devices_tested(lab, "n1")
        lab.await_answer(boottime_ns(), 60)
        lab.run("n1", ["crm_resource", "--wait"])
        time.sleep(3)  # for the first monitors
        self.active = str(lab.await_answer(boottime_ns(), 60).answer)
        self._began_at, self._began_s = boottime_ns(), time.time()

    def inject(self, fault: str, victim: str, repairs: contextlib.ExitStack) -> None:
        lab, peers = self.lab, [node for node in self.nodes if node != victim]
        ground = truth_faults.Ground(self, victim, peers[0], repairs)
        outward, inward = [(victim, peer) for peer in peers], [(peer, victim) for peer in peers]
        lab.expect_fencing(*self.nodes)
        match fault:
            case "power-cut":
                lab.unplug_power(victim)
            case "reset":
                lab.power_off(victim)
                lab.power_on(victim)
            case "hang":
                truth_faults.hangs("active")(ground)
            case "pause":
                lab.signal(victim, signal.SIGSTOP, "")
                time.sleep(PAUSE_S)
                if lab.pids(victim, ""):
                    lab.signal(victim, signal.SIGCONT, "")
            case "cables-pulled":
                lab.cut(victim)
                repairs.callback(lab.heal, victim)
            case "ports-down":
                address = f"{lab.plan.address(victim, HEARTBEATS)}/24"
                ground.later(victim, lambda: lab.run(victim, ["ip", "address", "add", address, "dev", "eth1"]))
                lab.run(victim, ["ip", "address", "delete", address, "dev", "eth1"])
            case "split" | "deaf" | "mute":
                paths = {"split": outward + inward, "deaf": inward, "mute": outward}[fault]
                lab.drop_frames([(*path, HEARTBEATS) for path in paths])
                repairs.callback(lab.drop_frames, [])
            case "manager-killed":
                truth_faults.killed("active", *QuorateStack.manager_patterns)(ground)
            case "engine-killed":
                truth_faults.killed("active", *QuorateStack.engine_patterns)(ground)
            case "crash" | "failed-stop":
                if fault == "failed-stop":
                    truth_faults.sabotage(ground, truth_faults.SERVER, "stop", "exit 1")
                lab.signal(victim, signal.SIGKILL, "nginx:")
            case _:
                raise ValueError(f"the lab cannot play {fault}")

    def watch_fault(self) -> Iterator[None]:
        for seconds in ASKED_AFTER_S:
            time.sleep(seconds)
            yield

    def recover(self) -> None:
        def are_all_online() -> bool:
            self.lab.power_on(*self.nodes)  # A fencing may still be on its way.
            return f"Online: [ {' '.join(self.nodes)} ]" in self.lab.run("n1", ["crm_mon", "-1"]).stdout

        until(retrying(are_all_online), "all nodes are online")
        self.lab.await_answer(boottime_ns(), 90)
        time.sleep(EXCHANGE_S)

    def _count_downtime_s(self) -> float:
        answers = (request.ended_at for request in self.lab.client_requests() if request.answer)
        times = [self._began_at, *(at for at in answers if at > self._began_at), boottime_ns()]
        return sum(later - earlier for earlier, later in itertools.pairwise(times) if later - earlier > GAP_NS) / SECOND

    def ask(self, node: str) -> Account | None:
        def run(*argv: str) -> str:
            return self.lab.run(node, argv, check=False).stdout if self.lab.lives(node) else ""

        before = self._count_downtime_s()
        listed = run("quorate", "explain", "--incident", "list", "--json")
        after = self._count_downtime_s()
        incidents = json.loads(listed)["incidents"] if listed else None
        if incidents is None or any(incident["source"] != "cluster" for incident in incidents):
            return None
        incidents = [incident for incident in incidents if (incident["ended_at"] or time.time()) > self._began_s]
        report = run("quorate", "explain", "--incident") if incidents else ""
        status = run("crm", "status") + run("quorate", "status")
        return Account(incidents, report, status, (before, after)) if self.lab.lives(node) else None
