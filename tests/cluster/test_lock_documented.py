"""Run the example of docs/setup/lock-service.md as written, on two nodes with no other split-brain protection.

The lock service grants nothing in the first minute after it starts. A node that is refused must retry by itself, both
after the first start and after a power cut of all three machines. The same holds for any resource that depends on
something that comes up later than the cluster.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks.configuration import Configuration, nginx_primitive, virtual_ip_primitive
from tests.waiting import until

from .live import SHORT_TOKEN_MS, retrying
from .lock_cluster import ARBITER, NODES, LockCluster

pytestmark = pytest.mark.namespaces

PAGE = Path(__file__).resolve().parents[2] / "docs/setup/lock-service.md"
# The default maximum lease; the service waits this long after a start, in case it has lost its store.
LONGEST_MS = 60_000
SERVED_SECONDS = 300  # a refused start costs its whole timeout on each node


def example() -> str:
    """Return the example's shell commands."""
    blocks = re.findall(r"^```(?:\w+)?\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    examples = [block for block in blocks if "ocf:quorate:lock" in block]
    assert len(examples) == 1
    return examples[0]


@pytest.fixture(scope="module")
def cluster() -> LockCluster:
    undefended = Configuration(
        properties={"stonith-enabled": "false", "no-quorum-policy": "ignore"},
        resources=(virtual_ip_primitive(), nginx_primitive()),
    )
    cluster = LockCluster(undefended, longest_ms=LONGEST_MS, runs=(), token_ms=SHORT_TOKEN_MS)
    # This is typed at once, before the lock service grants anything.
    cluster.lab.run("n1", ["sh", "-e", "-c", example()])
    return cluster


def test_the_example_works_when_entered_before_the_lock_service_grants_anything(cluster: LockCluster) -> None:
    cluster.lab.await_answer(boottime_ns(), SERVED_SECONDS, NODES)


def test_the_service_recovers_from_a_power_cut_of_all_three_machines(cluster: LockCluster) -> None:
    cluster.lab.await_answer(boottime_ns(), SERVED_SECONDS, NODES)
    for machine in (*NODES, ARBITER):
        cluster.lab.power_off(machine)
    cut = boottime_ns()
    cluster.lab.power_on()
    cluster.lab.await_answer(cut, SERVED_SECONDS, NODES)


LATE = """\
property two-nodes-without-defence=accepted
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2" op start interval=0 timeout=5s op monitor interval=60s timeout=5s
primitive shared ocf:quorate:SharedAddress params ip=10.99.0.1 nic=late0 cidr_netmask=24 op monitor interval=10s
clone shares shared meta clone-max=2 clone-node-max=1 globally-unique=true
"""


def test_a_fence_device_and_an_interface_that_appear_late_are_used(cluster: LockCluster) -> None:
    """At first, on both nodes, the fence device does not answer and the shared address has no interface."""
    lab, stack = cluster.lab, cluster.stack
    lab.await_answer(boottime_ns(), SERVED_SECONDS, NODES)
    stack.wait_until_online(lab, NODES)
    for node in NODES:
        lab.set_fence_device_reachable(node, False)
    lab.run("n1", ["crm", "configure"], input=LATE)

    missing = {(resource, node) for resource in ("power", "shared") for node in NODES}

    def each_has_failed() -> bool:
        for failure in stack.status(lab, "n1").iterfind("./failures/failure[@task='start']"):
            resource = (failure.get("op_key") or failure.get("id", "")).partition("_start_")[0].partition(":")[0]
            missing.discard((resource, failure.get("node", "")))
        return not missing

    until(retrying(each_has_failed), "every start has failed", seconds=SERVED_SECONDS)
    for node in NODES:
        lab.set_fence_device_reachable(node, True)
        lab.run(node, ["sh", "-e", "-c", "ip link add late0 type veth peer name late1; ip link set late0 up"])
    stack.wait_until_running(lab, "n1", ["power", "shared:0", "shared:1"], timeout=SERVED_SECONDS)
