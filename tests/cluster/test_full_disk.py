"""Fill the file system of the state directory on all nodes at once, as a growing log would.

Running services must be left alone, changes must still be stored, and a lost node must still cause a failover. Each
node's state is on its own small tmpfs, which the test fills to the last byte.
"""

from __future__ import annotations

import dataclasses

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .live import LiveLab, plan_web_cluster, start_cluster
from .settling import wait_until_idle
from .web_cluster import OUTAGE_NS_MAX, interruptions

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
STATE = "/var/lib/quorate"
START = (
    f"mkdir -p {STATE} && mount -t tmpfs -o size=24m,mode=700 tmpfs {STATE} && "
    f"exec {BIN}/quorate run --config /etc/quorate/quorate.toml"
)


@pytest.fixture
def lab() -> LiveLab:
    stack = QuorateStack()
    plan = plan_web_cluster(stack, NODES)
    lab = start_cluster(dataclasses.replace(plan, boot=(("sh", "-c", START),)))
    stack.configure(lab, "n1", web_group_configuration(NODES))
    lab.client_start(VIRTUAL_IP)
    stack.wait_until_running(lab, "n1", ["power", *WEB_RESOURCES])
    wait_until_idle(stack, lab)
    return lab


def fill(lab: LiveLab, node: str) -> None:
    """Write until the disk is full. A second write could succeed, because the manager then releases its reserve."""
    assert "No space left" in lab.run(node, ["sh", "-c", f"cat /dev/zero > {STATE}/filled"], check=False).stderr


def test_full_disks_cost_nobody_the_service(lab: LiveLab) -> None:
    stack = QuorateStack()
    serving = str(lab.await_answer(boottime_ns(), 30).answer)
    fault_at = boottime_ns()
    for node in NODES:
        fill(lab, node)
    for number in range(20):
        lab.run("n1", ["crm_attribute", "--type", "crm_config", "--name", "batch-limit", "--update", str(10 + number)])
    for node in NODES:
        until(lambda node=node: "free some space" in stack.logs(lab, node), f"{node} says what to do")  # type: ignore[misc]
    assert interruptions(lab, serving, fault_at) == []
    assert [event for event in lab.events() if event["event"] == "switch-order"] == []
    wait_until_idle(stack, lab)
    for node in NODES:
        assert 'name="batch-limit" value="29"' in lab.run(node, ["cibadmin", "--query"]).stdout

    others = [node for node in NODES if node != serving]
    killed = boottime_ns()
    lab.power_off(serving)
    lab.await_answer(killed, 40, others)
    outage = lab.outage(killed)
    assert outage is not None and outage.duration_ns <= OUTAGE_NS_MAX
