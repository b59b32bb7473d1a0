"""Test scenario M4 in network namespaces: each cause of a silent link is diagnosed in the log of a node that can know
it.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host import clock
from quorate.model.files import authkey
from tests.supervisors import kill_node
from tests.waiting import until

from .networks import Network, address

pytestmark = pytest.mark.namespaces

PORT = 5405
NAMES = ("n1", "n2", "n3")
SECRET = bytes(range(32))


class Node:
    """Runs `quorate run` on one machine of the network."""

    def __init__(self, network: Network, directory: Path, name: str) -> None:
        self.network = network
        self.name = name
        self.directory = directory / name
        self.directory.mkdir()
        self.process: subprocess.Popen[str] | None = None
        self.write()

    def write(
        self,
        *,
        kind: str = "udp",
        secret: bytes = SECRET,
        cluster: str = "causes",
        addresses: dict[str, str] | None = None,
    ) -> None:
        all_addresses = {name: address(number) for number, name in enumerate(NAMES, start=1)} | (addresses or {})
        address_table = ", ".join(f'{name} = "{ip}"' for name, ip in all_addresses.items())
        group_line = {"multicast": 'group = "239.192.7.1"\n'}.get(kind, "")
        nodes = "".join(f'[[nodes]]\nname = "{name}"\nid = {number}\n' for number, name in enumerate(NAMES, start=1))
        key = self.directory / "authkey"
        key.write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=secret)]))
        key.chmod(0o600)
        (self.directory / "quorate.toml").write_text(
            f'cluster = "{cluster}"\nnode = "{self.name}"\nkey_file = "{key}"\ntoken_ms = 600\n'
            f'state_dir = "{self.directory}/state"\nrun_dir = "{self.directory}/run"\nself_fence_command = ["/bin/true"]\n'
            f'{nodes}[[links]]\nname = "net"\nkind = "{kind}"\nport = {PORT}\naddresses = {{ {address_table} }}\n{group_line}'
        )

    def start(self) -> None:
        environment = {key: value for key, value in os.environ.items() if key != "QUORATE_RUN"}
        environment["QUORATE_BOOT_ID"] = f"boot-{self.name}-{clock.now()}"
        argv = [
            "ip",
            "netns",
            "exec",
            self.network.namespace(self.name),
            sys.executable,
            "-m",
            "quorate.cli.main",
            "run",
        ]
        with open(self.directory / "log", "a") as log:
            self.process = subprocess.Popen(
                [*argv, "--config", str(self.directory / "quorate.toml")], stderr=log, env=environment, text=True
            )

    def stop(self) -> None:
        if self.process is not None:
            kill_node(self.process)
            self.process = None

    def engine(self) -> int:
        assert self.process is not None
        for child in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
            if Path(f"/proc/{child}/comm").read_text().strip() == "quorate-engine":
                return int(child)
        raise AssertionError("there is no engine")

    def said(self) -> str:
        return (self.directory / "log").read_text()


class Scene:
    def __init__(self, network: Network, directory: Path) -> None:
        self.network = network
        self.nodes = {name: Node(network, directory, name) for name in NAMES}
        self._marks: dict[str, int] = {}

    def start(self, *names: str) -> None:
        for name in names or NAMES:
            self.nodes[name].start()

    def mark(self) -> None:
        """Ignore everything that has been logged so far."""
        self._marks = {name: len(node.said()) for name, node in self.nodes.items()}

    def hears(self, name: str, *words: str) -> str:
        """Wait until a line of the node's log contains all the words, and return it."""

        def line() -> str | None:
            lines = self.nodes[name].said()[self._marks.get(name, 0) :].splitlines()
            return next((text for text in lines if all(word in text for word in words)), None)

        return str(until(line, lambda: f"{name} has not said {words}:\n{self.nodes[name].said()[-3000:]}"))

    def whole(self) -> None:
        for name in NAMES:
            self.hears(name, "view-changed", "The membership is now n1 n2 n3")
        self.mark()

    def close(self) -> None:
        for node in self.nodes.values():
            node.stop()
            assert "Traceback" not in node.said()


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    with Network(*NAMES, "stranger") as network:
        yield network


@pytest.fixture
def scene(network: Network, tmp_path: Path) -> Iterator[Scene]:
    scene = Scene(network, tmp_path)
    yield scene
    scene.close()
    for name in NAMES:
        network.open_firewall(name)


def test_a_firewall_in_one_direction_a_dead_port_and_a_hung_node(scene: Scene) -> None:
    scene.start()
    scene.whole()
    scene.network.firewall("n2", f"in ip saddr {address(1)} udp dport {PORT} drop")
    line = scene.hears("n1", "cause-one-way-blocked", "n2 answers a ping")
    assert f"UDP port {PORT}" in line
    assert f"The machine at {address(1)} answers" in scene.hears("n2", "cause-blocked")
    scene.mark()
    scene.network.open_firewall("n2")
    scene.hears("n2", "link-up", "n1")  # n3 has forwarded meanwhile, so the membership need not have changed.
    scene.mark()
    scene.network.run("switch", "ip", "link", "set", "n3", "down")
    scene.hears("n3", "cause-own-port")
    assert f"Nothing answers at {address(3)} on link net, while others do" in scene.hears("n1", "cause-peer-missing")
    scene.network.run("switch", "ip", "link", "set", "n3", "up")
    scene.whole()
    engine = scene.nodes["n3"].engine()
    os.kill(engine, signal.SIGSTOP)
    try:
        scene.hears("n1", "cause-blocked", "check whether quorate runs there")
    finally:
        os.kill(engine, signal.SIGCONT)
    scene.hears("n3", "paused", "was paused for")


def test_a_dead_switch_and_an_address_used_twice(scene: Scene) -> None:
    scene.network.run("stranger", "ip", "address", "add", f"{address(1)}/24", "dev", "eth0")
    try:
        scene.start("n1")
        assert f"has this node's address {address(1)}" in scene.hears("n1", "cause-own-address-twice")
    finally:
        scene.network.run("stranger", "ip", "address", "del", f"{address(1)}/24", "dev", "eth0")
    scene.start("n2", "n3")
    scene.whole()
    scene.network.run("switch", "ip", "link", "set", "br0", "down")
    try:
        for name in NAMES:
            scene.hears(name, "cause-network-dead", "check the switch")
    finally:
        scene.network.run("switch", "ip", "link", "set", "br0", "up")


def test_a_port_that_takes_no_large_packets(scene: Scene) -> None:
    """Nothing else would reveal this, because heartbeats are small and large packets vanish silently."""
    scene.start()
    scene.whole()
    scene.network.run("switch", "ip", "link", "set", "n2", "mtu", "1000")
    try:
        line = scene.hears("n2", "wire-large-lost", "Small packets of n1 arrive on link net")
        scene.hears("n1", "wire-large-lost", "Small packets of n2 arrive on link net")
        assert "ping -M do -s 1400" in line
        for size, code in (("1400", 1), ("900", 0)):  # the check that the message suggests
            ping = ("ping", "-c", "1", "-W", "1", "-M", "do", "-s", size, address(2))
            assert scene.network.run("n1", *ping, check=False).returncode == code
    finally:
        scene.network.run("switch", "ip", "link", "set", "n2", "mtu", "1500")


def test_methods_an_address_and_keys_that_differ_and_another_cluster(scene: Scene) -> None:
    scene.nodes["n2"].write(kind="multicast")
    scene.nodes["n3"].write(addresses={"n1": address(77)})
    scene.start()
    assert "by udp, this node by multicast" in scene.hears("n2", "wire-method-differs", "n1 sends on link net")
    line = scene.hears("n3", "wire-address-mismatch", f"n1 sends from {address(1)}")
    assert f"{address(77)}:{PORT} is configured" in line
    scene.nodes["n2"].stop()
    scene.nodes["n3"].stop()
    scene.nodes["n2"].write(secret=bytes(32))
    scene.nodes["n3"].write(cluster="another")
    scene.mark()
    scene.start("n2", "n3")
    scene.hears("n1", "wire-wrong-key", address(2))
    scene.hears("n1", "wire-foreign-cluster", address(3))
