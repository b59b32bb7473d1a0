"""Fence devices that speak their real protocols, for the distribution's agents with their real helper programs.

The emulators run in the network and PID namespaces of the lab's keeper, so the host cannot reach them, and they exit
with the lab. Their address is on the bridge of the first network. They switch the nodes through the lab's fence device.
"""

from __future__ import annotations

import platform
import shlex
import subprocess
import uuid
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path

from quorate.lab import Laboratory
from quorate.lab.lab import PATH
from tests.machines import ROOT, bmc

from .scenario import ScenarioError, Setup
from .stacks import STATUS, run_script
from .workloads import INSIDE

ADDRESS = "10.77.0.250"
USER, PASSWORD = "admin", "secret"
REQUIREMENTS = Path(__file__).with_name("emulators.lock")
ENVIRONMENT = Path(ROOT, f"build/parity/emulators-{platform.python_version()}")  # It has the emulators from PyPI.
LOG_FILE = "emulator.log"
_BRIDGE_MAC = "02:71:00:00:00:fa"  # By default, a bridge changes its MAC address when a node's port goes away.
_PRIVATE_MOUNTS = "for path in /run /var/lib /var/log /var/cache; do mount -t tmpfs none $path; done"
_SSH_PORT, XVM_PORT = 22, 1229  # The libvirt hosts share an address, so each further host takes the next port.
XVM_GROUP = "225.0.0.12"
_VIRTD_CONF = """backends {{
    libvirt {{ uri = "{uri}"; }}
}}
listeners {{
    multicast {{ interface = "{interface}"; address = "{group}"; port = "{port}"; key_file = "{key}"; }}
}}
fence_virtd {{ module_path = "{modules}"; backend = "libvirt"; listener = "multicast"; }}
"""
SSH_CONFIG = "UserKnownHostsFile /etc/ssh/known_hosts\nStrictHostKeyChecking accept-new\n"


def format_virtd_conf(uri: str, interface: str, port: int, key: Path) -> str:
    """Return the settings of a fence_virtd that listens on this interface for the libvirt at `uri`."""
    modules = next(Path("/usr/lib").glob("*/fence-virt"))
    return _VIRTD_CONF.format(uri=uri, interface=interface, modules=modules, group=XVM_GROUP, port=port, key=key)


class Emulator(ABC):
    """The power devices of all nodes, for one fence agent."""

    agent: str

    def __init__(self, setup: Setup, directory: Path) -> None:
        self._setup, self._nodes, self._directory = setup, setup.nodes, directory
        self._processes: list[subprocess.Popen[bytes]] = []

    @abstractmethod
    def parameters(self, node: str) -> str:
        """Return the parameters with which the agent reaches the device of this node."""

    def plug(self, node: str) -> str:
        """Return the node's name on a device that all nodes share, or "" if each has a device of its own."""
        return ""

    @abstractmethod
    def prepare(self, lab: Laboratory, power_socket: str) -> list[str]:
        """Write the emulator's files, and return a shell script for each of its servers."""

    def start(self, lab: Laboratory) -> None:
        """Start the servers, and wait until the agent reports each node as on. The nodes must be running."""
        enter = ["nsenter", f"--target={lab.send_command('state')['keeper']}", "--net"]
        commands = f"link set br0 address {_BRIDGE_MAC}\naddress add {ADDRESS}/24 dev br0"
        subprocess.run([*enter, "ip", "-batch", "-"], input=commands, text=True, check=True)
        with (self._directory / LOG_FILE).open("ab") as log:
            self._processes = [
                subprocess.Popen(
                    [*enter, "--pid", "unshare", "--mount-proc", "sh", "-ec", f"{_PRIVATE_MOUNTS}\n{script}"],
                    cwd=self._directory,
                    env={"PATH": PATH, "PYTHONPATH": ROOT, "HOME": "/run", "TMPDIR": "/run"},
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                )
                for script in self.prepare(lab, f"{lab.directory}/{self._nodes[0]}/power")
            ]
        STATUS.wait_until(
            f"fence_{self.agent} reports the nodes as on",
            lambda: [self.run_agent(lab, "status", node) for node in self._nodes],
            interval_s=1,
        )

    def check(self) -> None:
        """Raise ScenarioError if a server has exited."""
        if any(process.poll() is not None for process in self._processes):
            raise ScenarioError(f"the emulator for fence_{self.agent} has exited: read {LOG_FILE}")

    def run_agent(self, lab: Laboratory, action: str, node: str) -> str:
        """Run the agent on the first node, without the cluster. Raises LaboratoryError unless it exits with 0."""
        self.check()
        lines = [f"action={action}", *self.parameters(node).split()]
        lines += [f"port={self.plug(node)}"] if self.plug(node) else []
        return run_script(lab, self._nodes[0], f"fence_{self.agent}", "\n".join(lines))


class IpmiBmcs(Emulator):
    """One `ipmi_sim` of OpenIPMI for each node."""

    agent = "ipmilan"

    def parameters(self, node: str) -> str:
        return f"ip={ADDRESS} ipport={self._port(node)} lanplus=1 cipher=3 username={USER} password={PASSWORD}"

    def _port(self, node: str) -> int:
        return 6230 + self._nodes.index(node)

    def prepare(self, lab: Laboratory, power_socket: str) -> list[str]:
        (self._directory / "bmc.commands").write_text(bmc.COMMANDS)
        for node in self._nodes:
            settings = bmc.LAN.format(
                node=node,
                address=ADDRESS,
                port=self._port(node),
                guid=uuid.uuid4().hex,
                user=USER,
                password=PASSWORD,
                program=shlex.join([bmc.__file__, power_socket, node]),
            )
            (self._directory / f"bmc-{node}.conf").write_text(settings)
        return [f"exec ipmi_sim -n -c bmc-{node}.conf -f bmc.commands -s /run" for node in self._nodes]


class RedfishService(Emulator):
    """The Redfish service of sushy-tools, with one system for each node."""

    agent = "redfish"

    def parameters(self, node: str) -> str:
        return f"ip={ADDRESS} ssl_insecure=1 username={USER} password={PASSWORD} systems_uri=/redfish/v1/Systems/{node}"

    def prepare(self, lab: Laboratory, power_socket: str) -> list[str]:
        program = [f"{ENVIRONMENT}/bin/python", "-P", f"{INSIDE}/redfish_service.py"]
        return [shlex.join(["exec", *program, power_socket, ADDRESS, USER, PASSWORD, *self._nodes])]


class ApcPdu(Emulator):
    """snmpsim as a switched rack PDU of APC. The name of its data file is the community."""

    agent = "apc_snmp"

    def parameters(self, node: str) -> str:
        return f"ip={ADDRESS} community={PASSWORD}"

    def plug(self, node: str) -> str:
        return str(self._nodes.index(node) + 1)

    def prepare(self, lab: Laboratory, power_socket: str) -> list[str]:
        # A record is OID|TYPE|VALUE. The model comes first, and then the outlets' commands, names and states.
        records = ["1.3.6.1.2.1.1.2.0|6|1.3.6.1.4.1.318.1.3.4.5\n"] + [
            f"1.3.6.1.4.1.318.1.1.12.3.{column}.{self.plug(node)}|{value_type}|{node}\n"
            for column, value_type in (("3.1.1.4", "2:outlet"), ("5.1.1.2", "4"), ("5.1.1.4", "2:outlet"))
            for node in self._nodes
        ]
        (data := self._directory / "pdu").mkdir()
        (data / f"{PASSWORD}.snmprec").write_text("".join(records))
        argv = [
            f"{ENVIRONMENT}/bin/snmpsim-command-responder",
            f"--data-dir={data}",
            f"--variation-modules-dir={INSIDE}/pdu",
            f"--variation-module-options=outlet:{power_socket}",
            f"--agent-udpv4-endpoint={ADDRESS}:161",
        ]
        return [f"SNMPSIM_ALLOW_ROOT=true exec {shlex.join(argv)}"]  # Only root can open the lab's fence device.


class LibvirtHosts(Emulator):
    """Hosts that run libvirtd with only its test driver. Each node is a domain on one of them."""

    @property
    def guests_by_host(self) -> list[Sequence[str]]:
        """With hosts of their own, the active node's comes last, so the first device does not know that node."""
        if not self._setup.own_hosts:
            return [self._nodes]
        return [*([()] if self._setup.empty_host else []), *((node,) for node in reversed(self._nodes))]

    @abstractmethod
    def host_parameters(self, host: int) -> str:
        """Return the parameters with which the agent reaches the host with this number."""

    def parameters(self, node: str) -> str:
        return self.host_parameters(next(host for host, guests in enumerate(self.guests_by_host) if node in guests))

    def plug(self, node: str) -> str:
        return node if self._setup.own_hosts else f"guest-{node}"

    def _format_host(self, host: int, power_socket: str, server: Sequence[str]) -> str:
        """Return the script that runs a host, with this server for the agent."""
        domains = (f"{self.plug(node)}={node}" for node in self.guests_by_host[host])
        return shlex.join(["exec", "sh", f"{INSIDE}/libvirt_host.sh", shlex.join(server), power_socket, *domains])


class SshHosts(LibvirtHosts):
    """Each host has an SSH server and virsh."""

    agent = "virsh"

    def host_parameters(self, host: int) -> str:
        """The node follows its domain a moment later, which `power_wait` covers."""
        login = f"ip={ADDRESS} ipport={_SSH_PORT + host} username=root identity_file={self._directory}/key"
        return f"{login} power_wait=1{' missing_as_off=1' if self._setup.own_hosts else ''}"

    def prepare(self, lab: Laboratory, power_socket: str) -> list[str]:
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self._directory / "key"], check=True)
        for node in self._nodes:  # The nodes share root's home directory with the host, so ssh must not write there.
            run_script(lab, node, "cat >/etc/ssh/ssh_config", SSH_CONFIG)
        server = ["sh", f"{INSIDE}/ssh_server.sh", str(self._setup.power_off)]
        return [
            self._format_host(host, power_socket, [*server, f"{ADDRESS}:{_SSH_PORT + host}"])
            for host in range(len(self.guests_by_host))
        ]


class XvmHosts(LibvirtHosts):
    """Each host has fence_virtd, which reports a guest that it does not know as off."""

    agent = "xvm"

    def host_parameters(self, host: int) -> str:
        return f"multicast_address={XVM_GROUP} ipport={XVM_PORT + host} key_file={self._directory}/key"

    def prepare(self, lab: Laboratory, power_socket: str) -> list[str]:
        (key := self._directory / "key").write_text(uuid.uuid4().hex)
        scripts = []
        for host in range(len(self.guests_by_host)):
            file = self._directory / f"host{host}.conf"
            file.write_text(format_virtd_conf("test+unix:///default", "br0", XVM_PORT + host, key))
            scripts.append(self._format_host(host, power_socket, ["fence_virtd", "-F", "-f", str(file)]))
        return scripts


EMULATORS: dict[str, type[Emulator]] = {
    "ipmi": IpmiBmcs,
    "kdump-ipmi": IpmiBmcs,
    "redfish": RedfishService,
    "apc": ApcPdu,
    "virsh": SshHosts,
    "xvm": XvmHosts,
}
