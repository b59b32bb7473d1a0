"""Inject faults into a live cluster on both engines. Services move only when they must, and never run twice.

QUORATE_SOAK_ROUNDS sets how often each fault is injected on each engine (once in `make test-all`, 20 times in `make
soak`).
"""

from __future__ import annotations

import contextlib
import os
import signal
import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.configuration import WEB_RESOURCES
from tests.waiting import until

from .live import SHORT_TOKEN_MS
from .settling import wait_until_idle
from .web_cluster import ENGINES, NODES, Cluster, faults_of_takeover, movements

pytestmark = pytest.mark.namespaces

ROUNDS = int(os.environ.get("QUORATE_SOAK_ROUNDS", "1"))

MANAGER_ENDS_A_MINUTE = 5

rounds = pytest.mark.parametrize("number", range(1, ROUNDS + 1))


@pytest.fixture(scope="module", params=ENGINES)
def cluster(request: pytest.FixtureRequest) -> Cluster:
    return Cluster(request.param, token_ms=SHORT_TOKEN_MS)


def resume(pids: list[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):  # It was a fork, and exited before it was stopped.
            os.kill(pid, signal.SIGCONT)


@rounds
def test_the_active_node_is_killed(cluster: Cluster, number: int) -> None:
    victim = cluster.settle()
    fault_at = boottime_ns()
    cluster.lab.power_off(victim)
    assert faults_of_takeover(cluster, victim, fault_at) == []


@rounds
def test_the_manager_is_killed_and_services_are_adopted(cluster: Cluster, number: int) -> None:
    serving = cluster.settle()
    server = cluster.lab.pids(serving, "nginx: master")
    fault_at = boottime_ns()
    killed = cluster.lab.signal(serving, signal.SIGKILL, *cluster.stack.manager_patterns)
    until(lambda: set(cluster.lab.pids(serving, *cluster.stack.manager_patterns)) - set(killed), "a new manager")
    time.sleep(2)
    wait_until_idle(cluster.stack, cluster.lab)
    cluster.stack.wait_until_running(cluster.lab, serving, ["power", *WEB_RESOURCES])
    assert movements(cluster, serving, fault_at) == []
    assert cluster.lab.pids(serving, "nginx: master") == server
    # More frequent crashes are a fault of their own, and the supervisor would give up on the node.
    if ROUNDS > MANAGER_ENDS_A_MINUTE:
        time.sleep(max(0.0, 62 / MANAGER_ENDS_A_MINUTE - (boottime_ns() - fault_at) / 1e9))


@rounds
def test_every_link_of_the_active_node_is_cut_and_healed(cluster: Cluster, number: int) -> None:
    victim = cluster.settle()
    fault_at = boottime_ns()
    cluster.cut_cables()
    cluster.lab.expect_fencing(victim)
    cluster.lab.cut(victim)
    assert faults_of_takeover(cluster, victim, fault_at) == []
    assert not cluster.lab.is_on(victim)
    served_by = cluster.lab.await_answer(boottime_ns(), 10).answer
    healed = boottime_ns()
    assert cluster.settle() == served_by  # the node rejoins without a failback
    assert movements(cluster, str(served_by), healed) == []


@rounds
def test_one_of_two_links_and_then_the_serial_line_are_cut(cluster: Cluster, number: int) -> None:
    serving = cluster.settle()
    fault_at = boottime_ns()
    cluster.lab.cut(serving, "net1")
    time.sleep(2)
    cluster.cut_cables()
    time.sleep(2)
    assert movements(cluster, serving, fault_at) == []
    assert cluster.stack.online_nodes(cluster.lab, serving) == set(NODES)
    cluster.settle()
    assert movements(cluster, serving, fault_at) == []


@rounds
def test_the_manager_is_stopped_for_a_while_within_its_grace(cluster: Cluster, number: int) -> None:
    serving = cluster.settle()
    fault_at = boottime_ns()
    stopped = cluster.lab.signal(serving, signal.SIGSTOP, *cluster.stack.manager_patterns)
    time.sleep(5)
    resume(stopped)
    time.sleep(1.5)
    cluster.stack.wait_until_online(cluster.lab)
    assert movements(cluster, serving, fault_at) == []


@rounds
def test_a_node_whose_engine_is_frozen_is_fenced(cluster: Cluster, number: int) -> None:
    victim = cluster.settle()
    fault_at = boottime_ns()
    cluster.lab.expect_fencing(victim)
    cluster.lab.signal(victim, signal.SIGSTOP, *cluster.stack.engine_patterns)
    assert faults_of_takeover(cluster, victim, fault_at) == []


@rounds
def test_an_engine_that_wakes_accuses_no_one(cluster: Cluster, number: int) -> None:
    """The fence device fails, so the node lives to wake up. Nothing has failed over meanwhile."""
    sleeper = cluster.settle()
    fault_at = boottime_ns()
    cluster.lab.set_fence_device_mode("fail", sleeper)
    cluster.lab.expect_fencing(sleeper)
    stopped = cluster.lab.signal(sleeper, signal.SIGSTOP, *cluster.stack.engine_patterns)
    time.sleep(5)
    assert [
        h for node in NODES if node != sleeper for h in cluster.lab.address_holdings(VIRTUAL_IP)[node] if h.end is None
    ] == []
    resume(stopped)
    time.sleep(2)
    orders = cluster.lab.orders_since(fault_at)
    assert {plug for _, plug in orders} <= {sleeper}
    assert sleeper not in {by for by, _ in orders}
    # The pending fencing runs once the device works, or the operator has confirmed it. Either way the service
    # continues.
    cluster.settle()
    assert {plug for _, plug in cluster.lab.orders_since(fault_at)} <= {sleeper}


@rounds
@pytest.mark.parametrize("where", ["dc", "other", "all"])
def test_the_group_layer_is_killed(cluster: Cluster, where: str, number: int) -> None:
    """Kill the engine's process or Corosync. The service must recover, only the affected nodes may be fenced, and no
    two nodes may hold the address.
    """
    serving = cluster.settle()
    dc = cluster.lab.dc()
    other = serving if serving != dc else next(node for node in NODES if node != dc)
    killed = {"dc": [dc], "other": [other], "all": [*NODES]}[where]
    fault_at = boottime_ns()
    for node in killed:
        cluster.lab.expect_fencing(node)
        assert cluster.lab.signal(node, signal.SIGKILL, *cluster.stack.engine_patterns)
    time.sleep(2)
    cluster.settle()
    assert {plug for _, plug in cluster.lab.orders_since(fault_at)} <= set(killed)
