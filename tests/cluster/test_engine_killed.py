"""Kill the embedded engine or Corosync on live nodes.

It restarts in a moment and its machine keeps answering, so the node is not fenced. A node whose engine crashes
repeatedly is fenced all the same.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP

from .live import SHORT_TOKEN_MS
from .web_cluster import ENGINES, NODES, Cluster

pytestmark = pytest.mark.namespaces


@pytest.fixture(scope="module", params=ENGINES)
def cluster(request: pytest.FixtureRequest) -> Cluster:
    return Cluster(request.param, token_ms=SHORT_TOKEN_MS)


@pytest.mark.parametrize("who", ["serving", "another", "all"])
def test_nobody_is_fenced_for_it_and_nothing_moves(cluster: Cluster, who: str) -> None:
    serving = cluster.settle()
    another = next(node for node in NODES if node != serving)
    fault_at = boottime_ns()
    for node in {"serving": [serving], "another": [another], "all": NODES}[who]:
        assert cluster.lab.signal(node, signal.SIGKILL, *cluster.stack.engine_patterns)
    time.sleep(3)
    assert cluster.settle() == serving
    assert cluster.lab.orders_since(fault_at) == []
    assert cluster.lab.has_kept_address(serving, fault_at), "it served on"


def test_a_node_whose_engine_crashes_repeatedly_is_fenced(cluster: Cluster) -> None:
    victim = cluster.settle()
    others = [node for node in NODES if node != victim]
    cluster.lab.expect_fencing(victim)
    fault_at = boottime_ns()
    while not cluster.lab.orders_since(fault_at) and boottime_ns() < fault_at + 90 * 10**9:
        for pid in cluster.lab.pids(victim, *cluster.stack.engine_patterns):
            with contextlib.suppress(ProcessLookupError):  # The node has just been fenced.
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.2)
    assert {plug for _, plug in cluster.lab.orders_since(fault_at)} == {victim}
    cluster.lab.await_answer(boottime_ns(), 60, others)
    taken = [
        holding.begin
        for node in others
        for holding in cluster.lab.address_holdings(VIRTUAL_IP)[node]
        if holding.begin >= fault_at
    ]
    assert min(taken) > cluster.lab.confirmed_at(victim, fault_at)
