"""The client API of the lab (a test cluster in namespaces): start one, inject faults, run commands in nodes and read
its records.

A `LabPlan` describes the nodes and networks. `Laboratory` starts a supervisor process for them, the *keeper*, and sends
it commands. The keeper also runs an emulated fence device (the *switch*, with one plug per node) and an HTTP client
that measures outages. A *detached* lab keeps running after the process that started it has exited.

Example:
    with Laboratory(LabPlan(nodes=("n1", "n2"))) as lab:
        lab.power_on("n1", "n2")
        lab.run("n1", ["ping", "-c1", "n2"])
"""

from __future__ import annotations

import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import stat
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from types import TracebackType
from typing import Any

from quorate.model import python

from . import kernel
from .machine import LaboratoryError
from .plan import LabPlan
from .timeline import (
    AddressHolding,
    ClientRequest,
    Outage,
    holding_periods,
    longest_outage,
    overlapping_periods,
    parse_requests,
)

# Where the labs' directories are created. It is on a real disk, so that fsync has a realistic cost.
LABS_DIRECTORY = "/var/tmp"
NAMED_LAB_PREFIX = "q-lab-"  # The prefix of the directory of a named lab.
MIN_TIMEOUT_SECONDS = (
    120.0  # The lower bound of every timeout, so that a busy host does not count as a failure of the nodes.
)
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# The directory of the programs that run in every node: init and the observer.
_LAB_PROGRAMS = os.path.dirname(__file__) + "/"


def quorate_command() -> str:
    """Return how the user must type `quorate`: with its path if the shell would not find this executable, as in a
    checkout.
    """
    executable, on_path = sys.argv[0], shutil.which("quorate")
    if os.path.basename(executable) != "quorate" or (
        on_path is not None and os.path.realpath(on_path) == os.path.realpath(executable)
    ):
        return "quorate"
    return executable


def missing_prerequisite() -> str | None:
    """Return a sentence that says what this machine lacks to run a lab, or None."""
    if sys.platform != "linux":
        return "The lab needs Linux (namespaces)."
    if os.geteuid() != 0:
        return "The lab needs root (it makes network, process and mount namespaces): run it with sudo."
    missing_programs = [name for name in ("ip", "nft", "nsenter") if shutil.which(name, path=PATH) is None]
    if missing_programs:
        return f"The lab needs {', '.join(missing_programs)}: apt-get install iproute2 nftables util-linux."
    return None


def control_socket_paths() -> list[str]:
    """Return the control sockets of this user's labs."""
    return [
        path
        for path in sorted(glob.glob(f"{LABS_DIRECTORY}/q-*/control"))
        if _is_private_directory(os.path.dirname(path))
    ]


def running_lab_names() -> list[str]:
    """Return the names of the named labs that were left running."""
    names = (os.path.basename(directory) for directory in Laboratory.detached_lab_directories())
    return [name.removeprefix(NAMED_LAB_PREFIX) for name in names if name.startswith(NAMED_LAB_PREFIX)]


def create_named_lab_directory(name: str) -> str:
    """Create the directory of a new named lab, which reserves the name, and return its path."""
    if not name.replace("-", "").replace("_", "").isalnum() or len(name) > 32:
        raise LaboratoryError(f"A lab cannot be called {name!r}: use at most 32 letters, digits, - and _")
    running_labs = running_lab_names()  # Also removes what a crashed lab has left behind.
    directory = f"{LABS_DIRECTORY}/{NAMED_LAB_PREFIX}{name}"
    try:
        os.mkdir(directory, 0o700)
    except FileExistsError:
        if name not in running_labs:
            raise LaboratoryError(
                f"A lab named {name} is just being started; if not, delete {directory}, or choose another --name"
            ) from None
        raise LaboratoryError(
            f"A lab named {name} is already running: stop it with `{quorate_command()} lab down --name {name}`, or choose another --name"
        ) from None
    return directory


def _is_private_directory(directory: str) -> bool:
    """Return whether a directory belongs to this user and nobody else can write to it. This matters because any user
    can create a directory with a lab's name in /var/tmp.
    """
    try:
        info = os.lstat(directory)
    except FileNotFoundError:
        return False  # It has just been removed.
    return stat.S_ISDIR(info.st_mode) and info.st_uid == os.geteuid() and not info.st_mode & 0o022


class Laboratory:
    """A connection to a running lab, as commands and tests use it. It starts a new lab unless `directory` is given.

    `name` identifies a lab that is left running, and must be unique.
    """

    def __init__(
        self, plan: LabPlan, *, detached: bool = False, directory: str | None = None, name: str | None = None
    ) -> None:
        problem = missing_prerequisite()
        if problem:
            raise LaboratoryError(problem)
        self.plan = plan
        self.directory = directory or (
            create_named_lab_directory(name)
            if name
            else tempfile.mkdtemp(prefix=f"q-{os.getpid()}-", dir=LABS_DIRECTORY)
        )
        os.chmod(self.directory, 0o700)  # The nodes reach their disks through bind mounts.
        self._detached = detached
        self._control: socket.socket | None = None
        self._control_file: Any = None
        self._control_lock = threading.Lock()
        self._keeper: subprocess.Popen[bytes] | None = None
        # Started by `popen`. They are killed with their nodes.
        self._processes: list[subprocess.Popen[Any]] = []
        if directory is None:
            self._start()
        self._connect()

    @classmethod
    def connect_to_directory(cls, directory: str) -> Laboratory:
        """Connect to the running lab in `directory`."""
        with open(f"{directory}/plan.json") as file:
            plan = LabPlan.from_json(file.read())
        return cls(plan, directory=directory, detached=True)

    @classmethod
    def named(cls, name: str) -> Laboratory:
        """Connect to the running lab with this name."""
        if name not in (running_labs := running_lab_names()):
            hint = (
                f"there is {' and '.join(running_labs)}: name it with --name"
                if running_labs
                else f"start it with `{quorate_command()} lab up --name {name}`"
            )
            raise LaboratoryError(f"No lab named {name} is up; {hint}")
        return cls.connect_to_directory(f"{LABS_DIRECTORY}/{NAMED_LAB_PREFIX}{name}")

    @staticmethod
    def detached_lab_directories() -> list[str]:
        """Return the directories of the labs that were deliberately left running, and remove what crashed ones have
        left on disk.
        """
        directories = []
        # Only this user's: entering another user's nodes would run that user's programs.
        for path in control_socket_paths():
            if not os.path.exists(f"{os.path.dirname(path)}/detached"):
                continue  # This lab is not detached, so the process that started it will stop it.
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
                try:
                    probe.connect(path)
                    directories.append(os.path.dirname(path))
                except ConnectionRefusedError:
                    shutil.rmtree(os.path.dirname(path), ignore_errors=True)
        return directories

    def _start(self) -> None:
        with open(f"{self.directory}/plan.json", "w") as file:
            file.write(self.plan.to_json())
        argv = python.module("quorate.lab.keeper", self.directory)
        if self._detached:
            argv.append("--detached")
            open(f"{self.directory}/detached", "w").close()
        with open(f"{self.directory}/keeper.log", "wb") as log:
            environment = {**os.environ, "PATH": PATH}
            self._keeper = subprocess.Popen(
                argv, cwd="/", stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, umask=0o022
            )

    def _connect(self) -> None:
        deadline = kernel.boottime_ns() + int(MIN_TIMEOUT_SECONDS * 1e9)
        self._control = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        while True:
            try:
                self._control.connect(f"{self.directory}/control")
                break
            except OSError as error:
                has_exited = self._keeper is not None and self._keeper.poll() is not None
                if has_exited or kernel.boottime_ns() > deadline:
                    log_tail = self.keeper_log()
                    self._control.close()
                    if self._keeper is not None:
                        self._keeper.kill()
                        self._keeper.wait()
                        shutil.rmtree(self.directory, ignore_errors=True)
                    raise LaboratoryError(f"the keeper does not answer ({error}): {log_tail}") from error
                time.sleep(0.01)
        self._control.settimeout(MIN_TIMEOUT_SECONDS)
        self._control_file = self._control.makefile("rwb")

    def keeper_log(self) -> str:
        with open(f"{self.directory}/keeper.log") as file:
            return file.read()[-2000:].strip()

    def __enter__(self) -> Laboratory:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close(keep_records=error is not None and bool(os.environ.get("QUORATE_KEEP_RECORDS")))

    def close(self, keep_records: bool = False) -> None:
        """Power off all nodes and remove everything. If this is never called, the kernel still destroys the lab when
        the keeper exits.
        """
        if self._control is None:
            return
        try:
            self.send_command("close")
        except LaboratoryError:
            pass  # The keeper has already exited. The code below removes the rest.
        try:
            self._control_file.close()
        except OSError:
            pass  # The close command could not be written.
        self._control.close()
        self._control = None
        if self._keeper is not None:
            try:
                self._keeper.wait(MIN_TIMEOUT_SECONDS)
            except subprocess.TimeoutExpired:
                self._keeper.kill()
                self._keeper.wait()
        for process in self._processes:
            process.wait(MIN_TIMEOUT_SECONDS)
            for stream in (process.stdin, process.stdout, process.stderr):
                if stream is not None:
                    stream.close()
        if not keep_records:
            shutil.rmtree(self.directory, ignore_errors=True)

    def disconnect(self) -> None:
        """Disconnect from a lab and leave it running."""
        if self._control is not None:
            self._control_file.close()
            self._control.close()
            self._control = None

    def send_command(self, op: str, **fields: Any) -> Any:
        """Send a command to the keeper and return its result. Any thread may call this."""
        try:
            with self._control_lock:
                self._control_file.write(json.dumps({"op": op, **fields}).encode() + b"\n")
                self._control_file.flush()
                line = self._control_file.readline()
        except OSError as error:
            raise LaboratoryError(f"the keeper is gone: {error}: {self.keeper_log()}") from error
        if not line:
            raise LaboratoryError(f"the keeper is gone: {self.keeper_log()}")
        answer = json.loads(line)
        if "error" in answer:
            raise LaboratoryError(answer["error"])
        return answer["result"]

    def power_on(self, *nodes: str) -> None:
        for node in nodes or self.plan.nodes:
            self.send_command("power", node=node, on=True)

    def power_off(self, node: str) -> None:
        """Cut a node's power: all its processes are killed at once and its interfaces are removed. Returns when that is
        complete.
        """
        self.send_command("power", node=node, on=False)

    def unplug_power(self, node: str) -> None:
        """Cut a node's power so that the fence device cannot start it again. Only `power_on` can."""
        self.send_command("power", node=node, on=False, unplugged=True)

    def is_on(self, node: str) -> bool:
        return bool(self.state(node)["on"])

    def state(self, node: str) -> dict[str, Any]:
        state: dict[str, Any] = self.send_command("state")["nodes"][node]
        return state

    def cut(self, node: str, *networks: str) -> None:
        """Unplug a node's network cables, on the given networks or on all."""
        self.send_command("link", node=node, networks=list(networks or self.plan.networks), up=False)

    def heal(self, node: str, *networks: str) -> None:
        """Plug a node's network cables back in, on the given networks or on all."""
        self.send_command("link", node=node, networks=list(networks or self.plan.networks), up=True)

    def cut_one_way(self, source: str, network: str) -> None:
        """Drop what `source` sends on `network`. It still receives from the other nodes."""
        self.send_command("one_way", source=source, network=network, blocked=True)

    def restore_one_way(self, source: str, network: str) -> None:
        self.send_command("one_way", source=source, network=network, blocked=False)

    def drop_frames(self, paths: Iterable[tuple[str, str, str]]) -> None:
        """Drop the frames on exactly these paths, as a failing network switch does.

        The interfaces keep their carrier, the sender gets no error, and a reboot changes nothing. A path is (source,
        target, network), where source and target are nodes or `plan.CLIENT_NAME`.
        """
        self.send_command("drop", paths=sorted(paths))

    def pause(self, node: str) -> None:
        """Stop all processes of the node and its watchdog, like a paused virtual machine. No process from `popen` may
        be running in the node.
        """
        self.send_command("pause", node=node, paused=True)

    def resume(self, node: str) -> None:
        self.send_command("pause", node=node, paused=False)

    def cut_cable(self, name: str) -> None:
        """Disconnect the serial cable with this name."""
        self.send_command("cable", name=name, connected=False)

    def restore_cable(self, name: str) -> None:
        self.send_command("cable", name=name, connected=True)

    def set_fence_device_mode(self, mode: str, plug: str | None = None) -> None:
        """Set how the fence device behaves (see `keeper.PLUG_MODES`), for one plug or for all."""
        self.send_command("switch", plug=plug, mode=mode)

    def set_fence_device_reachable(self, node: str, reachable: bool) -> None:
        self.send_command("switch_reach", node=node, reachable=reachable)

    def enter_command(self, node: str) -> list[str]:
        """Return the command prefix that runs a program inside a node."""
        pid = self.state(node)["pid"]
        if not pid:
            raise LaboratoryError(f"{node} is off")
        return ["nsenter", "-t", str(pid), "-m", "-u", "-i", "-n", "-p", "-r", "-w", "--"]

    def environment(self) -> dict[str, str]:
        return {"PATH": PATH, "HOME": "/root", "LC_ALL": "C.UTF-8", **self.plan.environment}

    def popen(self, node: str, argv: Sequence[str], **options: Any) -> subprocess.Popen[Any]:
        """Start a process in a node. Do not use this for a process that will get SIGSTOP, because its parent nsenter
        would stop too and could not reap it.
        """
        process = subprocess.Popen(self.enter_command(node) + list(argv), env=self.environment(), **options)
        self._processes.append(process)
        return process

    def run(
        self, node: str, argv: Sequence[str], *, check: bool = True, timeout: float = 60, input: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run a command in a node. `timeout` is raised to at least `MIN_TIMEOUT_SECONDS`."""
        result = subprocess.run(
            self.enter_command(node) + list(argv),
            env=self.environment(),
            capture_output=True,
            text=True,
            timeout=max(timeout, MIN_TIMEOUT_SECONDS),
            check=False,
            **({"input": input} if input is not None else {"stdin": subprocess.DEVNULL}),
        )
        if check and result.returncode:
            raise LaboratoryError(
                f"{node}: {' '.join(argv)}: exit {result.returncode}: {(result.stderr + result.stdout).strip()[-1500:]}"
            )
        return result

    def pids(self, node: str, *words: str) -> list[int]:
        """Return the host PIDs of a node's processes, or an empty list if the node is off.

        With `words`, return only the processes whose command line contains all of them. The lab's own programs are then
        excluded, because their path could match by accident.
        """
        init_pid = self.state(node)["pid"]
        if not init_pid:
            return []
        try:
            namespace = os.readlink(f"/proc/{init_pid}/ns/pid")
        except (FileNotFoundError, ProcessLookupError):
            return []  # The node has self-fenced, or its watchdog has reset it.
        pids = []
        for name in os.listdir("/proc"):
            if not name.isdigit():
                continue
            try:
                if os.readlink(f"/proc/{name}/ns/pid") != namespace:
                    continue
                with open(f"/proc/{name}/cmdline", "rb") as file:
                    line = file.read().replace(b"\0", b" ").decode(errors="replace")
            except OSError:
                continue  # The process has exited in the meantime.
            if line and all(pattern in line for pattern in words) and not (words and _LAB_PROGRAMS in line):
                pids.append(int(name))
        return sorted(pids)

    def signal(self, node: str, number: signal.Signals, *words: str) -> list[int]:
        """Send a signal to the node's processes whose command line contains all `words`, and return their host PIDs."""
        pids = self.pids(node, *words)
        if not pids:
            raise LaboratoryError(f"{node}: no process {' '.join(words)}")
        for pid in pids:
            # It has exited in the meantime, perhaps with its parent.
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return pids

    def read(self, node: str, path: str) -> str:
        """Return the content of a file on the node's disk (/etc, /var/lib or /var/log). This also works while the node
        is off.
        """
        for prefix, name in (("/etc/", "etc/"), ("/var/lib/", "lib/"), ("/var/log/", "log/")):
            if path.startswith(prefix):
                with open(os.path.join(self.directory, node, name, path[len(prefix) :]), errors="replace") as file:
                    return file.read()
        raise LaboratoryError(f"{path} is not on a node's disk")

    def client_start(self, address: str, port: int = 80, path: str = "/", every_ms: float = 50) -> None:
        """Start an external client that sends an HTTP request to `address` every `every_ms`.

        That interval is the resolution with which outages are measured. Each request costs the host about a third of a
        millisecond.
        """
        self.send_command("client_start", address=address, port=port, path=path, every_ms=every_ms)

    def client_stop(self) -> None:
        self.send_command("client_stop")

    def client_fetch(self, url: str) -> str | None:
        """Request a page once from the running client's network namespace. Return it, or None after a second."""
        pid = self.send_command("state")["client"]
        if not pid:
            raise LaboratoryError("the client does not run")
        result = subprocess.run(
            ["nsenter", f"--net=/proc/{pid}/ns/net", "curl", "--silent", "--fail", "--max-time", "1", url],
            env={"PATH": PATH},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=MIN_TIMEOUT_SECONDS,
            check=False,
        )
        if result.stderr:  # curl is silent, so it could not be started
            raise LaboratoryError(f"the client cannot request {url}: {result.stderr.strip()}")
        return None if result.returncode else result.stdout.strip()

    def client_requests(self) -> list[ClientRequest]:
        try:
            with open(f"{self.directory}/client.log", errors="replace") as file:
                return parse_requests(file.read())
        except FileNotFoundError:
            return []

    def last_request(self) -> ClientRequest | None:
        """Return the client's latest request, without reading the whole log."""
        try:
            with open(f"{self.directory}/client.log", "rb") as file:
                file.seek(0, os.SEEK_END)
                file.seek(max(0, file.tell() - 4096))
                requests = parse_requests(file.read().split(b"\n", 1)[-1].decode(errors="replace"))
        except FileNotFoundError:
            return None
        return requests[-1] if requests else None

    def await_answer(self, since: int, timeout: float, from_nodes: Iterable[str] | None = None) -> ClientRequest:
        """Wait for a successful request that began after `since` (BOOTTIME ns) and was answered by one of `from_nodes`,
        and return it.

        `timeout` is raised to at least `MIN_TIMEOUT_SECONDS`.
        """
        accepted_nodes = None if from_nodes is None else set(from_nodes)
        timeout = max(timeout, MIN_TIMEOUT_SECONDS)
        deadline = kernel.boottime_ns() + int(timeout * 1e9)
        while True:
            last_request = self.last_request()
            is_successful = (
                last_request is not None and last_request.answer is not None and last_request.started_at > since
            )
            if (
                is_successful
                and last_request is not None
                and (accepted_nodes is None or last_request.answer in accepted_nodes)
            ):
                return last_request
            if kernel.boottime_ns() > deadline:
                detail = (
                    "no request was made"
                    if last_request is None
                    else f"the last one ended in {last_request.failure or last_request.answer!r}"
                )
                raise LaboratoryError(f"no answer for the client within {timeout:.0f} s: {detail}")
            time.sleep(0.02)

    def outage(self, since: int) -> Outage | None:
        """Return the longest gap between the client's successful requests that ends after `since`, or None."""
        return longest_outage(self.client_requests(), since)

    def events(self) -> list[dict[str, Any]]:
        with open(f"{self.directory}/events.log") as file:
            return [json.loads(line) for line in file if line.endswith("\n")]

    def address_holdings(self, address: str) -> Mapping[str, list[AddressHolding]]:
        """Return, by node, the periods in which each node held `address`."""
        events = self.events()
        by_node = {}
        for node in self.plan.nodes:
            power_off_times = [
                event["t"]
                for event in events
                if event["event"] in ("power", "ended") and event["node"] == node and not event.get("on")
            ]
            with open(f"{self.directory}/{node}/observations") as file:
                by_node[node] = holding_periods(node, file.read(), address, power_off_times)
        return by_node

    def address_holders(self, address: str) -> list[str]:
        """Return the running nodes whose kernel has this IPv4 or IPv6 address now."""
        return [
            node
            for node in self.plan.nodes
            if self.state(node)["runs"] and self.run(node, ["ip", "-o", "address", "show", "to", address]).stdout
        ]

    def overlapping_holdings(self, address: str) -> list[tuple[AddressHolding, AddressHolding]]:
        """Return the pairs of periods in which two nodes held `address` at the same time."""
        return overlapping_periods(self.address_holdings(address))
