"""Test the store on two live nodes: a claim moves when its node is off or has left, and the primary's node fences
first.
"""

from __future__ import annotations

import sys

import pytest

from tests.messages import has_message
from tests.waiting import until

from .store_helpers import WIN, Nodes, two_nodes
from .store_refusals_helpers import says

pytestmark = pytest.mark.namespaces


@pytest.fixture
def nodes() -> Nodes:
    return two_nodes()


def test_a_claim_moves_when_its_node_is_off_or_has_left(nodes: Nodes) -> None:
    assert nodes.on("n1", "quorate", "claim", "backup") == (0, "")
    assert nodes.on("n2", "quorate", "claim", "backup") == (1, "n1 has the claim backup\n")
    nodes.lab("off", "n1")
    until(lambda: nodes.on("n2", "quorate", "claim", "backup")[0] == 0, "n2 has the claim when n1 is off")
    nodes.lab("on", "n1")
    until(
        lambda: nodes.on("n1", "quorate", "claim", "backup") == (1, "n2 has the claim backup\n"),
        "n1 has the data of n2",
    )
    nodes.on("n2", "sh", "-c", "quorate claim job -- sleep 600 >/dev/null 2>&1 &")
    says(nodes, "n1", "quorate claim job --show", 1, "n2 has the claim job")
    assert nodes.on("n2", "quorate", "stop")[0] == 0
    says(nodes, "n1", "quorate claim job", 0)
    # Nothing shows that the script which took the other claim has ended.
    remedy = "quorate claim backup --release --force"
    says(nodes, "n1", "quorate claim backup --quiet", 1, remedy)
    for command in ("quorate store status", "crm status", "quorate doctor"):
        says(nodes, "n1", command, None, remedy)
    says(nodes, "n1", f"{remedy} && quorate claim backup", 0)


def test_a_removed_store_clears_its_notes_and_its_peer_says_so(nodes: Nodes) -> None:
    query = "attrd_updater --query --name '#store-notes'"
    says(nodes, "n2", query, 0, "delays_departure")
    nodes.on("n2", "sed", "-i", r"/^\[store\]/,$d", "/etc/quorate/quorate.toml")
    says(nodes, "n2", query, 0, "{}")
    says(nodes, "n1", "crm status", None, "n2 is online, but its store does not answer")


@pytest.mark.parametrize("name", ["store", "etcd"])
def test_a_process_that_hangs_is_replaced(nodes: Nodes, name: str) -> None:
    nodes.on("n2", "sh", "-c", """echo 'listen = "127.0.0.1:2379"' >>/etc/quorate/quorate.toml""")
    says(nodes, "n2", "quorate store status --patroni", 0)
    says(nodes, "n2", f"pkill -STOP -x quorate-{name}", 0)
    says(nodes, "n1", "quorate claim backup", 0)
    says(nodes, "n2", "quorate store status --patroni", 0)


def test_after_a_cut_the_node_of_the_primary_fences_first(nodes: Nodes) -> None:
    """n2 takes the leader key as Patroni's primary does. Otherwise n1 would fence first, because it has the
    lower ID.
    """
    code, output = nodes.on("n2", sys.executable, "-c", WIN)
    assert code == 0, output
    until(
        lambda: "1,0" in nodes.on("n1", "attrd_updater", "--query", "--name", "#store", "--node", "n2")[1],
        "n1 knows it",
    )
    boot = nodes.on("n2", "cat", "/proc/sys/kernel/random/boot_id")
    nodes.live.expect_fencing("n1")
    nodes.lab("cut", "n1")
    until(
        lambda: "n1" in nodes.on("n2", "stonith_admin", "--history", "n1")[1], lambda: nodes.on("n2", "crm_mon", "-1")
    )
    until(
        lambda: nodes.on("n2", "quorate", "store", "status")[0] == 0,
        lambda: nodes.on("n2", "quorate", "store", "status"),
    )
    assert nodes.on("n2", "cat", "/proc/sys/kernel/random/boot_id") == boot


def test_a_running_command_keeps_its_claim_and_a_backup_is_restored(nodes: Nodes) -> None:
    nodes.on("n1", "sh", "-c", "quorate claim job -- sleep 600 >/dev/null 2>&1 &")
    until(lambda: nodes.on("n2", "quorate", "claim", "job", "--show")[1] == "n1 has the claim job\n", "n1 has it")
    code, output = nodes.on("n1", "quorate", "claim", "job", "--release")
    assert code == 1 and has_message(output, "store.held-by-command")
    assert (
        nodes.on(
            "n1", "sh", "-c", """printf '{"format": "quorate-store-1", "values": {"a": "1"}}' > /tmp/values.json"""
        )[0]
        == 0
    )
    assert nodes.on("n1", "quorate", "store", "restore", "/tmp/values.json")[0] == 0
    assert '"a": "1"' in nodes.on("n2", "quorate", "store", "backup", "-")[1]
    assert nodes.on("n1", "quorate", "claim", "job", "--show")[0] == 0, "a claim is no value of the backup"
    code, output = nodes.on("n2", "quorate", "store", "forget")
    assert code and "quorate stop" in output
