"""A two-node cluster with a third machine: a router to ping (scenario S6) or a witness that fences (S11).

Heartbeats use only net1. Clients and the third machine use net0.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from quorate.arbiter_servers.lock_service.access import new_token, token_hash
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, Configuration, QuorateStack, StackError, web_server_files
from quorate.lab.stacks.configuration import fence_device_primitive, nginx_primitive, primitive, virtual_ip_primitive
from quorate.lab.stacks.quorate import BIN
from tests.machines import ROOT
from tests.waiting import until

from .settling import wait_until_recovered

NODES = ("n1", "n2")
THIRD = "third"
PLACE = "10.77.0.3"  # the third machine's address on net0
PORT = 5482
LEASE_MS = 4_000
WEB = ("address", "server")
SERVER = nginx_primitive().replace('timeout="60s"', 'timeout="20s"')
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
        files: Files | None = None,
        node_files: dict[str, Files] | None = None,
    ) -> None:
        self.stack = QuorateStack()
        if problem := self.stack.missing_prerequisite():
            pytest.skip(problem)
        plan = self.stack.plan(
            NODES, two_node=two_node, heartbeat_networks=("net1",), observe=[VIRTUAL_IP], files=web_server_files()
        )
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
        self.lab = Laboratory(plan)
        try:
            self.lab.power_on()
            self.stack.wait_until_online(self.lab, NODES)
            self.stack.configure(self.lab, "n1", configuration)
            self.lab.client_start(VIRTUAL_IP)
            self.stack.wait_until_running(self.lab, "n1", WEB)
        except BaseException as error:
            logs = self.logs()
            self.lab.close()
            if isinstance(error, (LaboratoryError, StackError)):
                raise AssertionError(f"{error}\n{logs}") from error
            raise

    def settle(self) -> tuple[str, str]:
        """Heal all faults and wait until the service answers. Return (active node, other node)."""
        self.lab.set_fence_device_mode("ok")
        for node in NODES:
            self.lab.heal(node)
        wait_until_recovered(self.stack, self.lab, NODES, WEB)
        serving = self.lab.await_answer(boottime_ns(), 30).answer
        assert serving in NODES
        return serving, next(node for node in NODES if node != serving)

    def orders_since(self, since: int) -> list[tuple[str, str]]:
        """Return (requester, target) for each request to the fence device since `since`."""
        return [(e["by"], e["plug"]) for e in self.lab.events() if e["event"] == "switch-order" and e["t"] >= since]

    def confirmed_at(self, node: str, since: int) -> int:
        times: list[int] = [
            e["t"]
            for e in self.lab.events()
            if e["event"] == "switch-confirmed" and e["plug"] == node and e["t"] >= since
        ]
        assert times, f"the power of {node} was not cut"
        return min(times)

    def lives(self, node: str) -> bool:
        """Return whether the node is alive. A node that has self-fenced is powered on but has no processes."""
        try:
            return self.lab.is_on(node) and bool(self.lab.pids(node))
        except OSError:
            return False

    def has_address(self, node: str) -> bool:
        return any(holding.end is None for holding in self.lab.address_holdings(VIRTUAL_IP)[node])

    def taken_at(self, node: str, since: int) -> int:
        begins = [holding.begin for holding in self.lab.address_holdings(VIRTUAL_IP)[node] if holding.begin > since]
        assert begins, f"{node} never had the address"
        return min(begins)

    def until(self, what: str, ask: Callable[[], object]) -> None:
        until(ask, what, pause=0.05)

    def logs(self) -> str:
        sections = []
        for node in (*NODES, THIRD):
            lines = [line for line in self.stack.logs(self.lab, node).splitlines() if " info " not in line]
            sections.append(f"--- {node}\n" + "\n".join(lines[-40:]))
        return "\n".join(sections)


@contextmanager
def explained(cluster: ThirdPartyCluster) -> Iterator[None]:
    """Add the logs of the nodes and the third machine to a failure."""
    try:
        yield
    except (AssertionError, LaboratoryError, StackError) as error:
        raise AssertionError(f"{error}\nevents: {cluster.lab.events()[-12:]}\n{cluster.logs()}") from error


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
