"""Change the engine of a running cluster. Nothing may move or be fenced, and an unfit node is reported beforehand."""

from __future__ import annotations

import subprocess

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateCorosyncStack, QuorateStack
from tests.waiting import until

from .daily_cluster import ADDRESS, Daily
from .live import SHORT_TOKEN_MS, retrying
from .web_cluster import NODES, Cluster, interruptions, movements

pytestmark = pytest.mark.namespaces
CONF, KEY = "/etc/corosync/corosync.conf", "/etc/corosync/authkey"
STATE, FILE = "/var/lib/quorate", "/etc/quorate/quorate.toml"
GROUP_LAYER = {"heartbeat": QuorateStack.engine_patterns, "corosync": QuorateCorosyncStack.engine_patterns}


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    """Start the cluster on Corosync, so that every node has Corosync's files."""
    return Cluster("corosync", token_ms=SHORT_TOKEN_MS)


def change(cluster: Cluster, engine: str) -> subprocess.CompletedProcess[str]:
    """Change the engine. Retry if the nodes rolled back because the machine was too busy for the new engines
    to meet.
    """
    while True:
        result = cluster.lab.run("n1", ["quorate", "engine", engine, "--yes"], check=False, timeout=120)
        if "is back" not in result.stderr:
            return result
        cluster.settle()


def runs(cluster: Cluster, engine: str) -> bool:
    return all(bool(cluster.lab.pids(node, "corosync", "-f")) is (engine == "corosync") for node in NODES)


def on_heartbeat(cluster: Cluster) -> str:
    """Change to the heartbeat engine, and return the active node."""
    assert change(cluster, "heartbeat").returncode == 0
    cluster.stack.engine_patterns = GROUP_LAYER["heartbeat"]
    return cluster.settle()


def test_the_engine_changes_back_and_forth_while_a_client_is_served(cluster: Cluster) -> None:
    if not runs(cluster, "corosync"):
        assert change(cluster, "corosync").returncode == 0
        cluster.stack.engine_patterns = GROUP_LAYER["corosync"]
    serving = cluster.settle()
    for engine in ("heartbeat", "corosync", "heartbeat"):
        since = boottime_ns()
        result = change(cluster, engine)
        assert result.returncode == 0 and "Active on n1 and n2 and n3." in result.stdout, result
        until(retrying(lambda engine=engine: runs(cluster, engine)), "the former engine has exited")
        cluster.stack.engine_patterns = GROUP_LAYER[engine]
        assert cluster.settle() == serving
        assert movements(cluster, serving, since) == []
        line = f'engine = "{engine}"'  # each node writes its file when it has the settings
        until(lambda line=line: line in cluster.lab.read("n3", "/etc/quorate/quorate.toml"), line)


def test_the_old_engine_is_restored_if_corosync_fails_to_start(cluster: Cluster) -> None:
    serving, since = on_heartbeat(cluster), boottime_ns()
    text = cluster.lab.read("n2", CONF)
    wrong = text.replace("version: 2\n", "version: 2\n    max_messages: many\n")
    cluster.lab.run("n2", ["sh", "-c", f"cat >{CONF}"], input=wrong)
    result = cluster.lab.run("n1", ["quorate", "engine", "corosync", "--yes"], check=False, timeout=120)
    assert (
        result.returncode
        and "the nodes did not form a cluster on corosync within 8 s; heartbeat is back" in result.stderr
    ), result
    assert cluster.settle() == serving and cluster.lab.orders_since(since) == []
    until(retrying(lambda: runs(cluster, "heartbeat")), "Corosync has exited")
    cluster.lab.run("n2", ["sh", "-c", f"cat >{CONF}"], input=text)


def is_open(cluster: Cluster, node: str) -> bool:
    """Return whether this node believes that the change may still be unfinished on some node."""
    return "engines" in cluster.lab.run(node, ["ls", STATE]).stdout.split()


def test_a_node_that_loses_power_before_it_learns_of_the_commit_rejoins(cluster: Cluster) -> None:
    """The node's disk is restored to its state at the start of the change."""
    serving = on_heartbeat(cluster)
    lost = next(node for node in NODES if node != serving)
    cluster.lab.run(lost, ["sh", "-c", f"cp -a {STATE} {STATE}.before; cp {FILE} {FILE}.before"])
    assert change(cluster, "corosync").returncode == 0
    cluster.stack.engine_patterns = GROUP_LAYER["corosync"]
    cluster.settle()
    until(retrying(lambda: not any(is_open(cluster, node) for node in NODES)), "all know that the change is over")
    back = (
        f"rm -r {STATE}; mv {STATE}.before {STATE}; mv {FILE}.before {FILE}; echo heartbeat corosync >{STATE}/engines"
    )
    cluster.lab.run(lost, ["sh", "-c", back])
    since = boottime_ns()
    cluster.lab.power_off(lost)
    until(lambda: cluster.lab.is_fenced(lost, since), "the others know that it is off")
    cluster.lab.power_on(lost)
    assert cluster.settle() == serving and interruptions(cluster.lab, serving, since) == []
    assert runs(cluster, "corosync")
    assert "so this node tries corosync" in cluster.stack.logs(cluster.lab, lost)
    assert cluster.lab.orders_since(since)[1:] == [], "only the lost node was fenced, once"


def test_a_node_that_cannot_start_the_engine_is_reported_beforehand(cluster: Cluster) -> None:
    serving, since = on_heartbeat(cluster), boottime_ns()
    cluster.lab.run("n2", ["mv", KEY, KEY + ".away"])
    refused = change(cluster, "corosync")
    assert refused.returncode and f"n2: {KEY}: there is no key file" in refused.stderr, refused
    assert runs(cluster, "heartbeat") and movements(cluster, serving, since) == []
    cluster.lab.run("n2", ["mv", KEY + ".away", KEY])


def test_two_nodes_that_are_alone_for_a_moment_stop_nothing() -> None:
    pair = Daily("corosync", nodes=("n1", "n2"), token_ms=SHORT_TOKEN_MS)
    pair.begin(ADDRESS)
    until(retrying(lambda: pair.holders() == ["n2"]), "n2 serves")
    since = boottime_ns()
    for engine in ("heartbeat", "corosync"):
        until(retrying(lambda engine=engine: "Active on" in pair.run("quorate", "engine", engine, "--yes")), engine)
    pair.idle()
    assert pair.lab.has_kept_address("n2", since), "it served on"
    assert pair.fenced() == []
