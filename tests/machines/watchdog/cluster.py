"""A new cluster without a fence device on the virtual machines, set up as docs/recipes/no-fence-device.md describes.

The service is a virtual IP and a process that writes to its machine's console, which the host can read even when all
cables are cut. Its stop action hangs while the file `STUCK` exists, so that only a reset stops it.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.machines.storage.install import archive, install
from tests.machines.storage.machines import CONTROLLERS, Machines, Trouble, shell_wait
from tests.machines.storage.stack import until

ADDRESS, HOST = "10.77.0.100", "10.77.0.254"
STUCK = "/run/writer.stuck"
MARK = "WRITER-RUNS"
CABLES = ("adm", "hb1", "hb2", "bus", "san1")
SETUPS = ("three", "lock", "disk")
_SETTINGS = "/etc/quorate/quorate.toml"
_ARBITER = os.path.join(os.path.dirname(sys.executable), "quorate-arbiter")
_PRIORITY_LOCK = "/run/lock/quorate-soak-watchdog"
_PAIR = "--node c1=10.77.1.1,10.77.2.1 --node c2=10.77.1.2,10.77.2.2"
_THREE = "--node c1=10.77.0.1,10.77.4.1 --node c2=10.77.0.2,10.77.4.2 --node client=10.77.0.4,10.77.4.4"
_ARBITERS = {
    "three": "",
    "lock": f'[[arbiters]]\nname = "office"\nkind = "lock"\n[arbiters.options]\nurl = "https://{HOST}:5480"\n'
    'token_file = "/etc/quorate/lock-token"\nserver_ca = "/etc/quorate/lock.crt"\n',
    "disk": '[[arbiters]]\nname = "disk"\nkind = "disk"\nhold = true\n[arbiters.options]\ndevice = "/dev/shelf/d0"\n',
}
# Starting a program is slow on these machines, so the script uses the shell's own commands where it can.
_SERVICE = f"""#!/bin/bash
case $1 in
start)
    ip address add {ADDRESS}/24 dev adm || exit 1
    (exec 9<> <(:); while :; do echo {MARK}; read -rt 0.1 -u 9; done) < /dev/null > /dev/console 2>&1 &
    echo $! > /run/writer.pid
    arping -q -U -c 1 -I adm {ADDRESS} < /dev/null > /dev/null 2>&1 & ;;
stop)
    [ ! -e {STUCK} ] || sleep 3600
    [ ! -e /run/writer.pid ] || kill $(< /run/writer.pid)
    rm -f /run/writer.pid; ip address del {ADDRESS}/24 dev adm 2> /dev/null; exit 0 ;;
status)
    [ -e /run/writer.pid ] && kill -0 $(< /run/writer.pid) || exit 3 ;;
esac
"""
_CONFIGURATION = """crm -F configure <<'C'
rsc_defaults resource-stickiness=100
primitive writer lsb:writer op monitor interval=30s timeout=60s
{more}commit
C
"""
_UNIT = """mkdir -p /etc/systemd/system/quorate.service.d
printf '[Unit]\\nAfter=laboratory.service\\n' > /etc/systemd/system/quorate.service.d/laboratory.conf
systemctl daemon-reload; systemctl enable -q quorate; sync; systemctl restart --no-block quorate
"""


class WatchdogCluster:
    """The machines of one set-up. Call `start`, and `close` in any case."""

    def __init__(self, setup: str) -> None:
        self.setup = setup
        self.name = os.environ.get("STORAGE_LAB_NAME") or f"dog-{setup}"
        self.machines = Machines(self.name)
        self.nodes = (*CONTROLLERS, "client") if setup == "three" else CONTROLLERS
        self._directory = Path(f"/dev/shm/storage-lab-{self.name}")  # the lab removes it when it goes down
        self._lock_service: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Boot the machines and set the cluster up. Machines that an earlier run has kept are used as they are."""
        machines = self.machines
        for machine in ("shelf", *self.nodes) if self.setup == "disk" else self.nodes:
            machines.order("up", machine)
        # A bridge otherwise uses the MAC address of a port, which would still reach the host after its cable is cut.
        subprocess.run(self.in_namespace("ip", "link", "set", "adm", "address", "52:54:00:00:00:fe"), check=True)
        if bare := [node for node in self.nodes if machines.ask(node, "test -e /usr/sbin/quorate")[0]]:
            data = archive()
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda node: install(machines, node, data), bare))
        if machines.ask("c1", "test -e /etc/quorate/ready")[0]:
            self._set_up()
        elif self.setup == "lock":
            self._start_lock_service()
        until("all nodes are online", self.are_all_online, 300)

    def _set_up(self) -> None:
        machines = self.machines
        files = self._settings() | (self._make_lock_service() if self.setup == "lock" else {})
        for node in self.nodes:
            for path, text in files.items():
                own = f'node = "{node}"\n' if path == _SETTINGS else ""
                machines.run(node, f"mkdir -p /etc/quorate; umask 077; cat > {path}", data=(own + text).encode())
            machines.run(node, "cat > /etc/init.d/writer; chmod 755 /etc/init.d/writer", data=_SERVICE.encode())
        if self.setup == "disk":
            machines.run("c1", "quorate disk init")
        for node in self.nodes:
            machines.run(node, _UNIT)
        until("all nodes are online", self.are_all_online)
        machines.run(
            "c1", _CONFIGURATION.format(more="location not-here writer -inf: client\n" if self.setup == "three" else "")
        )
        machines.run("c1", "touch /etc/quorate/ready; sync")

    def close(self, *, keeps_machines: bool) -> None:
        if self._lock_service is not None:
            self._lock_service.terminate()
            self._lock_service.wait()
        if not keeps_machines:
            self.machines.order("down")

    def are_all_online(self, node: str = "c1") -> bool:
        code, status = self.machines.ask(
            node, shell_wait("[ -e /run/quorate/feeder.terms ]", 300) + " && sleep 2 && crm_mon -1"
        )
        return code == 0 and f"Online: [ {' '.join(self.nodes)} ]" in status

    @contextlib.contextmanager
    def prioritized(self, nodes: list[str]) -> Iterator[None]:
        """Give these machines real-time priority on the host, as if each had its own CPU. Only one cluster may at a
        time.
        """
        with open(_PRIORITY_LOCK, "w") as lock_file:
            fcntl.flock(lock_file, fcntl.LOCK_EX)
            self._schedule(nodes, os.SCHED_RR, 1)
            try:
                yield
            finally:
                self._schedule(nodes, os.SCHED_OTHER, 0)

    def _schedule(self, nodes: list[str], policy: int, priority: int) -> None:
        marks = {f"umid={self.name}-{node}".encode() for node in nodes}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the process has exited
                if marks & set((process / "cmdline").read_bytes().split(b"\0")):
                    for thread in (process / "task").iterdir():
                        os.sched_setscheduler(int(thread.name), policy, os.sched_param(priority))

    def set_cables(self, node: str, *, are_joined: bool) -> None:
        """Cut or join all cables of a controller at the same moment."""
        commands = "".join(
            f"link set {node}-{cable} {f'master {cable}' if are_joined else 'nomaster'}\n" for cable in CABLES
        )
        subprocess.run(self.in_namespace("ip", "-batch", "-"), input=commands, text=True, check=True)

    def console(self, node: str) -> Path:
        return self._directory / f"{node}.console"

    def in_namespace(self, *command: str) -> list[str]:
        """Return the command line that runs a program of the host on the machines' first network."""
        return ["ip", "netns", "exec", self.name, *command]

    def _settings(self) -> dict[str, str]:
        nodes = _THREE if self.setup == "three" else _PAIR
        self.machines.run("c1", f"quorate init --force --token-ms 1000 --cluster dog {nodes} && quorate keygen --force")
        text = re.sub(r"(?m)^(two_node|wait_for_all|node) = .*\n", "", self.machines.run("c1", f"cat {_SETTINGS}"))
        return {
            _SETTINGS: f'{text}\n[watchdog]\ndevice = "/dev/watchdog1"\n{_ARBITERS[self.setup]}',
            "/etc/quorate/authkey": self.machines.run("c1", "cat /etc/quorate/authkey"),
        }

    def _make_lock_service(self) -> dict[str, str]:
        """Set the lock service up on the host, and return the files that its clients need."""
        config, locks = self._directory / "arbiter.toml", self._directory / "locks"
        command = [_ARBITER, "init", str(config), "--state-dir", str(locks), "--client", "both", "--name", HOST]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode:
            raise Trouble(f"quorate-arbiter init failed: {result.stderr}")
        # After a restart, the lock service grants nothing for ttl_max_ms.
        text = re.sub(r"(?m)^ttl_max_ms = .*", "ttl_max_ms = 8000", config.read_text())
        config.write_text(re.sub(r"(?m)^# owners = .*", 'owners = ["c1", "c2"]', text))
        self._start_lock_service()
        return {
            "/etc/quorate/lock-token": result.stdout,
            "/etc/quorate/lock.crt": (self._directory / "arbiter.crt").read_text(),
        }

    def _start_lock_service(self) -> None:
        command = self.in_namespace(_ARBITER, "run", "--config", str(self._directory / "arbiter.toml"))
        self._lock_service = subprocess.Popen(command, stderr=subprocess.DEVNULL)
