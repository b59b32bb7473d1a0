"""Test on live nodes that ACLs also apply to the store, and that one user's connections cannot starve root."""

from __future__ import annotations

import sys

import pytest

from .store_helpers import Nodes, two_nodes
from .store_refusals_helpers import PATRONI, says

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
AS_READER = "runuser -u reader --"
CROWD = """
import os, pwd, socket, subprocess
ready, done = os.pipe(), os.pipe()
if not os.fork():
    os.close(done[1])
    os.initgroups("reader", pwd.getpwnam("reader").pw_gid)
    os.setuid(pwd.getpwnam("reader").pw_uid)
    held = [socket.socket(socket.AF_UNIX) for _ in range(256)]
    for connection in held:
        connection.connect("/run/quorate/store.sock")
    os.write(ready[1], b"!")
    os.read(done[0], 1)
    os._exit(0)
os.close(ready[1])
assert os.read(ready[0], 1)
exit(subprocess.run(["quorate", "claim", "crowded", "--wait", "3"]).returncode)
"""


@pytest.fixture(scope="module")
def nodes() -> Nodes:
    pair = two_nodes()
    says(pair, "n1", "quorate store status", 0, "works on n1 and n2")
    assert pair.on("n1", "useradd", "-G", "haclient", "reader")[0] == 0
    return pair


def test_a_member_can_claim_while_the_node_is_reloaded(nodes: Nodes) -> None:
    says(nodes, "n1", "crm configure property enable-acl=false", 0)
    script = f"{AS_READER} quorate claim job -- sleep 15 & sleep 2; quorate reload && wait $! && {AS_READER} quorate claim job -- true"
    code, output = nodes.on("n1", "sh", "-c", script)
    assert code == 0, output


def test_a_restricted_member_has_no_access_to_the_store(nodes: Nodes) -> None:
    assert nodes.on("n1", sys.executable, "-c", PATRONI) == (0, "")
    says(nodes, "n1", "quorate claim backup", 0)
    says(nodes, "n1", "crm configure property enable-acl=true", 0)
    for command in ("store backup -", "claim backup --release", "claim other", "store leave"):
        code, output = nodes.on("n1", "sh", "-c", f"{AS_READER} quorate {command}")
        assert code == 4 and "retry_timeout" not in output, (command, output)
    assert nodes.on("n2", "quorate", "claim", "backup")[0] == 1
    assert nodes.on("n1", "runuser", "-u", "hacluster", "--", "quorate", "claim", "backup", "--show")[0] == 0


def test_idle_connections_of_a_member_do_not_block_root(nodes: Nodes) -> None:
    code, output = nodes.on("n1", sys.executable, "-c", CROWD)
    assert code == 0, output
