"""A typical cluster on either engine: three nodes with power fencing, a virtual IP and stock resource agents.

Which node held the IP at what time is checked independently of quorate, using the observers in the nodes and the fence
device's records.
"""

from __future__ import annotations

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.waiting import until

from .live import LiveLab, plan_cluster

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
    def __init__(
        self, engine: str = "heartbeat", nodes: tuple[str, ...] = NODES, token_ms: int = TOKEN_MS_DEFAULT
    ) -> None:
        self.nodes = nodes
        self.stack = QuorateCorosyncStack() if engine == "corosync" else QuorateStack()
        plan = plan_cluster(self.stack, nodes, observe=[VIRTUAL_IP], token_ms=token_ms)
        self.lab = LiveLab(plan)
        self.viewer = nodes[0]
        self.began = 0
        self.lab.power_on()
        self.stack.wait_until_online(self.lab)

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
        until(lambda: not self.lab.pids(node, "quorate", "run"), f"nothing of it on {node}")

    def start(self, node: str) -> None:
        command = f"exec {BIN}/quorate run --config /etc/quorate/quorate.toml >>/var/log/boot-0.log 2>&1"
        self.lab.run(node, ["sh", "-c", f"setsid sh -c '{command}' </dev/null >/dev/null 2>&1 &"])

    def on(self, resource: str) -> list[str]:
        return sorted(self.stack.running_resources(self.lab, self.viewer).get(resource, ()))

    def idle(self) -> None:
        """Wait until the cluster has no pending actions."""
        self.run("crm_resource", "--wait", "--timeout", str(PATIENCE - 10))

    def holders(self) -> list[str]:
        """Return the nodes that have the virtual IP on an interface."""
        return self.lab.address_holders(VIRTUAL_IP)

    def fenced(self) -> list[str]:
        return [e["plug"] for e in self.lab.events_since("switch-order", self.began)]
