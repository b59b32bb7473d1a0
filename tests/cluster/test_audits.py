"""Test the fixture of live.py: it has the shipped settings, each audit can fail, and a failed lab is kept."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.lab import LabPlan
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.model.settings import Settings
from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS, until

from .live import LiveLab, plan_cluster, start_cluster

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")
FAILING_TESTS = """
import pytest
from quorate.lab import LabPlan
from tests.cluster.live import LiveLab

def start():
    lab = LiveLab(LabPlan(nodes=("n1",)))
    lab.power_on()
    return lab

shared = pytest.fixture(start, scope="module", name="shared")

@pytest.fixture
def broken():
    start().run("n1", ["false"])

def test_set_up(broken): pass
def test_passes(): print("removed:", start().directory)
def test_audit(shared): shared.send_command("power", node="n1", on=False)
def test_next(shared): pass
"""


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    return start_cluster(plan_cluster(QuorateStack(), NODES, observe=[VIRTUAL_IP]))


def audit(lab: LiveLab) -> list[str]:
    return [finding.partition(":")[0] for finding in lab.audit()]


def test_the_settings_are_those_of_quorate_init(lab: LiveLab) -> None:
    members = [f"--node={node}={lab.plan.address(node, 0)},{lab.plan.address(node, 1)}" for node in NODES]
    lab.run("n1", ["quorate", "init", "--config=/etc/new.toml", "--cluster=laboratory", *members])
    shipped, used = (
        Settings.parse(lab.read("n1", path), path) for path in ("/etc/new.toml", "/etc/quorate/quorate.toml")
    )
    assert (used.engine, used.token_ms, used.quorum) == (shipped.engine, shipped.token_ms, shipped.quorum)


def test_an_address_that_was_on_two_nodes_is_found(lab: LiveLab) -> None:
    for verb, holders in (("add", NODES), ("delete", ())):
        for node in NODES:
            lab.run(node, ["ip", "address", verb, f"{VIRTUAL_IP}/24", "dev", "eth0"])
        until(lambda holders=holders: tuple(filter(lab.has_address, NODES)) == holders)
    assert audit(lab) == [f"two owners of {VIRTUAL_IP}"]


def test_a_service_on_two_nodes_is_found_unless_it_is_a_clone(lab: LiveLab) -> None:
    text = "property maintenance-mode=true\nprimitive one Dummy\nprimitive many Dummy\nclone all many\n"
    lab.run("n1", ["crm", "-F", "configure", "load", "update", "-"], input=text)
    for node in NODES:
        lab.run(
            node, ["sh", "-ec", "mkdir -p $0; touch $0/Dummy-one.state $0/Dummy-many.state", "/run/resource-agents"]
        )
    assert audit(lab) == ["two owners of one"]


@pytest.mark.parametrize(
    "program",
    [
        "import quorate.lab; quorate.lab.LabPlan.from_json('')",
        "print('n1 manager critical internal-error: Internal error in quorate')",
        "print('n1 manager error part-disabled: The part is disabled')",
    ],
    ids=["traceback", "internal-error", "part-disabled"],
)
def test_an_internal_error_is_found_unless_it_is_expected(lab: LiveLab, program: str) -> None:
    lab.expect_error("n1", "another error")
    lab.expect_error("n2", "JSONDecodeError|manager")
    for node in NODES:
        lab.run(node, ["sh", "-c", '"$0" -c "$1" >>/var/log/other.log 2>&1', sys.executable, program], check=False)
    assert audit(lab) == ["internal error on n1"]


def test_a_request_to_fence_is_found_unless_this_test_expects_it(lab: LiveLab) -> None:
    lab.set_fence_device_mode("lie")
    lab.expect_fencing("n1")
    lab.forget_expectations()
    lab.expect_fencing("n2")
    for node in NODES:
        lab.run("n1", ["fence_laboratory"], input=f"action=off\nport={node}\n")
    lab.forbid_fencing("n2")
    assert audit(lab) == ["unexpected fencing of n1"]
    lab.run("n1", ["fence_laboratory"], input="action=reboot\nport=n2\n")
    assert audit(lab) == ["unexpected fencing of n2"]


def test_a_reset_is_found_although_the_test_cuts_the_power_afterwards() -> None:
    lab = LiveLab(LabPlan(nodes=("n1",), watchdog="/dev/watchdog"))
    lab.power_on()
    arm = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/dev/watchdog'); s.sendall(b'T100\\n')"
    lab.run("n1", ["python3", "-c", arm], check=False)
    until(lambda: lab.events_since("ended", 0))
    lab.power_off("n1")
    assert audit(lab) == ["unexpected fencing of n1"]


def test_a_finding_fails_its_test_and_only_failed_labs_are_kept(tmp_path: Path) -> None:
    (tmp_path / "test_failing.py").write_text(FAILING_TESTS)
    command = [sys.executable, "-m", "pytest", "-s", "-p", "tests.cluster.conftest", f"--rootdir={tmp_path}", tmp_path]
    output = subprocess.run(command, cwd=REPO_ROOT, capture_output=True, text=True, timeout=PATIENCE_SECONDS).stdout
    kept = re.findall(r"The lab is kept in (\S+)", output)
    try:
        assert "1 failed, 2 passed, 1 error" in output and "unexpected fencing of n1" in output, output
        assert [Path(directory, "events.log").exists() for directory in kept] == [True, True]
        assert not Path(re.findall(r"removed: (\S+)", output)[0]).exists()
    finally:
        for directory in kept:
            shutil.rmtree(directory)
