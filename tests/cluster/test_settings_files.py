"""Test nodes whose files differ from the agreed settings: edited, from another cluster, lost, or older than a removal.

The agreed settings must apply, and no healthy node may be fenced.
"""

from __future__ import annotations

import re
import subprocess

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.waiting import until

from .live import SHORT_TOKEN_MS, plan_web_cluster, retrying, start_cluster
from .settling import wait_until_exited
from .web_cluster import interruptions

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3", "n4")
FILE = "/etc/quorate/quorate.toml"
KEY = "/etc/quorate/authkey"
REFUSED = (
    '/var/lib/quorate: belongs to the cluster "laboratory", and /etc/quorate/quorate.toml names "other"; to join that one without what '
    "this node knows: mv /var/lib/quorate /var/lib/quorate.old"
)


class Edited:
    """A cluster of four nodes in which n1 runs the service whenever it is online."""

    def __init__(self) -> None:
        self.stack = QuorateStack()
        self.lab = start_cluster(plan_web_cluster(self.stack, NODES, token_ms=SHORT_TOKEN_MS))
        self.stack.configure(self.lab, "n1", web_group_configuration(NODES))
        self.stack.wait_until_running(self.lab, "n1", WEB_RESOURCES)
        self.lab.client_start(VIRTUAL_IP)
        self.lab.run("n1", ["crm", "configure", "location", "there", "web", "1000:", "n1"])
        self.lab.await_answer(boottime_ns(), 60, ["n1"])

    def edit(self, node: str, script: str) -> None:
        self.lab.run(node, ["sed", "-i", script, FILE])

    def type(self, node: str, line: str) -> str:
        return self.lab.run(node, ["sh", "-e", "-c", line], timeout=300).stdout

    def addresses(self, node: str) -> str:
        return ",".join(self.lab.plan.address(node, network) for network in self.lab.plan.networks)

    def restart(self, *nodes: str) -> None:
        """Stop the nodes cleanly and reboot them, as an administrator would."""
        for node in nodes:
            self.lab.run(node, ["quorate", "stop", "--force"], timeout=120)
        self.boot(*nodes)

    def boot(self, *nodes: str) -> None:
        for node in nodes:
            self.lab.power_off(node)
            self.lab.power_on(node)

    def served_by(self, node: str) -> None:
        self.lab.await_answer(boottime_ns(), 60, [node])


@pytest.fixture(scope="module")
def cluster() -> Edited:
    return Edited()


def test_two_of_four_nodes_that_form_a_new_cluster_inherit_nothing(cluster: Edited) -> None:
    """They get a new cluster name, node list and key, but still have the old cluster's state on disk."""
    since = boottime_ns()
    pair = ("n3", "n4")
    node_options = " ".join(f"--node {node}={cluster.addresses(node)}" for node in pair)
    for node in pair:
        cluster.type(node, "cp -a /etc/quorate /etc/quorate.former")
    cluster.type("n3", f"quorate init --force --cluster other {node_options}; quorate keygen --force")
    text, key = cluster.lab.read("n3", FILE), cluster.lab.read("n3", KEY)
    cluster.lab.run("n4", ["sh", "-c", f"cat >{FILE}"], input=text.replace('node = "n3"', 'node = "n4"'))
    cluster.lab.run("n4", ["sh", "-c", f"cat >{KEY}"], input=key)
    cluster.restart(*pair)
    for node in pair:
        until(lambda node=node: REFUSED in cluster.stack.logs(cluster.lab, node), f"{node} says why it does not start")
        cluster.type(node, REFUSED.rpartition(": ")[2])
    cluster.boot(*pair)
    cluster.stack.wait_until_online(cluster.lab, pair)
    assert cluster.stack.online_nodes(cluster.lab, "n3") == set(pair)
    assert cluster.stack.running_resources(cluster.lab, "n3") == {}
    assert cluster.lab.orders_since(since) == []

    for node in pair:
        cluster.type(node, "quorate stop --force")
        wait_until_exited(cluster.stack, cluster.lab, node)
        cluster.type(node, "rm -r /etc/quorate /var/lib/quorate")
        cluster.type(node, "mv /etc/quorate.former /etc/quorate; mv /var/lib/quorate.old /var/lib/quorate")
    cluster.boot(*pair)
    cluster.stack.wait_until_online(cluster.lab)
    cluster.served_by("n1")  # two of four have no majority
    assert cluster.lab.orders_since(since) == []


def test_a_node_that_is_listed_in_only_one_file_changes_no_vote(cluster: Edited) -> None:
    since = boottime_ns()
    cluster.edit("n2", r'0,/^\[\[nodes\]\]$/s//[[nodes]]\nname = "n5"\nid = 5\n&/')
    cluster.edit("n2", r's/n4 = "10\.\(7[78]\)\.0\.4"/&, n5 = "10.\1.0.5"/')
    for node in ("n2", "n3"):
        cluster.restart(node)
        cluster.stack.wait_until_online(cluster.lab)
    result = cluster.lab.run("n1", ["quorate", "settings", "diff"], check=False)
    assert result.returncode == 1 and "n2: node n5 is added" in result.stdout
    assert "n5" not in cluster.lab.run("n2", ["quorate", "node", "list"]).stdout
    assert interruptions(cluster.lab, "n1", since) == []
    assert cluster.lab.orders_since(since) == []
    cluster.lab.run("n1", ["quorate", "settings", "discard", "--yes"])
    assert cluster.lab.run("n1", ["quorate", "settings", "diff"]).stdout == ""


def test_a_machine_with_an_empty_disk_replaces_a_node(cluster: Edited) -> None:
    since = boottime_ns()
    cluster.type("n1", "quorate stop --node n2")
    until(retrying(lambda: "n2" not in cluster.stack.online_nodes(cluster.lab, "n1")), "n2 has left")
    wait_until_exited(cluster.stack, cluster.lab, "n2")
    cluster.type("n2", "rm -r /etc/quorate /var/lib/quorate")
    cluster.boot("n2")

    command = ["quorate", "node", "replace", "n2", "--yes"]
    replacing = cluster.lab.popen("n1", command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert replacing.stdout is not None
    output = ""
    while not (line := re.search(r"quorate join .*\n", output)):
        chunk = replacing.stdout.readline()
        assert chunk, output
        output += chunk
    cluster.type("n2", line[0])
    output += replacing.stdout.read()
    assert replacing.wait() == 0, output

    cluster.boot("n2")
    cluster.stack.wait_until_online(cluster.lab)
    assert interruptions(cluster.lab, "n1", since) == []
    cluster.type("n1", "crm node standby n1; crm configure location here web 500: n2")
    cluster.served_by("n2")
    cluster.type("n1", "crm node online n1; crm configure delete here")
    cluster.served_by("n1")
    assert cluster.lab.orders_since(since) == []


def test_removed_nodes_have_no_vote_and_do_not_rejoin_by_themselves(cluster: Edited) -> None:
    """They boot with their old files while the remaining nodes restart one after the other."""
    since = boottime_ns()
    cluster.type("n1", "quorate node remove n4 --stop --yes")
    refused = cluster.lab.run("n1", ["crm", "cluster", "remove", "n3"], check=False)
    assert (refused.returncode, refused.stderr) == (
        1,
        "ERROR: n3 is up; to stop and remove it: crm cluster remove n3 --yes\n",
    )
    cluster.type("n1", "crm cluster remove n3 --yes")
    assert "2 of 2 votes" in cluster.lab.run("n1", ["quorate", "status"], check=False).stdout
    for node in ("n3", "n4"):  # They are now like nodes that were removed while they were off.
        cluster.lab.run(node, ["rm", "/var/lib/quorate/removed"])
    cluster.boot("n3", "n4")
    cluster.restart("n2")
    cluster.stack.wait_until_online(cluster.lab, ("n1", "n2"))
    assert interruptions(cluster.lab, "n1", since) == []
    cluster.restart("n1")
    cluster.served_by("n2")
    cluster.stack.wait_until_online(cluster.lab, ("n1", "n2"))
    cluster.served_by("n1")
    # The service answers before its start is recorded, so the exit code may still report it as down.
    assert "2 of 2 votes" in cluster.lab.run("n1", ["quorate", "status"], check=False).stdout
    assert cluster.stack.online_nodes(cluster.lab, "n1") == {"n1", "n2"}
    assert cluster.lab.orders_since(since) == []
