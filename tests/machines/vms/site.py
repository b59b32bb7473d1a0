"""The virtual machines of one cluster under test, and what the campaigns do to them."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.machines.corosync_conf import TO_SYSLOG, format_corosync_conf
from tests.machines.installation.packages import shared_packages
from tests.machines.storage.machines import BUILD, Machines, Trouble, built, hold_image, say, shell_wait
from tests.machines.storage.stack import until

from .lab import MACHINES, now
from .writer import Writer

WAIT_SECONDS = 300
MOUNT_POINT = "/srv/data"
HEARTBEAT_CABLES = ("hb1", "hb2")
# The packages that an image has in addition to those of the storage lab.
IMAGES = {
    "plain": (),
    "pacemaker": ("pacemaker", "pacemaker-cli-utils", "corosync", "crmsh", "postgresql", "fence-agents"),
    "gfs2": ("corosync", "dlm-controld", "gfs2-utils", "lvm2-lockd"),
    "fencing": ("fence-agents", "watchdog"),
    "fencing-pacemaker": ("fence-agents", "watchdog", "pacemaker", "pacemaker-cli-utils", "corosync", "crmsh"),
    "postgresql": ("postgresql",),
    "keepalived": ("keepalived", "nginx-light"),
    "units": (
        *("pacemaker", "pacemaker-cli-utils", "corosync", "crmsh"),
        *("postgresql", "samba", "smbclient", "podman", "crun", "busybox-static", "libnfs-utils"),
    ),
}
STACK_IMAGES = {"quorate": "plain", "pacemaker": "pacemaker"}
# The ledger has real-time priority, as a stand-in for the further CPUs that a real machine has.
LEDGER_UNIT = f"""mkdir -p {MOUNT_POINT}
cat >/etc/systemd/system/ledger.service <<UNIT
[Service]
CPUSchedulingPolicy=rr
ExecStart=/usr/bin/python3 -IS /laboratory/ledger.py {MOUNT_POINT}
UNIT
"""
LEDGER_RESOURCE = (
    "primitive ledger systemd:ledger op monitor interval=300s timeout=100s op start timeout=100s op stop timeout=100s"
)
FENCE_DEVICES = """primitive power-1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1{delay}
primitive power-2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
"""


def build_image(image: str) -> Path:
    """Return the directory of one of `IMAGES`, with the package from `make deb` installed. Build it if necessary.

    Raise `Trouble` on failure.
    """
    (package,) = shared_packages().glob("quorate_*.deb")
    return add_package(build_base_image(image), package)


def build_base_image(image: str) -> Path:
    """Return the directory of one of `IMAGES`, without quorate. Build it if necessary. Raise `Trouble` on failure."""
    directory = built() if image == "plain" else built().with_name(f"{built().name}-{image}")
    with hold_image(directory, IMAGES[image]):
        return directory


def add_package(directory: Path, package: Path) -> Path:
    """Return the directory of a copy of the image in which the package is installed. Raise `Trouble` on failure."""
    with_package = directory / f"with-{hashlib.sha256(package.read_bytes()).hexdigest()[:12]}"
    with hold_image(directory):
        if not (with_package / "base.raw").exists():
            for outdated in () if os.environ.get("KEEP") else directory.glob("with-*"):
                shutil.rmtree(outdated)
            _run_script([BUILD.with_name("add_package.sh"), directory, with_package, package])
    return with_package


def _run_script(command: Sequence[str | Path]) -> None:
    if subprocess.run(command, check=False).returncode:
        raise Trouble(f"`{' '.join(map(str, command))}` failed: see above")


def order_after_lab(*units: str) -> str:
    """Return a script that makes these units wait for the machine's network and its shared disks."""
    return "".join(
        f"mkdir -p /etc/systemd/system/{unit}.service.d\n"
        f"printf '[Unit]\\nAfter=laboratory.service\\n' >/etc/systemd/system/{unit}.service.d/laboratory.conf\n"
        for unit in units
    )


def address_of(machine: str, network: int = 0) -> str:
    return f"10.77.{network}.{MACHINES[machine].number}"


class Site:
    """A lab whose machines `nodes` form a cluster. Every method raises `Trouble` if it fails.

    `image` is one of `IMAGES`, or the directory of an image that has its package already.
    """

    def __init__(self, name: str, image: str | Path, nodes: Sequence[str], cpu_offset: int = 0) -> None:
        self.name, self.nodes = name, tuple(nodes)
        self.machines = Machines(name, image if isinstance(image, Path) else build_image(image), cpu_offset)

    def boot(self, machines: Sequence[str], share: Path | None = None) -> None:
        """Start the machines. The host's directory `share` appears in them under the same path."""
        for machine in sorted(machines, key=list(MACHINES).index):  # the shelf comes first
            self.machines.order("up", machine, *(("--share", str(share)) if share else ()))

    def close(self) -> None:
        """Delete the machines, unless $KEEP is set."""
        if not os.environ.get("KEEP"):
            self.machines.order("down")

    def say(self, text: str) -> None:
        say(f"{self.name}: {text}")

    def run(self, machine: str, script: str) -> str:
        return self.machines.run(machine, script)

    def run_on_all(self, script: str) -> list[str]:
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda node: self.run(node, script), self.nodes))

    def succeeds(self, machine: str, script: str) -> bool:
        return self.machines.ask(machine, script)[0] == 0

    def wait(self, machine: str, what: str, condition: str, seconds: int = WAIT_SECONDS) -> None:
        if not self.succeeds(machine, shell_wait(condition, seconds)):
            raise Trouble(f"timed out after {seconds} s waiting on {machine} until {what}")

    def wait_for_boot(self, machine: str) -> None:
        until(f"{machine} has booted", lambda: self.succeeds(machine, "systemctl is-active laboratory"), WAIT_SECONDS)

    def wait_until_online(self, node: str = "c1") -> None:
        """Wait until all nodes are online, and the cluster has nothing left to do."""
        is_online = f"[[ $(crm_mon -1) = *'Online: [ {' '.join(sorted(self.nodes))} ]'* ]]"
        self.wait(node, "all nodes are online", f"{is_online} || ! sleep 5")
        self.run(node, f"crm_resource --wait --timeout={WAIT_SECONDS}s")

    def wait_until_fenced(self, node: str, survivor: str) -> None:
        """Wait for the fencing of a node that is off already. Otherwise that fencing would hit its next boot."""
        self.wait(survivor, f"{node} is fenced", f"[[ $(crm_mon -1) = *'OFFLINE: [ {node} ]'* ]] || ! sleep 3")

    def wait_for_writes(self, writer: Writer, is_enough: Callable[[set[str]], bool] = bool) -> None:
        """Wait until new writes are acknowledged by enough addresses; by default, by any."""
        since = now()
        until("writes are acknowledged", lambda: is_enough(writer.serving_addresses(since)), WAIT_SECONDS)

    def is_on(self, machine: str) -> bool:
        return self.machines.power_state(machine) == "on"

    def set_cables(self, node: str, cables: Sequence[str], *, are_joined: bool) -> None:
        """Cut or join these cables at the same moment."""
        lines = "".join(
            f"link set {node}-{cable} {f'master {cable}' if are_joined else 'nomaster'}\n" for cable in cables
        )
        subprocess.run(["ip", "-n", self.name, "-batch", "-"], input=lines, text=True, check=True)

    def boot_ids(self) -> list[str]:
        return self.run_on_all("cat /proc/sys/kernel/random/boot_id")

    def ledger_numbers(self, node: str, directory: str = MOUNT_POINT) -> list[int]:
        """Return the numbers in the ledger. A power cut can leave zero bytes in place of an unacknowledged one."""
        return [int(digits) for digits in re.findall(r"[0-9]+", self.run(node, f"cat {directory}/ledger"))]

    def start_quorate(self, engine: str = "heartbeat", *, has_default_timing: bool = False) -> None:
        """Form a new cluster of c1 and c2."""
        # These times are long, because a busy host may stall a machine for seconds.
        timing = "--token-ms 5000; sed -i '1i manager_grace_ms = 40000' /etc/quorate/quorate.toml"
        nodes = " ".join(f"--node {node}={address_of(node, 1)},{address_of(node, 2)}" for node in self.nodes)
        self.run(
            "c1",
            f"set -e; quorate init --force --cluster lab {nodes} --engine {engine} {'' if has_default_timing else timing}\n"
            "quorate keygen --force /etc/quorate/authkey",
        )
        self.machines.run(
            "c2",
            """base64 -d | tar -C /etc -x && sed -i 's/^node = .*/node = "c2"/' /etc/quorate/quorate.toml""",
            data=self.run("c1", "cd /etc; tar -c quorate $(ls -d corosync 2>/dev/null) | base64").encode(),
        )
        self.run_on_all(f"{order_after_lab('quorate')}systemctl enable -q quorate && sync && systemctl start quorate")
        self.wait_until_online()

    def start_pacemaker(self, token_ms: int | None = 5000) -> None:
        """Form a new cluster of Corosync and Pacemaker. With `token_ms=None`, Corosync keeps its default."""
        networks = (1, 2) if len(self.nodes) == 2 else (0, 4)  # the machine `client` has no heartbeat networks
        conf = format_corosync_conf(
            "lab",
            {node: [address_of(node, network) for network in networks] for node in self.nodes},
            timers=[f"token: {token_ms}"] if token_ms else [],
            two_node=len(self.nodes) == 2,
            logging=TO_SYSLOG,
        )
        key = os.urandom(256)
        for node in self.nodes:
            self.machines.run(node, "cat >/etc/corosync/corosync.conf", data=conf.encode())
            self.machines.run(node, "umask 277; cat >/etc/corosync/authkey", data=key)
        self.run_on_all(
            f"{order_after_lab('corosync', 'pacemaker', 'sbd')}"
            "ln -s /usr/lib/quorate/share/quorate/fence/fence_laboratory /usr/sbin/\n"
            "systemctl enable -q corosync pacemaker && sync && systemctl start pacemaker"
        )
        self.wait_until_online()

    def configure(self, statements: str) -> None:
        self.run("c1", f"crm -F configure <<'C'\n{statements}\ncommit\nC\nsync")
