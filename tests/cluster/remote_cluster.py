"""Two cluster nodes and a remote node, set up as in docs/recipes/remote.md: `quorate remote` with only its own key file."""

from __future__ import annotations

import dataclasses

from quorate.lab.kernel import boottime_ns
from quorate.lab.plan import LabPlan
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.model.files import authkey, remote_key

from .live import plan_cluster, start_cluster
from .settling import wait_until_idle

MEMBERS = ("n1", "n2")
FAR = "far"
KEY = "/etc/quorate/remotekey"
BASE = """\
property stonith-enabled=true stonith-action=reboot no-quorum-policy=ignore
rsc_defaults resource-stickiness=100
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2 far" op monitor interval=60s timeout=20s
"""
CONNECTION = f"""\
primitive {FAR} ocf:pacemaker:remote params server={{address}} op monitor interval=10s timeout=15s op start interval=0 timeout=300s
"""


def with_remote(plan: LabPlan, name: str = FAR) -> LabPlan:
    """Return the plan with a remote node added."""
    extended = dataclasses.replace(plan, nodes=(*plan.nodes, name))
    cluster_keys = authkey.parse_key_file(plan.files["/etc/quorate/authkey"][0], "the laboratory's key")
    key_text = remote_key.render(remote_key.derive_remote_key(cluster_keys, "laboratory", name))
    empty_files = {path: ("", 0o600) for path in ("/etc/quorate/quorate.toml", "/etc/quorate/authkey")}
    return dataclasses.replace(
        extended,
        node_files={**plan.node_files, name: {**empty_files, KEY: (key_text, 0o600)}},
        node_boot={name: ((f"{BIN}/quorate", "remote"),)},
    )


class RemoteCluster:
    def __init__(self) -> None:
        self.stack = QuorateStack()
        self.lab = start_cluster(with_remote(plan_cluster(self.stack, MEMBERS, observe=[VIRTUAL_IP])), MEMBERS)
        self.began = boottime_ns()

    def begin(self) -> None:
        """Power on all machines and wait until the cluster nodes are online and idle."""
        self.lab.power_on()
        wait_until_idle(self.stack, self.lab, MEMBERS)
        self.began = boottime_ns()

    def configure(self, text: str) -> None:
        connection = CONNECTION.format(address=self.lab.plan.address(FAR))
        self.crm("-F", "-w", "configure", "load", "replace", "-", stdin=BASE + connection + text)

    def crm(self, *words: str, stdin: str | None = None, node: str = "n1") -> str:
        return self.lab.run(node, ["crm", *words], input=stdin, timeout=120).stdout

    def on(self, resource: str, viewer: str = "n1") -> set[str]:
        return self.stack.running_resources(self.lab, viewer).get(resource, set())

    def runs_there(self, *words: str) -> list[int]:
        """Return the PIDs of the matching processes on the remote node."""
        return self.lab.pids(FAR, *words)

    def powered(self, node: str = FAR) -> list[bool]:
        """Return the node's power changes since the test began: True for on, False for off."""
        return [
            bool(event.get("on"))
            for event in self.lab.events()
            if event["event"] == "power" and event["node"] == node and event["t"] > self.began
        ]
