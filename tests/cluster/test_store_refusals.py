"""Test failures around the store of two live nodes. Each has its own exit code and message, and no claim moves."""

from __future__ import annotations

import sys

import pytest

from .store_helpers import WIN, Nodes, two_nodes
from .store_refusals_helpers import PATRONI, says

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
FILES = "/var/lib/quorate/store"
CROWD = """
import os, subprocess
from quorate.model.access.table import CONNECTIONS, STORE
from quorate.tools.store.client import StoreConnection
crowd = [StoreConnection(os.environ) for _ in range(STORE.limits[CONNECTIONS].root)]
for each in crowd:
    each.query_state()
exit(subprocess.run(["quorate", "claim", "crowded"]).returncode)
"""


@pytest.fixture(scope="module")
def pair() -> Nodes:
    return two_nodes()


@pytest.fixture
def nodes(pair: Nodes) -> Nodes:
    for node in ("n1", "n2"):
        says(pair, node, "quorate store status", 0, "works on n1 and n2" if node == "n1" else "works on n2 and n1")
    return pair


def test_a_port_in_use_is_reported_and_bound_when_it_becomes_free(nodes: Nodes) -> None:
    nodes.on(
        "n1",
        "sh",
        "-c",
        f"{sys.executable} -m http.server --bind 127.0.0.1 2379 >/dev/null 2>&1 & echo $! > /run/other.pid",
    )
    says(nodes, "n1", "curl -s http://127.0.0.1:2379/", 0)
    nodes.on("n1", "sh", "-c", """echo 'listen = "127.0.0.1:2379"' >> /etc/quorate/quorate.toml""")
    says(nodes, "n1", "quorate store status --patroni", 75, "another program")
    says(nodes, "n1", "quorate claim port", 0)
    nodes.on("n1", "sh", "-c", "kill $(cat /run/other.pid)")
    says(nodes, "n1", "quorate store status --patroni", 0, "host: 127.0.0.1:2379")
    assert nodes.on("n1", sys.executable, "-c", PATRONI) == (0, "")
    says(nodes, "n1", "quorate store status --patroni", 0, "with the scope main. Another database needs another scope")
    says(nodes, "n1", "quorate doctor", None, "retry_timeout for main is 3 s")


def test_a_client_beyond_the_connection_limit_gets_an_error(nodes: Nodes) -> None:
    code, output = nodes.on("n1", sys.executable, "-c", CROWD)
    assert code == 75 and "too many programs" in output, output


def test_a_damaged_file_is_kept_and_the_values_come_from_the_other_node(nodes: Nodes) -> None:
    says(nodes, "n1", "quorate claim damage", 0)
    says(nodes, "n2", f"quorate stop --force && truncate -s 20 {FILES}/image-* && systemctl start quorate", 0)
    says(nodes, "n2", "quorate claim damage", 1, "n1 has the claim")
    says(nodes, "n2", "quorate store status", 0, "store.damaged-")


def test_the_other_node_continues_while_a_disk_is_full(nodes: Nodes) -> None:
    small = f"mv {FILES} /run/files && mkdir {FILES} && mount -t tmpfs -o size=256k,mode=700 none {FILES} && cp -a /run/files/. {FILES}"
    says(nodes, "n2", f"quorate stop --force && {small} && systemctl start quorate", 0)
    says(nodes, "n2", "quorate claim kept", 0)
    nodes.on("n2", "sh", "-c", f"cat /dev/zero > {FILES}/filler")
    says(nodes, "n1", "quorate claim full-$$-$(printf %0180d 0) && quorate store status", 0, "works on n1 alone")
    says(nodes, "n2", "quorate claim another", 75, "the disk of this node is full")
    says(nodes, "n1", "crm_mon -1V", 0, "The store of n2 accepts no changes: the disk of this node is full")
    assert nodes.on("n1", "quorate", "claim", "kept") == (1, "n2 has the claim kept\n")
    nodes.on("n2", "rm", f"{FILES}/filler")
    says(nodes, "n2", "quorate claim another", 0)


def test_maintenance_mode_and_the_risk_of_a_wrong_confirmation_are_explained(nodes: Nodes) -> None:
    says(nodes, "n2", "quorate claim job", 0)
    says(nodes, "n1", "attrd_updater --query --name '#store' --node n2", 0, "0,1")
    says(nodes, "n1", "crm configure property maintenance-mode=true", 0)
    nodes.lab("off", "n2")
    says(nodes, "n1", "quorate claim job", 75, "The cluster is in maintenance mode, so it does not fence n2")
    says(nodes, "n1", "crm_mon -1V", 0, "the same job would run twice")
    says(nodes, "n1", "stonith_admin --confirm n2", 0, "the same job runs twice")
    says(nodes, "n1", "quorate claim job && crm configure property maintenance-mode=false", 0)
    nodes.lab("on", "n2")


def test_stopping_the_node_of_a_primary_needs_a_confirmation(nodes: Nodes) -> None:
    assert nodes.on("n2", sys.executable, "-c", WIN) == (0, "")
    says(nodes, "n1", "attrd_updater --query --name '#store' --node n2", 0, '"1,')  # n2 shows it while it is dampened.
    code, output = nodes.on("n2", "sh", "-c", "quorate stop </dev/null")
    assert code == 107 and "patronictl pause" in output, output
