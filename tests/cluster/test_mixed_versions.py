"""Run a node of the last release beside new ones, as in a rolling upgrade, and then upgrade it in place."""

from __future__ import annotations

import dataclasses
from pathlib import Path

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from tests.releases import LAST_RELEASE
from tests.waiting import until

from .daily_cluster import ADDRESS, BASE, NODES, Daily
from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, retrying
from .mixed_versions_helpers import NEW_START, OLD_START, START, unpack_release
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces


class Mixed(Daily):
    """A cluster in which n1 runs the old version."""

    def __init__(self, old: Path) -> None:
        self.nodes = NODES
        self.viewer = "n2"
        self.stack = QuorateStack()
        plan = plan_cluster(self.stack, NODES, observe=[VIRTUAL_IP], token_ms=SHORT_TOKEN_MS)
        plan = dataclasses.replace(
            plan,
            boot=(("/bin/sh", START),),
            files={**plan.files, START: (NEW_START, 0o644)},
            node_files={"n1": {START: (OLD_START.format(old=old), 0o644)}},
            keep_paths=(*plan.keep_paths, str(old)),
        )
        self.lab = LiveLab(plan)
        self.began = boottime_ns()
        self.lab.power_on()
        self.stack.wait_until_online(self.lab)
        self.crm("-F", "-w", "configure", "load", "replace", "-", stdin=BASE + ADDRESS.partition("location")[0])

    def start(self, node: str) -> None:
        self.lab.run(node, ["sh", "-c", f"setsid sh {START} </dev/null >>/var/log/boot-0.log 2>&1 &"])

    def dc(self) -> str:
        element = self.stack.status(self.lab, self.viewer).find("./summary/current_dc")
        return "" if element is None else element.get("name", "")

    def move_to(self, node: str) -> None:
        """Move the virtual IP to the node, unless it is already there."""
        self.idle()
        if self.on("address") != [node]:
            self.crm("resource", "move", "address", node)
            until(retrying(lambda: self.on("address") == self.holders() == [node]), f"the address is on {node}")
            self.crm("resource", "clear", "address")
            self.idle()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Mixed:
    old = tmp_path_factory.mktemp("old")
    unpack_release(LAST_RELEASE, old)
    return Mixed(old)


def test_services_move_between_versions_while_the_old_node_is_dc(cluster: Mixed) -> None:
    if (dc := cluster.dc()) != "n1":  # n1 has the lowest ID of the remaining nodes
        cluster.stop(dc)
        cluster.start(dc)
        wait_until_idle(cluster.stack, cluster.lab)
    assert cluster.dc() == "n1"
    for node in ("n3", "n1", "n2"):
        cluster.move_to(node)
    assert cluster.fenced() == []


def test_the_old_node_is_upgraded_while_it_serves(cluster: Mixed) -> None:
    """The new version starts from the state that the old version stored."""
    cluster.move_to("n1")
    since = boottime_ns()
    cluster.crm("-w", "node", "maintenance", "n1")
    cluster.stop("n1")
    cluster.lab.run("n1", ["sh", "-c", f"cat > {START}"], input=NEW_START)
    cluster.start("n1")
    cluster.stack.wait_until_online(cluster.lab)
    cluster.idle()
    cluster.crm("-w", "node", "ready", "n1")
    cluster.idle()
    assert cluster.run("quorate", "reload", node="n1").startswith("n1 runs version")
    assert cluster.on("address") == cluster.holders() == ["n1"] and cluster.fenced() == []
    assert cluster.lab.has_kept_address("n1", since), "it served on"
