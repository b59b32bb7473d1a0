"""Test `quorate doctor` on two live nodes: it guides a new cluster to a healthy state and finds what breaks later."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Iterator

import msgspec
import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack, web_server_files
from quorate.lab.stacks.configuration import web_group_configuration
from tests.messages import has_message
from tests.waiting import PATIENCE_SECONDS

from .settling import wait_until_exited, wait_until_recovered

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
CONFIG = "/etc/quorate/quorate.toml"


class Live:
    def __init__(self, lab: Laboratory, stack: QuorateStack) -> None:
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

    def until(self, code: int, *findings: str) -> None:
        """Wait for exactly these findings. Links, peer RPC services and histories take a moment to report."""
        has_cgroups = " cgroup2 " in self.lab.run("n1", ["cat", "/proc/mounts"]).stdout  # A chroot has none.
        wanted = (code, set(findings)) if has_cgroups else (max(code, 1), {*findings, "no-service-groups"})
        try:
            self.stack.wait_until(
                f"the doctor says {wanted}", lambda: self.doctor() == wanted, timeout=90, interval_s=1
            )
        except Exception as error:
            raise AssertionError(f"{error}\n{self.said}\n{self.stack.logs(self.lab, 'n1')[-3000:]}") from error


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    plan = stack.plan(NODES, two_node=True, files=web_server_files())
    text, mode = plan.files[CONFIG]
    files = {**plan.files, CONFIG: (text.replace("wait_for_all = false", "wait_for_all = true"), mode)}
    with Laboratory(dataclasses.replace(plan, files=files)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        yield Live(lab, stack)


def test_a_sound_cluster_is_told_so_and_what_is_taken_away_is_found(live: Live) -> None:
    lab = live.lab
    warning = "not-safe-yet: Not safe yet: No fence device is configured"
    live.stack.wait_until("the log warns", lambda: warning in live.stack.logs(lab, "n1"))
    live.until(2, "no-fencing")
    health = lab.run("n1", ["crm", "cluster", "health"], check=False, timeout=PATIENCE_SECONDS)
    assert health.returncode == 1 and "BAD  safety" in health.stdout and "No fence device" in health.stdout

    # Fencing can take seconds on a busy machine, so the fencing delay must be longer than that.
    configuration = web_group_configuration(NODES)
    properties = configuration.properties | {"priority-fencing-delay": "60s"}
    live.stack.configure(lab, "n1", msgspec.structs.replace(configuration, properties=properties))
    live.stack.wait_until_running(lab, "n1", ["power", "address", "server"])
    live.until(1, "fencing-untested", "address-stays", "token-short")
    for target, other in (("n1", "n2"), ("n2", "n1")):  # as the doctor advises
        lab.run(other, ["stonith_admin", "--reboot", target], timeout=90)
        wait_until_recovered(live.stack, lab, NODES, ["power", "address", "server"])
    live.until(0, "address-stays", "token-short")  # This is only advice.
    health = lab.run("n1", ["crm", "cluster", "health"], check=False, timeout=PATIENCE_SECONDS)
    assert "ok   safety" in health.stdout, health.stdout

    lab.cut("n2", "net1")
    live.stack.wait_until(
        "the cut path is told", lambda: live.doctor()[1] & {"path-down", "cause-no-answer"}, timeout=60, interval_s=1
    )
    assert live.doctor()[0] == 1
    lab.heal("n2")
    live.until(0, "address-stays", "token-short")

    lab.run("n1", ["crm_attribute", "-t", "crm_config", "-n", "stonith-enabled", "-v", "false"])
    live.until(2, "fencing-disabled", "address-stays", "token-short")


def test_a_wrong_key_is_reported_with_the_remedy(live: Live) -> None:
    """A wrong key is a common cause of split brain. The doctor shows what the engine has seen."""
    lab = live.lab
    live.whole()
    key = lab.read("n2", "/etc/quorate/authkey")
    lab.run("n2", ["rm", "/etc/quorate/authkey"])
    lab.run("n2", ["quorate", "keygen"])
    lab.power_off("n2")
    lab.power_on("n2")
    live.stack.wait_until("the key is told", lambda: "wire-wrong-key" in live.doctor()[1], timeout=90, interval_s=1)
    (remedy,) = {
        finding["remedy"] for finding in json.loads(live.said)["findings"] if finding["code"] == "wire-wrong-key"
    }
    assert remedy.startswith("Copy the key file") and has_message(remedy, "manager.mend-key")
    lab.run("n2", ["sh", "-c", "cat > /etc/quorate/authkey"], input=key)
    lab.power_off("n2")
    lab.power_on("n2")
    live.stack.wait_until_online(lab)
    live.stack.wait_until("it is over", lambda: "wire-wrong-key" not in live.doctor()[1], timeout=150, interval_s=2)


def test_a_stopped_node_checks_its_stored_configuration(live: Live) -> None:
    lab = live.lab
    live.whole()
    lab.run("n2", ["quorate", "stop"], check=False, timeout=90)
    wait_until_exited(live.stack, lab, "n2")
    code, codes = live.doctor("n2")
    assert code == 2 and "fencing-disabled" in codes and '"running": false' in live.said, live.said
