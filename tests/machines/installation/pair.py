"""Two machines that are set up by the commands of docs/install.md, as a reader would type them, up to an address that is served."""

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
PATIENCE_SECONDS = 1800.0  # on a busy host a package takes minutes
_LOOK_SECONDS = 0.5
_WARNED = 1  # quorate doctor: nothing is wrong, and something could be better

_DEVICE = re.compile(r"stonith:fence_ipmilan params .*pcmk_host_list=(\w+)")
_CODE = re.compile(r"quorate join \S+ (\S+)")


def for_here(command: str, values: Mapping[str, str] = VALUES) -> str:
    """The page's example has names, addresses and a kind of power switch that readers replace by their own."""
    return _DEVICE.sub(r"stonith:fence_laboratory params port=\1 pcmk_host_list=\1", put(command, values))


def until(what: str, is_so: Callable[[], bool]) -> None:
    """Raises Trouble."""
    end = boottime_ns() / 1e9 + PATIENCE_SECONDS
    while not is_so():
        if boottime_ns() / 1e9 > end:
            raise Trouble(f"not in {PATIENCE_SECONDS:.0f} s: {what}")
        time.sleep(_LOOK_SECONDS)


class Pair:
    def __init__(self, machines: Containers, say: Callable[[str], None]) -> None:
        self.machines = machines
        self.say = say

    def start(self) -> None:
        """Raises Trouble."""
        self.machines.order("up", *CONTROLLERS)
        until(
            "both machines have booted",
            lambda: all(self.says(each, "systemctl is-system-running", "running") for each in CONTROLLERS),
        )

    def type(self, machine: str, command: str) -> str:
        """What it says there, in root's home. Raises Trouble when it fails."""
        code, said = self.machines.ask(machine, command, seconds=PATIENCE_SECONDS)
        if code and (command, code) != ("quorate doctor", _WARNED):
            raise Trouble(f"`{command}` ends with {code} on {machine}: {said.strip()[-2000:]}")
        return said

    def says(self, machine: str, command: str, text: str) -> bool:
        return text in self.machines.ask(machine, command)[1]

    def follow(self) -> None:
        """Raises Trouble with the first command that does not work."""
        for step in steps((DOCS / "install.md").read_text(), "Two machines"):
            on = CONTROLLERS if step.machine == BOTH else (VALUES[step.machine],)
            for command in map(for_here, step.commands):
                if command.startswith(("stonith_admin", "quorate doctor")):
                    until("both nodes are online", self.is_whole)
                self.say(f"{step.number}. {' and '.join(on)}: {command}")
                with ThreadPoolExecutor() as pool:
                    list(pool.map(lambda machine, command=command: self._typed(machine, command), on))

    def _typed(self, machine: str, command: str) -> None:
        if command.startswith("apt-get"):
            self.copy(machine)
        if command == "quorate invite":  # it is left running, and the code that it shows is typed at the other machine
            self.type(machine, f"setsid {command} >invitation 2>&1 &")
            until("`quorate invite` shows a code", lambda: bool(_CODE.search(self.type(machine, "cat invitation"))))
            found = _CODE.search(self.type(machine, "cat invitation"))
            self._code = found[1] if found else ""
        elif command.startswith("quorate join"):
            self.type(machine, f"echo {self._code} | {command}")
        else:
            self.type(machine, command)

    def copy(self, machine: str, version: str = FIRST) -> None:
        """Only one package: the documented command names none."""
        self.type(machine, f"rm -f quorate_*.deb && cp {PACKAGES}/{version}/quorate_*.deb .")

    def has_address(self, machine: str, address: str = ADDRESS) -> bool:
        return self.says(machine, f"ip -brief address show to {address}", address)

    def active(self) -> str:
        """Which machine has the address, or nothing."""
        return next(filter(self.has_address, CONTROLLERS), "")

    def is_whole(self) -> bool:
        """Both are in the cluster, which has nothing left to do, and one of them serves the address."""
        whole = f"Online: [ {' '.join(CONTROLLERS)} ]"
        return all(self.says(each, "crm_mon -1", whole) for each in CONTROLLERS) and bool(self.active())
