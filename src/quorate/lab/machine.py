"""One lab node as the lab's supervisor (`keeper`) sees it: its power, its interfaces, and a state directory that
survives power cuts. A lab is a test cluster whose nodes are Linux namespaces on this machine.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import uuid
from collections.abc import Callable, Sequence

from quorate.model import python

from . import kernel, own_root
from .copying import copy_directories, copy_tree
from .plan import LabPlan
from .watchdog import Watchdog

LAB_PACKAGE_DIR = os.path.dirname(os.path.abspath(__file__))


class LaboratoryError(Exception):
    """The lab itself has failed. The message says what and where."""


async def run_ip_commands(*commands: str, ignore_missing_devices: bool = False) -> None:
    """Run `ip` commands in the supervisor's network namespace.

    With `ignore_missing_devices`, errors about missing devices are ignored.
    """
    process = await asyncio.create_subprocess_exec(
        "ip",
        "-force",
        "-batch",
        "-",
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await process.communicate("\n".join(commands).encode())
    ignorable_errors = (b"No such device", b"Cannot find device", b"Command failed -")
    if ignore_missing_devices and all(any(text in line for text in ignorable_errors) for line in output.splitlines()):
        return
    if process.returncode:
        raise LaboratoryError(f"ip: {output.decode().strip()} (in: {'; '.join(commands)})")


class IsolatedProcess:
    """A process in its own namespaces that follows the startup protocol of `node_init`.

    The process prints "child PID" and "built PID", waits to read "go", and then prints "ready".
    """

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process
        self.pid = 0  # In the supervisor's PID namespace.
        self.host_pid = 0  # In the host's PID namespace.

    @property
    def netns_path(self) -> str:
        """The path of the network namespace, for `ip`.

        A PID would be ambiguous. Some versions of `ip` look it up in /proc, which has the host's PIDs, and others do
        not.
        """
        return f"/proc/{self.host_pid}/ns/net"

    @classmethod
    async def start(cls, argv: Sequence[str], log: str) -> IsolatedProcess:
        with open(log, "ab") as errors:  # noqa: ASYNC230 - a local file of the lab
            process = await asyncio.create_subprocess_exec(
                *python.script_argv(*argv),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=errors,
                start_new_session=True,
            )
        self = cls(process)
        self.pid = int(await self.expect("child", log))
        self.host_pid = int(await self.expect("built", log))
        return self

    async def expect(self, word: str, log: str) -> str:
        """Read one line of the startup protocol, which must begin with `word`, and return its argument."""
        assert self.process.stdout is not None
        line = (await self.process.stdout.readline()).decode().split()
        if not line or line[0] != word:
            raise LaboratoryError(f"{log}: expected {word!r}, got {' '.join(line)!r}")
        return line[1] if len(line) > 1 else ""

    async def finish_startup(self, log: str) -> None:
        """Tell the process to continue its startup, and wait until it is ready."""
        assert self.process.stdin is not None
        self.process.stdin.write(b"go\n")
        await self.process.stdin.drain()
        await self.expect("ready", log)

    async def terminate(self) -> None:
        """Terminate the process. On return, all processes in its namespace are gone, because the outer process has
        waited for its init.
        """
        if self.process.returncode is None:
            self.process.send_signal(signal.SIGTERM)
        try:
            await asyncio.wait_for(self.process.wait(), 60)
        except TimeoutError as error:
            raise LaboratoryError(
                "a node does not exit: the kernel is waiting for a process whose parent, outside the node, does not reap it"
            ) from error


class Machine:
    """One node of the lab, with its power and its cables.

    The callback `on_died` is called when the node has self-fenced or its watchdog has reset it. Its power is then still
    on, but nothing runs on it.
    """

    def __init__(
        self, plan: LabPlan, name: str, directory: str, devices: dict[str, str], on_died: Callable[[str], None]
    ) -> None:
        self.plan = plan
        self.on_died = on_died
        self._exit_watcher: asyncio.Task[None] | None = None
        self.name = name
        self.number = plan.nodes.index(name) + 1
        self.directory = os.path.join(directory, name)
        self.devices = devices  # Path in the node -> path on the host.
        self.cut_networks: set[int] = set()  # The networks whose cable is unplugged.
        self.process: IsolatedProcess | None = None
        self.boot_count = 0
        self.boot_id = ""
        self._power_lock = asyncio.Lock()
        self._is_dying = False
        self.direct_peer: Machine | None = None  # The machine at the other end of the plan's direct cables.
        self.watchdog = Watchdog(self._on_watchdog_expiry)
        self.was_reset = False  # Whether the watchdog ended the latest boot.

    @property
    def is_on(self) -> bool:
        return self.process is not None

    @property
    def is_off(self) -> bool:
        """Whether nothing of the machine is left, so that the fence device may report it as off."""
        return self.process is None and not self._is_dying

    @property
    def is_running(self) -> bool:
        """Whether the machine is on and has not self-fenced or been reset."""
        return self.process is not None and self.process.process.returncode is None

    def hardware_address(self, number: int) -> str:
        """Return the MAC address of an interface. Like that of a real NIC, it is the same after each boot."""
        return f"02:71:00:00:{number:02x}:{self.number:02x}"

    def prepare(self) -> None:
        """Create the node's disk: a copy of /etc, and the host's directory trees of /var/lib and /var/log without
        files.
        """
        os.makedirs(self.directory)
        copy_tree("/etc", f"{self.directory}/etc")
        for prefix, name in (("/var/lib", "lib"), ("/var/log", "log")):
            copy_directories(prefix, f"{self.directory}/{name}", depth=2)
        if not os.path.exists(
            f"{self.directory}/etc/shadow"
        ):  # A normal user cannot read the original, but `su` needs an entry for each user.
            with open("/etc/passwd") as users:
                self.write("/etc/shadow", "".join(f"{line.partition(':')[0]}:*:::::::\n" for line in users), 0o600)
        hosts = ["127.0.0.1 localhost"]
        hosts += [f"{self.plan.address(node)} {node}" for node in self.plan.nodes]
        self.write("/etc/hosts", "\n".join(hosts) + "\n", 0o644)
        self.write("/etc/hostname", self.name + "\n", 0o644)
        for path, (content, mode) in {**self.plan.files, **self.plan.node_files.get(self.name, {})}.items():
            self.write(path, content.replace("{node}", self.name), mode)
        open(f"{self.directory}/observations", "ab").close()

    def write(self, path: str, content: str, mode: int) -> None:
        for prefix, name in (("/etc/", "etc/"), ("/var/lib/", "lib/"), ("/var/log/", "log/")):
            if path.startswith(prefix):
                target = os.path.join(self.directory, name, path[len(prefix) :])
                break
        else:
            raise LaboratoryError(f"a node's disk holds /etc, /var/lib and /var/log only, not {path}")
        if not os.path.realpath(os.path.dirname(target)).startswith(os.path.realpath(self.directory) + "/"):
            raise LaboratoryError(f"{path} is behind a symbolic link that leads out of the node's disk")
        os.makedirs(os.path.dirname(target), exist_ok=True)
        if os.path.lexists(target):
            os.unlink(target)
        with open(target, "w") as file:
            file.write(content)
        os.chmod(target, mode)

    def spec(self) -> dict[str, object]:
        """Return the specification from which `node_init` builds the node."""
        lines = ["link set lo up"]
        for number in range(len(self.plan.networks)):
            lines += [
                f"addr add {self.plan.address(self.name, number)}/24 broadcast + dev eth{number}",
                f"link set eth{number} up",
            ]
        handles = {"power": f"{self.directory}/power", "observations": f"{self.directory}/observations"}
        handles |= {f"device{i}": source for i, source in enumerate(self.devices.values())}
        return {
            # The keys are described in `LabPlan`. "handles" are host paths that `node_init` opens before its mounts hide
            # them, and "ip" holds the commands for `ip -batch`.
            "node": self.name,
            "boot_id": self.boot_id,
            "state": self.directory,
            "is_guarded": self.plan.is_guarded,
            "owners": own_root.host_directory_owners(),
            "keep_paths": self.plan.keep_paths,
            "handles": handles,
            "devices": {path: f"device{i}" for i, path in enumerate(self.devices)},
            "sbin": self.plan.sbin,
            "observe": self.plan.observe,
            "boot": self.plan.node_boot.get(self.name, self.plan.boot),
            "ip": lines,
            "environment": self.plan.environment,
        }

    async def power_on(self) -> None:
        """Switch the machine on. This also reboots a node that has self-fenced or been reset."""
        if self.is_on and not self.is_running:
            await self.power_off()
        async with self._power_lock:
            if self.process is not None:
                return
            self.boot_count += 1
            self.watchdog.reset()
            self.was_reset = False
            self.boot_id = str(uuid.uuid4())
            spec, log = f"{self.directory}/spec.json", f"{self.directory}/init.log"
            with open(spec, "w") as file:  # noqa: ASYNC230 - a local file of the lab
                json.dump(self.spec(), file)
            process = await IsolatedProcess.start([f"{LAB_PACKAGE_DIR}/node_init.py", spec], log)
            commands = []
            for number in range(len(self.plan.networks)):
                bridge_port = f"v{self.number}-{number}"
                commands += [
                    f"link add {bridge_port} type veth peer name eth{number} address "
                    f"{self.hardware_address(number)} netns {process.netns_path}",
                    f"link set {bridge_port} master br{number}",
                    f"link set {bridge_port} {'down' if number in self.cut_networks else 'up'}",
                ]
            await run_ip_commands(*commands, *self._carrier_commands(True))
            await process.finish_startup(log)
            self.process = process
            self._exit_watcher = asyncio.create_task(self._watch_for_exit(process))

    async def _watch_for_exit(self, process: IsolatedProcess) -> None:
        await process.process.wait()
        if self.process is process:
            self.on_died(self.name)
            async with self._power_lock:  # The next boot creates interfaces with the same names.
                if self.process is process:
                    await self._delete_interfaces()

    def _on_watchdog_expiry(self) -> None:
        if self.is_running:
            self.was_reset = True
            self._signal_init(signal.SIGKILL)

    def set_paused(self, is_paused: bool) -> None:
        """Stop or continue all processes of the node and its watchdog, as a hypervisor does. The clocks keep running."""
        if not self.is_running:
            raise LaboratoryError(f"{self.name} is off")
        (self.watchdog.pause if is_paused else self.watchdog.resume)()
        self._signal_init(kernel.PAUSE_SIGNAL if is_paused else kernel.RESUME_SIGNAL)

    def _signal_init(self, number: int) -> None:
        assert self.process is not None
        with contextlib.suppress(ProcessLookupError):  # the node has just self-fenced
            os.kill(self.process.pid, number)

    async def _delete_interfaces(self) -> None:
        """Delete the node's interfaces. The kernel would delete them with the node, but only after a delay."""
        links = [f"link del v{self.number}-{number}" for number in range(len(self.plan.networks))]
        await run_ip_commands(*self._carrier_commands(False), *links, ignore_missing_devices=True)

    def _carrier_commands(self, up: bool) -> list[str]:
        """Return the `ip` commands that raise or drop the peer's carrier on the direct cables."""
        if self.direct_peer is None or not self.direct_peer.is_on:
            return []
        numbers = [self.plan.networks.index(name) for name in self.plan.direct]
        return [
            f"link set v{self.direct_peer.number}-{n} {'up' if up else 'down'}"
            for n in numbers
            if n not in self.cut_networks | self.direct_peer.cut_networks
        ]

    async def power_off(self) -> None:
        """Switch the machine off. Returns when all its processes and interfaces are gone."""
        async with self._power_lock:
            if self.process is None:
                return
            process, self.process = self.process, None
            self._is_dying = True
            await self._delete_interfaces()  # First, so that no dying process can send a last message.
            await process.terminate()
            self._is_dying = False

    async def set_link(self, number: int, up: bool) -> None:
        async with self._power_lock:  # Wait for a boot in progress, which would miss this change.
            (self.cut_networks.discard if up else self.cut_networks.add)(number)
            if self.is_on:
                await run_ip_commands(
                    f"link set v{self.number}-{number} {'up' if up else 'down'}", ignore_missing_devices=True
                )
