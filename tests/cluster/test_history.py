"""Change the configuration on each of two nodes while it is alone. The change that is lost is reported and restored."""

from __future__ import annotations

import pytest

from tests.waiting import until

from .daily_cluster import Daily
from .live import SHORT_TOKEN_MS, retrying

pytestmark = pytest.mark.namespaces

LOST = "CHANGES WERE LOST"


@pytest.fixture(scope="module")
def cluster() -> Daily:
    return Daily(nodes=("n1", "n2"), token_ms=SHORT_TOKEN_MS)


def alone(cluster: Daily, node: str, name: str) -> None:
    """Add a resource on `node` while it runs without the other node."""
    cluster.viewer = node
    until(retrying(lambda: '"write"' in cluster.run("sh", "-c", "quorate status --json || true")), "it may write")
    cluster.crm("configure", "primitive", name, "ocf:heartbeat:Dummy")


def test_a_lost_change_is_told_until_somebody_has_looked_and_comes_back(cluster: Daily) -> None:
    cluster.begin("primitive common ocf:heartbeat:Dummy\n")
    cluster.stop("n2")
    alone(cluster, "n1", "first")
    cluster.run("quorate", "stop", "--force", node="n1")
    cluster.start("n2")
    cluster.viewer = "n2"
    until(retrying(lambda: "n2" in cluster.run("sh", "-c", "crm_mon -1V || true")), "n2 is up")
    cluster.run("stonith_admin", "--confirm", "n1", "--force")  # its machine is on, but runs nothing
    alone(cluster, "n2", "second")
    cluster.start("n1")
    cluster.stack.wait_until_online(cluster.lab)
    for node in ("n1", "n2"):
        until(retrying(lambda node=node: LOST in cluster.run("crm_mon", "-1V", node=node)), f"{node} tells of it")
    assert f"<!-- {LOST}" in cluster.run("crm_mon", "-1V", "--output-as=xml")
    present = {name for name in ("first", "second") if name in cluster.crm("configure", "show")}
    assert len(present) == 1
    (lost,) = {"first", "second"} - present
    cluster.viewer = "n2" if lost == "first" else "n1"  # not the node that has the fork
    assert "changes-lost" in cluster.run("sh", "-c", "quorate doctor || true")
    fork = next(word for word in cluster.run("crm_mon", "-1V").split() if word.startswith("fork-")).strip("`")
    assert f"+ primitive {lost}" in cluster.run("quorate", "history", "show", fork)
    until(retrying(lambda: LOST not in cluster.run("crm_mon", "-1V")), "nobody tells of it")
    output = cluster.run("quorate", "history", "restore", fork, "--yes")
    assert f"+ primitive {lost}" in output and "Start" in output
    for name in ("common", "first", "second"):
        until(retrying(lambda name=name: len(cluster.on(name)) == 1), f"{name} runs")
    *_, last = [line for line in cluster.run("quorate", "history").splitlines() if "root@" in line]
    assert f"quorate history restore {fork} --yes" in last
