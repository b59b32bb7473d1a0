"""Runs a recipe in the namespace lab, on the stacks of the parity test with the lab's fence device."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from quorate.lab import Laboratory, LaboratoryError, kernel
from quorate.lab.lab import LABS_DIRECTORY
from quorate.lab.stacks import VIRTUAL_IP
from tests.machines import ROOT
from tests.machines.nemesis.machines import path_on_host, share_file
from tests.machines.parity.cluster import Cluster
from tests.machines.parity.disks import Disk
from tests.machines.parity.scenario import Scenario, Setup, Workload
from tests.machines.parity.stacks import START_IN_BACKGROUND, STATUS, Pacemaker, Quorate
from tests.machines.parity.workloads import Services

from .calls import CALLS_FILE, OCF_FUNCTIONS, RECORDER, AgentCall, parse_calls
from .recipe import SHARED_DEVICE, Recipe
from .site import Site

CLIENT = Path(__file__).parent / "inside/client.py"
UNTHROTTLED = "property load-threshold=10000%"


class UndelayedPacemaker(Pacemaker):
    """Pacemaker without the fencing delay that a pair needs to survive a split, so its failover is at its fastest.

    It does not throttle itself either, because the load that it sees is that of all nodes together.
    """

    def install(self, lab: Laboratory, devices: str, resources: str) -> None:
        self._configure(lab, devices, f"{resources}{UNTHROTTLED}\n")


class RecordingCluster(Cluster):
    """A cluster whose agents also record the end of each call."""

    def _record_ocf_calls(self) -> None:
        copy = self._directory / "ocf-shellfuncs"
        copy.write_text(Path(OCF_FUNCTIONS).read_text() + RECORDER)
        kernel.bind_mount(str(copy), OCF_FUNCTIONS)


class NamespaceSite(Site):
    def __init__(self, recipe: Recipe, cluster: Cluster, directory: Path) -> None:
        self.nodes, self.layout = cluster.lab.plan.nodes, recipe.layout
        self._recipe, self._cluster, self._lab, self._directory = recipe, cluster, cluster.lab, directory
        self._calls_file = share_file(self._lab, self.nodes, CALLS_FILE, 0)
        self._writes_file = directory / "writes.txt"

    def start(self, cleanup: contextlib.ExitStack) -> None:
        """Boot the nodes, create the data, and start the cluster and the client."""
        lab, recipe = self._lab, self._recipe
        lab.power_on()
        STATUS.wait_until("the nodes have booted", lambda: [self.run(node, "ls /run/booted") for node in self.nodes])
        for node in self.nodes:
            if recipe.seeded_directory and node != "n1":
                source, target = (path_on_host(lab, name, recipe.seeded_directory) for name in ("n1", node))
                shutil.rmtree(target, ignore_errors=True)
                subprocess.run(["cp", "-a", source, target], check=True)
            else:
                self.run(node, recipe.setup_script)
        self._cluster.stack.install(lab, self._cluster.devices.resources, recipe.resources)
        lab.client_start(VIRTUAL_IP, every_ms=60_000)  # Only its network is needed.
        self._writes_file.write_text("")
        with (self._directory / "client.log").open("w") as log:
            client = cleanup.enter_context(subprocess.Popen([*self._client_argv(), self._writes_file], stderr=log))
        cleanup.callback(client.kill)

    def keep_status(self) -> None:
        for node in filter(self._lab.is_on, self.nodes):
            result = self._lab.run(node, ["sh", "-c", "crm_mon -1rfA; cibadmin --query"], check=False)
            (self._directory / f"{node}-status.txt").write_text(result.stdout + result.stderr)

    def run(self, node: str, script: str) -> str:
        try:
            return self._lab.run(node, ["sh", "-ec", script], timeout=self.patience_s).stdout
        except subprocess.TimeoutExpired as error:
            raise LaboratoryError(f"{node}: not finished within {error.timeout:.0f} s: {script}") from error

    def crash(self, node: str) -> None:
        self.run(node, f"pids=$(pgrep -x '{self._recipe.processes}'); kill -STOP $pids; kill -KILL $pids")

    def cut_power(self, node: str) -> None:
        self._lab.unplug_power(node)

    def restore_power(self, node: str) -> None:
        self._lab.power_on(node)

    def restart_cluster(self) -> None:
        # The script's pauses count as downtime, so it polls more often than in the parity test.
        stop = f"set +e; {self._cluster.stack.cluster_stop_script}".replace("sleep 1;", "sleep 0.1;")
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            for script in (stop, f"{self._recipe.restart_script}\n{START_IN_BACKGROUND}"):
                list(pool.map(self.run, self.nodes, [script] * len(self.nodes)))

    def repair(self, node: str, active_node: str) -> None:
        if node != active_node:
            self.run(node, f"active={active_node}\n{self._recipe.repair_script}")

    def is_redundant(self, active_node: str) -> bool:
        self.run(active_node, self._recipe.redundancy_check)
        return True

    def write_times(self) -> list[int]:
        return [int(at) for _, at in self._writes()]

    def count_lost_writes(self) -> int:
        acknowledged = {number for number, _ in self._writes()}
        argv = ["timeout", "--signal=KILL", "60", *self._client_argv()]
        result = subprocess.run(argv, capture_output=True, text=True, check=False)
        if result.returncode:
            raise LaboratoryError(f"the client cannot read its writes: {result.stderr[-300:]}")
        return len(acknowledged.difference(result.stdout.split()))

    def count_lost_nodes(self) -> int:
        running_nodes, count = set(), 0
        for event in self._lab.events():
            if event["event"] == "power" and event["on"]:
                running_nodes.add(event["node"])
            elif event["event"] in ("power", "ended") and event["node"] in running_nodes:
                running_nodes.remove(event["node"])
                count += event["by"] != "operator"
        return count

    def agent_calls(self) -> list[AgentCall]:
        return parse_calls(self._calls_file.read_text())

    def _writes(self) -> list[list[str]]:
        return [line.split() for line in self._writes_file.read_text().split("\n")[:-1]]

    def _client_argv(self) -> list[str]:
        """The client has a PID namespace, so that its writer ends with it."""
        network = f"--net=/proc/{self._lab.send_command('state')['client']}/ns/net"
        launcher = ["nsenter", network, "setpriv", "--pdeathsig=KILL", "unshare", "--pid", "--kill-child"]
        return [*launcher, "/usr/bin/python3", "-I", str(CLIENT), self._recipe.protocol, VIRTUAL_IP]


@contextlib.contextmanager
def open_site(recipe: Recipe, stack_name: str, directory: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as cleanup:
        boot_script = recipe.boot_script
        if SHARED_DEVICE in recipe.resources:
            scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="workload-", dir=LABS_DIRECTORY)))
            disk = cleanup.enter_context(contextlib.closing(Disk(scratch / "shared")))
            disk.path.chmod(0o777)
            boot_script += f"\nmknod {SHARED_DEVICE} b {disk.device_number.replace(':', ' ')}"
        files = {path: (text, 0o644) for path, text in recipe.files.items()}
        scenario = Scenario(name="workload", setup=Setup("switch", recipe.node_count), workload=Workload(""), steps=())
        stack = Quorate(scenario, Path(ROOT)) if stack_name == "quorate" else UndelayedPacemaker(scenario)
        cluster = RecordingCluster(
            scenario, stack, cleanup, Services(files=files, pid_files={}, boot_script=boot_script)
        )
        cleanup.callback(cluster.keep_logs, directory)
        site = NamespaceSite(recipe, cluster, directory)
        cleanup.callback(site.keep_status)
        site.start(cleanup)
        yield site
