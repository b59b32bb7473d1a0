"""Test `quorate doctor` on two live nodes: it guides a new cluster to a healthy state and finds what breaks later."""

from __future__ import annotations

import json

import msgspec
import pytest

from quorate.lab.stacks import QuorateStack, web_server_files
from quorate.lab.stacks.configuration import web_group_configuration
from tests.messages import has_message
from tests.waiting import PATIENCE_SECONDS, until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, retrying, start_cluster
from .settling import wait_until_exited, wait_until_recovered

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
CONFIG = "/etc/quorate/quorate.toml"


class Live:
    def __init__(self, lab: LiveLab, stack: QuorateStack) -> None:
        self.lab = lab
        self.stack = stack
        self.said = ""

    def doctor(self, node: str = "n1") -> tuple[int, set[str]]:
        """Run the doctor, and return its exit code and the codes of its findings."""
        result = self.lab.run(node, ["quorate", "doctor", "--json"], check=False, timeout=PATIENCE_SECONDS)
        self.said = result.stdout + result.stderr
        report = json.loads(result.stdout)
        assert report["exit_code"] == result.returncode
        return result.returncode, {finding["code"] for finding in report["findings"]}

    def whole(self) -> None:
        """Bring both nodes online, whatever the previous test left behind, and disable fencing."""
        self.lab.power_on()
        self.lab.heal("n2")
        self.lab.run("n1", ["crm_attribute", "-t", "crm_config", "-n", "stonith-enabled", "-v", "false"])
        self.stack.wait_until_online(self.lab)

    def await_findings(self, code: int, *findings: str) -> None:
        """Wait for exactly these findings. Links, peer RPC services and histories take a moment to report."""
        has_cgroups = " cgroup2 " in self.lab.run("n1", ["cat", "/proc/mounts"]).stdout  # A chroot has none.
        wanted = (code, set(findings)) if has_cgroups else (max(code, 1), {*findings, "no-service-groups"})
        until(retrying(lambda: self.doctor() == wanted), lambda: (wanted, self.said), pause=1)


@pytest.fixture(scope="module")
def live() -> Live:
    stack = QuorateStack()
    plan = plan_cluster(stack, NODES, files=web_server_files(), token_ms=SHORT_TOKEN_MS)
    lab = start_cluster(plan)
    return Live(lab, stack)


def test_a_sound_cluster_is_told_so_and_what_is_taken_away_is_found(live: Live) -> None:
    lab = live.lab
    warning = "not-safe-yet: Not safe yet: No fence device is configured"
    until(lambda: warning in live.stack.logs(lab, "n1"), "the log warns")
    live.await_findings(2, "no-fencing")
    health = lab.run("n1", ["crm", "cluster", "health"], check=False, timeout=PATIENCE_SECONDS)
    assert health.returncode == 1 and "BAD  safety" in health.stdout and "No fence device" in health.stdout

    # Fencing can take seconds on a busy machine, so the fencing delay must be longer than that.
    configuration = web_group_configuration(NODES)
    properties = configuration.properties | {"priority-fencing-delay": "60s"}
    live.stack.configure(lab, "n1", msgspec.structs.replace(configuration, properties=properties))
    live.stack.wait_until_running(lab, "n1", ["power", "address", "server"])
    live.await_findings(1, "fencing-untested", "address-stays", "token-short")
    for target, other in (("n1", "n2"), ("n2", "n1")):  # as the doctor advises
        lab.expect_fencing(target)
        lab.run(other, ["stonith_admin", "--reboot", target], timeout=90)
        wait_until_recovered(live.stack, lab, NODES, ["power", "address", "server"])
    live.await_findings(0, "address-stays", "token-short")  # This is only advice.
    health = lab.run("n1", ["crm", "cluster", "health"], check=False, timeout=PATIENCE_SECONDS)
    assert "ok   safety" in health.stdout, health.stdout

    lab.cut("n2", "net1")
    until(retrying(lambda: live.doctor()[1] & {"path-down", "cause-no-answer"}), "the cut path is told", pause=1)
    assert live.doctor()[0] == 1
    lab.heal("n2")
    live.await_findings(0, "address-stays", "token-short")

    lab.run("n1", ["crm_attribute", "-t", "crm_config", "-n", "stonith-enabled", "-v", "false"])
    live.await_findings(2, "fencing-disabled", "address-stays", "token-short")


def test_a_wrong_key_is_reported_with_the_remedy(live: Live) -> None:
    """A wrong key is a common cause of split brain. The doctor shows what the engine has seen."""
    lab = live.lab
    live.whole()
    key = lab.read("n2", "/etc/quorate/authkey")
    lab.run("n2", ["rm", "/etc/quorate/authkey"])
    lab.run("n2", ["quorate", "keygen"])
    lab.power_off("n2")
    lab.power_on("n2")
    until(retrying(lambda: "wire-wrong-key" in live.doctor()[1]), "the key is told", pause=1)
    (remedy,) = {
        finding["remedy"] for finding in json.loads(live.said)["findings"] if finding["code"] == "wire-wrong-key"
    }
    assert remedy.startswith("Copy the key file") and has_message(remedy, "manager.mend-key")
    lab.run("n2", ["sh", "-c", "cat > /etc/quorate/authkey"], input=key)
    lab.power_off("n2")
    lab.power_on("n2")
    live.stack.wait_until_online(lab)
    until(retrying(lambda: "wire-wrong-key" not in live.doctor()[1]), "it is over", seconds=150, pause=2)


def test_a_stopped_node_checks_its_stored_configuration(live: Live) -> None:
    lab = live.lab
    live.whole()
    lab.run("n2", ["quorate", "stop"], check=False, timeout=90)
    wait_until_exited(live.stack, lab, "n2")
    code, codes = live.doctor("n2")
    assert code == 2 and "fencing-disabled" in codes and '"running": false' in live.said, live.said
