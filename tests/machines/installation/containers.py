"""Machines with systemd as process 1, the laboratory's root and a network of their own, as containers: they start within seconds.

They have the same orders as the virtual machines of `lab`, and its power switch at the same address. The kernel is the host's, so what a
kernel does when it hangs or dies is shown from outside: a frozen machine also loses its cable.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import threading
import time
import uuid
from pathlib import Path

from quorate.lab.kernel import boottime_ns, setns
from tests.machines.storage.machines import COMMAND_SECONDS, Trouble, built

NUMBERS = {"c1": 1, "c2": 2, "c3": 3, "client": 4}  # as the virtual machines have them: 10.77.0.N
SWITCH = ("10.77.0.254", 7000)
PACKAGES = "/run/packages"
CGROUPS = Path("/sys/fs/cgroup/unified"), Path("/sys/fs/cgroup")
_BOOT = Path(__file__).with_name("boot")
_ENDING_SECONDS = 30.0


class Containers:
    """`packages`: a folder that they see as PACKAGES. `scratch`: their disks."""

    def __init__(self, name: str, packages: Path, scratch: Path) -> None:
        self.name = name
        self._packages = packages
        self._scratch = scratch
        self._cgroups = next(place for place in CGROUPS if (place / "cgroup.controllers").exists())
        self._inits: dict[str, subprocess.Popen[bytes]] = {}  # what waits for a machine's process 1
        self._lock = threading.RLock()
        self._has_network = False
        self._is_over = False

    def order(self, *words: str) -> None:
        """Raises Trouble."""
        match words:
            case ("up", *names):
                if not self._has_network:
                    self._make_network()
                for name in names:
                    self._power("on", name)
            case ("down",):
                self._end()
            case (("on" | "off" | "reboot") as action, name):
                self._power(action, name)
            case ("freeze", name):
                _ip("-n", self.name, "link", "set", name, "down")
                (self._cgroup(name) / "cgroup.freeze").write_text("1")
            case _:
                raise Trouble(f"containers know no order `{' '.join(words)}`")

    def ask(self, machine: str, script: str, *, seconds: float = COMMAND_SECONDS) -> tuple[int, str]:
        """Exit code and all that a shell script there says. 255: the machine is off, or went down meanwhile."""
        first = self._first(machine)
        if not first:
            return 255, ""
        enter = f'echo 0 >"{self._cgroup(machine)}/typed/cgroup.procs" && exec "$@"'
        words = [
            "sh",
            "-c",
            enter,
            "sh",
            "nsenter",
            "-t",
            f"{first}",
            "-m",
            "-u",
            "-i",
            "-n",
            "-p",
            "env",
            "-i",
            "HOME=/root",
            "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
            "LC_ALL=C.UTF-8",
            "bash",
            "-c",
            f"cd\n{script}",
        ]
        end = boottime_ns() + seconds * 1e9
        with subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as process:
            while boottime_ns() < end:
                try:
                    said, _ = process.communicate(timeout=1)
                except subprocess.TimeoutExpired:
                    # A machine that reboots stops all its processes. nsenter stops with its child, and the machine would wait for it.
                    process.send_signal(signal.SIGCONT)
                else:
                    return (255 if process.returncode < 0 else process.returncode), said.decode(errors="replace")
            process.kill()
        raise Trouble(f"{machine} has not done in {seconds:.0f} s: {script.strip().splitlines()[0]}")

    def _power(self, action: str, name: str) -> str:
        with self._lock:
            if action in ("off", "reboot"):
                self._stop(name)
            if action in ("on", "reboot") and name not in self._inits and not self._is_over:
                self._start(name)
            return "on" if name in self._inits else "off"

    def _start(self, name: str) -> None:
        cgroup = self._cgroup(name)
        (cgroup / "typed").mkdir(parents=True, exist_ok=True)
        host = f"{self.name}-{name}"
        number = NUMBERS[name]
        _ip("netns", "add", host)
        _ip("-n", self.name, "link", "add", name, "type", "veth", "peer", "name", "adm", "netns", host)
        _ip("-n", self.name, "link", "set", name, "master", "adm", "up")
        _ip(
            "-n", host, "link", "set", "adm", "address", f"52:54:00:00:00:{number:02x}"
        )  # the same after each boot, as a card has it
        _ip("-n", host, "link", "set", "lo", "up")
        _ip("-n", host, "address", "add", f"10.77.0.{number}/24", "dev", "adm")
        _ip("-n", host, "link", "set", "adm", "up")
        state = self._scratch / name
        state.mkdir(exist_ok=True)
        enter = f'echo 0 >"{cgroup}/cgroup.procs" && exec "$@"'
        words = [
            "sh",
            "-c",
            enter,
            "sh",
            "nsenter",
            f"--net=/run/netns/{host}",
            "unshare",
            "--mount",
            "--uts",
            "--ipc",
            "--pid",
            "--cgroup",
            "--fork",
            "--kill-child",
            f"{_BOOT}",
            name,
            f"{built()}/root",
            f"{state}",
            f"{self._packages}",
            f"{uuid.uuid4()}",
        ]
        with open(self._scratch / f"{name}.console", "ab") as console:
            init = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=console, stderr=subprocess.STDOUT)
        self._inits[name] = init
        threading.Thread(target=self._watch, args=(name, init), daemon=True).start()

    def _watch(self, name: str, init: subprocess.Popen[bytes]) -> None:
        """The kernel tells a reboot in a process namespace by SIGHUP (pid_namespaces(7)): what a machine's firmware does then."""
        code = init.wait()
        with self._lock:
            if self._inits.get(name) is init:
                self._stop(name)
                if code == -signal.SIGHUP and not self._is_over:
                    self._start(name)

    def _stop(self, name: str) -> None:
        """The power is cut. Done when nothing of the machine is left."""
        init = self._inits.pop(name, None)
        if init is None:
            return
        cgroup = self._cgroup(name)
        _ip(
            "-n", self.name, "link", "delete", name
        )  # first: its kernel, which is the host's, would answer for what has ended
        (cgroup / "cgroup.kill").write_text("1")
        end = boottime_ns() + _ENDING_SECONDS * 1e9
        while "populated 1" in (cgroup / "cgroup.events").read_text():
            if boottime_ns() > end:
                raise Trouble(f"processes of {name} are left")
            time.sleep(0.01)
        init.wait()
        _ip("netns", "delete", f"{self.name}-{name}")
        for directory, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(directory)

    def _cgroup(self, name: str) -> Path:
        return self._cgroups / f"{self.name}-{name}"

    def _first(self, name: str) -> int:
        """Its process 1, as the host counts."""
        init = self._inits.get(name)
        try:
            return int(Path(f"/proc/{init.pid}/task/{init.pid}/children").read_text().split()[0]) if init else 0
        except (OSError, IndexError):
            return 0

    def _make_network(self) -> None:
        _ip("netns", "add", self.name)
        _ip("-n", self.name, "link", "set", "lo", "up")
        # Without an address of its own a bridge takes a port's. That changes when a machine boots, and clients get no answer for seconds.
        _ip("-n", self.name, "link", "add", "adm", "address", "52:54:00:00:00:fe", "type", "bridge")
        _ip("-n", self.name, "address", "add", f"{SWITCH[0]}/24", "dev", "adm")
        _ip("-n", self.name, "link", "set", "adm", "up")
        ready = threading.Event()
        threading.Thread(target=self._serve_switch, args=(ready,), daemon=True).start()
        if not ready.wait(_ENDING_SECONDS):
            raise Trouble("the power switch does not start")
        self._has_network = True

    def _serve_switch(self, ready: threading.Event) -> None:
        setns(f"/run/netns/{self.name}")  # of this thread alone
        with socket.create_server(SWITCH) as server:
            ready.set()
            while True:
                connection, _ = server.accept()
                threading.Thread(target=self._answer, args=(connection,), daemon=True).start()

    def _answer(self, connection: socket.socket) -> None:
        """A line `off c1` in, `ok` out: what quorate's fence_laboratory speaks."""
        with connection, connection.makefile("rw") as talk:
            match talk.readline().split():
                case ["monitor"]:
                    answer = "ok"
                case ["list"]:
                    answer = " ".join(NUMBERS)
                case ["status", name] if name in NUMBERS:
                    answer = self._power("status", name)
                case [("on" | "off" | "reboot") as action, name] if name in NUMBERS:
                    try:
                        self._power(action, name)
                        answer = "ok"
                    except (Trouble, OSError, subprocess.SubprocessError) as error:
                        answer = f"error {error}"
                case words:
                    answer = f"error {' '.join(words)}"
            talk.write(f"{answer}\n")

    def _end(self) -> None:
        with self._lock:
            self._is_over = True
            for name in list(self._inits):
                self._stop(name)
        subprocess.run(["ip", "netns", "delete", self.name], check=False, capture_output=True)


def _ip(*words: str) -> None:
    """Raises Trouble."""
    done = subprocess.run(["ip", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Trouble(f"ip {' '.join(words)}: {done.stderr.strip()}")
