"""Run the two User-Mode Linux machines on a bridge in a separate network namespace.

Only their kernels load policies.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from pathlib import Path

from quorate.model.access.confinement import APPARMOR, SELINUX
from quorate.model.files import authkey
from tests.machines.vms.lab import prepare_for_amx

MODULES = {"n1": SELINUX, "n2": APPARMOR}
HERE = Path(__file__).parent
_INIT = "mount -t hostfs none /mnt && exec /usr/lib/quorate/bin/python3 -EPu /mnt/init.py"


class Machines:
    """The two machines.

    `directory` holds the output of image.sh. `scratch` gets their copy-on-write disks, console logs and shared files.
    """

    def __init__(self, name: str, directory: Path, scratch: Path) -> None:
        self._name, self._directory, self._scratch = name, directory, scratch
        self.shared = scratch / "shared"
        self._kernels: list[subprocess.Popen[bytes]] = []

    def up(self) -> None:
        """Create the network and start both machines. Raise `CalledProcessError` on failure."""
        shutil.copytree(HERE / "inside", self.shared)
        (self.shared / "authkey").write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=os.urandom(32))]))
        subprocess.run(["ip", "netns", "add", self._name], check=True)
        self._ip("link add switch type bridge", "link set switch up")
        for number, machine in enumerate(MODULES, 1):
            self._ip(f"tuntap add dev {machine} mode tap", f"link set {machine} master switch up")
            self._start(number, machine)

    def console(self, machine: str) -> Path:
        return self._scratch / f"{machine}.console"

    def has_any_exited(self) -> bool:
        return any(kernel.poll() is not None for kernel in self._kernels)

    def down(self) -> None:
        for kernel in self._kernels:
            if kernel.poll() is None:
                os.killpg(kernel.pid, signal.SIGKILL)
            kernel.wait()
        subprocess.run(["ip", "netns", "delete", self._name], check=False, capture_output=True)

    def _start(self, number: int, machine: str) -> None:
        """Start a machine, pinned to one CPU because its kernel and its programs alternate at every system call."""
        cpus = sorted(os.sched_getaffinity(0))
        argv = [
            "nsenter",
            f"--net=/run/netns/{self._name}",
            "taskset",
            "--cpu-list",
            str(cpus[number % len(cpus)]),
            "unshare",
            "--pid",
            "--fork",
            "--kill-child",
            "sh",
            "-c",
            '"$@" 2>&1 | cat',
            "sh",
            *prepare_for_amx(self._scratch, machine),
            str(self._directory / "kernel"),
            "mem=700M",
            "root=/dev/ubda",
            "rw",
            f"ubd0={self._scratch / machine}.disk,{self._directory / 'disk'}",
            "con=null",
            "con0=null,fd:1",
            f"uml_dir={self._scratch}",
            f"vec0:transport=tap,ifname={machine},mac=52:54:00:00:00:0{number}",
            f"hostfs={self.shared}",
            f"lsm={MODULES[machine].lower()}",
            f"node={machine}",
            "init=/bin/sh",
            "--",
            "-c",
            f'"{_INIT}"',
        ]
        environment = {**os.environ, "TMPDIR": "/dev/shm"}
        with open(self.console(machine), "ab") as console:
            self._kernels.append(
                subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=console,
                    stderr=console,
                    start_new_session=True,
                    env=environment,
                )
            )

    def _ip(self, *commands: str) -> None:
        for command in commands:
            subprocess.run(["ip", "-n", self._name, *command.split()], check=True)
