"""Set up two machines with the commands of docs/start/tutorial.md, as a reader would, until they serve a virtual IP."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.machines.storage import stack
from tests.machines.storage.machines import CONTROLLERS, Trouble
from tests.machines.transcript import BOTH, Block, read_transcript

from .containers import PACKAGES, Containers
from .guide import DOCS, put
from .packages import FIRST

TUTORIAL = DOCS / "start/tutorial.md"
# The tutorial's sections that need neither a BMC nor a shared disk.
SETUP_HEADINGS = (
    "Install quorate",
    "Create the cluster",
    "Add the fence devices",
    "Test the fence devices",
    "Add a virtual IP",
)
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
_CODE = re.compile(r"quorate join (?:--start )?\S+ (\S+)")


def for_here(command: str, values: Mapping[str, str] = VALUES) -> str:
    """Adapt a documented command to the lab: replace the example's node names, addresses and fence agent."""
    command = put(re.sub(r"\\\n *", "", command), values)
    return _DEVICE.sub(r"stonith:fence_laboratory params port=\1 pcmk_host_list=\1", command)


def read_setup_blocks() -> list[Block]:
    """Return the tutorial's blocks under `SETUP_HEADINGS`."""
    return [block for block in read_transcript(TUTORIAL.read_text()) if block.heading in SETUP_HEADINGS]


until = partial(stack.until, seconds=TIMEOUT_SECONDS, pause=_POLL_SECONDS)


class Pair:
    def __init__(self, machines: Containers, say: Callable[[str], None]) -> None:
        self.machines = machines
        self.say = say

    def start(self, machines: Sequence[str] = CONTROLLERS) -> None:
        """Boot the machines. Raise `Trouble` on failure."""
        self.machines.order("up", *machines)
        until(
            "the machines have booted",
            lambda: all(self.says(machine, "systemctl is-system-running", "running") for machine in machines),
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
        """Run the tutorial up to its virtual IP, with the lab's fence device. Raise `Trouble` if a command fails."""
        for block in read_setup_blocks():
            script = for_here(block.script)
            if script.startswith(("crm", "stonith_admin")):
                until("both nodes are online", self.are_online)
            self.say(f"{block.heading}: {script.strip()}")
            self.run_on(CONTROLLERS if block.machine == BOTH else (VALUES[block.machine],), script)
        until("the virtual IP is served", self.is_whole)

    def run_on(self, machines: Sequence[str], script: str) -> list[str]:
        """Run a block of a page on these machines at the same time, and return the output of each."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda machine: self._run_block(machine, script.strip()), machines))

    def _run_block(self, machine: str, script: str) -> str:
        """Run one documented block, and do what a reader would do by hand for it."""
        if "./quorate_*.deb" in script:
            self.copy(machine)
        if script == "quorate invite":  # it keeps running, and its code is entered on the other machine
            self.type(machine, f"setsid {script} >invitation 2>&1 &")
            until("`quorate invite` shows a code", lambda: bool(_CODE.search(self.type(machine, "cat invitation"))))
            invitation = self.type(machine, "cat invitation")
            self._code = _CODE.findall(invitation)[0]
            return invitation
        if script.startswith("quorate join"):
            return self.type(machine, f"echo {self._code} | {script}")
        if script == "quorate doctor":
            return self.type(machine, script)
        if script == "crm status":
            until("the node answers", lambda: self.machines.ask(machine, script)[0] == 0)
        return self.type(machine, f"set -e\n{script}")

    def copy(self, machine: str, version: str = FIRST) -> None:
        """Copy a package to the machine and remove any other, because the documented command uses a wildcard."""
        self.type(machine, f"rm -f quorate_*.deb && cp {PACKAGES}/{version}/quorate_*.deb .")

    def has_address(self, machine: str, address: str = ADDRESS) -> bool:
        return self.says(machine, f"ip -brief address show to {address}", address)

    def active(self) -> str:
        """Return the machine that has the virtual IP, or ""."""
        return next(filter(self.has_address, CONTROLLERS), "")

    def are_online(self, nodes: Sequence[str] = CONTROLLERS) -> bool:
        """Return whether the nodes see each other online."""
        online = f"Online: [ {' '.join(nodes)} ]"
        return all(self.says(node, "crm_mon -1", online) for node in nodes)

    def is_whole(self) -> bool:
        """Return whether both nodes see each other online, and one of them has the virtual IP."""
        return self.are_online() and bool(self.active())
