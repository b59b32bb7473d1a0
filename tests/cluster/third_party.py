"""A two-node cluster with a third machine: a router to ping (scenario S6) or a witness that fences (S11).

Heartbeats use only net1. Clients and the third machine use net0.
"""

from __future__ import annotations

import dataclasses

from quorate.arbiter_servers.lock_service.access import new_token, token_hash
from quorate.lab.stacks import VIRTUAL_IP, Configuration, QuorateStack
from quorate.lab.stacks.configuration import fence_device_primitive, primitive, virtual_ip_primitive
from quorate.lab.stacks.quorate import BIN
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.machines import ROOT

from .live import plan_web_cluster, start_cluster
from .lock_cluster import NODES, SERVER, WEB
from .settling import settle_pair

THIRD = "third"
PLACE = "10.77.0.3"  # the third machine's address on net0
PORT = 5482
LEASE_MS = 4_000
FENCE_WITNESS = f"{ROOT}/agents/fence/fence_quorate_witness"

Files = dict[str, tuple[str, int]]


class ThirdPartyCluster:
    """The running cluster. `arbiters` is appended to quorate.toml, and the third machine runs `command`."""

    def __init__(
        self,
        arbiters: str,
        configuration: Configuration,
        command: str = "sleep infinity",
        *,
        two_node: bool = False,
        token_ms: int = TOKEN_MS_DEFAULT,
        files: Files | None = None,
        node_files: dict[str, Files] | None = None,
    ) -> None:
        self.stack = QuorateStack()
        plan = plan_web_cluster(self.stack, NODES, two_node=two_node, heartbeat_networks=("net1",), token_ms=token_ms)
        text, mode = plan.files["/etc/quorate/quorate.toml"]
        start = (
            f"if [ $(uname -n) = {THIRD} ]; then exec {command}; "
            f"else exec {BIN}/quorate run --config /etc/quorate/quorate.toml; fi"
        )
        plan = dataclasses.replace(
            plan,
            nodes=(*NODES, THIRD),
            files={**plan.files, **(files or {}), "/etc/quorate/quorate.toml": (text + arbiters, mode)},
            node_files=node_files or {},
            boot=(("sh", "-c", start),),
            sbin={**plan.sbin, "fence_quorate_witness": FENCE_WITNESS},
        )
        self.lab = start_cluster(plan, NODES)
        self.stack.configure(self.lab, "n1", configuration)
        self.lab.client_start(VIRTUAL_IP)
        self.stack.wait_until_running(self.lab, "n1", WEB)

    def settle(self) -> tuple[str, str]:
        """Heal all faults and wait until the service answers. Return (active node, other node)."""
        self.lab.set_fence_device_mode("ok")
        return settle_pair(self.stack, self.lab, WEB)


def reference(*, reboot: bool = False) -> str:
    return f"""
[[arbiters]]
name = "gateway"
kind = "reference"
timeout_ms = 600
interval_ms = 500
[arbiters.options]
addresses = "{PLACE}"
reboot = {str(reboot).lower()}
"""


def web(resources: str, policy: str) -> Configuration:
    return Configuration(
        properties={"stonith-enabled": "true", "stonith-action": "off", "no-quorum-policy": policy},
        resources=(resources, f'<group id="web">{virtual_ip_primitive()}{SERVER}</group>'),
        defaults={"resource-stickiness": "200"},
    )


def with_switch() -> Configuration:
    return web(fence_device_primitive(NODES), "stop")


def witness_files() -> tuple[Files, dict[str, Files]]:
    """Return the shared files (none) and the files per machine: the witness's settings and each node's token."""
    tokens = {node: new_token() for node in NODES}
    lines = ["ttl_max_ms = 5000", "[listen]", f'address = "{PLACE}"', f"port = {PORT}", "insecure = true"]
    lines += ["[[clusters]]", 'name = "laboratory"', "settle_ms = 800", "silent_ms = 1500"]
    for node, token in tokens.items():
        lines += ["[[clusters.nodes]]", f'name = "{node}"', f'token_sha256 = "{token_hash(token)}"']
        lines += ["[[clusters.nodes.power]]", 'agent = "fence_laboratory"', 'action = "off"', "timeout_ms = 20000"]
        lines += ["[clusters.nodes.power.parameters]", f'port = "{node}"']
    files = {THIRD: {"/etc/quorate/witness.toml": ("\n".join(lines) + "\n", 0o600)}}
    own = {node: {"/etc/quorate/witness.token": (token + "\n", 0o600)} for node, token in tokens.items()}
    return {}, {**files, **own}


WITNESS = f"""
[[arbiters]]
name = "third"
kind = "witness"
lease_ms = {LEASE_MS}
timeout_ms = 1000
interval_ms = 500
[arbiters.options]
url = "http://{PLACE}:{PORT}"
token_file = "/etc/quorate/witness.token"
insecure = true
report_ms = 300
"""


def with_witness_switches() -> Configuration:
    """Return a configuration whose only fence device is the witness."""
    fields = {
        "url": f"http://{PLACE}:{PORT}",
        "insecure": "true",
        "cluster": "laboratory",
        "token_file": "/etc/quorate/witness.token",
        "pcmk_host_list": " ".join(NODES),
    }
    return web(primitive("power", "stonith:fence_quorate_witness", fields, [("monitor", "60s", "20s")]), "stop")
