"""A two-node cluster in namespaces with a shared disk and a watchdog per node, for scenarios S7 and S8.

Heartbeats use only net1, and clients use net0. The shared disk is one file that is hard-linked into both nodes' file
systems and opened with direct I/O. The watchdogs run in the test process, and power off a node that does not feed its
watchdog.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import select
import shutil
import socket
import threading
from pathlib import Path

from quorate.core.arbitration import disk_format as form
from quorate.host.disk import setup as disk_setup
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, Configuration, QuorateStack
from quorate.lab.stacks.configuration import primitive, virtual_ip_primitive
from quorate.lab.stacks.quorate import BIN
from quorate.model.files import authkey
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.machines import ROOT
from tests.waiting import until

from .live import LiveLab, add_cleanup, plan_web_cluster, retrying
from .lock_cluster import NODES, SERVER, WEB
from .settling import settle_pair

DEVICE, WATCHDOG = "/var/lib/quorum-disk", "/var/lib/watchdog"
DISK_BYTES = 1024 * 1024
LEASE_MS = 4_000
WATCHDOG_MS = 5_000
AGENT = f"{ROOT}/agents/fence/fence_quorate_disk"


class NodeWatchdog:
    """A simulated watchdog that powers off its node. It accepts `T<ms>`, `.` and `V` on a Unix socket."""

    def __init__(self, directory: str, node: str) -> None:
        self.node = node
        self.strikes: list[int] = []
        self._lab = Laboratory.connect_to_directory(directory)
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(f"{directory}/{node}/lib/{os.path.basename(WATCHDOG)}")
        self._listener.listen()
        add_cleanup(self.close)
        threading.Thread(target=self._serve, daemon=True).start()

    def close(self) -> None:
        self._listener.close()
        self._lab.disconnect()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            with connection, contextlib.suppress(OSError, ValueError):  # the socket is closed when the test ends
                if not self._is_fed(connection):
                    self._strike()

    def _is_fed(self, connection: socket.socket) -> bool:
        """Serve a connection. Return True if the watchdog is disarmed, and False if it expires or the node dies."""
        received, timeout_s = b"", 60.0
        while True:
            connection.settimeout(timeout_s)
            try:
                part = connection.recv(256)
            except TimeoutError:
                return False
            if not part:
                return self._waits(timeout_s)
            if b"V" in part:
                return True
            received = (received + part)[-64:]
            if timeouts := re.findall(rb"T(\d+)\n", received):
                timeout_s = int(timeouts[-1]) / 1000

    def _waits(self, timeout_s: float) -> bool:
        """Wait for a new connection after one closed without `V`, and return False if the watchdog expires first.

        If the node is dead, it expires immediately, so that the power-off is recorded.
        """
        end = boottime_ns() + int(timeout_s * 1e9)
        while boottime_ns() < end and self._node_lives():
            if select.select([self._listener], [], [], 0.05)[0]:
                connection, _ = self._listener.accept()  # the process was restarted
                with connection:
                    return self._is_fed(connection)
        return False

    def _node_lives(self) -> bool:
        try:
            return bool(self._lab.pids(self.node))
        except (OSError, LaboratoryError):
            return False

    def _strike(self) -> None:
        self.strikes.append(boottime_ns())
        with contextlib.suppress(LaboratoryError):
            self._lab.power_off(self.node)


def arbiter(*, hold: bool) -> str:
    return f"""
[watchdog]
device = "{WATCHDOG}"
timeout_ms = {WATCHDOG_MS}
[[arbiters]]
name = "qd"
kind = "disk"
lease_ms = {LEASE_MS}
timeout_ms = 1000
interval_ms = 500
hold = {str(hold).lower()}
[arbiters.options]
device = "{DEVICE}"
"""


def configuration(*, is_fenced: bool) -> Configuration:
    """Return a web server with its virtual IP, protected either by disk fencing or only by lease expiry."""
    device = primitive(
        "evict", "stonith:fence_quorate_disk", {"pcmk_host_list": " ".join(NODES)}, [("monitor", "60s", "20s")]
    )
    return Configuration(
        properties={"stonith-enabled": str(is_fenced).lower(), "stonith-action": "off", "no-quorum-policy": "stop"},
        resources=(*((device,) if is_fenced else ()), f'<group id="web">{virtual_ip_primitive()}{SERVER}</group>'),
        defaults={"resource-stickiness": "200"},
    )


class DiskCluster:
    def __init__(self, configuration: Configuration, *, hold: bool = False, token_ms: int = TOKEN_MS_DEFAULT) -> None:
        self.stack = QuorateStack()
        plan = plan_web_cluster(self.stack, NODES, heartbeat_networks=("net1",), two_node=False, token_ms=token_ms)
        text, mode = plan.files["/etc/quorate/quorate.toml"]
        top, nodes = text.split("[quorum]", 1)
        text = f"{top}manager_stall_ms = 5000\nmanager_grace_ms = 3000\n[quorum]{nodes}{arbiter(hold=hold)}"
        files = {**plan.files, "/etc/quorate/quorate.toml": (text, mode)}
        sbin = {**plan.sbin, "fence_quorate_disk": AGENT}
        self.lab = LiveLab(dataclasses.replace(plan, files=files, sbin=sbin))
        self._make_disk(plan.files["/etc/quorate/authkey"][0])
        self.watchdogs = {node: NodeWatchdog(self.lab.directory, node) for node in NODES}
        self.start()
        self.stack.wait_until_online(self.lab, NODES)
        self.stack.configure(self.lab, "n1", configuration)
        self.lab.client_start(VIRTUAL_IP)
        self.stack.wait_until_running(self.lab, "n1", WEB)

    def _make_disk(self, key_file: str) -> None:
        self.disk = f"{self.lab.directory}/quorum-disk"
        with open(self.disk, "wb") as file:
            file.truncate(DISK_BYTES)
        for node in NODES:
            os.link(self.disk, f"{self.lab.directory}/{node}/lib/{os.path.basename(DEVICE)}")
        keys = tuple(form.derive_key(key.secret) for key in authkey.parse_key_file(key_file, "authkey"))
        disk_setup.create_disk(Path(self.disk), "laboratory", (1, 2), keys)

    def start(self) -> None:
        """Power on every node that is off. A node that has self-fenced is powered off first."""
        for node in NODES:
            if self.lab.is_on(node) and not self.lab.lives(node):
                self.lab.power_off(node)
            self.lab.power_on(node)

    def settle(self) -> tuple[str, str]:
        """Heal all faults and wait until the service answers. Return (active node, other node)."""
        for node in NODES:
            self.lab.heal(node)

        def whole() -> bool:
            self.start()
            return self.stack.online_nodes(self.lab, "n1") >= set(NODES)

        until(retrying(whole), "both online", pause=0.5)
        until(retrying(self._both_write), "both write to the disk")
        return settle_pair(self.stack, self.lab, WEB)

    def move(self, resource: str, node: str) -> None:
        """Move a resource to a node, then clear the constraint that the move created."""
        self.lab.run("n1", [f"{BIN}/crm_resource", "--move", "--resource", resource, "--node", node])
        until(retrying(lambda: self.lab.await_answer(boottime_ns(), 30).answer == node), "it serves there")
        self.stack.wait_until_running(self.lab, "n1", WEB)
        self.lab.run("n1", [f"{BIN}/crm_resource", "--clear", "--resource", resource])

    def _both_write(self) -> bool:
        shown = self.lab.run("n1", [f"{BIN}/quorate", "disk", "show"], check=False).stdout
        return len(re.findall(r", lives, .*watchdog \d+ ms", shown)) == len(NODES)

    def spoil_disk(self) -> None:
        shutil.copyfile(self.disk, f"{self.disk}.kept")
        os.truncate(self.disk, 0)

    def mend_disk(self) -> None:
        with open(f"{self.disk}.kept", "rb") as kept, open(self.disk, "r+b") as file:
            file.write(kept.read())

    def holder(self) -> str:
        """Return the node that holds the lock according to the disk, or ""."""
        for node in NODES:
            if self.lab.lives(node):
                output = self.lab.run(node, [f"{BIN}/quorate", "disk", "show"], check=False).stdout
                if match := re.search(r"lock: (\w+), held \(", output):
                    return match[1]
        return ""

    def log_since(self, node: str, mark: int) -> str:
        return "\n".join(self.stack.logs(self.lab, node).splitlines()[mark:])

    def mark(self, node: str) -> int:
        return len(self.stack.logs(self.lab, node).splitlines())

    def strikes(self, since: int) -> set[str]:
        return {node for node, watchdog in self.watchdogs.items() if any(at > since for at in watchdog.strikes)}
