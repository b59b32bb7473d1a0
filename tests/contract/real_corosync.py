"""Run real Corosync and its engine in network namespaces on one bridge, and inject partitions and crashes.

Each node needs its own namespace, because Corosync's services have fixed names within one. This needs root. The names
of the namespaces begin with `qcs` and the PID, and they are removed at the end.
"""

from __future__ import annotations

import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from ctypes.util import find_library
from pathlib import Path

from quorate.host import clock
from quorate.model.engine import group
from quorate.model.files import authkey
from quorate.model.ids import SECOND
from quorate.model.settings import ConfiguredNode, Quorum, Settings, UdpLink
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings.agreed import AgreedSettings

from .real_engines import RealCluster, RealNode

PATH = "/usr/sbin:/sbin:/usr/bin:/bin"
_PATIENCE_SECONDS = 30
_SHARED_MEMORY = Path("/dev/shm")
ARBITER = "10.8.0.254"


def missing() -> str:
    """Return the reason why real Corosync cannot run here, or ""."""
    if not all(map(find_library, ("cpg", "quorum", "cmap"))) or shutil.which("corosync", path=PATH) is None:
        return "Corosync is not installed (apt-get install corosync libcpg4 libquorum5 libcmap4)"
    if os.geteuid() != 0:
        return "real Corosync needs root for its namespaces"
    if shutil.which("ip", path=PATH) is None or shutil.which("unshare", path=PATH) is None:
        return "iproute2 and util-linux are needed"
    probe = subprocess.run(["unshare", "-n", "-m", "true"], capture_output=True, check=False)
    return "" if probe.returncode == 0 else "namespaces are not allowed here"


def _leave_no_memory(killed: int) -> None:
    """Delete the IPC buffers and the blackbox that a killed Corosync leaves in /dev/shm, about 50 MB each time."""
    for pattern in (f"qb-{killed}-*", f"qb-corosync*-{killed}-*"):
        for place in _SHARED_MEMORY.glob(pattern):
            if place.is_dir():
                shutil.rmtree(place, ignore_errors=True)
            else:
                place.unlink(missing_ok=True)


class CorosyncNode(RealNode):
    """A node that runs `corosync` and the engine (`process`) in its network namespace."""

    cluster: CorosyncCluster
    corosync: subprocess.Popen[bytes] | None = None
    device: subprocess.Popen[bytes] | None = None  # corosync-qdevice

    @property
    def namespace(self) -> str:
        return f"{self.cluster.prefix}-n{self.number}"

    @property
    def conf(self) -> Path:
        return self.directory / "corosync.conf"

    def start_corosync(self) -> None:
        script = (
            "mount --make-rprivate / && mount -t tmpfs tmpfs /run && "
            f"mount --bind {self.directory}/lib /var/lib/corosync && exec corosync -f -c {self.conf}"
        )
        command = ["ip", "netns", "exec", self.namespace, "unshare", "-m", "sh", "-c", script]
        with open(self.directory / "stderr", "ab") as errors:
            self.corosync = subprocess.Popen(command, stdout=errors, stderr=errors, start_new_session=True)
        _prefer(self.corosync.pid)

    def start(self) -> None:
        self.start_corosync()
        self.start_engine()

    def start_engine(self) -> None:
        environment = {key: value for key, value in os.environ.items() if key != "QUORATE_RUN"}
        environment["COROSYNC_MAIN_CONFIG_FILE"] = str(self.conf)
        engine = [sys.executable, "-m", "quorate.host.engine.corosync", "--config", str(self.config)]
        with open(self.directory / "stderr", "ab") as errors:
            self.process = subprocess.Popen(
                ["ip", "netns", "exec", self.namespace, *engine], stderr=errors, env=environment
            )

    def start_device(self) -> None:
        script = "mount --make-rprivate / && mount -t tmpfs tmpfs /run && mkdir /run/corosync-qdevice && exec corosync-qdevice -f"
        command = ["ip", "netns", "exec", self.namespace, "unshare", "-m", "sh", "-c", script]
        with open(self.directory / "stderr", "ab") as errors:
            self.device = subprocess.Popen(command, stdout=errors, stderr=errors, env={**os.environ, "PATH": PATH})

    def quorum_says(self, *words: str) -> bool:
        """Return whether corosync-quorumtool on this node prints a line that consists of these words."""
        command = ["ip", "netns", "exec", self.namespace, "corosync-quorumtool", "-s"]
        done = subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, "PATH": PATH})
        return [*words] in [line.split() for line in done.stdout.splitlines()]

    def has_devices_vote(self) -> bool:
        """Return whether votequorum counts the quorum device's vote, which shows that the node has reached the
        arbiter.
        """
        return self.quorum_says("0", "1", "Qdevice")

    def both(self, number: signal.Signals) -> None:
        for process in (self.corosync, self.process):
            if process is not None and process.poll() is None:
                process.send_signal(number)

    def kill_corosync(self) -> None:
        assert self.corosync is not None
        self.corosync.kill()
        self.corosync.wait()
        _leave_no_memory(self.corosync.pid)

    def kill(self) -> None:
        self.both(signal.SIGKILL)
        if self.device is not None:
            self.device.kill()
        for process in (self.corosync, self.process, self.device):
            if process is not None:
                process.wait()
                _leave_no_memory(process.pid)
        self.leave_socket()


_NUMBERS = itertools.count()  # numbers the clusters of this process
# Disable real-time priority. With it, several Corosyncs on one machine starve everything else while a ring forms.
ORDINARY = "system {\n    sched_rr: no\n}\n"


def _prefer(pid: int) -> None:
    """Give the process's session a large CPU share instead, so that the token circulates in time on a busy machine."""
    share = Path(f"/proc/{pid}/autogroup")
    if share.exists():
        share.write_text("-15")


class CorosyncCluster(RealCluster):
    """`size` nodes 10.9.0.1, 10.9.0.2, ... on one network. `quorum` adds lines to corosync.conf's quorum section."""

    def __init__(self, directory: Path, size: int, token_ms: int, quorum: str = "") -> None:
        self.quorum = quorum
        self.prefix = f"qcs{os.getpid()}-{next(_NUMBERS)}"
        self.directory = directory
        self.name = "contract"
        self.token_ms = token_ms
        self.secret = os.urandom(corosync_conf.KEY_BYTES)
        self.arbiter: subprocess.Popen[bytes] | None = None
        self.nodes: list[RealNode] = []
        self.nodes += [CorosyncNode(self, number) for number in range(1, size + 1)]
        self._wire()
        for node in self.nodes:
            self.configure(node)

    def _wire(self) -> None:
        hub = f"{self.prefix}-hub"
        run("ip", "netns", "add", hub)
        for bridge in ("br0", "br1"):
            run("ip", "-n", hub, "link", "add", bridge, "type", "bridge", "forward_delay", "0")
            run("ip", "-n", hub, "link", "set", bridge, "up")
        for node in self.nodes:
            assert isinstance(node, CorosyncNode)
            name = node.namespace
            run("ip", "netns", "add", name)
            run(
                "ip", "-n", name, "link", "add", "eth0", "type", "veth", "peer", "name", f"v{node.number}", "netns", hub
            )
            run("ip", "-n", hub, "link", "set", f"v{node.number}", "master", "br0", "up")
            run("ip", "-n", name, "addr", "add", f"10.9.0.{node.number}/24", "dev", "eth0")
            run("ip", "-n", name, "link", "set", "eth0", "up")
            run("ip", "-n", name, "link", "set", "lo", "up")

    def partition(self, *sides: tuple[int, ...]) -> None:
        for bridge, side in zip(("br0", "br1"), sides, strict=True):
            for number in side:
                run("ip", "-n", f"{self.prefix}-hub", "link", "set", f"v{number}", "master", bridge)

    def configure(self, node: RealNode, name: str | None = None, key: authkey.AuthKey | None = None) -> None:
        assert isinstance(node, CorosyncNode)
        (node.directory / "lib").mkdir(exist_ok=True)
        key_file = node.directory / "corosync.key"
        key_file.write_bytes(self.secret)
        key_file.chmod(0o400)
        lines = [
            f'cluster = "{self.name}"',
            f'node = "n{node.number}"',
            'engine = "corosync"',
            f'state_dir = "{node.directory}/state"',
            f'run_dir = "{node.directory}/run"',
            f"token_ms = {self.token_ms}",
            "manager_stall_ms = 5000",
        ]
        for other in self.nodes:
            lines += ["[[nodes]]", f'name = "n{other.number}"', f"id = {other.number}"]
        lines += ["[[links]]", 'name = "lan"', 'kind = "udp"', "[links.addresses]"]
        lines += [f'n{other.number} = "10.9.0.{other.number}"' for other in self.nodes]
        node.config.write_text("\n".join(lines) + "\n")
        self.write_conf(node)

    def write_conf(self, node: CorosyncNode) -> None:
        """Generate the node's corosync.conf from its quorate.toml."""
        settings = Settings.parse(node.config.read_text(), str(node.config))
        key_file = node.directory / "corosync.key"
        text = corosync_conf.format_conf(settings, log_file=f"{node.directory}/corosync.log", key_file=str(key_file))
        provider = "    provider: corosync_votequorum\n"
        node.conf.write_text(text.replace(provider, provider + self.quorum) + ORDINARY)

    def start_arbiter(self) -> None:
        """Start corosync-qnetd at ARBITER, with a separate link to each node that partitions do not affect."""
        hub = f"{self.prefix}-hub"
        run("ip", "-n", hub, "link", "set", "lo", "up")
        run("ip", "-n", hub, "addr", "add", f"{ARBITER}/32", "dev", "lo")
        for node in self.nodes:
            name = f"{self.prefix}-n{node.number}"
            run(
                "ip", "-n", name, "link", "add", "eth1", "type", "veth", "peer", "name", f"q{node.number}", "netns", hub
            )
            run("ip", "-n", hub, "addr", "add", f"10.8.{node.number}.1/24", "dev", f"q{node.number}")
            run("ip", "-n", hub, "link", "set", f"q{node.number}", "up")
            run("ip", "-n", name, "addr", "add", f"10.8.{node.number}.2/24", "dev", "eth1")
            run("ip", "-n", name, "link", "set", "eth1", "up")
            run("ip", "-n", name, "route", "add", f"{ARBITER}/32", "via", f"10.8.{node.number}.1")
        script = "mount --make-rprivate / && mount -t tmpfs tmpfs /run && mkdir /run/corosync-qnetd && exec corosync-qnetd -f -s off"
        with open(self.directory / "qnetd", "ab") as errors:
            self.arbiter = subprocess.Popen(
                ["ip", "netns", "exec", hub, "unshare", "-m", "sh", "-c", script],
                stdout=errors,
                stderr=errors,
                env={**os.environ, "PATH": PATH},
            )

    def close(self) -> None:
        if self.arbiter is not None:
            self.arbiter.kill()
            self.arbiter.wait()
        for node in self.nodes:
            node.kill()
        for name in [f"{self.prefix}-n{node.number}" for node in self.nodes] + [f"{self.prefix}-hub"]:
            run("ip", "netns", "del", name)


def run(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, "PATH": PATH})
    assert done.returncode == 0, f"{' '.join(command)}: {done.stderr}"


class CorosyncDriver:
    """The contract test driver for real Corosync (see `driver.EngineDriver`)."""

    is_virtual = False

    def __init__(self, nodes: int, token_ms: int, quorum: str = "") -> None:
        self._directory = tempfile.TemporaryDirectory(prefix="quorate-contract-")
        self.cluster = CorosyncCluster(Path(self._directory.name), nodes, token_ms, quorum)

    def node(self, number: int) -> CorosyncNode:
        node = self.cluster.nodes[number - 1]
        assert isinstance(node, CorosyncNode)
        return node

    def start(self, *nodes: int) -> None:
        for node in nodes:
            self.node(node).start()
        for node in nodes:
            self.node(node).connect()

    def stop(self, node: int) -> None:
        self.node(node).both(signal.SIGTERM)
        for process in (self.node(node).process, self.node(node).corosync):
            assert process is not None
            process.wait(_PATIENCE_SECONDS)
        self.kill(node)

    def kill(self, node: int) -> None:
        self.node(node).kill()
        self.node(node).events = []

    def pause(self, node: int) -> None:
        self.node(node).both(signal.SIGSTOP)

    def resume(self, node: int) -> None:
        self.node(node).both(signal.SIGCONT)

    def partition(self, *sides: tuple[int, ...]) -> None:
        self.cluster.partition(*sides)

    def heal(self) -> None:
        self.cluster.partition(tuple(range(1, len(self.cluster.nodes) + 1)), ())

    def request(self, node: int, request: group.EngineRequest) -> None:
        if self.node(node).connection is None:
            self.node(node).connect()
        self.node(node).send(request)

    def drop_manager(self, node: int) -> None:
        self.node(node).leave_socket()
        self.node(node).events = []

    def events(self, node: int) -> list[group.EngineEvent]:
        return self.node(node).events

    def wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        until = clock.now() + int(seconds * SECOND)
        while not condition():
            if clock.now() >= until:
                return False
            self.cluster.turn(0.02)
        return True

    def close(self) -> None:
        self.cluster.close()
        self._directory.cleanup()


class CorosyncChanges(CorosyncDriver):
    """A driver that gives each link its own subnet: 10.(10 + LINK).0.NODE, or 10.20.0.NODE for a moved link."""

    least_links = (0, 1)
    keeps_first_link = True
    removes_stopped_nodes = True
    has_doubts = True
    token_ms = 5000  # without real-time priority, Corosync may wait for seconds on a busy machine

    def __init__(self, nodes: int) -> None:
        super().__init__(nodes, self.token_ms)
        for node in range(1, nodes + 1):
            for second in (10, 11, 20):
                run("ip", "-n", self.node(node).namespace, "addr", "add", f"10.{second}.0.{node}/24", "dev", "eth0")

    def settings(
        self, nodes: tuple[int, ...], links: tuple[int, ...], token_ms: int, moved: bool = False
    ) -> AgreedSettings:
        return AgreedSettings(
            cluster=self.cluster.name,
            nodes=tuple(ConfiguredNode(name=f"n{node}", id=node) for node in nodes),
            links=tuple(
                UdpLink(
                    name=f"link{number}",
                    number=number,
                    port=5405 + number,
                    addresses={
                        f"n{n}": f"10.{20 if moved and number == links[-1] else 10 + number}.0.{n}" for n in nodes
                    },
                )
                for number in links
            ),
            engine="corosync",
            token_ms=token_ms,
            quorum=Quorum(),
        )

    def configure(self, agreed: AgreedSettings) -> None:
        for node in self.cluster.nodes:
            if node.process is None and agreed.name_of(node.number) is not None:
                assert isinstance(node, CorosyncNode)
                self.cluster.write_settings(node, agreed)
                self.cluster.write_conf(node)
