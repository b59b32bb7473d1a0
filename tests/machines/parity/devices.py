"""Emulated fence devices for the distribution's real fence agents.

Only an agent's helper program (ipmitool, snmpset, sg_persist) is replaced. It passes its arguments to a function in
this process, so a device finishes a command even if the caller dies, and no packet leaves the lab. Power devices act
through the lab's own fence device. Some set-ups use one of the `emulators` instead, and replace nothing.
"""

from __future__ import annotations

import contextlib
import json
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from quorate.lab.kernel import boottime_ns

from .emulators import EMULATORS, LibvirtHosts
from .logins import Logins
from .scenario import Setup
from .workloads import INSIDE

Reply = tuple[int, str]  # The exit code and the output of a helper program.
Tool = Callable[[str, list[str]], Reply]  # It gets the calling node and the arguments.
KDUMP_WAIT_S = 12
DEAD_BMC_WAIT_S = 4
SLOW_BMC_CALL_S = 1
RESERVATION_CONFLICT = 24  # This is an exit code of sg_persist.
_SYSTEM_OBJECT_OID, _APC_RACK_PDU_OID = ".1.3.6.1.2.1.1.2", ".1.3.6.1.4.1.318.1.3.4.5"
# quorate trusts fence_scsi only beside its watchdog script and a watchdog daemon. Here, init stands in for that daemon.
SCSI_BOOT_SCRIPT = """mkdir -p /etc/watchdog.d; ln -sf /usr/sbin/fence_scsi /etc/watchdog.d/fence_scsi_check
mknod /tmp/disk b 240 0; echo 1 >/run/watchdog.pid
printf '#!/bin/sh\\nexec %s "$@"\\n' "$(command -v corosync-cmapctl)" >/run/corosync-cmapctl; chmod +x /run/corosync-cmapctl
"""


class AccessChange(msgspec.Struct, frozen=True):
    """A storage device has given a node access to the data, or has taken it away."""

    at: int
    node: str
    has_access: bool


class Devices:
    """The fence devices of a set-up. `resources` is their configuration for the crm shell."""

    def __init__(self, setup: Setup, directory: Path) -> None:
        self._setup, self._directory = setup, directory
        self._tools: dict[str, Tool] = {}
        self._lab_directory = ""
        self._closed_ports: set[str] = set()
        self._keys: dict[str, str] = {}  # Like a real disk, this one keeps one key for each initiator.
        self._reservation_holder = ""
        self._disk_lock = threading.Lock()
        self.dead_bmcs: set[str] = set()
        self.logins = Logins(setup.logins)
        self.calls: list[tuple[int, str]] = []  # The time and the text of each call that changes something.
        self.access_changes: list[AccessChange] = []
        self.errors: list[Exception] = []  # The emulation has failed, so the run proves nothing.
        self.emulator = EMULATORS[setup.kind](setup, directory) if setup.kind in EMULATORS else None
        self.resources = self._add_devices()

    @contextlib.contextmanager
    def serve(self, lab_directory: str) -> Iterator[None]:
        self._lab_directory = lab_directory
        serve_call = self._serve_call

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(ConnectionError):  # The caller was killed, or has lost its power.
                    if line := self.rfile.readline():
                        serve_call(self.send, *json.loads(line))

            def send(self, reply: Reply) -> None:
                self.wfile.write(json.dumps(reply).encode() + b"\n")

        with socketserver.ThreadingUnixStreamServer(str(self._directory / "socket"), Handler) as server:
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield
            finally:
                server.shutdown()

    def has_access(self, node: str, at: int) -> bool:
        """Return whether the node could write to the storage at that time."""
        states = [change.has_access for change in self.access_changes if change.node == node and change.at <= at]
        return states[-1] if states else self._setup.kind != "scsi"

    def _serve_call(self, send: Callable[[Reply], None], tool: str, caller: str, arguments: list[str]) -> None:
        """Answer a helper program. If that has died, `send` raises ConnectionError, and its login stays open."""
        if tool != "ipmitool" or not self._setup.logins:
            send(self._answer(tool, caller, arguments))
        elif self.logins.log_in(node := _addressed_node(arguments), began := boottime_ns()):
            time.sleep(SLOW_BMC_CALL_S)
            send(self._answer(tool, caller, arguments))
            self.logins.log_out(node, began)
        else:
            send((1, "no room for a login"))

    def _answer(self, tool: str, caller: str, arguments: list[str]) -> Reply:
        try:
            return self._tools[tool](caller, arguments)
        except (LookupError, ValueError, OSError) as error:
            self.errors.append(error)
            return 1, repr(error)

    def _add_devices(self) -> str:
        nodes = self._setup.nodes
        host_list = f'pcmk_host_list="{" ".join(nodes)}"'
        host_map = 'pcmk_host_map="' + ";".join(f"{node}:{node[1:]}" for node in nodes) + '"'
        ipmi = f"username=u password=p {self._add_tools(ipmitool=self._on_ipmitool)}"
        snmp = "ip=device community=c " + self._add_tools(
            snmpget=self._on_snmpget, snmpset=self._on_snmpset, snmpwalk=self._on_snmpwalk
        )
        scsi = "devices=/tmp/disk sg_turs_path=/bin/true corosync_cmap_path=/run/corosync-cmapctl "
        scsi += self._add_tools(sg_persist=self._on_sg_persist)
        kdump = f"pcmk_reboot_action=off timeout={KDUMP_WAIT_S} pcmk_reboot_timeout={KDUMP_WAIT_S + 4}"

        def format_device(name: str, agent: str, parameters: str) -> str:
            return f"primitive {name} stonith:fence_{agent} params {parameters} op monitor interval=600s\n"

        def format_topology(levels: str) -> str:
            return f"fencing_topology {' '.join(f'{node}: {levels.format(node)}' for node in nodes)}\n"

        def format_bmcs(agent: str, parameters: Callable[[str], str]) -> str:
            return "".join(
                format_device(f"bmc-{node}", agent, f"{parameters(node)} pcmk_host_list={node}") for node in nodes
            )

        kdump_level = format_device("kdump", "kdump", f"{host_list} {kdump}") + format_topology("kdump bmc-{}")
        if emulator := self.emulator:
            if isinstance(emulator, LibvirtHosts) and self._setup.own_hosts:
                return "".join(
                    format_device(f"host{host}", emulator.agent, emulator.host_parameters(host))
                    for host in range(len(emulator.guests_by_host))
                )
            if emulator.plug(nodes[0]):
                plugs = ";".join(f"{node}:{emulator.plug(node)}" for node in nodes)
                return format_device(
                    "power", emulator.agent, f'{emulator.parameters(nodes[0])} pcmk_host_map="{plugs}"'
                )
            bmcs = format_bmcs(emulator.agent, emulator.parameters)
            return bmcs + kdump_level if self._setup.kind == "kdump-ipmi" else bmcs
        bmcs = format_bmcs("ipmilan", lambda node: f"ip={node} {ipmi}")
        return {
            "switch": format_device("power", "laboratory", host_list),
            "bmc": bmcs,
            "pdu": "".join(
                format_device(f"pdu-{node}", "apc_snmp", f"{snmp} plug={node[1:]} pcmk_host_list={node}")
                for node in nodes
            ),
            "bmc-pdu": bmcs + format_device("pdu", "apc_snmp", f"{snmp} {host_map}") + format_topology("bmc-{} pdu"),
            "kdump-bmc": bmcs + kdump_level,
            "san": format_device("san", "ifmib", f"{snmp} {host_map} meta provides=unfencing"),
            "scsi": format_device("disk", "scsi", f"{scsi} {host_list} meta provides=unfencing"),
        }.get(self._setup.kind, "")

    def _add_tools(self, **tools: Tool) -> str:
        """Install helper programs, and return the parameters that make an agent use them."""
        self._tools |= tools
        for name in tools:
            (self._directory / name).symlink_to(INSIDE / "device_tool.py")
        return " ".join(f"{name}_path={self._directory / name}" for name in tools)

    def _switch_power(self, caller: str, action: str, node: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"{self._lab_directory}/{caller}/power")
            connection.sendall(f"{action} {node}\n".encode())
            return connection.recv(4096).decode().strip()

    def _record_call(self, text: str) -> None:
        self.calls.append((boottime_ns(), text))

    def _set_access(self, node: str, has_access: bool) -> None:
        if has_access != self.has_access(node, now := boottime_ns()):
            self.access_changes.append(AccessChange(now, node, has_access))

    def _on_ipmitool(self, caller: str, arguments: list[str]) -> Reply:
        node, action = _addressed_node(arguments), arguments[-1]
        if node in self.dead_bmcs:
            time.sleep(DEAD_BMC_WAIT_S)
            return 1, "no answer"
        if action != "status":
            self._record_call(f"BMC {action} {node}")
            delay_s = {"off": self._setup.power_off, "on": self._setup.power_on}[action]
            timer = threading.Timer(delay_s, self._switch_power, (caller, action, node))
            timer.daemon = True
            timer.start()
        return 0, f"Chassis Power is {self._switch_power(caller, 'status', node)}"

    def _on_snmpwalk(self, caller: str, arguments: list[str]) -> Reply:
        oid = arguments[-1]
        if oid.startswith(_SYSTEM_OBJECT_OID):
            return 0, f"{oid} {_APC_RACK_PDU_OID}"
        return 0, "\n".join(f'{oid}.{node[1:]} "Port {node[1:]}"' for node in self._setup.nodes)

    def _on_snmpget(self, caller: str, arguments: list[str]) -> Reply:
        oid = arguments[-1]
        return 0, f"{oid} {2 if _node_at(oid) in self._closed_ports else 1}"

    def _on_snmpset(self, caller: str, arguments: list[str]) -> Reply:
        """Switch an outlet of the PDU, or a port of the storage switch."""
        node, action = _node_at(arguments[-3]), "on" if arguments[-1] == "1" else "off"
        self._record_call(f"port {action} {node}")
        if self._setup.kind == "san":
            self._set_access(node, action == "on")
        elif (reply := self._switch_power(caller, action, node)) != "ok":
            return 1, reply
        (self._closed_ports.discard if action == "on" else self._closed_ports.add)(node)
        return 0, ""

    def _on_sg_persist(self, caller: str, arguments: list[str]) -> Reply:
        with self._disk_lock:
            if "-k" in arguments:
                return 0, "keys:\n" + "".join(f"    0x{key}\n" for key in self._keys.values())
            if "-r" in arguments:
                key = self._keys.get(self._reservation_holder)
                return 0, f"reservation:\n    Key=0x{key}\n " if key else "none"
            return self._change_reservation(caller, arguments) if "-o" in arguments else (0, "")

    def _change_reservation(self, caller: str, arguments: list[str]) -> Reply:
        """Register a key (-I), reserve the disk (-R), or preempt other nodes' registrations of a key (-A, -P)."""
        values = dict(zip(arguments, arguments[1:], strict=False))
        if "-I" in arguments:
            self._record_call(f"disk register {caller}")
            self._keys[caller] = values["-S"]
            self._set_access(caller, True)
            return 0, ""
        if self._keys.get(caller) != values["-K"]:
            return RESERVATION_CONFLICT, "reservation conflict"
        for node in [node for node, key in self._keys.items() if key == values.get("-S") and node != caller]:
            self._record_call(f"disk preempt {node}")
            del self._keys[node]
            self._set_access(node, False)
        if self._reservation_holder not in self._keys:
            self._reservation_holder = caller
        return 0, ""


def _addressed_node(arguments: list[str]) -> str:
    """Return the node whose BMC the arguments of ipmitool name."""
    return arguments[arguments.index("-H") + 1]


def _node_at(oid: str) -> str:
    """Return the node at the port whose number ends the OID."""
    return f"n{oid.rpartition('.')[2]}"
