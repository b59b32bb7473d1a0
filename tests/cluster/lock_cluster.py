"""Two nodes and, on a third machine that is none of them, the lock service: for S5 in namespaces.

Heartbeats go over net1 only; net0 carries the clients and the way to the lock service.
"""

from __future__ import annotations

import dataclasses
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from quorate.arbiter_servers.lock_service.access import new_token, token_hash
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, Configuration, QuorateStack, StackError, web_server_files
from quorate.lab.stacks.configuration import fence_device_primitive, nginx_primitive, primitive, virtual_ip_primitive
from quorate.lab.stacks.quorate import BIN
from tests.contract.lock_service import write_certificate

NODES = ("n1", "n2")
ARBITER = "arb"
PORT = 5480
HOST = "lock.example.net"  # as the manual calls its machine
CERTIFICATE = "/etc/quorate/arbiter.crt"
LEASE_MS = 6_000
# In the agent: gives up 2.94 s after the last good question, and has 3 s for noticing and stopping.
TIMES = {"lease_ms": LEASE_MS, "interval_ms": 500, "timeout_ms": 1_200, "notice_ms": 1_000, "stop_ms": 2_000}
WEB = ("address", "server")
ARBITER_LEASE_MS = 4_000
SERVER = nginx_primitive().replace(
    'timeout="60s"', 'timeout="20s"'
)  # the longest stop is part of what a takeover waits for


Files = dict[str, tuple[str, int]]


ETCD = (
    "etcd --data-dir /var/lib/locks --log-level error --listen-client-urls http://127.0.0.1:2379 "
    "--advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380"
)


def service_files(place: str, store: str, longest_ms: int) -> tuple[Files, dict[str, Files]]:
    """What all machines have in /etc/quorate, and what each node has; `place`: the service's address."""
    tokens = {node: new_token() for node in NODES}
    lines = [f'store = "{store}"', "ttl_min_ms = 1000", f"ttl_max_ms = {longest_ms}"]
    lines += ["[listen]", f'address = "{place}"', f"port = {PORT}"]
    lines += ['certificate = "/etc/quorate/arbiter.crt"', 'key = "/etc/quorate/arbiter.key"']
    for node, token in tokens.items():
        lines += ["[[clients]]", f'name = "{node}"', f'token_sha256 = "{token_hash(token)}"', f'owners = ["{node}"]']
    with tempfile.TemporaryDirectory() as directory:
        certificate, key = (path.read_text() for path in write_certificate(Path(directory), host=place, name=HOST))
    files = {
        "/etc/quorate/arbiter.toml": ("\n".join(lines) + "\n", 0o640),
        CERTIFICATE: (certificate, 0o644),
        "/etc/quorate/arbiter.key": (key, 0o600),
    }
    return files, {node: {"/etc/quorate/arbiter.token": (token + "\n", 0o600)} for node, token in tokens.items()}


class LockCluster:
    """`arbiters`: lines that are added to quorate.toml; `configuration`: the CIB. `store`: where the service keeps its locks,
    "sqlite", or "etcd", which then runs beside it. `longest_ms`: the longest lease that it grants. `runs`: what is waited for."""

    def __init__(
        self,
        configuration: Configuration,
        arbiters: str = "",
        store: str = "sqlite",
        *,
        longest_ms: int = LEASE_MS,
        runs: Sequence[str] = WEB,
        switch_delay_s: float = 0.0,
        boot_s: float = 0.0,
    ) -> None:
        self.stack = QuorateStack()
        if problem := self.stack.missing_prerequisite():
            pytest.skip(problem)
        plan = self.stack.plan(
            NODES, two_node=not arbiters, heartbeat_networks=("net1",), observe=[VIRTUAL_IP], files=web_server_files()
        )
        plan = dataclasses.replace(plan, nodes=(*NODES, ARBITER))
        text, mode = plan.files["/etc/quorate/quorate.toml"]
        shared, own = service_files(plan.address(ARBITER), store, longest_ms)
        files = {**plan.files, **shared, "/etc/quorate/quorate.toml": (text + arbiters, mode)}
        serve = f"{BIN}/python -m quorate.cli.quorate_arbiter run"
        # etcd may not listen yet when the service starts, which then ends with a sentence; a service manager starts it again
        serve = f"{ETCD} & while :; do {serve}; sleep 0.3; done" if store == "etcd" else f"exec {serve}"
        start = (
            f"if [ $(uname -n) = {ARBITER} ]; then {serve}; "
            f"else exec {BIN}/quorate run --config /etc/quorate/quorate.toml; fi"
        )
        hosts = ["127.0.0.1 localhost", f"{plan.address(ARBITER)} {HOST}"]
        hosts += [f"{plan.address(node)} {node}" for node in plan.nodes]
        files["/etc/hosts"] = ("\n".join(hosts) + "\n", 0o644)
        environment = {**plan.environment, "SSL_CERT_FILE": CERTIFICATE}  # the system trusts who signed it
        self.lab = Laboratory(
            dataclasses.replace(
                plan,
                files=files,
                node_files=own,
                boot=(("sh", "-c", start),),
                environment=environment,
                switch_delay_s=switch_delay_s,
                boot_s=boot_s,
            )
        )
        try:
            self.lab.power_on()
            self.stack.wait_until_online(self.lab, NODES)
            self.stack.configure(self.lab, "n1", configuration)
            self.lab.client_start(VIRTUAL_IP)
            self.stack.wait_until_running(self.lab, "n1", runs)
        except BaseException as error:
            said = self.logs()
            self.lab.close()
            if isinstance(error, (LaboratoryError, StackError)):
                raise AssertionError(f"{error}\n{said}") from error
            raise

    def settle(self) -> tuple[str, str]:
        """Everything whole and served: (who serves, the other)."""
        for node in NODES:
            self.lab.heal(node)
        self.stack.wait_until_settled(self.lab, NODES, WEB)
        serving = self.lab.await_answer(boottime_ns(), 30).answer
        assert serving in NODES
        return serving, next(node for node in NODES if node != serving)

    def logs(self) -> str:
        found = []
        for node in (*NODES, ARBITER):
            lines = [line for line in self.stack.logs(self.lab, node).splitlines() if " info " not in line]
            found.append(f"--- {node}\n" + "\n".join(lines[-40:]))
        return "\n".join(found)

    def orders_since(self, since: int, timeout: float) -> list[tuple[str, str]]:
        """(who ordered, whom) of the fencings that the power switch was asked for; waits for the first."""

        def orders() -> list[tuple[str, str]]:
            return [(e["by"], e["plug"]) for e in self.lab.events() if e["event"] == "switch-order" and e["t"] >= since]

        self.stack.wait_until("a fencing", orders, timeout)
        time.sleep(2)  # a second one would come soon after
        return orders()

    def has_address(self, node: str) -> bool:
        return any(each.end is None for each in self.lab.address_holdings(VIRTUAL_IP)[node])

    def released_at(self, node: str, since: int) -> int:
        """When the node gave the address up after `since`."""
        ends = [
            each.end
            for each in self.lab.address_holdings(VIRTUAL_IP)[node]
            if each.end is not None and each.end > since
        ]
        assert ends, f"{node} still has the address"
        return max(ends)

    def taken_at(self, node: str, since: int) -> int:
        begins = [each.begin for each in self.lab.address_holdings(VIRTUAL_IP)[node] if each.begin > since]
        assert begins, f"{node} never had the address"
        return min(begins)


@contextmanager
def explained(cluster: LockCluster) -> Iterator[None]:
    """A failure shows what the nodes and the service said."""
    try:
        yield
    except (AssertionError, LaboratoryError, StackError) as error:
        raise AssertionError(f"{error}\n{cluster.logs()}") from error


def with_agent(place: str) -> Configuration:
    """A group that begins with the lock; no fencing at all, and no arbiter of the cluster's own."""
    fields = {
        "url": f"https://{place}:{PORT}",
        "lock": "web",
        "ca_file": CERTIFICATE,
        "on_loss": "reboot",
        **{name: str(value) for name, value in TIMES.items()},
    }
    lock = primitive(
        "lock", "ocf:quorate:lock", fields, [("monitor", "500ms", "5s"), ("start", "0s", "30s"), ("stop", "0s", "15s")]
    )
    return Configuration(
        properties={"stonith-enabled": "false", "no-quorum-policy": "ignore", "start-failure-is-fatal": "false"},
        resources=(f'<group id="web">{lock}{virtual_ip_primitive()}{nginx_primitive()}</group>',),
        defaults={"resource-stickiness": "200"},
    )


def as_arbiter(place: str) -> str:
    """The lock service as the third vote of the cluster; asked for only once a node is lost."""
    return f"""
[[arbiters]]
name = "outside"
kind = "lock"
lease_ms = {ARBITER_LEASE_MS}
timeout_ms = 500
interval_ms = 500
[arbiters.options]
url = "https://{place}:{PORT}"
server_ca = "{CERTIFICATE}"
token_file = "/etc/quorate/arbiter.token"
"""


def with_arbiter(*, is_fenced: bool) -> Configuration:
    """The web server and its address; with the power switch, or with nothing but the lapse of the other's right."""
    return Configuration(
        properties={"stonith-enabled": str(is_fenced).lower(), "stonith-action": "off", "no-quorum-policy": "stop"},
        resources=(
            *((fence_device_primitive(NODES),) if is_fenced else ()),
            f'<group id="web">{virtual_ip_primitive()}{SERVER}</group>',
        ),
        defaults={"resource-stickiness": "200"},
    )
