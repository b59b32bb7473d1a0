"""Test what the peer RPC service carries outside the replicated log, secrets and reports, on three live nodes."""

from __future__ import annotations

import base64
import bz2
import io
import tarfile
from pathlib import Path

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster
from .settling import wait_until_exited, wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
SECRETS = "/var/lib/quorate/secrets"


class Live:
    def __init__(self, lab: LiveLab, stack: QuorateStack) -> None:
        self.lab = lab
        self.stack = stack

    def run(self, *argv: str, node: str = "n1", stdin: str | None = None) -> tuple[int, str, str]:
        result = self.lab.run(node, argv, check=False, input=stdin, timeout=120)
        return result.returncode, result.stdout, result.stderr

    def ok(self, *argv: str, node: str = "n1", stdin: str | None = None) -> str:
        code, out, err = self.run(*argv, node=node, stdin=stdin)
        assert code == 0, (argv, out, err)
        return out

    def until_everybody_carries(self) -> None:
        """Wait until every node's peer RPC service answers. It joins a moment after the manager."""

        def all_there() -> bool:
            code, out, _ = self.run("crm_report", "-f", "1s", "-Q", "-d", "--dest", "/tmp/probe")
            missing = self.run("ls", *(f"/tmp/probe/{node}/MISSING.txt" for node in NODES))[1]
            self.run("rm", "-rf", "/tmp/probe")
            return code == 0 and not missing.strip()

        until(retrying(all_there), "all couriers are in the group", pause=0.5)


@pytest.fixture(scope="module")
def live() -> Live:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, NODES))
    live = Live(lab, stack)
    live.until_everybody_carries()
    live.ok(
        "crm",
        "configure",
        stdin="property stonith-enabled=false\nprimitive d ocf:heartbeat:Dummy params fake=x meta target-role=Stopped\n",
    )
    return live


def test_a_secret_is_on_every_node_and_not_in_the_cib(live: Live) -> None:
    live.until_everybody_carries()
    live.ok("cibsecret", "set", "d", "password", "-", stdin="hush hush\n")
    for node in NODES:
        assert live.ok("cibsecret", "get", "d", "password", node=node) == "hush hush\n"
        assert live.ok("stat", "-c", "%a %U", f"{SECRETS}/d/password", node=node).split() == ["600", "root"]
        assert "hush" not in live.ok("cibadmin", "-Q", node=node)
        assert "hush" not in live.stack.logs(live.lab, node)
    assert 'name="password" value="lrm://"' in live.ok("cibadmin", "-Q")


def test_a_node_gets_the_secrets_that_were_set_while_it_was_offline(live: Live) -> None:
    live.ok("cibsecret", "set", "d", "password", "first")
    live.ok("crm", "cluster", "stop", "n3")
    until(retrying(lambda: live.stack.online_nodes(live.lab, "n1") == {"n1", "n2"}), "n3 has left")
    wait_until_exited(live.stack, live.lab, "n3")
    live.lab.power_off("n3")
    code, _, stderr = live.run("cibsecret", "set", "d", "password", "second")
    assert code == 0 and "n3 is not up" in stderr
    live.ok("cibsecret", "set", "d", "other", "third")
    live.lab.power_on("n3")
    live.stack.wait_until_online(live.lab)

    def knows() -> bool:
        result = live.run("cat", f"{SECRETS}/d/password", f"{SECRETS}/d/other", node="n3")
        return result[0] == 0 and result[1] == "secondthird"

    until(retrying(knows), "n3 has the new values")
    live.ok("cibsecret", "delete", "d", "other", node="n2")
    assert [live.run("ls", f"{SECRETS}/d/other", node=node)[0] for node in NODES] == [2, 2, 2]
    wait_until_idle(live.stack, live.lab)  # The probe on n3 may have been planned with both secrets.
    assert "Failed" not in live.ok("crm_mon", "-1")


def test_a_service_starts_on_a_node_that_was_offline_when_its_secret_was_set(live: Live) -> None:
    live.ok("crm", "cluster", "stop", "n3")
    until(retrying(lambda: live.stack.online_nodes(live.lab, "n1") == {"n1", "n2"}), "n3 has left")
    wait_until_exited(live.stack, live.lab, "n3")
    live.lab.power_off("n3")
    live.ok("crm", "configure", stdin="primitive eager ocf:heartbeat:Dummy\nlocation home eager inf: n3\n")
    live.ok("cibsecret", "set", "eager", "fake", "fourth")
    live.lab.power_on("n3")
    until(retrying(lambda: "n3" in live.ok("crm_resource", "-r", "eager", "--locate")), "it runs on n3")
    live.ok("crm_resource", "--wait")
    assert "Failed" not in live.ok("crm_mon", "-1")
    assert "is missing" not in live.stack.logs(live.lab, "n3")


def test_a_report_covers_all_nodes_and_has_no_secrets(live: Live) -> None:
    live.until_everybody_carries()
    live.ok("cibsecret", "set", "d", "password", "-", stdin="hush hush\n")
    live.ok("crm_resource", "-r", "d", "-p", "passwd", "-v", "clear-text")
    wait_until_idle(live.stack, live.lab)  # otherwise one node's CIB could predate a probe and another's follow it
    path = live.ok("crm_report", "-f", "1h", "-Q", "--dest", "/tmp/outage").strip()
    encoded = live.ok("base64", path)
    with tarfile.open(fileobj=io.BytesIO(base64.b64decode(encoded))) as archive:
        files = {name: entry.read() for name in archive.getnames() if (entry := archive.extractfile(name))}
    for node in NODES:
        assert b"<configuration>" in files[f"outage/{node}/cib.xml"]
        assert f"node: {node}".encode() in files[f"outage/{node}/system.txt"]
        assert all(f"Node {member}: online".encode() in files[f"outage/{node}/crm_mon.txt"] for member in NODES)
    assert any(name.startswith("outage/n") and "/pengine/pe-input-" in name for name in files)
    plain = {name: bz2.decompress(data) if name.endswith(".bz2") else data for name, data in files.items()}
    assert not [name for name, data in plain.items() if b"clear-text" in data or b"hush hush" in data]
    assert "cib.xml is the same on all nodes" in files["outage/analysis.txt"].decode()


def test_only_root_can_use_the_peer_rpc_socket(live: Live) -> None:
    assert live.ok("stat", "-c", "%a %U", "/run/quorate/courier.sock").split() == ["600", "root"]


def test_a_monitoring_user_gets_ok_only_from_a_node_that_answers(live: Live) -> None:
    live.until_everybody_carries()
    live.ok("sh", "-c", "groupadd -f haclient && useradd -G haclient monitor")
    peer = "n3" if live.ok("crmadmin", "-D", "-q").strip() == "n2" else "n2"
    ask = ("runuser", "-u", "monitor", "--", f"{BIN}/crmadmin", "-S", peer)
    until(retrying(lambda: live.run(*ask)[1].endswith(": ok\n")), "the user gets ok")
    assert live.ok("stat", "-c", "%a %G", "/run/quorate/ping.sock").split() == ["660", "haclient"]
    status_file = Path(f"/proc/{live.lab.pids(peer, 'quorate-courier')[0]}/status")
    live.lab.pause(peer)
    try:
        until(lambda: "State:\tT" in status_file.read_text(), "the pause has begun")
        code, out, _ = live.run(*ask, "-t", "300ms")
    finally:
        live.lab.resume(peer)
    assert code in (102, 124) and not out
    until(retrying(lambda: live.run(*ask)[1].endswith(": ok\n")), "the user gets ok again")
