"""Add and remove live nodes with the commands of docs/operate/changes.md while a client is served."""

from __future__ import annotations

import dataclasses
import re
import subprocess

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, plan_web_cluster
from .web_cluster import ENGINES, interruptions

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3", "n4", "n5")
FILE = "/etc/quorate/quorate.toml"
OWN = (FILE, "/etc/quorate/authkey", "/etc/corosync/corosync.conf", "/etc/corosync/authkey")
AWAITS_ITS_FILES = f"while [ ! -e {FILE} ]; do sleep 0.1; done; exec quorate run"


class Growing:
    """A cluster of n1 alone. The other machines have the software but no configuration files."""

    def __init__(self, engine: str) -> None:
        self.stack = QuorateCorosyncStack() if engine == "corosync" else QuorateStack()
        all_nodes = plan_web_cluster(self.stack, NODES, token_ms=SHORT_TOKEN_MS)
        alone = plan_cluster(self.stack, NODES[:1], token_ms=SHORT_TOKEN_MS)
        own_files = {path: alone.files[path] for path in OWN if path in alone.files}
        common_files = {path: content for path, content in all_nodes.files.items() if path not in own_files}
        plan = dataclasses.replace(
            all_nodes, files=common_files, node_files={"n1": own_files}, boot=(("sh", "-c", AWAITS_ITS_FILES),)
        )
        self.lab = LiveLab(plan)
        self.lab.power_on()
        self.stack.wait_until_online(self.lab, ["n1"])
        self.stack.configure(self.lab, "n1", web_group_configuration(NODES))
        self.stack.wait_until_running(self.lab, "n1", WEB_RESOURCES)
        self.lab.client_start(VIRTUAL_IP)
        self.lab.await_answer(boottime_ns(), 60, ["n1"])

    def run(self, node: str, line: str) -> str:
        return self.lab.run(node, line.split(), timeout=300).stdout

    def refused(self, node: str, line: str) -> str:
        result = self.lab.run(node, line.split(), check=False, timeout=300)
        assert result.returncode, result.stdout
        return result.stderr

    def addresses(self, node: str) -> str:
        return ",".join(self.lab.plan.address(node, network) for network in self.lab.plan.networks)

    def add(self, node: str) -> None:
        """Add a node as an administrator would: run one command on n1, and the line that it prints on the new node."""
        command = ["quorate", "node", "add", node, self.addresses(node), "--yes"]
        adding = self.lab.popen("n1", command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert adding.stdout is not None
        lines = []
        for line in adding.stdout:
            lines.append(line)
            if match := re.search(r"quorate join .*", line):
                self.run(node, match[0])
                break
        rest = adding.stdout.read()
        assert adding.wait() == 0, "".join(lines) + rest


@pytest.fixture(scope="module", params=ENGINES)
def cluster(request: pytest.FixtureRequest) -> Growing:
    return Growing(request.param)


def test_from_one_node_to_five_and_back_while_a_client_is_served(cluster: Growing) -> None:
    since = boottime_ns()
    present = ["n1"]
    for node in NODES[1:]:
        cluster.add(node)
        present.append(node)
        cluster.stack.wait_until_online(cluster.lab, present)
    for node in reversed(NODES[1:]):
        cluster.run("n1", f"quorate node remove {node} --stop --yes")
    assert "n2" not in cluster.run("n1", "quorate node list")
    assert interruptions(cluster.lab, "n1", since) == []
