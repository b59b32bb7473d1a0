"""Set up two machines with the commands of docs/setup/install.md, as a reader would, until they serve a virtual IP."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor

from quorate.lab.kernel import boottime_ns
from tests.machines.storage.machines import CONTROLLERS, Trouble

from .containers import PACKAGES, Containers
from .guide import BOTH, DOCS, put, steps
from .packages import FIRST

ADDRESS = "10.77.0.100"
VALUES = {
    "n1": "c1",
    "n2": "c2",
    "10.0.0.1": "10.77.0.1",
    "10.0.0.2": "10.77.0.2",
    "10.0.0.100": ADDRESS,
}
TIMEOUT_SECONDS = 1800.0  # installing a package takes minutes on a busy host
_POLL_SECONDS = 0.5
_DOCTOR_WARNING = 1  # the exit code of `quorate doctor` for warnings without errors

_DEVICE = re.compile(r"stonith:fence_ipmilan params .*pcmk_host_list=(\w+)")
_CODE = re.compile(r"quorate join \S+ (\S+)")


def for_here(command: str, values: Mapping[str, str] = VALUES) -> str:
    """Adapt a documented command to the lab: replace the example's node names, addresses and fence agent."""
    return _DEVICE.sub(r"stonith:fence_laboratory params port=\1 pcmk_host_list=\1", put(command, values))


def until(what: str, condition: Callable[[], bool]) -> None:
    """Poll `condition` until it is true. Raise `Trouble` on timeout."""
    deadline = boottime_ns() / 1e9 + TIMEOUT_SECONDS
    while not condition():
        if boottime_ns() / 1e9 > deadline:
            raise Trouble(f"timed out after {TIMEOUT_SECONDS:.0f} s waiting until {what}")
        time.sleep(_POLL_SECONDS)


class Pair:
    def __init__(self, machines: Containers, say: Callable[[str], None]) -> None:
        self.machines = machines
        self.say = say

    def start(self) -> None:
        """Boot both machines. Raise `Trouble` on failure."""
        self.machines.order("up", *CONTROLLERS)
        until(
            "both machines have booted",
            lambda: all(self.says(machine, "systemctl is-system-running", "running") for machine in CONTROLLERS),
        )

    def type(self, machine: str, command: str) -> str:
        """Run a command in root's home directory on a machine, and return its output. Raise `Trouble` if it fails."""
        code, output = self.machines.ask(machine, command, seconds=TIMEOUT_SECONDS)
        if code and (command, code) != ("quorate doctor", _DOCTOR_WARNING):
            raise Trouble(f"`{command}` exited with {code} on {machine}: {output.strip()[-2000:]}")
        return output

    def says(self, machine: str, command: str, text: str) -> bool:
        """Return whether the command prints `text`, whatever its exit code."""
        return text in self.machines.ask(machine, command)[1]

    def follow(self) -> None:
        """Run the steps of docs/setup/install.md. Raise `Trouble` at the first command that fails."""
        for step in steps((DOCS / "setup/install.md").read_text(), "Two machines"):
            targets = CONTROLLERS if step.machine == BOTH else (VALUES[step.machine],)
            for command in map(for_here, step.commands):
                if command.startswith(("stonith_admin", "quorate doctor")):
                    until("both nodes are online", self.is_whole)
                self.say(f"{step.number}. {' and '.join(targets)}: {command}")
                with ThreadPoolExecutor() as pool:
                    list(pool.map(lambda machine, command=command: self._run_step_command(machine, command), targets))

    def _run_step_command(self, machine: str, command: str) -> None:
        """Run one documented command, and do what a reader would do by hand for it."""
        if command.startswith("apt-get"):
            self.copy(machine)
        if command == "quorate invite":  # it keeps running, and its code is entered on the other machine
            self.type(machine, f"setsid {command} >invitation 2>&1 &")
            until("`quorate invite` shows a code", lambda: bool(_CODE.search(self.type(machine, "cat invitation"))))
            match = _CODE.search(self.type(machine, "cat invitation"))
            self._code = match[1] if match else ""
        elif command.startswith("quorate join"):
            self.type(machine, f"echo {self._code} | {command}")
        else:
            self.type(machine, command)

    def copy(self, machine: str, version: str = FIRST) -> None:
        """Copy a package to the machine and remove any other, because the documented command uses a wildcard."""
        self.type(machine, f"rm -f quorate_*.deb && cp {PACKAGES}/{version}/quorate_*.deb .")

    def has_address(self, machine: str, address: str = ADDRESS) -> bool:
        return self.says(machine, f"ip -brief address show to {address}", address)

    def active(self) -> str:
        """Return the machine that has the virtual IP, or ""."""
        return next(filter(self.has_address, CONTROLLERS), "")

    def is_whole(self) -> bool:
        """Return whether both nodes see each other online, and one of them has the virtual IP."""
        online = f"Online: [ {' '.join(CONTROLLERS)} ]"
        return all(self.says(machine, "crm_mon -1", online) for machine in CONTROLLERS) and bool(self.active())
