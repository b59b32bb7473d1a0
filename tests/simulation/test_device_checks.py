"""A standby checks the devices that it would use, and monitoring hears of one that is in doubt."""

from __future__ import annotations

from unittest import mock

import msgspec
import pytest

from quorate.core.fencing import power_evidence
from quorate.model.cib.machine_kinds import PHYSICAL
from quorate.model.fencing.configuration import nodes_running_device
from quorate.tools.monitor.headlines import failover_risk_lines
from tests.build import device
from tests.campaigns.shell import run_crm
from tests.unit.tools.served_cluster import status

from .powered_cluster import ERROR, HANGS, OFF, Cluster
from .regressions import assert_catches

HYPERVISOR = device("power", "fence_vmware_rest", pcmk_host_list="n1 n2")
BMC = device("power", "fence_ipmilan", pcmk_host_list="n1")
TWO_CHECKS_S = 140


def simple_status_code(cluster):
    return run_crm(cluster.simulated, "n1", "status simple")[0]


def warnings(cluster):
    return " ".join(failover_risk_lines(status(cluster.simulated)))


@pytest.mark.parametrize(
    ("devices", "answer", "warning"),
    [
        (HYPERVISOR, ERROR, "CANNOT USE power TO FENCE"),
        (BMC, ERROR, "n2 CANNOT USE power TO FENCE n1"),
        (BMC, OFF, "power REPORTS n1 AS OFF"),
    ],
    ids=["login", "status", "wrong-off"],
)
def test_a_failed_check_is_shown_until_a_cleanup_finds_the_device_repaired(devices, answer, warning):
    cluster = Cluster(2, devices)
    cluster.answers["power"] = answer
    cluster.wait(TWO_CHECKS_S)
    assert warning in warnings(cluster) and "crm resource cleanup power" in warnings(cluster)
    assert simple_status_code(cluster) == 1
    del cluster.answers["power"]
    cluster.wait(70)
    assert len(cluster.queries) == 2 and warnings(cluster)
    assert run_crm(cluster.simulated, "n1", "resource cleanup power")[0] == 0
    cluster.wait(2)
    assert not warnings(cluster) and not cluster.commands and simple_status_code(cluster) == 0


def test_a_hypervisor_is_monitored_by_the_other_node_and_never_asked_about_a_silent_one():
    cluster = Cluster(2, HYPERVISOR)
    cluster.wait(TWO_CHECKS_S)
    ((node, _),) = cluster.queries
    assert "power" not in cluster.nodes[node].machine.services and not warnings(cluster)
    cluster.nodes["n1"].power_off()
    cluster.assert_failover_within(26)
    assert len(cluster.queries) == 1


def test_a_passed_monitor_does_not_stand_in_for_the_status_once_the_device_is_trusted():
    def reload(name, machine_kind):
        node = cluster.nodes[name]
        node.manager_configuration = msgspec.structs.replace(node.manager_configuration, machine_kind=machine_kind)
        node.replace_manager()

    cluster = Cluster(2, device("power", "fence_apc", pcmk_host_list="n1 n2"))
    (host,) = nodes_running_device(cluster.nodes["n1"].manager.state.cib, "power")
    reload(host, "")  # Release 0.4.0 does not state its kind.
    cluster.wait(75)
    cluster.answers["power"] = OFF
    reload(host, PHYSICAL)
    cluster.wait(75)
    assert f"power REPORTS {host} AS OFF" in warnings(cluster)


def test_a_hanging_check_makes_way_for_a_fencing():
    def scenario():
        cluster = Cluster(2, BMC)
        cluster.answers["power"] = HANGS
        cluster.wait(70)
        assert cluster.hanging_keys
        cluster.fence("n1")
        cluster.wait(1)

    assert_catches(mock.patch.object(power_evidence, "_is_needed", lambda *_: False), scenario, "occupies")
