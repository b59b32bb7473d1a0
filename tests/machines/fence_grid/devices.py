"""The servers that the real fence agents talk to, and the devices' configuration for the crm shell."""

from __future__ import annotations

import shlex
import subprocess
import sys
import uuid
from dataclasses import dataclass
from pathlib import Path

from quorate.lab import Laboratory
from tests.machines.parity import emulators
from tests.machines.parity.emulators import ADDRESS, PASSWORD, USER, XVM_GROUP, XVM_PORT
from tests.machines.parity.scenario import Setup
from tests.machines.parity.workloads import INSIDE

from .cells import Device
from .hypervisor import HOSTS
from .machines import DEVICE_HOST, NODES

POWER_SOCKET = "power"  # in the site's directory
_EMULATOR_NAMES = {"ipmilan": "ipmi", "redfish": "redfish", "apc_snmp": "apc"}
_HOST_MAP = 'pcmk_host_map="n1:n1;n2:n2"'


@dataclass(frozen=True, kw_only=True)
class Installation:
    servers: list[tuple[str, str]]  # Each has a machine, and a shell script that runs in the site's directory.
    parameters: dict[str, str]  # by the name of the device


def install(device: Device, lab: Laboratory, directory: Path) -> Installation:
    """Write the files of the device's servers."""
    power_socket, key = str(directory / POWER_SOCKET), directory / "key"
    hosts = HOSTS if device.is_per_host else HOSTS[:1]
    if device.agent == "virsh":
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        order = hosts[::-1] if device.is_reversed else hosts
        login = f"username=root identity_file={key} {_HOST_MAP}"
        return Installation(
            servers=[(host, f"exec unshare --mount sh {INSIDE}/ssh_server.sh 0 22") for host in hosts],
            parameters={name: f"ip={lab.plan.address(host)} {login}" for name, host in zip(hosts, order, strict=True)},
        )
    if device.agent == "xvm":
        key.write_text(uuid.uuid4().hex)
        (directory / "virtd.conf").write_text(emulators.format_virtd_conf("qemu:///system", "eth0", XVM_PORT, key))
        return Installation(
            servers=[(hosts[0], "exec fence_virtd -F -w -f virtd.conf")],
            parameters={hosts[0]: f"multicast_address={XVM_GROUP} key_file={key} {_HOST_MAP}"},
        )
    if device.agent == "vmware_rest":
        argv = [
            sys.executable,
            "-P",
            str(Path(__file__).with_name("inside") / "vcenter.py"),
            power_socket,
            ADDRESS,
            *NODES,
        ]
        return Installation(
            servers=[(DEVICE_HOST, shlex.join(["exec", *argv]))],
            parameters={"vcenter": f"ip={ADDRESS} username={USER} password={PASSWORD} {_HOST_MAP}"},
        )
    emulator = emulators.EMULATORS[_EMULATOR_NAMES[device.agent]](Setup("bmc"), directory)
    servers = [(DEVICE_HOST, script) for script in emulator.prepare(lab, power_socket)]
    if emulator.plug(NODES[0]):
        plugs = ";".join(f"{node}:{emulator.plug(node)}" for node in NODES)
        parameters = {"pdu": f'{emulator.parameters(NODES[0])} pcmk_host_map="{plugs}"'}
    else:
        parameters = {f"bmc-{node}": f"{emulator.parameters(node)} pcmk_host_list={node}" for node in NODES}
    return Installation(servers=servers, parameters=parameters)


def format_recorder(device: Device, directory: Path) -> str:
    """Return a program that appends each call to the file `calls` in the directory, and then becomes the real agent.

    A line has the caller, the action and the target.
    """
    return f"""#!/bin/sh
agent=/run/laboratory-sbin/fence_{device.agent}
[ $# = 0 ] || exec $agent "$@"
input=$(cat) action= target=
while IFS== read -r name value; do
    case $name in action) action=$value ;; nodename) target=$value ;; esac
done <<END
$input
END
echo "$(uname -n) $action $target" >>{directory}/calls
exec $agent <<END
$input
END
"""
