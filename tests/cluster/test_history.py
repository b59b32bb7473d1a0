"""Change the configuration on each of two nodes while it is alone. The change that is lost is reported and restored."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .daily_cluster import Daily, told

pytestmark = pytest.mark.namespaces

LOST = "CHANGES WERE LOST"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Daily]:
    daily = Daily(nodes=("n1", "n2"))
    with daily.lab:
        yield daily


def alone(cluster: Daily, node: str, name: str) -> None:
    """Add a resource on `node` while it runs without the other node."""
    cluster.viewer = node
    cluster.until("it may write", lambda: '"write"' in cluster.run("sh", "-c", "quorate status --json || true"))
    cluster.crm("configure", "primitive", name, "ocf:heartbeat:Dummy")


def test_a_lost_change_is_told_until_somebody_has_looked_and_comes_back(cluster: Daily) -> None:
    with told(cluster):
        cluster.begin("primitive common ocf:heartbeat:Dummy\n")
        cluster.stop("n2")
        alone(cluster, "n1", "first")
        cluster.run("quorate", "stop", "--force", node="n1")
        cluster.start("n2")
        cluster.viewer = "n2"
        cluster.until("n2 is up", lambda: "n2" in cluster.run("sh", "-c", "crm_mon -1 || true"))
        cluster.run("stonith_admin", "--confirm", "n1", "--force")  # its machine is on, but runs nothing
        alone(cluster, "n2", "second")
        cluster.start("n1")
        cluster.stack.wait_until_online(cluster.lab)
        for node in ("n1", "n2"):
            cluster.until(f"{node} tells of it", lambda node=node: LOST in cluster.run("crm_mon", "-1", node=node))
        assert f"<!-- {LOST}" in cluster.run("crm_mon", "-1", "--output-as=xml")
        present = {name for name in ("first", "second") if name in cluster.crm("configure", "show")}
        assert len(present) == 1
        (lost,) = {"first", "second"} - present
        cluster.viewer = "n2" if lost == "first" else "n1"  # not the node that has the fork
        assert "changes-lost" in cluster.run("sh", "-c", "quorate doctor || true")
        fork = next(word for word in cluster.run("crm_mon", "-1").split() if word.startswith("fork-")).strip("`")
        assert f"+ primitive {lost}" in cluster.run("quorate", "history", "show", fork)
        cluster.until("nobody tells of it", lambda: LOST not in cluster.run("crm_mon", "-1"))
        output = cluster.run("quorate", "history", "restore", fork, "--yes")
        assert f"+ primitive {lost}" in output and "Start" in output
        for name in ("common", "first", "second"):
            cluster.until(f"{name} runs", lambda name=name: len(cluster.on(name)) == 1)
        *_, last = [line for line in cluster.run("quorate", "history").splitlines() if "root@" in line]
        assert f"quorate history restore {fork} --yes" in last
