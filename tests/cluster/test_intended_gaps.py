"""Test that short, deliberate interruptions do no lasting harm, although the node notices each of them at once.

The cluster has two nodes and fencing. The tests mostly wait, for more than a minute, so `make soak ONLY=differential` runs them
and CI does not.
"""

from __future__ import annotations

import os
import time

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

NODES = ("n1", "n2")
ADDRESS = "10.90.0.100"
CREATE_INTERFACE = (
    "ip link add svc0 link eth0 type macvlan mode bridge; ip address add "
    "10.90.0.$(hostname | tr -d n)/24 dev svc0; ip link set svc0 up"
)
STARTUP_S = 5  # events within three seconds after a start are ignored, and the tests would prove nothing


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, NODES, token_ms=5000))
    load(
        lab,
        'primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2"\nrsc_defaults resource-stickiness=100\n',
    )
    return lab


def load(lab: LiveLab, configuration: str) -> None:
    lab.run("n1", ["crm", "-F", "configure", "load", "update", "-"], input=configuration)


def start_on_first_node(lab: LiveLab, name: str, definition: str) -> None:
    load(lab, f"primitive {name} {definition}\nlocation {name}-home {name} 50: n1\n")
    stack = QuorateStack()
    until(retrying(lambda: stack.running_resources(lab, "n1").get(name) == {"n1"}), f"{name} running on n1")
    time.sleep(STARTUP_S)


def nodes_where(lab: LiveLab, check: str) -> set[str]:
    return {node for node in NODES if lab.run(node, ["sh", "-c", check], check=False).returncode == 0}


def test_a_virtual_ip_comes_back_after_its_interface_was_deleted_and_created_again(lab: LiveLab) -> None:
    """Without the interface, a start returns "not configured", which would ban the address on all nodes."""
    for node in NODES:
        lab.run(node, ["sh", "-ec", CREATE_INTERFACE])
    start_on_first_node(
        lab, "vip", f"ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 nic=svc0 op monitor interval=30s"
    )
    lab.run("n1", ["sh", "-ec", f"ip link delete svc0; sleep 3; {CREATE_INTERFACE}"])
    stack = QuorateStack()
    holders = until(
        retrying(lambda: nodes_where(lab, f"ip -o address | grep -F ' {ADDRESS}/'")), "the address on a node"
    )
    assert len(holders) == 1
    until(retrying(lambda: stack.running_resources(lab, "n1").get("vip") == holders), "the status agrees")
    for node in NODES:
        assert "INFINITY" not in lab.run("n1", ["crm_failcount", "--query", "--resource", "vip", "--node", node]).stdout


@pytest.mark.skipif(not os.path.exists("/etc/init.d/nginx"), reason="the init script of nginx is not installed")
def test_a_restart_by_the_script_of_a_package_leaves_one_instance(lab: LiveLab) -> None:
    """A failover within the gap would start nginx on n2, and the script would then start it on n1 as well."""
    for node in NODES:
        lab.run(node, ["mkdir", "-p", "/var/lib/nginx", "/var/log/nginx"])
    nginx = "ocf:heartbeat:nginx params configfile=/etc/nginx/nginx.conf op monitor interval=1h timeout=30s meta migration-threshold=1"
    start_on_first_node(lab, "web", nginx)
    first_pid = lab.run("n1", ["cat", "/run/nginx.pid"]).stdout
    lab.run("n1", ["sh", "-c", "/etc/init.d/nginx stop; sleep 4; /etc/init.d/nginx start"], check=False)
    assert lab.run("n1", ["cat", "/run/nginx.pid"], check=False).stdout != first_pid
    time.sleep(25)  # nothing signals that the cluster will not react any more
    lab.run("n1", ["crm_resource", "--wait"])
    assert nodes_where(lab, "curl --silent --output /dev/null 127.0.0.1") == {"n1"}
    assert QuorateStack().running_resources(lab, "n1")["web"] == {"n1"}
