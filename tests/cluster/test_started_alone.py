"""Test that a node that restarts in isolation waits for its peer instead of fencing it.

The module also checks that restoring a CIB backup does not restore its stale status.
"""

from __future__ import annotations

import re
import time

import pytest

from tests.waiting import until

from .daily_cluster import ADDRESS, PATIENCE, SETTINGS, Daily
from .live import SHORT_TOKEN_MS, retrying

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
PATIENT_S = 25  # a node that did not wait would have fenced the other by then


class Pair(Daily):
    def __init__(self) -> None:
        super().__init__(nodes=NODES, token_ms=SHORT_TOKEN_MS)

    def serve_on(self, node: str) -> None:
        """Heal all links, reset the cluster, and wait until `node` holds the virtual IP."""
        for name in NODES:
            self.lab.heal(name)
        self.begin(ADDRESS.replace("n2", node))
        until(retrying(lambda: self.holders() == [node]), f"{node} serves")

    def waits(self, node: str) -> bool:
        """Return whether the node runs alone and reports which node it waits for."""
        status = self.lab.run(node, ["quorate", "status"], check=False).stdout
        return "WAITING FOR n" in status and self.stack.online_nodes(self.lab, node) == {node}


@pytest.fixture(scope="module")
def pair() -> Pair:
    return Pair()


def test_a_node_that_restarts_in_isolation_does_not_fence_its_peer(pair: Pair) -> None:
    pair.serve_on("n2")
    pair.stop("n1")
    pair.lab.cut("n1")
    pair.start("n1")
    until(retrying(lambda: pair.waits("n1")), "n1 waits")
    time.sleep(PATIENT_S)
    assert pair.waits("n1")
    assert pair.holders() == ["n2"]
    pair.lab.heal("n1")
    pair.stack.wait_until_online(pair.lab, timeout=PATIENCE)
    assert pair.fenced() == []


def test_a_port_is_changed_in_both_files_with_a_rolling_restart(pair: Pair) -> None:
    pair.serve_on("n2")
    for node in NODES:
        text = pair.lab.run(node, ["cat", SETTINGS]).stdout
        pair.lab.run(
            node,
            ["sh", "-c", f"cp {SETTINGS} {SETTINGS}.first && cat >{SETTINGS}"],
            input=text.replace("5405", "5433"),
        )
    pair.stop("n1")
    pair.start("n1")
    until(retrying(lambda: pair.stack.online_nodes(pair.lab, "n1")), "n1 is up")
    time.sleep(PATIENT_S)
    assert pair.holders() == ["n2"]
    pair.stop("n2")
    pair.start("n2")
    pair.stack.wait_until_online(pair.lab, timeout=PATIENCE)
    until(retrying(lambda: len(pair.holders()) == 1), "it is served again")
    assert pair.fenced() == []


def test_restoring_a_backup_does_not_restore_its_status(pair: Pair) -> None:
    pair.serve_on("n2")
    backup = pair.run("cibadmin", "-Q")
    pair.crm("resource", "move", "address", "n1")
    until(retrying(lambda: pair.holders() == ["n1"]), "n1 serves")
    # Raise admin_epoch as usual, because an older CIB is refused.
    newer = re.sub(r'admin_epoch="\d+"', 'admin_epoch="7"', backup, count=1)
    pair.run("cibadmin", "--replace", "--xml-pipe", stdin=newer)
    until(retrying(lambda: pair.holders() == ["n2"]), "the backup counts: home is n2")
    until(retrying(lambda: pair.on("address") == ["n2"]), "the status says so")
    pair.crm("resource", "move", "address", "n1")
    until(retrying(lambda: pair.holders() == ["n1"]), "n1 serves again")
    assert pair.fenced() == []
