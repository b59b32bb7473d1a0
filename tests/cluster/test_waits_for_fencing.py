"""Test with real daemons and agents which resources must wait for a fencing and which need not."""

from __future__ import annotations

import pytest

from quorate.lab.stacks import VIRTUAL_IP
from tests.waiting import until

from .daily_cluster import Daily
from .live import SHORT_TOKEN_MS, retrying

pytestmark = pytest.mark.namespaces

# The file /etc/svc-stray simulates an unresponsive instance that the machine started by itself.
SCRIPT = """\
#!/bin/sh
[ ! -e /etc/svc-stray ] || { [ "$1" = status ] && exit 4; exit 1; }
case $1 in start) touch /run/svc;; stop) rm -f /run/svc;; status) [ -e /run/svc ] || exit 3;; esac
"""
SERVICE = """\
primitive svc lsb:svc op monitor interval=10s
location svc-home svc 10: n2
"""
ADDRESS_AND_DATA = f"""\
primitive address ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 meta requires=quorum op monitor interval=10s
primitive data ocf:heartbeat:Dummy op monitor interval=10s
location address-home address 200: n2
location data-home data 200: n2
"""
FAILED_STOP = ["cibadmin", "-Q", "--xpath", "//node_state[@uname='n1']//lrm_rsc_op[@operation='stop'][@rc-code='1']"]
DATA_STATE = "/run/resource-agents/Dummy-data.state"


@pytest.fixture(scope="module")
def cluster() -> Daily:
    return Daily(token_ms=SHORT_TOKEN_MS)


def has_file(cluster: Daily, node: str, path: str) -> bool:
    return cluster.lab.run(node, ["test", "-e", path], check=False).returncode == 0


def test_what_requires_only_quorum_fails_over_while_fencing_fails(cluster: Daily) -> None:
    cluster.begin(ADDRESS_AND_DATA)
    until(retrying(lambda: cluster.holders() == cluster.on("data") == ["n2"]), "both run on n2")
    cluster.lab.set_fence_device_mode("fail")
    try:
        cluster.lab.power_off("n2")
        until(retrying(lambda: cluster.holders() != []), "the address has moved")
        assert not any(has_file(cluster, node, DATA_STATE) for node in ("n1", "n3"))
    finally:
        cluster.lab.set_fence_device_mode("ok")
    until(
        retrying(lambda: any(has_file(cluster, node, DATA_STATE) for node in ("n1", "n3"))),
        "data follows after the fencing",
    )


def test_a_node_in_doubt_is_fenced_before_the_service_starts_elsewhere(cluster: Daily) -> None:
    cluster.begin("")
    for node in cluster.nodes:
        cluster.run("sh", "-c", "cat >/etc/init.d/svc; chmod 755 /etc/init.d/svc", node=node, stdin=SCRIPT)
    cluster.begin(SERVICE)
    cluster.viewer = "n2"
    until(retrying(lambda: has_file(cluster, "n2", "/run/svc")), "svc runs on n2")
    cluster.stop("n1")
    cluster.run("touch", "/etc/svc-stray", node="n1")
    cluster.lab.power_off("n1")
    cluster.lab.power_on("n1")
    until(
        retrying(lambda: cluster.lab.run("n2", FAILED_STOP, check=False).returncode == 0), "its stop has failed on n1"
    )
    assert has_file(cluster, "n2", "/run/svc")
    cluster.crm("node", "standby", "n2")
    until(retrying(lambda: has_file(cluster, "n3", "/run/svc")), "svc runs on n3")
    assert not cluster.lab.is_on("n1")
    assert cluster.fenced() == ["n1"]
