"""Two nodes that serve nginx at a virtual IP without a fence device, under keepalived or under quorate.

Both kinds run in the same kind of lab, and suffer their faults through the same methods.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import signal
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence

import msgspec

from quorate.lab import Laboratory, LaboratoryError, LabPlan
from quorate.lab.kernel import boottime_ns
from quorate.lab.plan import CLIENT_NAME
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, web_server_files
from quorate.lab.stacks.configuration import harmless_pair_configuration
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP

NODES = ("n1", "n2")
NETWORKS = ("net0", "net1")
SERVICE_NETWORK = NETWORKS[0]
CLIENT_EVERY_MS = 20
STACK = QuorateStack()


class Timers(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of both stacks that are compared with each other."""

    token_ms: int
    vrrp_settings: str = ""
    cycle_s: float  # between keepalived's advertisements


DEFAULT_TIMERS = Timers(token_ms=TOKEN_MS_VIRTUAL_IP, cycle_s=1.0)
# These are equally patient. In every phase, a pair sits out its token timeout less 110 ms, and keepalived two intervals.
# Only VRRP version 3 has intervals below a second.
FAST_TIMERS = Timers(token_ms=1000, vrrp_settings="version 3\n    advert_int 0.44", cycle_s=0.44)

KEEPALIVED_CONF = """\
global_defs {
    enable_script_security
    script_user root
}
vrrp_script nginx_runs {
    script "/usr/bin/killall -0 nginx"
}
vrrp_instance web {
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 51
    priority %d
    %s
    virtual_ipaddress {
        %s/24
    }
    track_script {
        nginx_runs
    }
}
"""
# 112 is VRRP. The ports are those of the lab's heartbeat links.
_HEARTBEAT_FILTER = (
    "add table ip cut; add chain ip cut in { type filter hook input priority 0; }; "
    "add rule ip cut in ip protocol 112 drop; add rule ip cut in udp dport 5405-5406 drop"
)


class Pair(ABC):
    """A lab with a pair in it. Create the lab from `plan`, then call `start`."""

    name: str

    def __init__(self, lab: Laboratory) -> None:
        self.lab = lab

    @classmethod
    def plan(cls, link_count: int, timers: Timers = FAST_TIMERS) -> LabPlan:
        """Return the plan of the lab. The first heartbeat link is on the network of the service."""
        return STACK.plan(
            NODES,
            token_ms=timers.token_ms,
            heartbeat_networks=NETWORKS[:link_count],
            two_node=True,
            observe=[VIRTUAL_IP],
            files=web_server_files(),
            like_production=True,
        )

    def start(self) -> None:
        self.lab.power_on()
        self.lab.client_start(VIRTUAL_IP, every_ms=CLIENT_EVERY_MS)

    @abstractmethod
    def check_software(self, holder: str) -> None:
        """Raise LaboratoryError unless the cluster software is at rest and ready for a failover."""

    @abstractmethod
    def restore_nginx(self, node: str) -> None:
        """Do what an administrator must do after nginx was killed."""

    def serving_holder(self) -> str:
        """Return the one node that has the address and answers the client. Raises LaboratoryError."""
        since = boottime_ns()
        holders = self.lab.address_holders(VIRTUAL_IP)
        time.sleep(0.1)
        request = self.lab.last_request()
        if request is None or request.ended_at < since or holders != [request.answer]:
            raise LaboratoryError(f"the holders are {holders}, and the client's last request is {request}")
        return holders[0]

    def await_health(self) -> str:
        """Wait until both nodes are healthy and one serves, and return that one. Raises StackError."""

        def healthy_holder() -> str:
            if idle_nodes := [node for node in NODES if not self.lab.pids(node, "nginx: worker")]:
                raise LaboratoryError(f"nginx does not run on {' and '.join(idle_nodes)}")
            holder = self.serving_holder()
            self.check_software(holder)
            return holder if self.serving_holder() == holder else ""

        return STACK.wait_until(f"the pair under {self.name} is healthy", healthy_holder, interval_s=0.3)

    @contextlib.contextmanager
    def powered_off(self, node: str) -> Iterator[None]:
        self.lab.power_off(node)
        try:
            yield
        finally:
            self.lab.power_on(node)

    @contextlib.contextmanager
    def cables_pulled(self, node: str, networks: Sequence[str] = (SERVICE_NETWORK,)) -> Iterator[None]:
        self.lab.cut(node, *networks)
        try:
            yield
        finally:
            self.lab.heal(node, *networks)

    @contextlib.contextmanager
    def nginx_killed(self, node: str) -> Iterator[None]:
        self.lab.signal(node, signal.SIGKILL, "nginx: ")
        yield
        self.restore_nginx(node)

    @contextlib.contextmanager
    def heartbeats_cut(self) -> Iterator[None]:
        """Drop heartbeats and VRRP, and nothing else. A node that loses its power meanwhile boots without the filter."""
        for node in NODES:
            self.lab.run(node, ["nft", _HEARTBEAT_FILTER])
        try:
            yield
        finally:
            for node in NODES:
                if self.lab.state(node)["runs"]:
                    self.lab.run(node, ["nft", "add table ip cut; delete table ip cut"])

    @contextlib.contextmanager
    def software_hung(self, node: str) -> Iterator[None]:
        """Stop all processes of a node except nginx and the lab's own."""
        # Any word, even an empty one, makes `pids` leave out the lab's programs.
        pids = sorted(set(self.lab.pids(node, "")) - set(self.lab.pids(node, "nginx: ")))
        if not pids:
            raise LaboratoryError(f"{self.name} does not run on {node}")
        _send_signal(pids, signal.SIGSTOP)
        try:
            yield
        finally:
            _send_signal(pids, signal.SIGCONT)

    @contextlib.contextmanager
    def frames_dropped(self, node: str) -> Iterator[None]:
        """Cut a node off from its peer and the client. It keeps its carrier."""
        ends = [(CLIENT_NAME, SERVICE_NETWORK), *((other_node(node), network) for network in NETWORKS)]
        self.lab.drop_frames(path for end, network in ends for path in ((node, end, network), (end, node, network)))
        try:
            yield
        finally:
            self.lab.drop_frames(())

    @contextlib.contextmanager
    def programs_hung(self, node: str) -> Iterator[None]:
        """Stop all processes of a node, including nginx. Its kernel still answers ARP."""
        self.lab.pause(node)
        try:
            yield
        finally:
            self.lab.resume(node)

    @contextlib.contextmanager
    def paused(self, node: str) -> Iterator[None]:
        """Pause a node like a virtual machine. Its kernel would still answer, so the network drops its frames."""
        with self.programs_hung(node), self.frames_dropped(node):
            yield

    def log_tails(self) -> str:
        """Return the end of each node's log, for a report of a failure."""
        tails = {node: self.lab.read(node, "/var/log/boot-0.log").splitlines()[-40:] for node in NODES}
        return "\n".join(f"{self.name} {node}: {line}" for node, lines in tails.items() for line in lines)


class KeepalivedPair(Pair):
    name = "keepalived"

    @classmethod
    def plan(cls, link_count: int, timers: Timers = FAST_TIMERS) -> LabPlan:
        return dataclasses.replace(
            super().plan(link_count, timers),
            boot=(("sh", "-c", "nginx && exec keepalived --dont-fork --log-console --no-syslog"),),
            node_files={
                node: {
                    "/etc/keepalived/keepalived.conf": (
                        KEEPALIVED_CONF % (priority, timers.vrrp_settings, VIRTUAL_IP),
                        0o644,
                    )
                }
                for node, priority in zip(NODES, (101, 100), strict=True)
            },
        )

    def check_software(self, holder: str) -> None:
        for node, expected in ((holder, "MASTER"), (other_node(holder), "BACKUP")):
            log = self.lab.read(node, "/var/log/boot-0.log").rpartition("Starting Keepalived")[2]
            states = re.findall(r"ENTERING (\w+) STATE", log.upper())
            if states[-1:] != [expected] or not self.lab.pids(node, "--dont-fork"):
                raise LaboratoryError(f"keepalived on {node} does not run as {expected}; its states were {states}")

    def restore_nginx(self, node: str) -> None:
        self.lab.run(node, ["nginx"])


class QuoratePair(Pair):
    name = "quorate"

    def start(self) -> None:
        super().start()
        STACK.wait_until_online(self.lab, NODES)
        STACK.configure(self.lab, NODES[0], harmless_pair_configuration())

    def check_software(self, holder: str) -> None:
        standby = other_node(holder)
        if (online := STACK.online_nodes(self.lab, holder)) != set(NODES):
            raise LaboratoryError(f"{holder} sees only {sorted(online)} online")
        self.lab.run(holder, ["crm_resource", "--wait", "--timeout", "10s"])
        running = STACK.running_resources(self.lab, standby)
        if (running.get("address"), running.get("server")) != ({holder}, set(NODES)):
            raise LaboratoryError(f"{holder} has the address, and {standby} sees {running}")

    def restore_nginx(self, node: str) -> None:
        """Do nothing, because quorate restarts nginx."""


def other_node(node: str) -> str:
    return NODES[1 - NODES.index(node)]


def _send_signal(pids: Sequence[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):  # It was a check or an agent, and has exited.
            os.kill(pid, number)
