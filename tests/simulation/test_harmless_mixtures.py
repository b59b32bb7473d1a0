"""Test harmless services together with watchdogs, failed stops and changes of the configuration."""

from __future__ import annotations

import pytest

from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail
from tests.campaigns.addresses.cluster import AddressCluster
from tests.campaigns.addresses.plan import ADDRESS, SERVER, AddressClusterPlan
from tests.campaigns.addresses.scenarios import SCENARIOS
from tests.campaigns.shell import run_crm


def formed(**fields) -> AddressCluster:
    cluster = AddressCluster(1, AddressClusterPlan(**fields))
    cluster.form(6)
    return cluster


def crm(cluster: AddressCluster, *lines: str) -> None:
    for line in lines:
        code, output = run_crm(cluster, "n1", line)
        assert code == 0, output
        cluster.wait(2)


@pytest.mark.parametrize(
    "lines",
    [
        ["resource refresh"],
        ["-F configure primitive cache ocf:simulated:Service", "resource meta cache set overlap harmless"],
    ],
    ids=["found by a probe", "declared while it runs"],
)
def test_no_watchdog_resets_a_node_for_a_harmless_service(lines):
    cluster = formed(defence="watchdog", node_count=3)
    crm(cluster, *lines)
    cluster.heartbeat_cut().inject(cluster)
    cluster.wait(40)
    assert cluster.reset_nodes == []


def test_a_second_copy_that_can_be_neither_stopped_nor_fenced_leaves_the_survivor_alone():
    cluster = formed(defence="device", layout="group")
    old_node = cluster.serving_node
    cluster.fence_device.fail_probability = 1.0
    ActionsFail(node=old_node, resource=SERVER, operations=("stop",)).inject(cluster)
    SCENARIOS["partition"](cluster, old_node, 5 * SECOND).inject(cluster)
    cluster.wait(4)
    cluster.start_measuring()
    cluster.wait(15)
    assert set(cluster.actions) == {(old_node, SERVER, "stop")}


def test_an_address_stays_on_a_member_until_that_is_fenced():
    cluster = formed(defence="device", layout="group")
    node = cluster.serving_node
    cluster.fence_device.fail_probability = 1.0
    ActionsFail(node=node, resource=SERVER, operations=("stop",)).inject(cluster)
    cluster.crash_service(node, SERVER)
    cluster.wait(15)
    assert cluster.holders == [node]
    cluster.fence_device.fail_probability = 0.0
    cluster.wait(70)
    assert (cluster.reset_nodes, cluster.overlap_ns, cluster.owners(SERVER)) == ([node], 0, cluster.holders)
    assert len(cluster.holders) == 1


def test_a_new_member_that_a_foreign_machine_has_does_not_move_its_group():
    cluster = formed(layout="group")
    cluster.lan.foreign_ips.add("192.0.2.11")
    crm(
        cluster,
        "-F configure primitive vip2 ocf:quorate:address params ip=192.0.2.11 meta overlap=harmless target-role=Stopped",
        "-F configure modgroup web add vip2",
        "resource meta vip2 delete target-role",
    )
    cluster.lan.foreign_ips.clear()
    cluster.wait(4)
    assert cluster.owners("vip2") == cluster.holders
    assert not [action for action in cluster.actions if action[1:] == (ADDRESS, "stop")]
