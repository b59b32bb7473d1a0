"""`quorate reload` under a running cluster: every process of a node is replaced, and a client notices nothing."""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import dummy_configuration

from .reloads import IS_SOAK, QUIET_S, ROUNDS, noticed, told, verdict
from .web_cluster import ENGINES, NODES, Cluster, explained, movements

pytestmark = pytest.mark.namespaces


@pytest.fixture(params=ENGINES)
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    made = Cluster(request.param)
    yield made
    made.lab.close()


def processes(cluster: Cluster, node: str) -> set[int]:
    """Of quorate: the supervisor and its forks, and the engine."""
    return {*cluster.lab.pids(node, "quorate", "run"), *cluster.lab.pids(node, "quorate.host.engine")}


def test_nodes_that_are_asked_at_once_take_turns(cluster: Cluster) -> None:
    """It needs a new cluster: after a reload each node waits for its own engine, and they may not meet."""
    with explained(cluster):
        serving, since = cluster.settle(), boottime_ns()
        with ThreadPoolExecutor() as pool:
            asked = [
                pool.submit(cluster.lab.run, node, ["quorate", "reload"], check=False, timeout=900) for node in NODES
            ]
        done = [each.result() for each in asked]
        assert [each.returncode for each in done] == [0, 0, 0], done
        assert any("is being reloaded" in each.stderr for each in done), done
        assert cluster.settle() == serving
        assert movements(cluster, serving, since) == []


def test_nothing_moves_and_every_process_is_new(cluster: Cluster) -> None:
    with explained(cluster):
        serving, quiet, found = cluster.settle(), None, []
        if IS_SOAK:
            since = boottime_ns()
            time.sleep(QUIET_S)
            quiet = noticed(cluster.lab, since)
        order = [serving, *(node for node in NODES if node != serving)]
        for number in range(ROUNDS):
            node, since = order[number % len(order)], boottime_ns()
            before = processes(cluster, node)
            done = cluster.lab.run(node, ["quorate", "reload"], check=False, timeout=900)
            assert done.returncode == 0, done
            after = processes(cluster, node)
            assert len(after) >= 6 and len(before & after) == 1, (
                before,
                after,
            )  # the supervisor stays the same process
            assert cluster.settle() == serving
            assert movements(cluster, serving, since) == []
            found.append(noticed(cluster.lab, since))
            print(told(number + 1, node, since, found[-1]), flush=True)
        print(f"\n{verdict(found, quiet)}", flush=True)


def started(lab: Laboratory) -> dict[str, tuple[str, int]]:
    """Service -> where its agent has started it, and when."""
    found = {}
    for node in lab.plan.nodes:
        for state in Path(f"/proc/{lab.state(node)['pid']}/root/run/resource-agents").glob("Dummy-*"):
            assert state.name not in found, f"{state.name} runs on {node} and on {found[state.name][0]}"
            found[state.name] = (node, state.stat().st_mtime_ns)
    return found


@pytest.mark.parametrize("fenced", ["true", "false"], ids=["fencing", "no fencing"])
def test_services_without_stickiness_stay_too(fenced: str) -> None:
    """Each plan that is made meanwhile could move them, or start them a second time."""
    stack, wanted = QuorateStack(), dummy_configuration(NODES, 5)
    properties = {**wanted.properties, "stonith-enabled": fenced}
    with Laboratory(stack.plan(NODES)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        stack.configure(lab, NODES[0], msgspec.structs.replace(wanted, properties=properties, defaults={}))
        stack.wait_until_running(lab, NODES[0], [f"d{number}" for number in range(1, 6)])
        before = started(lab)
        assert len(before) == 5
        for node in (*NODES, NODES[0]):
            assert lab.run(node, ["quorate", "reload"], check=False, timeout=900).returncode == 0
            time.sleep(3)
            assert started(lab) == before, node
