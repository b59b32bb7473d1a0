"""The example of docs/lock-service.md, typed as it stands, on two nodes that have no other defence.

The service grants nothing in the first minute after its start. Who is refused meanwhile tries again by itself: after the first
start of everything, and after a power cut that all three machines share. The same holds for whatever else needs something that
comes later than the cluster.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.configuration import Configuration, nginx_primitive, virtual_ip_primitive

from .lock_cluster import ARBITER, NODES, LockCluster, explained

pytestmark = pytest.mark.namespaces

PAGE = Path(__file__).resolve().parents[2] / "docs/lock-service.md"
LONGEST_MS = 60_000  # of a lease, as the service is delivered: so long it waits after a start that may follow a loss of its store
SERVED_SECONDS = 300  # a start that was refused costs its time-out, on each node


def example() -> str:
    """The commands for the cluster's shell."""
    blocks = re.findall(r"^```(?:\w+)?\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    found = [block for block in blocks if "ocf:quorate:lock" in block]
    assert len(found) == 1
    return found[0]


@pytest.fixture(scope="module")
def cluster() -> Iterator[LockCluster]:
    loose = Configuration(
        properties={"stonith-enabled": "false", "no-quorum-policy": "ignore"},
        resources=(virtual_ip_primitive(), nginx_primitive()),
    )
    made = LockCluster(loose, longest_ms=LONGEST_MS, runs=())
    try:
        with explained(made):  # at once, before the lock service grants anything
            made.lab.run("n1", ["sh", "-e", "-c", example()])
    except BaseException:
        made.lab.close()
        raise
    yield made
    holders = made.lab.overlapping_holdings(VIRTUAL_IP)
    made.lab.close()
    assert holders == []


def test_it_serves_although_it_is_typed_before_the_service_grants_anything(cluster: LockCluster) -> None:
    with explained(cluster):
        cluster.lab.await_answer(boottime_ns(), SERVED_SECONDS, NODES)


def test_it_serves_after_a_power_cut_of_both_nodes_and_the_service(cluster: LockCluster) -> None:
    with explained(cluster):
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


def test_a_power_switch_and_an_interface_that_come_later_are_found(cluster: LockCluster) -> None:
    """The device's check has no answer at first, and the shared address no interface, on either node."""
    lab, stack = cluster.lab, cluster.stack
    with explained(cluster):
        lab.await_answer(boottime_ns(), SERVED_SECONDS, NODES)
        stack.wait_until_online(lab, NODES)
        for node in NODES:
            lab.set_fence_device_reachable(node, False)
        lab.run("n1", ["crm", "configure"], input=LATE)

        missing = {(resource, node) for resource in ("power", "shared") for node in NODES}

        def each_has_failed() -> bool:
            for each in stack.status(lab, "n1").iterfind("./failures/failure[@task='start']"):
                resource = (each.get("op_key") or each.get("id", "")).partition("_start_")[0].partition(":")[0]
                missing.discard((resource, each.get("node", "")))
            return not missing

        stack.wait_until("every start has failed", each_has_failed, timeout=SERVED_SECONDS)
        for node in NODES:
            lab.set_fence_device_reachable(node, True)
            lab.run(node, ["sh", "-e", "-c", "ip link add late0 type veth peer name late1; ip link set late0 up"])
        stack.wait_until_running(lab, "n1", ["power", "shared:0", "shared:1"], timeout=SERVED_SECONDS)
