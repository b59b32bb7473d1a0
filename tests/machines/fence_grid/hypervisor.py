"""Two hosts with a real libvirtd and real QEMU guests, in software emulation.

Whole guests would be too slow for a grid, so these have no operating system. Each lab node follows the lifecycle events
of its guest instead: it boots, pauses, resumes with its old memory, or loses its power when libvirt says that the guest
has. If a guest is started while it runs on the other host, that is recorded as a second copy, which has no node.
"""

from __future__ import annotations

import re
import subprocess
import threading
import uuid
from collections.abc import Callable, Iterable
from pathlib import Path

from quorate.lab import Laboratory
from tests.machines.parity.stacks import STATUS

from .cells import State
from .machines import NODES, TARGET, Machines

HOSTS = FIRST_HOST, SECOND_HOST = ("kvm1", "kvm2")
HOST_SCRIPT = Path(__file__).with_name("inside") / "qemu_host.sh"
_DOMAIN = """<domain type='qemu'><name>{name}</name><uuid>{uuid}</uuid><memory unit='MiB'>8</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os>
<devices><controller type='usb' model='none'/><memballoon model='none'/></devices></domain>"""
_EVENT = re.compile(r"event 'lifecycle' for domain '?(\w+)'?: (\w+) (.*)")


class LibvirtGuests(Machines):
    def __init__(self, lab: Laboratory, note: Callable[[str], None], *, is_per_host: bool) -> None:
        super().__init__(lab, note)
        self._host_of = dict(zip(NODES, HOSTS, strict=True)) if is_per_host else dict.fromkeys(NODES, FIRST_HOST)

    def start(self) -> None:
        for host in filter(self.lab.plan.nodes.__contains__, HOSTS):
            self._await_libvirt(host)
            argv = ["stdbuf", "-oL", "virsh", "event", "--event", "lifecycle", "--loop"]
            events = self.lab.popen(host, argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True).stdout
            threading.Thread(target=self._follow, args=(host, events), daemon=True).start()
        for node, host in self._host_of.items():
            self.lab.run(host, ["virsh", "define", "/dev/stdin"], input=_DOMAIN.format(name=node, uuid=uuid.uuid4()))
            self._virsh(host, "start", node)
        STATUS.wait_until("the nodes follow their guests", lambda: self.running == set(NODES))

    def enter_state(self, state: State) -> None:
        migration = f"migrate --live --persistent --desturi qemu+tcp://{SECOND_HOST}/system"
        commands = {
            "running": [],
            "off": ["destroy"],
            "paused": ["suspend"],
            "saved": ["managedsave"],
            "moved": [migration],
            "unknown": [migration, "undefine"],
            "deleted": ["destroy", "undefine"],
        }[state]
        for command in commands:
            self._virsh(FIRST_HOST, command, TARGET)
        expected = (
            state in ("running", "moved", "unknown"),
            SECOND_HOST if migration in commands else FIRST_HOST,
        )
        STATUS.wait_until(f"{TARGET} is {state}", lambda: (TARGET in self.running, self._host_of[TARGET]) == expected)

    def answer(self, action: str, node: str) -> str:
        """Answer for a virtual BMC on the first host. As in VirtualBMC, a domain has power while it is active."""
        is_active = node in self._virsh(FIRST_HOST, "list", "--name").split()
        if action == "status":
            return "on" if is_active else "off"
        if is_active != (action == "on"):
            self._virsh(FIRST_HOST, "destroy" if is_active else "start", node)
        return "ok"

    def _await_libvirt(self, host: str) -> None:
        STATUS.wait_until(f"libvirtd answers on {host}", lambda: self._virsh(host, "list", "--all"), interval_s=0.5)

    def _virsh(self, host: str, command: str, argument: str) -> str:
        return self.lab.run(host, ["virsh", *command.split(), argument]).stdout

    def _follow(self, host: str, lines: Iterable[str]) -> None:
        with self.recording_errors():
            for line in lines:
                if match := _EVENT.match(line):
                    self.note(f"{host}: {' '.join(match.groups())}")
                    with self._lock:
                        self._on_event(host, *match.groups())

    def _on_event(self, host: str, node: str, event: str, detail: str) -> None:
        if event == "Started" and (detail == "Migrated" or not self.has_memory(node)):
            self._host_of[node] = host
        if host != self._host_of[node]:
            if event == "Started":
                self.second_copies.add(node)
        elif (event, detail) == ("Started", "Booted"):
            self.cut_power(node)  # A saved image has been discarded.
            self.boot(node)
        elif event == "Resumed" or (event, detail) == ("Started", "Restored"):
            self.resume(node)
        elif detail == "Migrated":
            pass  # The guest goes on elsewhere after some milliseconds.
        elif event == "Suspended" or (event, detail) == ("Stopped", "Saved"):
            self.pause(node)
        elif event == "Stopped":
            self.cut_power(node)
