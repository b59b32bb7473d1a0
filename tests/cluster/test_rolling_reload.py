"""Reload three nodes of the last release one by one, and downgrade one. All replicas must stay identical throughout."""

from __future__ import annotations

import dataclasses
import sys
from pathlib import Path

import pytest
from lxml import etree

from quorate import __version__
from quorate._version import FULL_VERSION
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from quorate.model.rule_versions import OLDEST_RELEASE
from tests.releases import LAST_RELEASE
from tests.waiting import until

from .daily_cluster import ADDRESS, BASE, NODES, SETTINGS, Daily
from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, plan_web_cluster, retrying, start_cluster
from .mixed_versions_helpers import install_old_release
from .web_cluster import interruptions

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
STORE_NODES = ("n1", "n2")
STORE = '\n[store]\nnodes = ["n1", "n2"]\n'
BEYOND_LIMIT = 1_100  # operations per transaction; both releases refuse so many
COMMANDS = """
import os, sys
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import Invocation
for line in sys.stdin:
    name, *args = line.split()
    code = pacemaker_commands.execute(Invocation(name=name, args=args, out=sys.stdout, err=sys.stderr, environ=os.environ))
    assert code == 0, (line, code)
"""
PUT = """
import os, sys
from quorate.model.store import requests
from quorate.model.store.entries import Put, Transaction
from quorate.tools.store.client import StoreConnection
key, count = sys.argv[1], int(sys.argv[2])
with StoreConnection(os.environ) as store:
    puts = tuple(Put(f"{key}/{number}".encode(), b"v", 0) for number in range(count))
    transaction = Transaction((), puts)
    print(store.send_request(requests.TransactionRequest(transaction)))
"""
DUMP = """
import os, msgspec
from quorate.model.store import requests
from quorate.tools.store.client import StoreConnection
with StoreConnection(os.environ) as store:
    found = store.send_request(requests.ReadRequest(b"a", b"z"))
    print(found.revision, msgspec.to_builtins(found.rows, builtin_types=[bytes]))
"""


class MixedCluster(Daily):
    """A cluster of mixed releases. `pythons` maps each node to its release's interpreter, which also runs its
    commands.
    """

    def __init__(self, place: Path) -> None:
        self.nodes, self.viewer = NODES, "n1"
        self.stack = QuorateStack()
        self.old_python = install_old_release(place, LAST_RELEASE)
        self.pythons = dict.fromkeys(NODES, self.old_python)
        plan = plan_cluster(self.stack, NODES, observe=[VIRTUAL_IP], token_ms=SHORT_TOKEN_MS)
        text, mode = plan.files[SETTINGS]
        boot = ((self.old_python, "-Pm", "quorate.cli.main", "run", "--config", SETTINGS),)
        files = {**plan.files, SETTINGS: (text + STORE, mode)}
        self.lab = LiveLab(dataclasses.replace(plan, boot=boot, files=files, keep_paths=(*plan.keep_paths, str(place))))
        self.began = boottime_ns()

    def quorate(self, node: str, *words: str) -> str:
        return self.run(self.pythons[node], "-Pm", "quorate.cli.main", *words, node=node)

    def commands(self, node: str, *lines: str) -> str:
        return self.run(self.pythons[node], "-Pc", COMMANDS, node=node, stdin="\n".join(lines))

    def reload(self, node: str, python: str) -> None:
        self.pythons[node] = python
        assert "runs version" in self.quorate(node, "reload", "--force")
        self.stack.wait_until_online(self.lab)
        until(lambda: self.runs_old_release(node) == (python == self.old_python), "only processes of that release")

    def runs_old_release(self, node: str) -> bool:
        return bool(self.lab.pids(node, self.old_python))

    def write(self, step: str) -> None:
        """Write attributes, the configuration and the store on every node. Only one node makes `shared-STEP`
        private.
        """
        for node in NODES:
            self.commands(
                node,
                f"attrd_updater -n public -U {step}-{node}",
                f"attrd_updater -n private -p -U {step}-{node}",
                f"attrd_updater -n shared-{step} -U {node}" + (" -p" if node == NODES[0] else ""),
                f"crm_attribute -t nodes -N {node} -n permanent -v {step}",
            )
        for node in STORE_NODES:
            until(retrying(lambda node=node: self.quorate(node, "store", "status")), "the store works")
            assert self.put(node, f"{step}/{node}", 100)
            assert not self.put(node, f"large/{node}", BEYOND_LIMIT)
            self.quorate(node, "claim", f"{step}-{node}")

    def put(self, node: str, prefix: str, count: int) -> bool:
        """Write that many keys in one transaction, and return whether the store accepted it."""
        result = self.lab.run(node, [self.pythons[node], "-Pc", PUT, prefix, str(count)], check=False)
        output = result.stdout + result.stderr
        assert "succeeded=True" in output or "too-complex" in output, result
        return "succeeded=True" in output

    def replica(self, node: str, step: str) -> str:
        queries = (f"attrd_updater -Q -A -n {name}" for name in ("public", "private", f"shared-{step}"))
        return self.commands(node, *queries, "cibadmin -Q")

    def check_replicas(self, step: str) -> None:
        until(retrying(lambda: len({self.replica(node, step) for node in NODES}) == 1), "identical replicas")
        attributes, mark, rest = self.replica("n2", step).partition("<cib")
        cib = etree.fromstring(mark + rest)
        for node in NODES:
            assert f'name="private" host="{node}" value="{step}-{node}"' in attributes
            assert f'name="shared-{step}" host="{node}" value="{node}"' in attributes
            assert cib.xpath(f"//node_state[@uname='{node}']//nvpair[@name='public']/@value") == [f"{step}-{node}"]
            assert cib.xpath(f"//node[@uname='{node}']//nvpair[@name='permanent']/@value") == [step]
        assert not cib.xpath("//nvpair[@name='private' or starts-with(@name, 'shared-')]")
        for node, other in (STORE_NODES, STORE_NODES[::-1]):
            command = [self.pythons[node], "-Pm", "quorate.cli.main", "claim", f"{step}-{other}"]
            result = self.lab.run(node, command, check=False)
            assert result.returncode == 1 and f"{other} has the claim" in result.stdout + result.stderr, result
        first, second = (self.run(self.pythons[node], "-Pc", DUMP, node=node) for node in STORE_NODES)
        assert first == second
        assert all(f"{step}/{node}/99" in first for node in STORE_NODES)


def test_replicas_are_identical_in_every_mix_of_releases(tmp_path: Path) -> None:
    cluster = MixedCluster(tmp_path)
    steps = {
        "one-new": ("n1", sys.executable),
        "two-new": ("n3", sys.executable),
        "all-new": ("n2", sys.executable),
        "one-back": ("n1", cluster.old_python),
    }
    cluster.lab.power_on()
    cluster.stack.wait_until_online(cluster.lab)
    cluster.crm("-F", "-w", "configure", "load", "replace", "-", stdin=BASE + ADDRESS)
    assert all(map(cluster.runs_old_release, NODES))
    cluster.write("all-old")
    for step, (node, python) in steps.items():
        cluster.reload(node, python)
        cluster.write(step)
        cluster.check_replicas(step)
    assert cluster.on("address") == cluster.holders() == ["n2"]
    assert len(cluster.lab.address_holdings(VIRTUAL_IP)["n2"]) == 1
    assert cluster.fenced() == []
    for node in NODES:
        log = cluster.run("cat", "/var/log/boot-0.log", node=node)
        assert "Traceback" not in log, log


def test_a_client_notices_nothing_of_an_upgrade_by_reload(tmp_path: Path) -> None:
    stack = QuorateStack()
    old_python = install_old_release(tmp_path, LAST_RELEASE)
    plan = plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS)
    boot = ((old_python, "-Pm", "quorate.cli.main", "run", "--config", SETTINGS),)
    lab = start_cluster(dataclasses.replace(plan, boot=boot, keep_paths=(*plan.keep_paths, str(tmp_path))))
    stack.configure(lab, "n1", web_group_configuration(NODES))
    stack.wait_until_running(lab, "n1", WEB_RESOURCES)
    lab.client_start(VIRTUAL_IP)
    started_at = boottime_ns()
    serving_node = lab.await_answer(started_at, 30).answer
    old_history = lab.run("n1", ["quorate", "history"]).stdout.splitlines()
    for node in NODES:
        assert lab.run(node, ["quorate", "reload"], timeout=200).stdout.endswith(
            f"{node} runs version {FULL_VERSION} (before: {OLDEST_RELEASE})\n"
        )
        stack.wait_until_online(lab)
        until(lambda node=node: not lab.pids(node, old_python), "no process of the old release")
        findings = lab.run("n1", ["quorate", "doctor"], check=False).stdout
        assert ("versions-differ" in findings) == (node != NODES[-1]), findings
    assert f"(version quorate-{__version__})" in lab.run("n1", ["crm_mon", "-1"]).stdout
    assert interruptions(lab, serving_node, started_at) == []
    assert old_history and {*old_history} <= {*lab.run("n1", ["quorate", "history"]).stdout.splitlines()}
    lab.run("n1", ["crm", "node", "standby", serving_node])
    lab.await_answer(boottime_ns(), 60, [node for node in NODES if node != serving_node])
    assert lab.overlapping_holdings(VIRTUAL_IP) == []
