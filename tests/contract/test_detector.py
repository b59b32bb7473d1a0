"""Test the text, metrics and exit codes of the split-brain detector on two machines that do not run quorate (S13)."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.waiting import PATIENCE_SECONDS, until

from .networks import Network, address, address6

pytestmark = pytest.mark.namespaces

N1, N2 = 1, 2
VIP, VIP6 = address(100), address6(100)
WEB = '[[nodes.services]]\nname = "web"\nkind = "http"\nport = 8080\n'
KEEPALIVED = """\
vrrp_instance web {{
    interface eth0
    virtual_router_id {router_id}
    priority {priority}
    virtual_ipaddress {{
        {vip}/24
    }}
}}
"""


class Scene:
    """The primary n1 with a web server on its own address, the standby n2, and the machine that runs the detector."""

    def __init__(self, network: Network, directory: Path) -> None:
        self.network = network
        self.directory = directory
        self.file = directory / "detect.toml"
        self._server: subprocess.Popen[str] | None = None

    def write(
        self, *, more_n1: str = "", more_n2: str = "", vips: tuple[str, ...] = (VIP,), head: str = "", web: str = WEB
    ) -> None:
        address_tables = "".join(f'[[addresses]]\naddress = "{vip}"\n' for vip in vips)
        self.file.write_text(
            f"timeout_ms = 1000\nconfirm_pause_ms = 100\n{head}\n{address_tables}"
            f'[[nodes]]\nname = "n1"\naddress = "{address(N1)}"\nrole = "primary"\n{more_n1}\n{web}\n'
            f'[[nodes]]\nname = "n2"\naddress = "{address(N2)}"\nrole = "standby"\n{more_n2}\n'
        )

    def argv(self, *more: str) -> list[str]:
        return [sys.executable, "-m", "quorate.cli.main", "detect", "--config", str(self.file), *more]

    def detect(self, *more: str) -> subprocess.CompletedProcess[str]:
        result = self.network.run("watcher", *self.argv(*more), check=False)
        assert "Traceback" not in result.stderr + result.stdout
        return result

    def codes(self, *before: str, machine: str = "watcher") -> tuple[int, list[str]]:
        """Run the detector, and return its exit code and finding codes. `before` is a command prefix such as
        `setpriv`.
        """
        result = self.network.run(machine, *before, *self.argv("--output", "json"), check=False)
        assert "Traceback" not in result.stderr
        report = json.loads(result.stdout)
        assert report["exit_code"] == result.returncode
        return result.returncode, [finding["code"] for finding in report["findings"]]

    def serve(self, machine: str = "n1", at: str = address(N1)) -> None:
        argv = [sys.executable, "-m", "http.server", "--bind", at, "8080", "--directory", str(self.directory)]
        self._server = self.network.popen(machine, *argv)
        curl = ("curl", "-s", "-o", "/dev/null", f"http://{at}:8080/")
        until(lambda: self.network.run(machine, *curl, check=False).returncode == 0)

    def serve_not(self) -> None:
        if self._server is not None:
            self._server.kill()
            self._server.communicate()
            self._server = None

    def hold(self, machine: str, vip: str = VIP) -> None:
        self.network.add(machine, f"{vip}/{'24' if '.' in vip else '64'}")

    def drop(self, machine: str, vip: str = VIP) -> None:
        size = "24" if "." in vip else "64"
        self.network.run(machine, "ip", "address", "del", f"{vip}/{size}", "dev", "eth0", check=False)


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    with Network("n1", "n2", "watcher") as network:
        yield network


@pytest.fixture
def scene(network: Network, tmp_path: Path) -> Iterator[Scene]:
    scene = Scene(network, tmp_path)
    scene.write()
    scene.serve()
    yield scene
    scene.serve_not()
    for machine in ("n1", "n2"):
        for vip in (VIP, VIP6):
            scene.drop(machine, vip)
        network.open_firewall(machine)


def test_each_state_has_its_own_code_and_exit(scene: Scene) -> None:
    scene.hold("n1")
    assert scene.codes() == (0, [])
    scene.drop("n1")
    scene.hold("n2")
    assert scene.codes() == (2, ["split-brain"])  # the primary and its service are still up
    scene.serve_not()
    assert scene.codes() == (1, ["standby-holds", "service-silent"])
    scene.network.firewall("n1", "in icmp type echo-request drop")
    assert "node-silent" not in scene.codes()[1]  # it still answers ARP
    scene.network.run("switch", "ip", "link", "set", "n1", "down")
    try:
        assert scene.codes() == (1, ["standby-holds", "node-silent"])
    finally:
        scene.network.run("switch", "ip", "link", "set", "n1", "up")
    scene.drop("n2")
    assert scene.codes()[1][0] == "nobody-holds"


def test_an_address_held_by_both_is_seen_on_both_families(scene: Scene) -> None:
    scene.write(vips=(VIP, VIP6))
    for machine in ("n1", "n2"):
        for vip in (VIP, VIP6):
            scene.hold(machine, vip)
    code, codes = scene.codes()
    assert code == 2
    assert codes.count("duplicate-address") == codes.count("two-holders") == 2


def test_a_plugin_line_metrics_and_text(scene: Scene) -> None:
    scene.hold("n2")
    metrics = scene.directory / "detect.prom"
    result = scene.detect("--output", "plugin", "--metrics", str(metrics))
    assert result.returncode == 2 and result.stdout.startswith("DETECT CRITICAL - split-brain: n2 holds " + VIP)
    assert "quorate_detect_split_brain 1.0\n" in metrics.read_text()
    assert scene.detect().stdout.splitlines()[0] == "SPLIT BRAIN"


def test_nodes_are_queried_by_commands(scene: Scene) -> None:
    """Commands, as over ssh, reveal two DCs, two lock holders, and an address that ARP from here would not show."""
    enter = {name: f'"ip", "netns", "exec", "{scene.network.namespace(name)}"' for name in ("n1", "n2")}

    def commands(name: str, dc: str, lock: str) -> str:
        return (
            f'[[nodes.commands]]\nwhat = "addresses"\nargv = [{enter[name]}, "ip", "-o", "address"]\n'
            f'[[nodes.commands]]\nwhat = "dc"\nargv = ["echo", "Designated Controller is: {dc}"]\n'
            f'[[nodes.commands]]\nwhat = "lock"\nname = "web"\nargv = ["{lock}"]\n'
        )

    scene.write(more_n1=commands("n1", "n1", "true"), more_n2=commands("n2", "n1", "false"))
    scene.hold("n1")
    assert scene.codes() == (0, [])
    scene.write(more_n1=commands("n1", "n1", "true"), more_n2=commands("n2", "n2", "true"))
    assert scene.codes() == (2, ["two-dcs", "two-lock-holders"])
    scene.write(more_n1=commands("n1", "n1", "true"), more_n2=commands("n2", "n1", "/nowhere/ask"))
    assert scene.codes() == (3, ["look-failed"])


def test_without_raw_sockets_every_node_must_be_queried(scene: Scene) -> None:
    command = f'[[nodes.commands]]\nwhat = "addresses"\nargv = ["echo", "{VIP}"]\n'
    no_rights = ("setpriv", "--bounding-set=-net_raw", "--inh-caps=-net_raw")
    scene.network.run("watcher", "sysctl", "-qw", "net.ipv4.ping_group_range=0 2147483647")
    for machine in ("n1", "n2"):
        scene.hold(machine)
    scene.write(more_n1=command)
    assert scene.codes(*no_rights) == (3, ["look-failed"])
    scene.write(more_n1=command, more_n2=command)
    assert scene.codes(*no_rights) == (2, ["two-holders", "split-brain"])


def test_an_isolated_holder_reports_what_it_can_see_locally(scene: Scene) -> None:
    scene.network.run("n2", "ip", "address", "add", f"{VIP}/32", "dev", "lo")
    scene.network.run("n2", "ip", "link", "set", "eth0", "down")
    try:
        assert scene.codes(machine="n2") == (1, ["standby-holds", "node-silent", "look-failed"])
    finally:
        scene.network.run("n2", "ip", "address", "del", f"{VIP}/32", "dev", "lo")
        scene.network.run("n2", "ip", "link", "set", "eth0", "up")


def test_an_answer_at_the_virtual_ip_proves_nothing_about_the_primary(scene: Scene) -> None:
    scene.write(web=f'{WEB}address = "{VIP}"')
    scene.serve_not()
    scene.hold("n2")
    scene.serve("n2", VIP)
    assert scene.codes() == (1, ["standby-holds"])  # the primary's service has failed, its machine has not
    scene.network.run("switch", "ip", "link", "set", "n1", "down")
    try:
        assert scene.codes() == (1, ["standby-holds", "node-silent"])
    finally:
        scene.network.run("switch", "ip", "link", "set", "n1", "up")


def test_a_node_that_answers_only_to_commands_is_alive(scene: Scene) -> None:
    command = f'[[nodes.commands]]\nwhat = "addresses"\nargv = ["echo", "{address(N1)}"]\n'
    scene.write(more_n1=command, web="")
    scene.hold("n2")
    scene.network.run("switch", "ip", "link", "set", "n1", "down")
    try:
        assert scene.codes() == (2, ["split-brain"])
    finally:
        scene.network.run("switch", "ip", "link", "set", "n1", "up")


def test_keepaliveds_files_are_compared_and_name_addresses(scene: Scene) -> None:
    for name, router_id, priority in (("n1", 51, 150), ("n2", 52, 100)):
        text = KEEPALIVED.format(router_id=router_id, priority=priority, vip=VIP)
        (scene.directory / f"{name}.conf").write_text(text)
    scene.write(
        more_n1=f'keepalived = "{scene.directory}/n1.conf"',
        more_n2=f'keepalived = "{scene.directory}/n2.conf"',
        vips=(),
    )
    scene.hold("n1")
    assert scene.codes() == (1, ["router-id-mismatch"])
    scene.hold("n2")
    code, codes = scene.codes()
    assert code == 2 and {"two-holders", "router-id-mismatch"} <= set(codes)


def test_watching_reports_changes_and_a_failover_is_no_split_brain(scene: Scene) -> None:
    alarms = scene.directory / "alarms"
    script = scene.directory / "alarm"
    script.write_text(f'#!/bin/sh\necho "$QUORATE_DETECT_STATE" >> {alarms}\n')
    script.chmod(0o755)
    scene.write(head=f'interval_ms = 200\nalarm = ["{script}"]')
    scene.hold("n1")
    environment = dict(os.environ, PYTHONUNBUFFERED="1")
    argv = ["ip", "netns", "exec", scene.network.namespace("watcher"), *scene.argv("--watch", "--output", "plugin")]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, env=environment) as watching:
        assert watching.stdout is not None
        try:
            assert watching.stdout.readline().startswith("DETECT OK")
            scene.hold("n2")
            assert watching.stdout.readline().startswith("DETECT CRITICAL")
            scene.drop("n2")
            assert watching.stdout.readline().startswith("DETECT OK")
        finally:
            watching.terminate()
        assert watching.wait(PATIENCE_SECONDS) == 0
    assert alarms.read_text().split() == ["split-brain", "ok"]
