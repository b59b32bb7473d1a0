"""A typical cluster on either engine: three nodes with power fencing, a virtual IP and stock resource agents.

Which node held the IP at what time is checked independently of quorate, using the observers in the nodes and the fence
device's records.
"""

from __future__ import annotations

import dataclasses
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack, StackError
from quorate.lab.stacks.quorate import BIN

NODES = ("n1", "n2", "n3")
SETTINGS = "/etc/quorate/quorate.toml"
PATIENCE = 90  # seconds allowed for reaching any state on a busy machine
BASE = """\
property stonith-enabled=true stonith-action=off no-quorum-policy=stop maintenance-mode=false
rsc_defaults resource-stickiness=100
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2 n3" op monitor interval=60s timeout=20s
"""
ADDRESS = f"""\
primitive address ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 op monitor interval=10s
location home address 200: n2
"""


class Daily:
    def __init__(self, engine: str = "heartbeat", nodes: tuple[str, ...] = NODES) -> None:
        self.nodes = nodes
        self.stack = QuorateCorosyncStack() if engine == "corosync" else QuorateStack()
        if problem := self.stack.missing_prerequisite():
            pytest.skip(problem)
        plan = self.stack.plan(nodes, observe=[VIRTUAL_IP], two_node=len(nodes) == 2)
        if len(nodes) == 2:  # use the two-node default of wait_for_all
            text, mode = plan.files[SETTINGS]
            plan = dataclasses.replace(
                plan, files={**plan.files, SETTINGS: (text.replace("wait_for_all = false\n", ""), mode)}
            )
        self.lab = Laboratory(plan)
        self.viewer = nodes[0]
        self.began = 0
        try:
            self.lab.power_on()
            self.stack.wait_until_online(self.lab)
        except BaseException:
            self.lab.close()
            raise

    def begin(self, text: str = ADDRESS) -> None:
        """Bring all nodes online, and replace the configuration with the base configuration plus `text`."""
        self.viewer = self.nodes[0]
        for node in self.nodes:
            if not self.lab.is_on(node):
                self.lab.power_on(node)
            elif not self.lab.pids(node, "quorate", "run"):
                self.start(node)
        self.stack.wait_until_online(self.lab, timeout=PATIENCE)
        for node in self.nodes:
            self.crm("node", "ready", node)
        self.crm("-F", "-w", "configure", "load", "replace", "-", stdin=BASE + text)
        self.began = boottime_ns()

    def run(self, *argv: str, node: str = "", stdin: str | None = None) -> str:
        return self.lab.run(node or self.viewer, argv, input=stdin, timeout=PATIENCE).stdout

    def crm(self, *words: str, stdin: str | None = None) -> str:
        return self.run("crm", *words, stdin=stdin)

    def stop(self, node: str) -> None:
        """Stop the cluster stack on a node, as before an upgrade."""
        self.run("quorate", "stop", node=node)
        self.until(f"nothing of it on {node}", lambda: not self.lab.pids(node, "quorate", "run"))

    def start(self, node: str) -> None:
        command = f"exec {BIN}/quorate run --config /etc/quorate/quorate.toml >>/var/log/boot-0.log 2>&1"
        self.lab.run(node, ["sh", "-c", f"setsid sh -c '{command}' </dev/null >/dev/null 2>&1 &"])

    def until(self, what: str, ask: object, timeout: float = PATIENCE) -> None:
        assert callable(ask)
        self.stack.wait_until(what, ask, timeout=timeout)

    def on(self, resource: str) -> list[str]:
        return sorted(self.stack.running_resources(self.lab, self.viewer).get(resource, ()))

    def idle(self) -> None:
        """Wait until the cluster has no pending actions."""
        self.run("crm_resource", "--wait", "--timeout", str(PATIENCE - 10))

    def holders(self) -> list[str]:
        """Return the nodes that have the virtual IP on an interface."""
        nodes = []
        for node in self.nodes:
            if self.lab.is_on(node) and VIRTUAL_IP in self.lab.run(node, ["ip", "-4", "address"]).stdout:
                nodes.append(node)
        return nodes

    def fenced(self) -> list[str]:
        return [e["plug"] for e in self.lab.events() if e["event"] == "switch-order" and e["t"] >= self.began]

    def story(self) -> str:
        """Return the status and the logs for a failure message. The status comes first, because CI may truncate it."""
        tails = []
        if self.lab.is_on(self.viewer):
            tails.append(self.lab.run(self.viewer, ["crm_mon", "-1", "-rfo"], check=False).stdout)
            under_way = ["cibadmin", "-Q", "--xpath", "//lrm_rsc_op[@op-status='-1']"]
            tails.append("Under way: " + self.lab.run(self.viewer, under_way, check=False).stdout)
        for node in self.nodes:
            lines = [line for line in self.stack.logs(self.lab, node).splitlines() if " corosync " not in line]
            tails.append(f"--- {node}\n" + "\n".join(lines[-40:]))
        return "\n".join(tails)


@contextmanager
def told(daily: Daily) -> Iterator[None]:
    """Add the nodes' logs to a failure. Also assert that the virtual IP was never on two nodes at once."""
    try:
        yield
        assert [pair for pair in daily.lab.overlapping_holdings(VIRTUAL_IP) if pair[1].begin >= daily.began] == []
    except (AssertionError, LaboratoryError, StackError, subprocess.TimeoutExpired) as error:
        raise AssertionError(f"{error}\nevents: {daily.lab.events()[-12:]}\n{daily.story()}") from error
