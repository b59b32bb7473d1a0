"""Test harmless services together with watchdogs, failed stops and changes of the configuration."""

from __future__ import annotations

import pytest

from quorate.analysis.shell import run_crm
from quorate.simulation.campaigns.addresses.cluster import AddressCluster
from quorate.simulation.campaigns.addresses.plan import ADDRESS, SERVER, AddressClusterPlan
from quorate.simulation.faults.nodes import ActionsFail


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
