"""Run the commands of docs/recipes/virtual-machines.md on two containers with systemd, libvirt and QEMU.

The guest is emulated and has no operating system: it idles in its firmware. Both hosts see its disk, a loop device.
After the page's commands, a host is drained, the guest is killed, and a host loses power.
"""

from __future__ import annotations

import contextlib
import os
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.machines.installation.containers import PACKAGES, Containers
from tests.machines.installation.guide import DOCS, put
from tests.machines.installation.packages import shared_packages
from tests.machines.storage.machines import CONTROLLERS, Trouble, built, make_ready, say
from tests.machines.storage.stack import until
from tests.machines.transcript import BOTH, Block, find_missing_line, read_transcript

PAGE = DOCS / "recipes/virtual-machines.md"
NAMES = {"n1": "c1", "n2": "c2"}
WAIT_SECONDS = 90
_DEBIAN_PACKAGES = ("libvirt-daemon-system", "qemu-system-x86")
# A container cannot create device nodes or use the host's security modules, and both share the host's firmware UUID.
_PREPARE_HOST = f"""
DEBIAN_FRONTEND=noninteractive apt-get install -y -o Dpkg::Options::=--force-unsafe-io {PACKAGES}/*.deb
printf '%s\\n' 'namespaces = []' 'cgroup_controllers = []' 'security_driver = "none"' 'remember_owner = 0' \\
    'user = "root"' 'group = "root"' >>/etc/libvirt/qemu.conf
echo 'host_uuid_source = "machine-id"' >>/etc/libvirt/libvirtd.conf
systemctl restart libvirtd
echo 'L /run/guest-disk - - - - {PACKAGES}/disk-%H' >/etc/tmpfiles.d/guest-disk.conf
systemd-tmpfiles --create guest-disk.conf
install -m 600 {PACKAGES}/key .ssh/id_ed25519
echo StrictHostKeyChecking accept-new >.ssh/config
"""
_CONFIGURE_CLUSTER = """crm configure load update - <<END
primitive fence-c1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive fence-c2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2
rsc_defaults resource-stickiness=100
END
"""
_CREATE_GUEST = """virsh define /dev/stdin <<END
<domain type='qemu'>
  <name>web</name>
  <memory unit='MiB'>32</memory>
  <os><type arch='x86_64'>hvm</type></os>
  <devices>
    <disk type='block' device='disk'>
      <driver name='qemu' type='raw' cache='none'/>
      <source dev='/run/guest-disk'/>
      <target dev='vda' bus='virtio'/>
    </disk>
  </devices>
</domain>
END
virsh autostart web
virsh start web
"""


class Hosts:
    """The two hosts. Every method raises `Trouble` if it fails."""

    def __init__(self, machines: Containers) -> None:
        self.machines = machines

    def run(self, host: str, script: str) -> str:
        code, output = self.machines.ask(host, f"set -e\n{script}")
        if code:
            raise Trouble(f"`{script.strip()}` exited with {code} on {host}: {output.strip()[-2000:]}")
        return output

    def run_on_both(self, script: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: self.run(host, script), CONTROLLERS))

    def wait_for_output(self, host: str, script: str, expected: str) -> None:
        until(
            f"`{script.strip()}` prints `{expected.strip()}` on {host}",
            lambda: find_missing_line(expected, self.machines.ask(host, script)[1]) is None,
            WAIT_SECONDS,
        )

    def wait_until_online(self) -> None:
        for host in CONTROLLERS:
            self.wait_for_output(host, "crm_mon -1", "... Online: [ c1 c2 ]")

    def start_cluster(self) -> None:
        """Set up what the page assumes: a running two-node cluster with fencing."""
        self.machines.order("up", *CONTROLLERS)
        for host in CONTROLLERS:
            self.wait_for_output(host, "systemctl is-system-running", "running")
        self.run_on_both(_PREPARE_HOST)
        say("libvirt and quorate are installed")
        # Emulation and the hosts share few CPUs, so the token timeout is longer than the default.
        self.run_on_both("quorate init --cluster db --node c1=10.77.0.1 --node c2=10.77.0.2 --token-ms 5000")
        self.run("c1", "quorate keygen; scp -p /etc/quorate/authkey c2:/etc/quorate")
        self.run_on_both("systemctl enable --now quorate")
        self.wait_until_online()
        self.run("c1", _CONFIGURE_CLUSTER)

    def follow_page(self) -> None:
        """Run the page's commands, and create the guest where the page asks for that in prose."""
        preparation, export, resource, *others = read_transcript(PAGE.read_text())
        self._run_block(preparation)
        self.run("c1", _CREATE_GUEST)
        pid = self._guest_pids("c1")
        self._run_block(export)
        self._run_block(resource)
        self.expect_guest("c1", "booted")
        if self._guest_pids("c1") != pid:
            raise Trouble("the cluster restarted the guest when it adopted it")
        for block in others:
            self._run_block(block)
        self.wait_until_online()
        self.expect_guest("c1", "booted")

    def _run_block(self, block: Block) -> None:
        """Run one block. A block with documented output only reads, so it is repeated until the output matches."""
        script = put(block.script, NAMES)
        say(f"{block.machine}: {script.splitlines()[0]}")
        if block.machine == BOTH:
            self.run_on_both(script)
        elif block.output:
            self.wait_for_output(NAMES[block.machine], script, put(block.output, NAMES))
        else:
            self.run(NAMES[block.machine], script)

    def _guest_pids(self, host: str) -> list[str]:
        return self.machines.ask(host, "pgrep qemu-system")[1].split()

    def expect_guest(self, host: str, reason: str) -> None:
        """Wait until the guest runs on `host` for libvirt's `reason`, and check that it runs nowhere else."""
        self.wait_for_output(host, "virsh domstate --reason web", f"running ({reason})")
        self.run(host, "crm_resource --wait")
        self.wait_for_output(host, "crm resource status web", f"resource web is running on: {host}")
        if (holders := list(filter(self._guest_pids, CONTROLLERS))) != [host]:
            raise Trouble(f"the guest should run only on {host}, but runs on {holders}")
        say(f"the guest runs only on {host} ({reason})")

    def inject_faults(self) -> None:
        say("draining c1")
        self.run("c1", "crm node standby c1")
        self.expect_guest("c2", "migrated")
        self.run("c1", "crm node online c1")
        say("killing the guest")
        self.run("c2", "virsh destroy web")
        self.expect_guest("c2", "booted")
        say("cutting the power of c2")
        self.machines.order("off", "c2")
        self.expect_guest("c1", "booted")
        self.wait_until_online()
        self.expect_guest("c1", "booted")


def collect_packages(directory: Path) -> None:
    """Put quorate's package, libvirt's packages and the lab's SSH key into `directory`. The hosts have no mirror."""
    (directory / "partial").mkdir()
    options = [
        "-o",
        f"Dir::State::status={built()}/root/var/lib/dpkg/status",
        "-o",
        f"Dir::Cache::archives={directory}",
    ]
    options += ["-o", "Dir::Cache::pkgcache=", "-o", "Debug::NoLocking=true"]
    argv = ["apt-get", *options, "install", "-qq", "--download-only", "--no-install-recommends", *_DEBIAN_PACKAGES]
    subprocess.run(argv, check=True)
    (package,) = shared_packages().glob("quorate_*.deb")
    for file in (package, built() / "key"):
        (directory / file.name).write_bytes(file.read_bytes())


@contextlib.contextmanager
def shared_disk(directory: Path) -> Iterator[None]:
    """Provide a loop device with one device node for each host, so that QEMU's file locks do not span the hosts."""
    image = directory / "disk.raw"
    image.write_bytes(bytes(1 << 20))
    device = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
    try:
        for host in CONTROLLERS:
            os.mknod(directory / f"disk-{host}", stat.S_IFBLK | 0o600, os.stat(device).st_rdev)
        yield
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


def run() -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        packages = Path(directory) / "packages"
        packages.mkdir()
        collect_packages(packages)
        hosts = Hosts(Containers(f"libvirt-{os.getpid()}", packages, Path(directory)))
        with shared_disk(packages):
            try:
                hosts.start_cluster()
                hosts.follow_page()
                hosts.inject_faults()
            except Trouble:
                for host in CONTROLLERS:
                    print(
                        f"--- {host}",
                        hosts.machines.ask(host, "crm_mon -1; journalctl -n 40 -u quorate -u libvirtd")[1],
                        sep="\n",
                    )
                raise
            finally:
                hosts.machines.order("down")


def main() -> int:
    try:
        make_ready()
        run()
    except (Trouble, subprocess.SubprocessError) as error:
        print(f"Failed: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
